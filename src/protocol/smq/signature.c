/* Verifies SMQ signatures of versions 2 and 4.
 *
 * A version 2 signature is the HMAC-SHA1 of the following text, keyed with the access key's secret:
 *
 *   METHOD \n Content-MD5 \n Content-Type \n Date \n
 *   x-mns-...:value \n          one line per header, lower-case names, sorted
 *   path?query                  exactly as received
 *
 * A version 4 signature is the HMAC-SHA256 of the following text, keyed with a key that is derived
 * from the secret and the scope:
 *
 *   ALGORITHM \n
 *   19941106T084937Z \n         the time in the Date header
 *   SCOPE \n                    DAY/REGION/mns/TERMINATOR
 *   METHOD \n path \n
 *   query \n                    lower-case names, sorted, with canonical percent-encoding
 *   name:value \n               one line each for Content-MD5, Content-Type and x-mns-..., as above
 *   \n
 *
 * Both versions cover the body only through Content-MD5, which is optional. */
#include "protocol/smq/signature.h"

#include "base/text/split.h"
#include "base/text/text.h"
#include "protocol/http/date.h"
#include "protocol/http/header.h"

#include <openssl/crypto.h>
#include <string.h>

#define SKEW_MS            (15 * 60 * 1000)
#define V2_SIGNATURE_BYTES 28 /* A SHA-1 digest in base64. */
#define V4_SIGNATURE_BYTES (2 * SHA256_BYTES)
#define MD5_TEXT_BYTES     24 /* An MD5 digest in base64. */
#define HEX_TEXT_BYTES     44 /* The 32 hexadecimal digits of an MD5 digest in base64. */
#define DAY_BYTES          8
#define SCOPE_PARTS        4
#define KEY_PREFIX_BYTES   9
/* The maximum number of query parameters that version 4 sorts. A valid query has fewer. */
#define QUERY_ITEMS        16

/* The constants of one variant of version 4. */
struct algorithm {
    const char *name;
    char key_prefix[KEY_PREFIX_BYTES + 1];
    const char *terminator;
};

/* The variants of signature version 4. The Java SDK uses the APSARA variant in
 * Alibaba's private clouds. */
static const struct algorithm algorithms[] = {
    {"MNS4-HMAC-SHA256", "aliyun_v4", "aliyun_v4_request"},
    {"APSARA-MNS4-HMAC-SHA256", "apsara_v4", "apsara_v4_request"},
};

struct authorization {
    struct slice id;
    struct slice signature;
    const struct algorithm *algorithm; /* NULL for version 2, which has no scope. */
    struct slice scope;
    struct slice scope_parts[SCOPE_PARTS];
};

/* Parses " Credential=ID/SCOPE,Signature=SIGNATURE", which follows the name of ret->algorithm. */
static bool
read_credential(struct slice value, struct authorization *ret)
{
    if (!slice_skip_prefix(&value, " Credential="))
        return false;
    struct slice credential = split_next(&value, ',');
    ret->id = split_next(&credential, '/');
    ret->scope = credential;
    for (size_t i = 0; i < SCOPE_PARTS - 1; i++)
        ret->scope_parts[i] = split_next(&credential, '/');
    ret->scope_parts[SCOPE_PARTS - 1] = credential;
    (void)slice_skip_prefix(&value, " ");
    if (!slice_skip_prefix(&value, "Signature="))
        return false;
    ret->signature = value;
    return ret->scope_parts[0].size == DAY_BYTES && ret->scope_parts[1].size > 0 &&
           slice_equal_text(ret->scope_parts[2], "mns") &&
           slice_equal_text(ret->scope_parts[3], ret->algorithm->terminator);
}

static bool
read_authorization(struct slice value, struct authorization *ret)
{
    *ret = (struct authorization){.algorithm = NULL};
    if (slice_skip_prefix(&value, "MNS ")) {
        ret->id = split_next(&value, ':');
        ret->signature = value;
        return ret->id.size > 0 && ret->signature.size > 0;
    }
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++) {
        ret->algorithm = &algorithms[i];
        if (slice_skip_prefix(&value, ret->algorithm->name))
            return read_credential(value, ret) && ret->id.size > 0 && ret->signature.size > 0;
    }
    return false;
}

static bool
is_fresh(uint64_t date_ms, uint64_t now_ms)
{
    uint64_t off = date_ms < now_ms ? now_ms - date_ms : date_ms - now_ms;
    return off <= SKEW_MS;
}

static bool
is_signed_header(struct slice name, bool is_v4)
{
    static const char prefix[] = "x-mns-";
    if (header_token_equal(name, "content-md5") || header_token_equal(name, "content-type"))
        return is_v4;
    return name.size >= strlen(prefix) &&
           header_token_equal(slice_of(name.data, strlen(prefix)), prefix);
}

static bool
is_before(struct slice a, struct slice b)
{
    for (size_t i = 0; i < a.size && i < b.size; i++)
        if (ascii_to_lower(a.data[i]) != ascii_to_lower(b.data[i]))
            return ascii_to_lower(a.data[i]) < ascii_to_lower(b.data[i]);
    return a.size < b.size;
}

/* Inserts a header or query parameter into an array of `count` items that are sorted by name. */
static void
insert_sorted(struct http_header *sorted, size_t count, struct http_header item)
{
    for (; count > 0 && is_before(item.name, sorted[count - 1].name); count--)
        sorted[count] = sorted[count - 1];
    sorted[count] = item;
}

static void
put_lower(struct slice name, struct bytes *out)
{
    for (size_t i = 0; i < name.size; i++)
        bytes_put_u8(out, ascii_to_lower(name.data[i]));
}

static void
put_signed_headers(const struct http_request *r, bool is_v4, struct bytes *out)
{
    struct http_header sorted[LIMIT_HTTP_HEADERS];
    size_t count = 0;
    for (size_t i = 0; i < r->header_count; i++)
        if (is_signed_header(r->headers[i].name, is_v4))
            insert_sorted(sorted, count++, r->headers[i]);
    for (size_t i = 0; i < count; i++) {
        put_lower(sorted[i].name, out);
        bytes_put_u8(out, ':');
        bytes_put_slice(out, sorted[i].value);
        bytes_put_u8(out, '\n');
    }
}

/* Decodes a path or a query value, and appends it with every character percent-encoded that RFC
 * 3986 does not call unreserved. A path keeps its slashes. Returns false if text is malformed. */
static bool
put_encoded(struct slice text, bool is_path, struct bytes *out)
{
    struct bytes decoded = {0};
    bool is_valid = http_decode(text, false, &decoded) == ST_OK;
    for (size_t i = 0; i < decoded.size; i++) {
        uint8_t c = decoded.data[i];
        if (is_path && c == '/')
            bytes_put_u8(out, c);
        else
            http_put_encoded(out, c);
    }
    bytes_fini(&decoded);
    return is_valid;
}

/* Appends the query in the form of version 4. Returns false if it is malformed or too long. */
static bool
put_query(struct slice query, struct bytes *out)
{
    struct http_header sorted[QUERY_ITEMS];
    struct http_header item;
    size_t count = 0;
    while (http_next_item(&query, &item.name, &item.value)) {
        if (count == QUERY_ITEMS)
            return false;
        insert_sorted(sorted, count++, item);
    }
    for (size_t i = 0; i < count; i++) {
        bytes_put_text(out, i > 0 ? "&" : "");
        put_lower(sorted[i].name, out);
        bytes_put_text(out, sorted[i].value.size > 0 ? "=" : "");
        if (!put_encoded(sorted[i].value, false, out))
            return false;
    }
    return true;
}

/* Appends the text that a version 4 signature covers. Returns false if no signature can be valid,
 * because the scope names a different day than the Date header or the target is malformed. */
static bool
put_v4_text(const struct http_request *r,
            const struct authorization *a,
            uint64_t date_ms,
            struct bytes *out)
{
    bytes_printf(out, "%s\n", a->algorithm->name);
    size_t timestamp = out->size;
    http_timestamp_format(date_ms, out);
    if (!slice_equal(a->scope_parts[0], slice_of(out->data + timestamp, DAY_BYTES)))
        return false;
    bytes_put_u8(out, '\n');
    bytes_put_slice(out, a->scope);
    bytes_put_u8(out, '\n');
    bytes_put_slice(out, r->method);
    bytes_put_u8(out, '\n');
    if (!put_encoded(r->path, true, out))
        return false;
    bytes_put_u8(out, '\n');
    if (!put_query(r->query, out))
        return false;
    bytes_put_u8(out, '\n');
    put_signed_headers(r, true, out);
    bytes_put_u8(out, '\n');
    return true;
}

/* Appends the text that a version 2 signature covers. */
static void
put_v2_text(const struct http_request *r, struct slice date, struct bytes *out)
{
    const struct slice lines[] = {r->method, http_header(r, "content-md5"),
                                  http_header(r, "content-type"), date};
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        bytes_put_slice(out, lines[i]);
        bytes_put_u8(out, '\n');
    }
    put_signed_headers(r, false, out);
    /* A client behind a proxy signs only the path and query, without the "http://host"
     * prefix of the target. */
    bytes_put(out, r->path.data, (size_t)(slice_end(r->target) - r->path.data));
}

/* Computes the version 4 signature of text. The signing key is derived from the secret with one
 * HMAC for each part of the scope. */
static void
sign_v4(struct hasher *hasher,
        const struct authorization *a,
        struct slice secret,
        struct slice text,
        uint8_t out[V4_SIGNATURE_BYTES])
{
    uint8_t key[KEY_PREFIX_BYTES + ACCESS_SECRET_BYTES];
    uint8_t hash[SHA256_BYTES];
    size_t key_size = KEY_PREFIX_BYTES + secret.size;
    memcpy(key, a->algorithm->key_prefix, KEY_PREFIX_BYTES);
    memcpy(key + KEY_PREFIX_BYTES, secret.data, secret.size);
    for (size_t i = 0; i < SCOPE_PARTS; i++) {
        hash_hmac(hasher, slice_of(key, key_size), a->scope_parts[i], hash);
        key_size = sizeof hash;
        memcpy(key, hash, key_size);
    }
    hash_hmac(hasher, slice_of(key, key_size), text, hash);
    hash_write_hex(slice_of(hash, sizeof hash), out);
    OPENSSL_cleanse(key, sizeof key);
}

static void
sign_v2(struct hasher *hasher,
        struct slice secret,
        struct slice text,
        uint8_t out[V2_SIGNATURE_BYTES])
{
    uint8_t hash[SHA1_BYTES];
    hash_hmac_sha1(hasher, secret, text, hash);
    base64_encode(slice_of(hash, sizeof hash), out);
}

/* Returns true if the signature matches the key's current secret or its unexpired
 * previous secret. In that case, stores the secret's credential in *ret_credential. */
static bool
is_signed(struct hasher *hasher,
          const struct access_key *key,
          uint64_t now_ms,
          struct slice text,
          const struct authorization *a,
          struct credential *ret_credential)
{
    size_t size = a->algorithm == NULL ? V2_SIGNATURE_BYTES : V4_SIGNATURE_BYTES;
    for (unsigned i = 0; i < 2 && a->signature.size == size; i++) {
        uint8_t expected[V4_SIGNATURE_BYTES];
        struct slice secret = slice_of(key->secret[i], key->secret_size[i]);
        if (secret.size == 0 || (i == 1 && now_ms >= key->until_ms))
            continue;
        if (a->algorithm == NULL)
            sign_v2(hasher, secret, text, expected);
        else
            sign_v4(hasher, a, secret, text, expected);
        if (CRYPTO_memcmp(a->signature.data, expected, size) == 0) {
            *ret_credential = access_credential(key, i);
            return true;
        }
    }
    return false;
}

/* Returns true if value is the Content-MD5 of body. Clients send the base64 of either
 * the 16 digest bytes or their hexadecimal digits. */
static bool
is_digest_of(struct hasher *hasher, struct slice value, struct slice body)
{
    uint8_t hash[MD5_BYTES];
    uint8_t hex[MD5_BYTES * 2];
    uint8_t text[HEX_TEXT_BYTES];
    hash_md5(hasher, body, hash);
    base64_encode(slice_of(hash, sizeof(hash)), text);
    if (slice_equal(value, slice_of(text, MD5_TEXT_BYTES)))
        return true;
    hash_write_hex(slice_of(hash, sizeof(hash)), hex);
    base64_encode(slice_of(hex, sizeof(hex)), text);
    return slice_equal(value, slice_of(text, HEX_TEXT_BYTES));
}

/* Reports a failed authentication and returns its error code. */
static enum smq_code
reject(const struct http_exchange *x, struct slice id, enum smq_code code, const char *reason)
{
    http_auth_failed(x, AUTH_SMQ, id, reason);
    return code;
}

enum smq_code
smq_signature_check(struct http_exchange *x,
                    struct hasher *hasher,
                    struct bytes *text,
                    const struct access_key **ret_key)
{
    const struct http_request *r = x->request;
    struct authorization a;
    uint64_t date_ms;
    struct slice value = http_header(r, "authorization");
    struct slice date = http_header(r, "date");
    if (date.data == NULL)
        date = http_header(r, "x-mns-date");
    if (value.data == NULL)
        return SMQ_NO_AUTHORIZATION;
    if (date.data == NULL)
        return reject(x, slice_of(NULL, 0), SMQ_NO_DATE, "missing date");
    if (!read_authorization(value, &a))
        return reject(x, slice_of(NULL, 0), SMQ_AUTHORIZATION, AUTH_MALFORMED);
    if (http_date_parse(date, &date_ms) != ST_OK)
        return reject(x, a.id, SMQ_DATE, "malformed date");
    if (!is_fresh(date_ms, x->now_ms))
        return reject(x, a.id, SMQ_EXPIRED, "expired signature");
    const struct access_key *key = access_key_find(x->keys, a.id);
    if (key == NULL)
        return reject(x, a.id, SMQ_KEY, "unknown access key");
    bytes_clear(text);
    if (a.algorithm == NULL)
        put_v2_text(r, date, text);
    else if (!put_v4_text(r, &a, date_ms, text))
        return reject(x, a.id, SMQ_SIGNATURE, "wrong signature");
    if (!is_signed(hasher, key, x->now_ms, slice_of(text->data, text->size), &a, &x->credential))
        return reject(x, a.id, SMQ_SIGNATURE, "wrong signature");
    struct slice digest = http_header(r, "content-md5");
    if (digest.size > 0 && !is_digest_of(hasher, digest, r->body))
        return SMQ_DIGEST;
    *ret_key = key;
    return SMQ_NONE;
}
