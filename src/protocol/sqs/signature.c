/* Parses a request's signature, rebuilds the signed text and compares the signatures.
 *
 * The signed text is rebuilt from the request as received: its method, path, query, the
 * headers that the client lists, and the hash of the body. A request is therefore
 * rejected if it was modified in transit or if a required header is unsigned. */
#include "protocol/sqs/signature.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "protocol/http/date.h"
#include "protocol/sqs/canonical.h"

#include <openssl/crypto.h>
#include <string.h>

#define ALGORITHM       "AWS4-HMAC-SHA256"
#define TERMINATOR      "aws4_request"
#define SCOPE_PARTS     5 /* Access key id, date, region, service and terminator. */
#define EXPIRES_MAX     604800
#define KEYS_PER_BUCKET 2 /* The number of cache slots per hash value. */

/* The parts of a signature, from either the headers or the query. */
struct claim {
    struct slice credential;
    struct slice signed_headers;
    struct slice signature; /* In hexadecimal. */
    struct slice date;
    struct slice expires; /* Only for a signature in the query. */
    struct slice scope[SCOPE_PARTS];
    bool is_in_query;
};

void
signature_checker_init(struct signature_checker *c, struct hasher *hasher)
{
    *c = (struct signature_checker){.hasher = hasher};
    c->keys = mem_calloc(SIGNATURE_KEYS, sizeof *c->keys);
}

void
signature_checker_fini(struct signature_checker *c)
{
    mem_free_secret(c->keys);
    bytes_fini(&c->canonical);
    bytes_fini(&c->text);
}

/* Parses "AWS4-HMAC-SHA256 Credential=..., SignedHeaders=..., Signature=...". */
static void
read_header(struct slice value, struct claim *claim)
{
    value = slice_after(value, strlen(ALGORITHM));
    while (value.size > 0) {
        struct slice part = split_next(&value, ',');
        while (part.size > 0 && part.data[0] == ' ')
            part = slice_after(part, 1);
        struct slice name = split_next(&part, '=');
        if (slice_equal_text(name, "Credential"))
            claim->credential = part;
        else if (slice_equal_text(name, "SignedHeaders"))
            claim->signed_headers = part;
        else if (slice_equal_text(name, "Signature"))
            claim->signature = part;
    }
}

/* Decodes the signature's query parameters into text. The caller has reserved space for
 * the entire query, so text does not move. */
static void
read_query(struct slice query, struct bytes *text, struct claim *claim)
{
    static const struct {
        const char *name;
        size_t at;
    } parts[] = {
        {"X-Amz-Credential", offsetof(struct claim, credential)},
        {"X-Amz-SignedHeaders", offsetof(struct claim, signed_headers)},
        {CANONICAL_SIGNATURE, offsetof(struct claim, signature)},
        {"X-Amz-Date", offsetof(struct claim, date)},
        {"X-Amz-Expires", offsetof(struct claim, expires)},
    };
    struct slice name, value;
    while (http_next_item(&query, &name, &value)) {
        for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
            size_t before = text->size;
            if (!slice_equal_text(name, parts[i].name) || http_decode(value, true, text) != ST_OK)
                continue;
            struct slice *to = (struct slice *)(void *)((char *)claim + parts[i].at);
            *to = slice_of(text->data + before, text->size - before);
        }
    }
}

/* Locates the signature and checks that it has all its parts. */
static struct sqs_error
read_claim(struct signature_checker *c,
           const struct http_request *r,
           const char *service,
           struct claim *claim)
{
    struct slice header = http_header(r, "authorization");
    bytes_clear(&c->text);
    bytes_reserve(&c->text, r->query.size + 1);
    if (slice_begins_with(header, ALGORITHM)) {
        read_header(header, claim);
        claim->date = http_header(r, "x-amz-date");
    } else {
        read_query(r->query, &c->text, claim);
        claim->is_in_query = true;
        if (header.data == NULL && claim->signature.data == NULL)
            return sqs_refuse(FAULT_NO_TOKEN, NULL);
    }
    struct slice credential = claim->credential;
    for (int i = 0; i < SCOPE_PARTS; i++)
        claim->scope[i] = split_next(&credential, '/');
    const struct slice *scope = claim->scope;
    if (claim->signature.size != (size_t)2 * SHA256_BYTES || claim->signed_headers.size == 0 ||
        credential.size > 0 || scope[1].size != SIGNATURE_DAY_BYTES || scope[2].size == 0 ||
        scope[2].size > SIGNATURE_REGION_BYTES || !slice_equal_text(scope[3], service) ||
        !slice_equal_text(scope[4], TERMINATOR))
        return sqs_refuse(FAULT_INCOMPLETE, NULL);
    return sqs_no_error();
}

static struct sqs_error
check_date(const struct claim *claim, uint64_t now_ms)
{
    uint64_t at_ms = 0;
    uint64_t expires = EXPIRES_MAX;
    if (http_timestamp_parse(claim->date, &at_ms) != ST_OK ||
        memcmp(claim->date.data, claim->scope[1].data, SIGNATURE_DAY_BYTES) != 0 ||
        (claim->is_in_query && !decimal_parse(claim->expires, EXPIRES_MAX, &expires)))
        return sqs_refuse(FAULT_INCOMPLETE, NULL);
    if (at_ms > now_ms + SIGNATURE_LEEWAY_MS || now_ms > at_ms + SIGNATURE_LEEWAY_MS ||
        now_ms > at_ms + expires * 1000)
        return sqs_refuse(FAULT_EXPIRED, NULL);
    return sqs_no_error();
}

static bool
is_same(const char *stored, size_t stored_size, struct slice s)
{
    return stored_size == s.size && memcmp(stored, s.data, s.size) == 0;
}

static void
copy_field(char *to, uint8_t *to_size, struct slice s)
{
    memcpy(to, s.data, s.size);
    *to_size = (uint8_t)s.size;
}

static void
derive(struct signature_checker *c,
       const struct claim *claim,
       struct slice secret,
       uint8_t out[SHA256_BYTES])
{
    uint8_t first[4 + ACCESS_SECRET_BYTES] = "AWS4";
    struct hasher *h = c->hasher;
    struct slice key = slice_of(out, SHA256_BYTES);
    memcpy(first + 4, secret.data, secret.size);
    hash_hmac(h, slice_of(first, 4 + secret.size), claim->scope[1], out);
    hash_hmac(h, key, claim->scope[2], out);
    hash_hmac(h, key, claim->scope[3], out);
    hash_hmac(h, key, claim->scope[4], out);
    OPENSSL_cleanse(first, sizeof(first));
    c->derived_count++;
}

/* Returns the cache slot that holds the derived key and sets *ret_found. If the key is
 * not cached, returns the slot to replace. */
static struct derived_key *
find_slot(struct signature_checker *c,
          const struct claim *claim,
          struct slice secret,
          bool *ret_found)
{
    uint32_t hash = crc32c(0, claim->scope[0].data, claim->scope[0].size);
    hash = crc32c(hash, claim->scope[1].data, claim->scope[1].size);
    hash = crc32c(hash, claim->scope[2].data, claim->scope[2].size);
    struct derived_key *slot =
        &c->keys[hash % (SIGNATURE_KEYS / KEYS_PER_BUCKET) * KEYS_PER_BUCKET];
    *ret_found = true;
    for (int i = 0; i < KEYS_PER_BUCKET; i++) {
        struct derived_key *k = &slot[i];
        if (is_same(k->id, k->id_size, claim->scope[0]) &&
            is_same(k->secret, k->secret_size, secret) &&
            memcmp(k->day, claim->scope[1].data, SIGNATURE_DAY_BYTES) == 0 &&
            is_same(k->service, sizeof k->service, claim->scope[3]) &&
            is_same(k->region, k->region_size, claim->scope[2]))
            return k;
    }
    *ret_found = false;
    return &slot[c->derived_count % KEYS_PER_BUCKET];
}

/* Returns true if the signature that the client sent matches the one computed over
 * `to_sign` with the given secret. Caches the derived key on success. */
static bool
is_signed_with(struct signature_checker *c,
               const struct claim *claim,
               struct slice secret,
               struct slice to_sign)
{
    uint8_t key[SHA256_BYTES], digest[SHA256_BYTES], expected[2 * SHA256_BYTES];
    bool is_found;
    struct derived_key *slot = find_slot(c, claim, secret, &is_found);
    if (is_found)
        memcpy(key, slot->key, sizeof(key));
    else
        derive(c, claim, secret, key);
    hash_hmac(c->hasher, slice_of(key, sizeof(key)), to_sign, digest);
    hash_write_hex(slice_of(digest, sizeof(digest)), expected);
    bool is_valid = CRYPTO_memcmp(expected, claim->signature.data, sizeof(expected)) == 0;
    if (is_valid && !is_found) {
        memcpy(slot->key, key, sizeof(key));
        copy_field(slot->id, &slot->id_size, claim->scope[0]);
        copy_field(slot->secret, &slot->secret_size, secret);
        copy_field(slot->region, &slot->region_size, claim->scope[2]);
        memcpy(slot->day, claim->scope[1].data, SIGNATURE_DAY_BYTES);
        memcpy(slot->service, claim->scope[3].data, SIGNATURE_SERVICE_BYTES);
    }
    OPENSSL_cleanse(key, sizeof(key));
    return is_valid;
}

/* Appends the string to sign to the canonical request in c->canonical, and returns that
 * string. */
static struct slice
put_text_to_sign(struct signature_checker *c, const struct claim *claim)
{
    uint8_t digest[SHA256_BYTES];
    hash_sha256(c->hasher, slice_of(c->canonical.data, c->canonical.size), digest);
    size_t begin = c->canonical.size;
    bytes_put_text(&c->canonical, ALGORITHM "\n");
    bytes_put_slice(&c->canonical, claim->date);
    bytes_put_u8(&c->canonical, '\n');
    size_t id_size = claim->scope[0].size + 1;
    bytes_put_slice(&c->canonical, slice_after(claim->credential, id_size));
    bytes_put_u8(&c->canonical, '\n');
    hash_put_hex(&c->canonical, slice_of(digest, sizeof(digest)));
    return slice_of(c->canonical.data + begin, c->canonical.size - begin);
}

/* Works like signature_check(). Also stores the parsed authentication fields of the
 * request, such as its access key id, in `claim`. */
static struct sqs_error
check_claim(struct signature_checker *c,
            const struct http_exchange *x,
            const char *service,
            struct claim *claim,
            struct signer *ret_signer)
{
    struct sqs_error error = read_claim(c, x->request, service, claim);
    if (error.fault == FAULT_NONE)
        error = check_date(claim, x->now_ms);
    if (error.fault != FAULT_NONE)
        return error;
    const struct access_key *key = access_key_find(x->keys, claim->scope[0]);
    if (key == NULL)
        return sqs_refuse(FAULT_UNKNOWN_KEY, NULL);
    uint8_t body[SHA256_BYTES];
    hash_sha256(c->hasher, x->request->body, body);
    bytes_clear(&c->canonical);
    error = canonical_put(x->request, claim->signed_headers, &c->canonical);
    if (error.fault != FAULT_NONE)
        return error;
    hash_put_hex(&c->canonical, slice_of(body, sizeof(body)));
    struct slice to_sign = put_text_to_sign(c, claim);
    for (int i = 0; i < 2; i++) {
        struct slice secret = slice_of(key->secret[i], key->secret_size[i]);
        if (secret.size == 0 || (i == 1 && x->now_ms >= key->until_ms) ||
            !is_signed_with(c, claim, secret, to_sign))
            continue;
        *ret_signer = (struct signer){key, signature_region(x, claim->scope[2]),
                                      access_credential(key, (unsigned)i)};
        return sqs_no_error();
    }
    return sqs_refuse(FAULT_SIGNATURE, NULL);
}

struct sqs_error
signature_check(struct signature_checker *c,
                const struct http_exchange *x,
                const char *service,
                struct signer *ret_signer)
{
    struct claim claim = {0};
    struct sqs_error error = check_claim(c, x, service, &claim, ret_signer);
    if (error.fault != FAULT_NONE && error.fault != FAULT_NO_TOKEN)
        http_auth_failed(x, AUTH_SQS, claim.scope[0], fault_info(error.fault)->code);
    return error;
}

static bool
is_service_character(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-';
}

/* Returns the service name that precedes `ending` in a credential. */
static struct slice
service_before(struct slice text, const char *ending)
{
    const uint8_t *end =
        text.size == 0 ? NULL : memmem(text.data, text.size, ending, strlen(ending));
    if (end == NULL)
        return slice_of(NULL, 0);
    const uint8_t *begin = end;
    while (begin > text.data && is_service_character(begin[-1]))
        begin--;
    return slice_of(begin, (size_t)(end - begin));
}

struct slice
signature_service(const struct http_request *r)
{
    struct slice header = http_header(r, "authorization");
    struct slice query = r->query, name, value;
    if (slice_begins_with(header, ALGORITHM))
        return service_before(header, "/" TERMINATOR);
    while (http_next_item(&query, &name, &value))
        if (slice_equal_text(name, "X-Amz-Credential"))
            return service_before(value, "%2F" TERMINATOR);
    return slice_of(NULL, 0);
}

struct slice
signature_region(const struct http_exchange *x, struct slice name)
{
    bool is_alias = x->local_region != NULL && slice_equal_text(name, "local");
    return is_alias ? slice_from_text(x->local_region) : name;
}
