/* Shares the current set of access keys with the network threads. */
#ifndef HF_NODE_KEYRING_H
#define HF_NODE_KEYRING_H

#include "broker/access.h"

#include <pthread.h>

struct keyring {
    /* Protects keys. No other lock is acquired while holding it. */
    pthread_mutex_t lock;
    struct access_keys *keys;
    /* The state's access_version when `keys` was built. Core thread only. */
    uint64_t version;
};

/* Initializes a keyring with an empty set that is marked as possibly stale. */
void keyring_init(struct keyring *k);

/* Releases the keyring. References from keyring_get() remain valid. */
void keyring_fini(struct keyring *k);
/* Publishes a new set of access keys if the keys in the replicated state or the value
 * of may_be_old have changed. If may_be_old is true, the set is marked as possibly out
 * of date.
 *
 * Call it on the core thread in every iteration, before sending RPC messages. A change
 * to an access key then takes effect before the reply that confirms it. */
void keyring_sync(struct keyring *k, const struct state *s, bool may_be_old);
/* Returns a reference to the current set, which the caller releases with
 * access_keys_put(). Any thread can call it. keyring points to a struct keyring and is
 * untyped because protocols use this function as a callback. */
struct access_keys *keyring_get(void *keyring);

#endif
