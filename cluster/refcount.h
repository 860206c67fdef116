/* Uses: counts the libuv handles and requests that are still open, so that a cluster
 * can say when the loop is rid of it. Each part takes one use when it gives libuv a
 * pointer and puts it back in the last callback. */
#ifndef HF_CLUSTER_REFCOUNT_H
#define HF_CLUSTER_REFCOUNT_H

#include <assert.h>
#include <stdint.h>

struct refcount {
    uint32_t count;
    void (*none_cb)(void *ctx); /* the last use was put back; may free the owner */
    void *ctx;
};

static inline void
refcount_get(struct refcount *refcount)
{
    refcount->count++;
}

/* The last act of whoever calls it: the owner may be gone afterwards. */
static inline void
refcount_put(struct refcount *refcount)
{
    assert(refcount->count > 0);
    if (--refcount->count == 0)
        refcount->none_cb(refcount->ctx);
}

#endif
