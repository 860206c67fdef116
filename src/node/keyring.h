/* Shares the current set of access keys with the network threads. */
#ifndef HF_NODE_KEYRING_H
#define HF_NODE_KEYRING_H

#include "broker/access.h"

#include <pthread.h>

struct keyring {
    /* Protects keys. No other lock is acquired while holding it. */
    pthread_mutex_t lock;
    struct access_keys *keys;
    uint64_t version; /* The access_version that keys reflects. Core thread only. */
};

/* Initializes a keyring with an empty set that is marked as possibly stale. */
void keyring_init(struct keyring *k);

/* Releases the keyring. References from keyring_get() remain valid. */
void keyring_fini(struct keyring *k);
/* Publishes a new set if the state's access keys or may_be_old have changed. may_be_old
 * marks the set as possibly stale.
 *
 * Call it on the core thread in every iteration, before sending RPC messages. A change
 * to an access key then takes effect before the reply that confirms it. */
void keyring_sync(struct keyring *k, const struct state *s, bool may_be_old);
/* Returns a reference to the current set, which the caller releases with
 * access_keys_put(). Any thread can call it. keyring points to a struct keyring and is
 * untyped because protocols use this function as a callback. */
struct access_keys *keyring_get(void *keyring);

#endif
