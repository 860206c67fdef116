/* Wraps the C library's allocator with the failure policies of mem.h.
 *
 * Invariant: the failure hook counts only the mem_try_*() calls of its own thread. It
 * never affects another thread or mem_alloc(). */
#include "base/mem.h"

#include "base/log.h"
#include "base/process/crash_log.h"

#include <malloc.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#define LARGE_PAGE_BYTES   (2u << 20)
/* The amount by which the heap grows at a time between mem_load_begin() and
 * mem_load_end(). Growing reserves only address space. The first few MiB of each step
 * may be touched before huge pages are requested for it, and then use small pages. */
#define LOAD_STEP_BYTES    (256 << 20)
/* Replaces LOAD_STEP_BYTES if the process has a limit that counts unused address space. The rest
 * of a large step would be missing for thread stacks and other mappings. */
#define LIMITED_STEP_BYTES (8 << 20)
#define STEP_BYTES         (128 << 10)
/* The amount of free memory that malloc may keep at the end of the heap instead of
 * returning it to the system. */
#define KEEP_BYTES         (64 << 20)
/* Larger allocations use mmap. This is glibc's maximum threshold. */
#define OWN_MAP_BYTES      (32 << 20)

/* The heap's end at the last mem_load_step(), or 0 if no load is in progress. Main
 * thread only. */
static _Thread_local uintptr_t heap_seen;

/* The mem_try_*() calls since mem_fail_at(). */
static _Thread_local uint64_t try_count;

/* The value of try_count at which a mem_try_*() call is made to fail, or 0 for no
 * injected failure. */
static _Thread_local uint64_t fail_at;

static void __attribute__((noreturn, cold)) die(size_t size_bytes)
{
    crash_log_prepare_abort();
    /* It is safe to log here, because logging allocates no memory. */
    log_event(LOG_ERROR, "memory.exhausted", "bytes=%zu consequence=aborting", size_bytes);
    abort();
}

static bool
must_fail(void)
{
    try_count++;
    return fail_at != 0 && try_count == fail_at;
}

/* Avoids malloc(0), which may return NULL. */
static size_t
nonzero_size(size_t size_bytes)
{
    return size_bytes == 0 ? 1 : size_bytes;
}

/* Handles a failed allocation. If the heap is growing in large steps
 * (mem_load_begin()), ends that mode and returns true, so that the caller retries. With
 * a resource limit or strict overcommit, the allocation may fit although a large step does
 * not. */
static bool
abandon_bulk_load(void)
{
    if (heap_seen == 0)
        return false;
    mem_load_end();
    return true;
}

static void *
allocate(size_t size_bytes)
{
    size_t size = nonzero_size(size_bytes);
    void *p = malloc(size);
    return p == NULL && abandon_bulk_load() ? malloc(size) : p;
}

static void *
allocate_zeros(size_t count, size_t size_bytes)
{
    size_t n = nonzero_size(count);
    size_t size = nonzero_size(size_bytes);
    void *p = calloc(n, size);
    return p == NULL && abandon_bulk_load() ? calloc(n, size) : p;
}

static void *
reallocate(void *old, size_t size_bytes)
{
    size_t size = nonzero_size(size_bytes);
    void *p = realloc(old, size);
    return p == NULL && abandon_bulk_load() ? realloc(old, size) : p;
}

void *
mem_alloc(size_t size_bytes)
{
    void *p = allocate(size_bytes);
    if (p == NULL)
        die(size_bytes);
    return p;
}

void *
mem_calloc(size_t count, size_t size_bytes)
{
    void *p = allocate_zeros(count, size_bytes);
    if (p == NULL)
        die(size_bytes);
    return p;
}

void *
mem_copy(const void *from, size_t size_bytes)
{
    return memcpy(mem_alloc(size_bytes), from, size_bytes);
}

char *
mem_copy_text(const char *text)
{
    return mem_copy(text, strlen(text) + 1);
}

void *
mem_realloc(void *old, size_t size_bytes)
{
    void *p = reallocate(old, size_bytes);
    if (p == NULL)
        die(size_bytes);
    return p;
}

void *
mem_try_alloc(size_t size_bytes)
{
    return must_fail() ? NULL : allocate(size_bytes);
}

void *
mem_try_calloc(size_t count, size_t size_bytes)
{
    return must_fail() ? NULL : allocate_zeros(count, size_bytes);
}

void *
mem_try_realloc(void *old, size_t size_bytes)
{
    return must_fail() ? NULL : reallocate(old, size_bytes);
}

void
mem_free(void *p)
{
    free(p);
}

void
mem_limit_pools(int count)
{
    (void)mallopt(M_ARENA_MAX, count);
}

void
mem_limit_retention(uint64_t max_bytes)
{
    int keep_bytes = max_bytes < KEEP_BYTES ? (int)max_bytes : KEEP_BYTES;
    (void)mallopt(M_TRIM_THRESHOLD, keep_bytes);
    /* That call stops glibc from raising its mmap threshold, which would stay at 128 KiB. */
    (void)mallopt(M_MMAP_THRESHOLD, keep_bytes / 2);
}

void
mem_trim(void)
{
    (void)malloc_trim(0);
}

void
mem_free_secret(void *p)
{
    if (p != NULL)
        explicit_bzero(p, malloc_usable_size(p));
    free(p);
}

void
mem_load_step(void)
{
    uintptr_t end = (uintptr_t)sbrk(0);
    if (heap_seen == 0 || end <= heap_seen)
        return;
    uintptr_t from = (heap_seen + LARGE_PAGE_BYTES - 1) & ~(uintptr_t)(LARGE_PAGE_BYTES - 1);
    uintptr_t to = end & ~(uintptr_t)(LARGE_PAGE_BYTES - 1);
    if (to > from)
        (void)madvise((void *)from, to - from, MADV_HUGEPAGE);
    heap_seen = to > heap_seen ? to : heap_seen;
}

static bool
has_limit(__rlimit_resource_t resource)
{
    struct rlimit limit;
    return getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY;
}

/* Raises the mmap threshold so that allocations come from the heap, where they can use
 * huge pages. */
void
mem_load_begin(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, OWN_MAP_BYTES);
    (void)mallopt(M_TOP_PAD, has_limit(RLIMIT_AS) || has_limit(RLIMIT_DATA) ? LIMITED_STEP_BYTES
                                                                            : LOAD_STEP_BYTES);
    heap_seen = (uintptr_t)sbrk(0);
    /* Force the heap to grow now, by allocating more than an idle heap has free.
     * mem_load_step() can then request huge pages before any of the new memory is
     * touched. */
    void *volatile more = mem_alloc(2 * STEP_BYTES);
    mem_free(more);
    mem_load_step();
}

void
mem_load_end(void)
{
    (void)mallopt(M_TOP_PAD, STEP_BYTES);
    heap_seen = 0;
}

uint64_t
mem_fail_at(uint64_t nth)
{
    uint64_t count = try_count;
    try_count = 0;
    fail_at = nth;
    return count;
}
