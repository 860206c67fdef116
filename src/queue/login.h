/* Defines queue credentials as they are stored and replicated. record.c encodes and
 * decodes them. src/auth computes the hashes. */
#ifndef HF_QUEUE_LOGIN_H
#define HF_QUEUE_LOGIN_H

#include "base/bytes.h"

enum login_role { ROLE_PUBLISHER, ROLE_SUBSCRIBER, ROLE_ADMIN, ROLE_COUNT };

#define LOGIN_SALT_BYTES 16
#define LOGIN_HASH_BYTES 32

/* A username with the salted hash of its password. */
struct login_secret {
    uint8_t username_size;
    char username[128];
    uint8_t salt[LOGIN_SALT_BYTES];
    uint8_t hash[LOGIN_HASH_BYTES];
};

/* Replaced credentials that remain valid for a grace period. */
struct previous_login {
    struct login_secret login;
    /* The expiry in cluster time, or 0 if there are no previous credentials. */
    uint64_t until_ms;
};

/* Appends credentials in the encoding that records and snapshots share. */
void login_secret_encode(struct bytes *out, const struct login_secret *login);
/* Decodes credentials. Sets r->bad if the input is malformed. */
void login_secret_decode(struct reader *r, struct login_secret *ret_login);

#endif
