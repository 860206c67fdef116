/* Verifies SMQ signatures. A signature is the HMAC-SHA1 of the following text, keyed
 * with the access key's secret:
 *
 *   METHOD \n Content-MD5 \n Content-Type \n Date \n
 *   x-mns-...:value \n          one line per header, lower-case names, sorted
 *   path?query                  exactly as received */
#include "protocol/smq/signature.h"

#include "base/text.h"
#include "protocol/http/date.h"

#include <openssl/crypto.h>
#include <string.h>

#define SKEW_MS         (15 * 60 * 1000)
#define SIGNATURE_BYTES 28 /* A SHA-1 digest in base64. */
#define MD5_TEXT_BYTES  24 /* An MD5 digest in base64. */
#define HEX_TEXT_BYTES  44 /* The 32 hexadecimal digits of an MD5 digest in base64. */

struct authorization {
    struct slice id;
    struct slice signature;
};

static bool
read_authorization(struct slice value, struct authorization *ret)
{
    if (value.size < 4 || memcmp(value.data, "MNS ", 4) != 0)
        return false;
    value = slice_of(value.data + 4, value.size - 4);
    const uint8_t *colon = value.size == 0 ? NULL : memchr(value.data, ':', value.size);
    if (colon == NULL)
        return false;
    ret->id = slice_of(value.data, (size_t)(colon - value.data));
    ret->signature = slice_of(colon + 1, value.size - ret->id.size - 1);
    return ret->id.size > 0 && ret->signature.size > 0;
}

static bool
is_fresh(uint64_t date_ms, uint64_t now_ms)
{
    uint64_t off = date_ms < now_ms ? now_ms - date_ms : date_ms - now_ms;
    return off <= SKEW_MS;
}

static uint8_t
lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

static bool
is_signed_header(struct slice name)
{
    static const char prefix[] = "x-mns-";
    if (name.size < sizeof(prefix) - 1)
        return false;
    for (size_t i = 0; i < sizeof(prefix) - 1; i++)
        if (lower(name.data[i]) != (uint8_t)prefix[i])
            return false;
    return true;
}

static bool
is_before(struct slice a, struct slice b)
{
    for (size_t i = 0; i < a.size && i < b.size; i++)
        if (lower(a.data[i]) != lower(b.data[i]))
            return lower(a.data[i]) < lower(b.data[i]);
    return a.size < b.size;
}

static void
put_signed_headers(const struct http_request *r, struct bytes *out)
{
    const struct http_header *sorted[LIMIT_HTTP_HEADERS];
    size_t count = 0;
    for (size_t i = 0; i < r->header_count; i++) {
        const struct http_header *h = &r->headers[i];
        if (!is_signed_header(h->name))
            continue;
        size_t place = count++;
        for (; place > 0 && is_before(h->name, sorted[place - 1]->name); place--)
            sorted[place] = sorted[place - 1];
        sorted[place] = h;
    }
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < sorted[i]->name.size; k++)
            bytes_put_u8(out, lower(sorted[i]->name.data[k]));
        bytes_put_u8(out, ':');
        bytes_put_slice(out, sorted[i]->value);
        bytes_put_u8(out, '\n');
    }
}

static void
put_text_to_sign(const struct http_request *r, struct slice date, struct bytes *out)
{
    const struct slice lines[] = {r->method, http_header(r, "content-md5"),
                                  http_header(r, "content-type"), date};
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        bytes_put_slice(out, lines[i]);
        bytes_put_u8(out, '\n');
    }
    put_signed_headers(r, out);
    /* A client behind a proxy signs only the path and query, without the "http://host"
     * prefix of the target. */
    bytes_put(out, r->path.data, (size_t)(slice_end(r->target) - r->path.data));
}

/* Returns true if the signature matches the key's current secret or its unexpired
 * previous secret. In that case, stores the secret's credential in *ret_credential. */
static bool
is_signed(struct hasher *hasher,
          const struct access_key *key,
          uint64_t now_ms,
          struct slice text,
          struct slice signature,
          struct credential *ret_credential)
{
    for (unsigned i = 0; i < 2; i++) {
        uint8_t hash[SHA1_BYTES];
        uint8_t expected[SIGNATURE_BYTES];
        if (key->secret_size[i] == 0 || (i == 1 && now_ms >= key->until_ms))
            continue;
        hash_hmac_sha1(hasher, slice_of(key->secret[i], key->secret_size[i]), text,
                       hash);
        base64_encode(slice_of(hash, sizeof(hash)), expected);
        if (signature.size == SIGNATURE_BYTES &&
            CRYPTO_memcmp(signature.data, expected, SIGNATURE_BYTES) == 0) {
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
reject(const struct http_exchange *x,
       struct slice id,
       enum smq_code code,
       const char *reason)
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
    put_text_to_sign(r, date, text);
    if (!is_signed(hasher, key, x->now_ms, slice_of(text->data, text->size),
                   a.signature, &x->credential))
        return reject(x, a.id, SMQ_SIGNATURE, "wrong signature");
    struct slice digest = http_header(r, "content-md5");
    if (digest.size > 0 && !is_digest_of(hasher, digest, r->body))
        return SMQ_DIGEST;
    *ret_key = key;
    return SMQ_NONE;
}
