/* What the fuzz targets share: the entry point, and how an oracle fails. */
#ifndef HF_TESTS_FUZZ_H
#define HF_TESTS_FUZZ_H

#include "base/bytes.h"

#include <stdio.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static inline void
require_at(bool holds, const char *file, int line)
{
    if (holds)
        return;
    (void)fprintf(stderr, "%s:%d: what is required here does not hold\n", file, line);
    abort();
}

/* Must hold for every input. */
#define require(...) require_at((__VA_ARGS__), __FILE__, __LINE__)

#if defined(__has_feature)
#if __has_feature(address_sanitizer)
#include <sanitizer/allocator_interface.h>
#define FUZZ_COUNTS_MEMORY 1
#endif
#endif

#ifdef FUZZ_COUNTS_MEMORY
/* Not from 0: what was allocated before the count began may be freed. */
static _Thread_local size_t thread_heap_bytes = SIZE_MAX / 2;

static inline void
malloc_cb(const volatile void *block, size_t size)
{
    (void)block;
    thread_heap_bytes += size;
}

static inline void
free_cb(const volatile void *block)
{
    if (__sanitizer_get_ownership(block))
        thread_heap_bytes -= __sanitizer_get_allocated_size(block);
}
#endif

/* A count that rises and falls by the bytes that this thread allocates and frees: the
 * difference of two bounds what an input makes us hold. The heap of the process will not
 * do, since the fuzzer has a thread of its own. Always 0 in a build that cannot tell. */
static inline size_t
allocated_bytes(void)
{
#ifdef FUZZ_COUNTS_MEMORY
    static bool is_counting;
    if (!is_counting)
        require(__sanitizer_install_malloc_and_free_hooks(malloc_cb, free_cb) != 0);
    is_counting = true;
    return thread_heap_bytes;
#else
    return 0;
#endif
}

#endif
