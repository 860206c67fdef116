/* Immutable, reference-counted byte arrays that threads can share.
 *
 * Message bodies, log entries and received cluster frames are blobs. The creator fills
 * a blob before any other thread can see it. Afterwards the blob is read-only, so only
 * the reference count has to be atomic. */
#ifndef HF_BASE_BLOB_H
#define HF_BASE_BLOB_H

#include "base/bytes.h"

#include <stdatomic.h>

struct blob {
    _Atomic uint32_t refs;
    uint32_t size; /* The number of bytes used in data. */
    uint8_t data[];
};

/* Allocates an uninitialized blob with one reference. Aborts if memory runs out. */
struct blob *blob_new(size_t size_bytes) __attribute__((returns_nonnull));

/* Creates a blob with a copy of s and one reference. Aborts if memory runs out. */
struct blob *blob_copy(struct slice s) __attribute__((returns_nonnull));
/* Allocates an uninitialized blob with one reference. Returns NULL if memory runs out
 * or the size exceeds UINT32_MAX. */
struct blob *blob_try_new(size_t size_bytes) MUST_USE;

/* Adds a reference and returns b. */
static inline struct blob *
blob_get(struct blob *b)
{
    atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
    return b;
}

/* Releases a reference, and frees the blob if it was the last. Accepts NULL. */
void blob_put(struct blob *b);
/* Releases a reference to a blob that may contain a password. Wipes the data if this is
 * the last reference. */
void blob_put_secret(struct blob *b);

/* Returns the data of b without adding a reference. */
static inline struct slice
blob_slice(const struct blob *b)
{
    return slice_of(b->data, b->size);
}

#endif
