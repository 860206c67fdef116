/* A fair queue of login attempts that wait for a password worker.
 *
 * The attempts of one source address are served in order, and the sources are served
 * round-robin. A source is "noisy" if it has failed to log in recently, and "calm"
 * otherwise. The caller pops the two kinds separately, so calm sources do not wait
 * behind noisy sources. Every second pop of a calm source serves the newest source, so
 * a new client is served quickly even if hundreds of other new sources are waiting.
 *
 * If the queue is full, the newest attempt of the noisy source with the most waiting
 * connections is evicted. A single source therefore cannot crowd out the others. Core
 * thread only. */
#ifndef HF_AUTH_ATTEMPTS_H
#define HF_AUTH_ATTEMPTS_H

#include "auth/verified.h"
#include "base/list.h"
#include "base/map.h"
#include "broker/broker.h"

/* One password verification and the connections that wait for its result. */
struct attempt {
    struct list_node link;
    struct login_attempt_key attempt_key;
    uint8_t source[LOGIN_SOURCE_BYTES];
    struct login_secret secret;
    uint8_t username_size;
    uint8_t password_size;
    char username[LIMIT_USERNAME_BYTES];
    char password[LIMIT_PASSWORD_BYTES];
    /* The hash of the source address, under which auth/throttle.h counts its failed
     * logins. */
    uint64_t source_key;
    uint64_t name_key;
    uint64_t since_ms; /* The arrival time. */
    uint64_t *conns;
    size_t conn_count;
    size_t conn_capacity;
    bool was_noisy;
    /* The worker's result: ST_OK, ST_DENIED, or ST_NOMEM if verification failed. */
    enum status verdict;
};

/* Creates a pending login attempt with a copy of the credentials in `verify`. The
 * connection verify->conn waits for the result. */
struct attempt *attempt_new(const struct verify *verify,
                            const struct login_attempt_key *attempt_key) MUST_USE;

/* Adds a waiting connection to an attempt that is not in the queue. */
void attempt_add(struct attempt *t, uint64_t conn);
/* Wipes the password and frees the attempt. Accepts NULL. */
void attempt_free(struct attempt *t);

struct attempts {
    struct map sources;
    struct list calm; /* The calm sources, in round-robin order. */
    struct list noisy;
    /* The calm sources that have not been served yet, oldest first. */
    struct list newcomers;
    /* True if the last pop of a calm source preferred the newest source to the next in
     * round-robin order. */
    bool is_newest;
    size_t count; /* The number of waiting connections. */
    size_t max;   /* The maximum number of waiting connections. */
};

/* Initializes an empty queue for at most max waiting connections. */
void attempts_init(struct attempts *a, size_t max);

/* Frees the queue and all attempts in it. */
void attempts_fini(struct attempts *a);
/* Returns the queued attempt with the given source address and attempt_key, or NULL. */
struct attempt *attempts_find(struct attempts *a,
                              const uint8_t source[LOGIN_SOURCE_BYTES],
                              const struct login_attempt_key *attempt_key) MUST_USE;
/* Adds a waiting connection to a queued attempt that attempts_find() returned. */
void attempts_join(struct attempts *a, struct attempt *t, uint64_t conn);
/* Appends t to the attempts of its source, and marks the source as noisy or calm. Takes
 * ownership of t. */
void attempts_put(struct attempts *a, struct attempt *t, bool is_noisy);
/* Removes and returns the next attempt of a noisy source if is_noisy is true, and of a
 * calm source otherwise. Returns NULL if there is none. The caller owns the attempt. */
struct attempt *attempts_pop(struct attempts *a, bool is_noisy) MUST_USE;
/* Marks a source as noisy after a failed login. Does nothing if the source has no
 * queued attempts. */
void attempts_mark_noisy(struct attempts *a, const uint8_t source[LOGIN_SOURCE_BYTES]);
/* If more than a->max connections are waiting, removes and returns an attempt to evict.
 * Returns NULL otherwise. The caller owns the attempt. */
struct attempt *attempts_evict(struct attempts *a) MUST_USE;

#endif
