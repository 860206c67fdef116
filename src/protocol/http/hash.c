/* Wraps OpenSSL's digests and avoids their setup costs. The algorithms are fetched
 * once, and one context is reused for every digest.
 *
 * HMAC (RFC 2104) is implemented here because OpenSSL's version creates a context for
 * each key. */
#include "protocol/http/hash.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <string.h>

#define BLOCK_BYTES 64

bool
hasher_init(struct hasher *h)
{
    h->md5 = EVP_MD_fetch(NULL, "MD5", NULL);
    h->sha1 = EVP_MD_fetch(NULL, "SHA1", NULL);
    h->sha256 = EVP_MD_fetch(NULL, "SHA2-256", NULL);
    h->context = EVP_MD_CTX_new();
    return h->md5 != NULL && h->sha1 != NULL && h->sha256 != NULL && h->context != NULL;
}

void
hasher_fini(struct hasher *h)
{
    EVP_MD_free(h->md5);
    EVP_MD_free(h->sha1);
    EVP_MD_free(h->sha256);
    EVP_MD_CTX_free(h->context);
    *h = (struct hasher){0};
}

/* Computes the digest of first followed by second. */
static void
digest(struct hasher *h, const EVP_MD *md, struct slice first, struct slice second, uint8_t *out)
{
    bool is_valid = EVP_DigestInit_ex(h->context, md, NULL) == 1 &&
                    EVP_DigestUpdate(h->context, first.data, first.size) == 1 &&
                    EVP_DigestUpdate(h->context, second.data, second.size) == 1 &&
                    EVP_DigestFinal_ex(h->context, out, NULL) == 1;
    /* The context and the algorithms already exist, so no step should fail. */
    assert(is_valid);
}

void
hash_md5(struct hasher *h, struct slice data, uint8_t out[MD5_BYTES])
{
    digest(h, h->md5, data, slice_of(NULL, 0), out);
}

void
hash_sha256(struct hasher *h, struct slice data, uint8_t out[SHA256_BYTES])
{
    digest(h, h->sha256, data, slice_of(NULL, 0), out);
}

static void
hmac(struct hasher *h, const EVP_MD *md, struct slice key, struct slice data, uint8_t *out)
{
    uint8_t inner[BLOCK_BYTES];
    uint8_t outer[BLOCK_BYTES];
    assert(key.size <= BLOCK_BYTES);
    memset(inner, 0x36, sizeof(inner));
    memset(outer, 0x5c, sizeof(outer));
    for (size_t i = 0; i < key.size; i++) {
        inner[i] ^= key.data[i];
        outer[i] ^= key.data[i];
    }
    digest(h, md, slice_of(inner, sizeof(inner)), data, out);
    digest(h, md, slice_of(outer, sizeof(outer)), slice_of(out, (size_t)EVP_MD_get_size(md)), out);
    OPENSSL_cleanse(inner, sizeof(inner));
    OPENSSL_cleanse(outer, sizeof(outer));
}

void
hash_hmac_sha1(struct hasher *h, struct slice key, struct slice data, uint8_t out[SHA1_BYTES])
{
    hmac(h, h->sha1, key, data, out);
}

void
hash_hmac(struct hasher *h, struct slice key, struct slice data, uint8_t out[SHA256_BYTES])
{
    if (key.size <= BLOCK_BYTES) {
        hmac(h, h->sha256, key, data, out);
        return;
    }
    /* RFC 2104 replaces a key that is longer than one block with its hash. */
    uint8_t hashed[SHA256_BYTES];
    hash_sha256(h, key, hashed);
    hmac(h, h->sha256, slice_of(hashed, sizeof hashed), data, out);
    OPENSSL_cleanse(hashed, sizeof hashed);
}

void
hash_write_hex(struct slice digest_bytes, uint8_t *out)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < digest_bytes.size; i++) {
        *out++ = (uint8_t)digits[digest_bytes.data[i] >> 4];
        *out++ = (uint8_t)digits[digest_bytes.data[i] & 15];
    }
}

void
hash_put_hex(struct bytes *out, struct slice digest_bytes)
{
    hash_write_hex(digest_bytes, bytes_extend(out, digest_bytes.size * 2));
}
