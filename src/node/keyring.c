/* Replaces the set of access keys as a unit. Sets are immutable and reference-counted,
 * so a request can finish with the set that it started with. */
#include "node/keyring.h"

void
keyring_init(struct keyring *k)
{
    (void)pthread_mutex_init(&k->lock, NULL);
    k->keys = access_keys_new(0);
    k->keys->may_be_old = true;
    /* A newly created replicated state also has no keys and an access_version of 0. */
    k->version = 0;
}

void
keyring_fini(struct keyring *k)
{
    access_keys_put(k->keys);
    (void)pthread_mutex_destroy(&k->lock);
}

void
keyring_sync(struct keyring *k, const struct state *s, bool may_be_old)
{
    if (k->version == s->access_version && k->keys->may_be_old == may_be_old)
        return;
    k->version = s->access_version;
    struct access_keys *fresh = access_keys_of(s);
    fresh->may_be_old = may_be_old;
    (void)pthread_mutex_lock(&k->lock);
    struct access_keys *old = k->keys;
    k->keys = fresh;
    (void)pthread_mutex_unlock(&k->lock);
    access_keys_put(old);
}

struct access_keys *
keyring_get(void *keyring)
{
    struct keyring *k = keyring;
    (void)pthread_mutex_lock(&k->lock);
    struct access_keys *keys = access_keys_get(k->keys);
    (void)pthread_mutex_unlock(&k->lock);
    return keys;
}
