/* Caches verified credentials, so that scrypt runs only once for each password.
 *
 * The cache stores an HMAC-SHA-256 under a per-process key and never the password.
 * Nodes share their entries (auth/known_logins.h). The HMAC covers the stored hash, so
 * changing the credentials invalidates the entry. A stored secret has exactly one
 * password. Once that password is verified, any other password is rejected without
 * scrypt. Core thread only. */
#ifndef HF_AUTH_VERIFIED_H
#define HF_AUTH_VERIFIED_H

#include "broker/broker.h"

#define VERIFIED_DIGEST_BYTES 32

struct verified;

/* Creates an empty cache. Returns NULL if no random key can be generated. */
struct verified *verified_new(void);
void verified_free(struct verified *v); /* Wipes and frees the cache. Accepts NULL. */

enum verified_result { VERIFIED_MATCH, VERIFIED_MISMATCH, VERIFIED_UNKNOWN };

/* Identifies a login attempt. Attempts with the same digest have the same result. */
struct login_attempt_key {
    uint8_t digest[VERIFIED_DIGEST_BYTES];
    uint64_t login; /* A keyed hash of the queue, role and stored secret. */
};

/* Compares the digests of two attempts in constant time. */
bool login_attempt_key_equal(const struct login_attempt_key *a,
                             const struct login_attempt_key *b);

/* Computes the key of an attempt and looks it up in the local cache and in the peers'
 * entries. Always stores the key in ret_key. */
enum verified_result verified_lookup(struct verified *v,
                                     const struct verify *verify,
                                     struct login_attempt_key *ret_key);
/* Looks up a key in the local cache only. */
enum verified_result verified_lookup_local(const struct verified *v,
                                           const struct login_attempt_key *attempt_key);

/* Records that the credentials of an attempt are correct. */
void verified_add(struct verified *v, const struct login_attempt_key *attempt_key);

/* Appends a frame for the other nodes (auth/known_logins.h) to `out`, with the cache
 * entries that were added since the last call. Returns false if there are none. */
bool verified_put_updates(struct verified *v, struct bytes *out);

/* Appends a frame for the other nodes (auth/known_logins.h) to `out`, with up to
 * KNOWN_LOGINS_MAX cache entries. */
void verified_put_all(const struct verified *v, struct bytes *out);

/* Stores a peer's known-logins frame. Returns ST_INVALID if the frame is malformed. */
enum status
verified_learn(struct verified *v, uint64_t peer, struct slice body) MUST_USE;

#endif
