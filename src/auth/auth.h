/* Auth: passwords, verified off the core thread.
 *
 * The password of a login goes to one of two workers, which compute scrypt, ten or
 * twenty a second. What was found right is remembered (auth/verified.h): a thousand
 * clients that come back cost one scrypt a role, and none after a failover.
 *
 * Guesses must not get to the workers. The stored salt ends with a mark of the password
 * (auth_matches_fingerprint()), and who guesses does not meet it; nor does a password get there
 * when another one is known to be right. The name is judged last, so unknown names cost
 * the same.
 *
 * The salts of version 1 have no mark. Their attempts wait fairly (auth/attempts.h):
 * addresses take turns, those that did not fail lately come first, and equal attempts
 * wait for one computation.
 *
 * The answer to a failure is kept back the longer the more its address or its name
 * failed (auth/throttle.h); nobody is locked out, and a right password is answered at
 * once. */
#ifndef HF_AUTH_AUTH_H
#define HF_AUTH_AUTH_H

#include "broker/broker.h"

#define AUTH_WAITING_MAX LIMIT_PENDING_LOGINS /* more, and some are told AUTH_BUSY */

struct auth;

struct auth_options {
    void (*wakeup_cb)(void *ctx); /* from a worker: results are there to take */
    /* Core thread, from the calls below: a connection still wants its answer. NULL: all
     * do. */
    bool (*is_wanted_cb)(void *ctx, uint64_t conn);
    void *ctx;
};

enum status auth_open(const struct auth_options *options,
                      struct auth **ret_auth) MUST_USE;
void auth_close(struct auth *a);

enum auth_outcome {
    AUTH_OK,
    AUTH_BAD,
    AUTH_BUSY, /* not checked: too many wait, or memory is out */
    AUTH_WAIT, /* the result comes by auth_pop_result() */
};

/* Core thread. AUTH_OK: remembered, known at once; else AUTH_WAIT. Copies what it
 * needs. now_ms: monotonic, above 0. */
enum auth_outcome
auth_check(struct auth *a, const struct verify *verify, uint64_t now_ms);

struct auth_result {
    uint64_t conn;
    enum auth_outcome outcome; /* not AUTH_WAIT */
};

/* Core thread: one result that is due; false when there is none. Also keeps the workers
 * busy: call it when the bell rang and at auth_deadline(). */
bool auth_pop_result(struct auth *a, uint64_t now_ms, struct auth_result *ret_result);
/* When the next answer is due; UINT64_MAX: none is known of. */
uint64_t auth_deadline(const struct auth *a);

/* What this node has verified, for the others: see auth/verified.h. */
bool auth_put_updates(struct auth *a, struct bytes *out);
void auth_put_known(const struct auth *a, struct bytes *out);
enum status auth_learn(struct auth *a, uint64_t peer, struct slice body) MUST_USE;

/* Fills salt, hash and costs for a new password (about 0.1 s; any thread). Only for
 * passwords of auth_make_password(): the mark tells 32 of their 160 bits to who has the
 * salt, and would spare him the scrypt of most guesses. Returns ST_NOMEM or ST_OK. */
enum status auth_make_secret(struct slice username,
                             struct slice password,
                             struct login_secret *ret_secret) MUST_USE;
/* False: the password is not the one, and scrypt need not be asked. Costs a
 * microsecond. True also for every password when the salt has no mark. */
bool auth_matches_fingerprint(const struct login_secret *secret, struct slice password);
/* scrypt of a password with a secret's salt and costs. ST_NOMEM. Any thread. */
enum status auth_derive(const struct login_secret *secret,
                        struct slice password,
                        uint8_t out[LOGIN_HASH_BYTES]) MUST_USE;
/* A generated password: 32 characters, 160 random bits. */
void auth_make_password(char out[33]);

#endif
