/* Allocates and frees blobs. The header and the data share one allocation, because
 * every message needs a blob.
 *
 * Invariant: refs is at least 1 while any thread can access the blob. The decrement has
 * acquire and release semantics, so the thread that frees the blob sees all earlier
 * accesses. */
#include "base/blob.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

static struct blob *
set_up(struct blob *b, size_t size_bytes)
{
    atomic_init(&b->refs, 1);
    b->size = (uint32_t)size_bytes;
    return b;
}

struct blob *
blob_new(size_t size_bytes)
{
    assert(size_bytes <= UINT32_MAX);
    return set_up(mem_alloc(sizeof(struct blob) + size_bytes), size_bytes);
}

struct blob *
blob_copy(struct slice s)
{
    struct blob *b = blob_new(s.size);
    if (s.size != 0)
        memcpy(b->data, s.data, s.size);
    return b;
}

struct blob *
blob_try_new(size_t size_bytes)
{
    if (size_bytes > UINT32_MAX)
        return NULL;
    struct blob *b = mem_try_alloc(sizeof(struct blob) + size_bytes);
    return b == NULL ? NULL : set_up(b, size_bytes);
}

void
blob_put(struct blob *b)
{
    if (b == NULL)
        return;
    /* Use acq_rel instead of a fence, because ThreadSanitizer does not support
     * fences. */
    uint32_t before = atomic_fetch_sub_explicit(&b->refs, 1, memory_order_acq_rel);
    assert(before != 0);
    if (before == 1)
        mem_free(b);
}

void
blob_put_secret(struct blob *b)
{
    if (b != NULL && atomic_load_explicit(&b->refs, memory_order_acquire) == 1)
        explicit_bzero(b->data, b->size);
    blob_put(b);
}
