/* Signs requests with Signature Version 4 for the fuzz targets of SQS and SNS. */
#ifndef HF_TESTS_FUZZ_AWS_SIGNING_H
#define HF_TESTS_FUZZ_AWS_SIGNING_H

#include "protocol/http/hash.h"
#include "protocol/sqs/canonical.h"
#include "tests/fuzz/fuzz.h"

#include <stdio.h>

#define NOW_MS    UINT64_C(1797510300000)
#define TIMESTAMP "20261217T122500Z"
#define SCOPE     "20261217/r/%s/aws4_request"
#define SIGNED    "host;x-amz-date"

/* Returns a set with the access key "k", which has all permissions. */
static inline struct access_keys *
make_keys(void)
{
    const char *error;
    struct access_keys *keys = access_keys_new(1);
    struct access_key *k = &keys->keys[0];
    k->id_size = k->secret_size[0] = 1;
    k->id[0] = k->secret[0][0] = 'k';
    require(access_rules_parse(slice_from_text("*:publish,consume,inspect,manage,admin"), k,
                               &error) == ST_OK);
    return keys;
}

static inline void
add_header(struct http_request *r, const char *name, const char *value)
{
    r->headers[r->header_count++] =
        (struct http_header){slice_from_text(name), slice_from_text(value)};
}

/* Signs the request with the access key "k". auth is the buffer for the header
 * value. */
static inline void
sign(struct http_request *r,
     struct hasher *h,
     const char *service,
     const char *names,
     char *auth,
     size_t auth_size)
{
    struct bytes text = {0}, hex = {0};
    uint8_t digest[SHA256_BYTES];
    struct slice key = slice_of(digest, sizeof(digest));
    require(canonical_put(r, slice_from_text(names), &text).fault == FAULT_NONE);
    hash_sha256(h, r->body, digest);
    hash_put_hex(&text, key);
    hash_sha256(h, slice_of(text.data, text.size), digest);
    bytes_clear(&text);
    bytes_printf(&text, "AWS4-HMAC-SHA256\n" TIMESTAMP "\n" SCOPE "\n", service);
    hash_put_hex(&text, key);
    hash_hmac(h, slice_from_text("AWS4k"), slice_from_text("20261217"), digest);
    hash_hmac(h, key, slice_from_text("r"), digest);
    hash_hmac(h, key, slice_from_text(service), digest);
    hash_hmac(h, key, slice_from_text("aws4_request"), digest);
    hash_hmac(h, key, slice_of(text.data, text.size), digest);
    hash_put_hex(&hex, key);
    snprintf(auth, auth_size,
             "AWS4-HMAC-SHA256 Credential=k/" SCOPE ", SignedHeaders=%s, Signature=%.*s", service,
             names, (int)hex.size, (const char *)hex.data);
    add_header(r, "authorization", auth);
    bytes_fini(&text);
    bytes_fini(&hex);
}

#endif
