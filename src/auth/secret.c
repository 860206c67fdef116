/* Generates passwords and the hashes that are stored for them. */
#include "auth/auth.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>

/* The scrypt costs for a salt that ends with a password fingerprint (auth/auth.h).
 * Salts without a fingerprint use N = 32768 and r = 8, which need the same time and
 * memory (32 MiB). The stored value of r therefore shows whether a salt has a
 * fingerprint. */
#define SCRYPT_N               16384
#define SCRYPT_R_FINGERPRINTED 16
#define SCRYPT_P               1
#define SCRYPT_MEMORY          (64u << 20)

#define FINGERPRINT_BYTES 4
#define FINGERPRINT_AT    (LOGIN_SALT_BYTES - FINGERPRINT_BYTES)

/* Computes the first bytes of the SHA-256 of the random part of the salt followed by
 * the password. */
static enum status
make_fingerprint(const uint8_t salt[LOGIN_SALT_BYTES],
                 struct slice password,
                 uint8_t out[FINGERPRINT_BYTES])
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    bool is_valid = md != NULL && EVP_DigestInit_ex(md, EVP_sha256(), NULL) == 1 &&
                    EVP_DigestUpdate(md, salt, FINGERPRINT_AT) == 1 &&
                    EVP_DigestUpdate(md, password.data, password.size) == 1 &&
                    EVP_DigestFinal_ex(md, digest, NULL) == 1;
    EVP_MD_CTX_free(md);
    if (!is_valid)
        return ST_NOMEM;
    memcpy(out, digest, FINGERPRINT_BYTES);
    return ST_OK;
}

bool
auth_matches_fingerprint(const struct login_secret *secret, struct slice password)
{
    uint8_t fingerprint[FINGERPRINT_BYTES];
    return secret->r != SCRYPT_R_FINGERPRINTED ||
           make_fingerprint(secret->salt, password, fingerprint) !=
               ST_OK || /* On failure, leave the check to scrypt. */
           CRYPTO_memcmp(fingerprint, secret->salt + FINGERPRINT_AT,
                         FINGERPRINT_BYTES) == 0;
}

enum status
auth_derive(const struct login_secret *secret,
            struct slice password,
            uint8_t out[LOGIN_HASH_BYTES])
{
    if (EVP_PBE_scrypt((const char *)password.data, password.size, secret->salt,
                       LOGIN_SALT_BYTES, secret->n, secret->r, secret->p, SCRYPT_MEMORY,
                       out, LOGIN_HASH_BYTES) != 1)
        return ST_NOMEM;
    return ST_OK;
}

enum status
auth_make_secret(struct slice username,
                 struct slice password,
                 struct login_secret *ret_secret)
{
    struct login_secret s = {.n = SCRYPT_N, .r = SCRYPT_R_FINGERPRINTED, .p = SCRYPT_P};
    assert(username.size <= sizeof s.username);
    s.username_size = (uint8_t)username.size;
    memcpy(s.username, username.data, username.size);
    if (RAND_bytes(s.salt, FINGERPRINT_AT) != 1 ||
        make_fingerprint(s.salt, password, s.salt + FINGERPRINT_AT) != ST_OK ||
        auth_derive(&s, password, s.hash) != ST_OK)
        return ST_NOMEM;
    *ret_secret = s;
    return ST_OK;
}

void
auth_make_password(char out[33])
{
    /* The alphabet has 32 characters, so each carries five random bits. */
    static const char alphabet[] = "abcdefghijkmnpqrstuvwxyz23456789";
    uint8_t random[32];
    if (RAND_bytes(random, sizeof random) != 1)
        abort(); /* A password must never be predictable. */
    for (size_t i = 0; i < 32; i++)
        out[i] = alphabet[random[i] & 31];
    out[32] = '\0';
    OPENSSL_cleanse(random, sizeof random); /* These bytes reveal the password. */
}
