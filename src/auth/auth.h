/* Verifies passwords on worker threads, so that scrypt never blocks the core thread.
 *
 * Two workers compute scrypt, together about 10 to 20 times per second. Verified
 * credentials are cached and shared with the other nodes (auth/verified.h). A thousand
 * reconnecting clients therefore cost one scrypt computation per role, and none after a
 * failover.
 *
 * Password guesses must not reach the workers. The stored salt ends with a fingerprint
 * of the password, which rejects almost all guesses cheaply
 * (auth_matches_fingerprint()). A password is also rejected without scrypt if a
 * different password is known to be correct. The username is checked last, so an
 * unknown username costs the same as a known one.
 *
 * Salts from version 1 have no fingerprint. Attempts against them wait in a fair queue
 * (auth/attempts.h), and identical attempts share one computation.
 *
 * The reply to a failed login is delayed, and the delay grows with the failures of the
 * address or the username (auth/throttle.h). There is no lockout, and the reply to a
 * correct password is never delayed.
 *
 * All functions run on the core thread unless stated otherwise. */
#ifndef HF_AUTH_AUTH_H
#define HF_AUTH_AUTH_H

#include "broker/broker.h"

/* The maximum number of logins that wait for verification. Further attempts cause
 * AUTH_BUSY results. */
#define AUTH_WAITING_MAX LIMIT_PENDING_LOGINS

struct auth;

struct auth_options {
    /* Called on a worker thread when a result is ready. */
    void (*wakeup_cb)(void *ctx);
    /* Returns true if the connection still needs its result. Called on the core thread.
     * If the callback is NULL, all results are needed. */
    bool (*is_wanted_cb)(void *ctx, uint64_t conn);
    void *ctx;
};

/* Starts the workers. Returns ST_NOMEM if a thread or the random key cannot be
 * created. */
enum status auth_open(const struct auth_options *options,
                      struct auth **ret_auth) MUST_USE;

/* Stops the workers and frees a, including all pending results. Accepts NULL. */
void auth_close(struct auth *a);

enum auth_outcome {
    AUTH_OK,
    AUTH_BAD,
    AUTH_BUSY, /* Not verified, because the queue is full or memory ran out. */
    AUTH_WAIT, /* auth_pop_result() returns the result later. */
};

/* Starts the verification of a login. Returns AUTH_OK if the credentials are already
 * cached as correct. Otherwise returns AUTH_WAIT, and auth_pop_result() returns the
 * result later. Copies the data that it needs from `verify`. now_ms is monotonic and
 * greater than 0. */
enum auth_outcome
auth_check(struct auth *a, const struct verify *verify, uint64_t now_ms);

struct auth_result {
    uint64_t conn;
    enum auth_outcome outcome; /* Never AUTH_WAIT. */
};

/* Removes one result that is due, or returns false if there is none. Also passes queued
 * attempts to the workers, so call it after each wakeup_cb and at auth_deadline(). */
bool auth_pop_result(struct auth *a, uint64_t now_ms, struct auth_result *ret_result);
/* Returns the monotonic time in ms at which the next result is due, or UINT64_MAX if no
 * result is scheduled. */
uint64_t auth_deadline(const struct auth *a);

/* Appends a frame for the other nodes (auth/known_logins.h) to `out`, with the logins
 * that were verified since the last call. Returns false if there are none. */
bool auth_put_updates(struct auth *a, struct bytes *out);

/* Appends a frame for the other nodes (auth/known_logins.h) to `out`, with up to
 * KNOWN_LOGINS_MAX verified logins. */
void auth_put_known(const struct auth *a, struct bytes *out);

/* Stores a peer's known-logins frame. Returns ST_INVALID if the frame is malformed. */
enum status auth_learn(struct auth *a, uint64_t peer, struct slice body) MUST_USE;

/* Computes the salt, hash and scrypt costs to store for a new password. Takes about 0.1
 * s and may run on any thread. Returns ST_NOMEM on failure.
 *
 * Use it only for the random 160-bit passwords from auth_make_password(). The salt ends
 * with a 32-bit fingerprint of the password, which lets an attacker who has the salt
 * discard most guesses without scrypt. */
enum status auth_make_secret(struct slice username,
                             struct slice password,
                             struct login_secret *ret_secret) MUST_USE;
/* Returns false if the salt's fingerprint proves that the password is wrong. Always
 * returns true if the salt has no fingerprint. Takes about a microsecond. */
bool auth_matches_fingerprint(const struct login_secret *secret, struct slice password);
/* Computes the scrypt hash of a password with the salt and costs of secret. Returns
 * ST_NOMEM on failure. Any thread. */
enum status auth_derive(const struct login_secret *secret,
                        struct slice password,
                        uint8_t out[LOGIN_HASH_BYTES]) MUST_USE;
/* Generates a NUL-terminated password of 32 characters (160 random bits). Aborts if no
 * random bytes are available. */
void auth_make_password(char out[33]);

#endif
