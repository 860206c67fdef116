/* Generates passwords, and computes and compares the hashes that are stored for them. */
#include "auth/auth.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

_Static_assert(LOGIN_HASH_BYTES == SHA256_DIGEST_LENGTH, "the hash is a SHA-256");

static void
fill_random(uint8_t *out, size_t size)
{
    if (RAND_bytes(out, (int)size) != 1)
        abort(); /* A password must never be predictable. */
}

/* Computes the SHA-256 of the salt followed by the password. */
static enum status
hash_password(const uint8_t salt[LOGIN_SALT_BYTES],
              struct slice password,
              uint8_t ret_hash[LOGIN_HASH_BYTES])
{
    uint8_t text[LOGIN_SALT_BYTES + LIMIT_PASSWORD_BYTES];
    assert(password.size <= LIMIT_PASSWORD_BYTES);
    memcpy(text, salt, LOGIN_SALT_BYTES);
    if (password.size > 0)
        memcpy(text + LOGIN_SALT_BYTES, password.data, password.size);
    bool is_hashed = SHA256(text, LOGIN_SALT_BYTES + password.size, ret_hash) != NULL;
    OPENSSL_cleanse(text, sizeof text);
    return is_hashed ? ST_OK : ST_NOMEM;
}

void
auth_make_password(char ret_password[AUTH_PASSWORD_BYTES])
{
    /* The alphabet has 32 characters, so each carries five random bits. */
    static const char alphabet[] = "abcdefghijkmnpqrstuvwxyz23456789";
    uint8_t random[AUTH_PASSWORD_BYTES - 1];
    fill_random(random, sizeof random);
    for (size_t i = 0; i < sizeof random; i++)
        ret_password[i] = alphabet[random[i] & 31];
    ret_password[sizeof random] = '\0';
    OPENSSL_cleanse(random, sizeof random); /* These bytes reveal the password. */
}

enum status
auth_make_login(struct slice username,
                char ret_password[AUTH_PASSWORD_BYTES],
                struct login_secret *ret_secret)
{
    assert(username.size > 0 && username.size <= sizeof ret_secret->username);
    *ret_secret = (struct login_secret){.username_size = (uint8_t)username.size};
    memcpy(ret_secret->username, username.data, username.size);
    fill_random(ret_secret->salt, LOGIN_SALT_BYTES);
    auth_make_password(ret_password);
    return hash_password(ret_secret->salt, slice_from_text(ret_password), ret_secret->hash);
}

enum status
auth_compare(const struct login_secret *secret, struct slice username, struct slice password)
{
    uint8_t hash[LOGIN_HASH_BYTES];
    if (hash_password(secret->salt, password, hash) != ST_OK)
        return ST_NOMEM;
    bool is_name = username.size > 0 && username.size == secret->username_size &&
                   CRYPTO_memcmp(username.data, secret->username, username.size) == 0;
    bool is_password = CRYPTO_memcmp(hash, secret->hash, sizeof hash) == 0;
    return is_name && is_password ? ST_OK : ST_DENIED;
}
