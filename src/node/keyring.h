/* Shares the current set of access keys with the network threads. */
#ifndef HF_NODE_KEYRING_H
#define HF_NODE_KEYRING_H

#include "broker/access.h"

#include <pthread.h>

struct keyring {
    /* Protects keys. No other lock is acquired while holding it. The core thread is the only
     * writer, so it reads the pointer without the lock. */
    pthread_mutex_t lock;
    struct access_keys *keys;
    /* The state's access_version when `keys` was built. Core thread only. */
    uint64_t version;
    /* True if the log reports the current suspension. Core thread only. */
    bool has_logged_suspension;
};

/* Initializes a keyring with an empty set that is marked as suspended. */
void keyring_init(struct keyring *k);

/* Releases the keyring. References from keyring_get() remain valid. */
void keyring_fini(struct keyring *k);
/* Publishes a new set of access keys if the keys in the replicated state or one of the flags
 * have changed, or if a previous secret has expired at wall_ms. Returns true in that case.
 * The flags are those of struct access_keys. A suspended set is empty.
 *
 * Call it on the core thread in every iteration, before sending RPC messages. A change
 * to an access key then takes effect before the reply that confirms it. */
bool keyring_sync(struct keyring *k,
                  const struct state *s,
                  uint64_t wall_ms,
                  bool may_be_old,
                  bool is_suspended);
/* Returns a reference to the current set, which the caller releases with
 * access_keys_put(). Any thread can call it. keyring points to a struct keyring and is
 * untyped because protocols use this function as a callback. */
struct access_keys *keyring_get(void *keyring);

#endif
