/* Verifies passwords with OpenSSL's digests. */
#include "base/key_hash.h"

#include "base/text/text.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

bool
key_hash_is_valid(struct slice stored)
{
    return (stored.size == KEY_HASH_SHA256_BYTES || stored.size == KEY_HASH_SHA512_BYTES) &&
           stored.data[0] == KEY_HASH_MARKER;
}

bool
key_hash_parse(struct slice text, struct bytes *out)
{
    bytes_put_u8(out, KEY_HASH_MARKER);
    return base64_decode(text, out) == ST_OK && key_hash_is_valid(slice_of(out->data, out->size));
}

bool
key_hash_matches(struct slice stored, struct slice password)
{
    if (!key_hash_is_valid(stored) || password.size == 0)
        return false;
    const struct slice expected = slice_after(stored, 1 + KEY_HASH_SALT_BYTES);
    const EVP_MD *type = stored.size == KEY_HASH_SHA256_BYTES ? EVP_sha256() : EVP_sha512();
    uint8_t digest[EVP_MAX_MD_SIZE];
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    const bool is_match = context != nullptr && EVP_DigestInit_ex(context, type, nullptr) == 1 &&
                          EVP_DigestUpdate(context, stored.data + 1, KEY_HASH_SALT_BYTES) == 1 &&
                          EVP_DigestUpdate(context, password.data, password.size) == 1 &&
                          EVP_DigestFinal_ex(context, digest, nullptr) == 1 &&
                          CRYPTO_memcmp(digest, expected.data, expected.size) == 0;
    EVP_MD_CTX_free(context);
    return is_match;
}
