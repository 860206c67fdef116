/* Counts the open libuv handles and requests of a cluster, so that the cluster can
 * report when it is completely closed. A component acquires a reference when it passes
 * a pointer to libuv, and releases it in the last callback. */
#ifndef HF_CLUSTER_REFCOUNT_H
#define HF_CLUSTER_REFCOUNT_H

#include <assert.h>
#include <stdint.h>

struct refcount {
    uint32_t count;
    /* Called when the last reference is released. It may free the owner. */
    void (*none_cb)(void *ctx);
    void *ctx;
};

/* Acquires a reference. */
static inline void
refcount_get(struct refcount *refcount)
{
    refcount->count++;
}

/* Releases a reference. The owner may be freed, so this must be the caller's last
 * action. */
static inline void
refcount_put(struct refcount *refcount)
{
    assert(refcount->count > 0);
    if (--refcount->count == 0)
        refcount->none_cb(refcount->ctx);
}

#endif
