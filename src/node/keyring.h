/* Shares the current set of access keys with the network threads. */
#ifndef HF_NODE_KEYRING_H
#define HF_NODE_KEYRING_H

#include "broker/tenant/access.h"

#include <pthread.h>

struct keyring {
    /* Protects keys. No other lock is acquired while holding it. The core thread is the only
     * writer, so it reads the pointer without the lock. */
    pthread_mutex_t lock;
    struct access_keys *keys;
    /* The state's access_version when `keys` was built. Core thread only. */
    uint64_t version;
    /* True if keys.suspended was logged and keys.resumed has not followed yet. Core
     * thread only. */
    bool has_logged_suspension;
    /* The text for access_keys.suspension, which the core thread sets before keyring_sync(). */
    char suspension[ACCESS_SUSPENSION_BYTES];
    /* The monotonic time from which the keys may be out of date. It advances only after `keys`. */
    _Atomic uint64_t current_until_ms;
    uint64_t time_offset_ms; /* See keyring_set_time_offset(). */
    bool is_blank;           /* See keyring_set_blank(). */
};

/* Initializes a keyring that is suspended, so it accepts no access key yet. */
void keyring_init(struct keyring *k);

/* Releases the keyring. References from keyring_get() remain valid. */
void keyring_fini(struct keyring *k);

/* Sets how far cluster time is behind this node's wall clock, for the next keyring_sync(). */
void keyring_set_time_offset(struct keyring *k, uint64_t offset_ms);
/* Sets access_keys.is_blank for the next keyring_sync(). */
void keyring_set_blank(struct keyring *k, bool is_blank);
/* Updates the copy of the access keys that the network threads use, and returns true if
 * it has changed. The copy changes with the keys in the replicated state, with
 * is_suspended (see struct access_keys), and when a key or a rotated secret has expired at wall_ms.
 * If is_suspended is true, the copy is empty. current_until_ms is the monotonic time until which the
 * state is known to have every confirmed change.
 *
 * Call it on the core thread in every iteration, before sending RPC messages. A change
 * to an access key then takes effect before the reply that confirms it. */
bool keyring_sync(struct keyring *k,
                  const struct state *s,
                  uint64_t wall_ms,
                  uint64_t current_until_ms,
                  bool is_suspended);
/* Returns true if the keys may lack a change that the leader has confirmed. Any thread. */
bool keyring_may_be_old(const struct keyring *k);
/* Updates may_be_old of the current set and returns a reference to the set, which the caller
 * releases with access_keys_put(). Any thread can call it. keyring points to a struct keyring and is
 * untyped because protocols use this function as a callback. */
struct access_keys *keyring_get(void *keyring);

#endif
