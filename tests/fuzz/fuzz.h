/* Helpers that all fuzz targets share. */
#ifndef HF_TESTS_FUZZ_H
#define HF_TESTS_FUZZ_H

#include "base/bytes.h"

#include <stdio.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A target for an internal format defines this flag, and sets it when an input gets past the
 * decoder. The replay fails if no seed does, because a format change has then outdated them. */
extern bool fuzz_has_accepted __attribute__((weak));

static inline void
require_at(bool holds, const char *file, int line)
{
    if (holds)
        return;
    (void)fprintf(stderr, "%s:%d: requirement failed\n", file, line);
    abort();
}

/* Aborts if a property that must hold for every input is false. */
#define require(...) require_at((__VA_ARGS__), __FILE__, __LINE__)

#if defined(__SANITIZE_ADDRESS__)
/* gcc has these functions, but not their header. */
int __sanitizer_get_ownership(const volatile void *block);
size_t __sanitizer_get_allocated_size(const volatile void *block);
int __sanitizer_install_malloc_and_free_hooks(void (*on_malloc)(const volatile void *, size_t),
                                              void (*on_free)(const volatile void *));
#define FUZZ_COUNTS_MEMORY 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#include <sanitizer/allocator_interface.h>
#define FUZZ_COUNTS_MEMORY 1
#endif
#endif

#ifdef FUZZ_COUNTS_MEMORY
/* The bytes that this thread has allocated and not freed. The counter starts in the
 * middle of its range, so that it cannot underflow if the thread frees blocks that it
 * allocated before the counting began. */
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

/* Returns a counter of the bytes that this thread has allocated and not freed. Only the
 * difference between two calls is meaningful. The process heap is unsuitable because
 * libFuzzer has its own thread. Returns 0 in a build without AddressSanitizer. */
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
