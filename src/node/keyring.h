/* Keyring: the access keys, as the network threads look them up. */
#ifndef HF_NODE_KEYRING_H
#define HF_NODE_KEYRING_H

#include "broker/access.h"

#include <pthread.h>

struct keyring {
    pthread_mutex_t lock; /* keys: held for a few instructions, and no other with it */
    struct access_keys *keys;
    uint64_t version; /* of the state's keys; the core's alone */
};

void keyring_init(struct keyring *k);
void keyring_fini(struct keyring *k); /* references that are out stay good */
/* Core thread, once a turn, before parcels leave: so that a key is good, or is no more,
 * before the reply that says so. Costs nothing while no key changes. */
void keyring_sync(struct keyring *k, const struct state *s, bool may_be_old);
/* Any thread: a reference to the newest set. keyring: a struct keyring, as a callback of
 * protocols wants it. */
struct access_keys *keyring_get(void *keyring);

#endif
