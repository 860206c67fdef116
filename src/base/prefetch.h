/* Starts loading memory into the processor's cache, so that a later access need not wait. */
#ifndef HF_BASE_PREFETCH_H
#define HF_BASE_PREFETCH_H

#include <stddef.h>
#include <stdint.h>

#define PREFETCH_LINE_BYTES 64

/* Prefetches `size` bytes at `offset` from `base`. This has no other effect, so base may be NULL or
 * invalid, and the range may extend beyond its object. */
static inline void
prefetch_at(const void *base, ptrdiff_t offset, size_t size)
{
    uintptr_t start = (uintptr_t)base + (uintptr_t)offset;
#pragma GCC unroll 8
    for (size_t at = 0; at < size + PREFETCH_LINE_BYTES - 1; at += PREFETCH_LINE_BYTES)
        __builtin_prefetch((const void *)(start + at));
}

#endif
