/* Verified: logins whose password was found right, so that it is computed once.
 *
 * A verified login is kept as an HMAC-SHA-256 under a key of this process, never as the
 * password; the nodes tell each other (auth/known_logins.h). The stored hash is part
 * of what is signed, so a login that was changed is forgotten. And a login has one
 * password: who comes with another than the verified one is wrong, at no cost. Core
 * thread. */
#ifndef HF_AUTH_VERIFIED_H
#define HF_AUTH_VERIFIED_H

#include "broker/broker.h"

#define VERIFIED_DIGEST_BYTES 32

struct verified;

/* NULL: there is no randomness. */
struct verified *verified_new(void);
void verified_free(struct verified *v); /* NULL is fine */

enum verified_result { VERIFIED_MATCH, VERIFIED_MISMATCH, VERIFIED_UNKNOWN };

/* Who says what: the same digest is the same question. */
struct login_attempt_key {
    uint8_t digest[VERIFIED_DIGEST_BYTES];
    uint64_t login; /* a keyed hash of queue, role and stored secret */
};
bool login_attempt_key_equal(const struct login_attempt_key *a,
                             const struct login_attempt_key *b);
enum verified_result verified_lookup(struct verified *v,
                                     const struct verify *verify,
                                     struct login_attempt_key *ret_question);
/* The same without what the other nodes know. */
enum verified_result verified_lookup_local(const struct verified *v,
                                           const struct login_attempt_key *attempt_key);
void verified_add(struct verified *v, const struct login_attempt_key *attempt_key);

/* For the other nodes: what is new since the last call (false: nothing), all of it, and
 * what another one says. */
bool verified_put_updates(struct verified *v, struct bytes *out);
void verified_put_all(const struct verified *v, struct bytes *out);
enum status
verified_learn(struct verified *v, uint64_t peer, struct slice body) MUST_USE;

#endif
