/* Memory allocation with two failure policies, and a hook for injecting failures in
 * tests.
 *
 * mem_alloc() and its variants log an error and abort if memory runs out. The core
 * thread uses them, because applying a committed record must not fail on only one node.
 * The mem_try_*() functions return NULL instead. Use them whenever a client, peer or
 * file controls the size. */
#ifndef HF_BASE_MEM_H
#define HF_BASE_MEM_H

#include "base/status.h"

#include <stddef.h>
#include <stdint.h>

/* Allocates uninitialized memory or aborts. A size of 0 returns a unique pointer. */
void *mem_alloc(size_t size_bytes) __attribute__((malloc, returns_nonnull));

/* Allocates a zeroed array or aborts. */
void *mem_calloc(size_t count, size_t size_bytes) __attribute__((malloc, returns_nonnull));

/* Returns a newly allocated copy of the bytes, or aborts. */
void *mem_copy(const void *from, size_t size_bytes) __attribute__((malloc, returns_nonnull));

/* Returns a newly allocated copy of text, or aborts. */
char *mem_copy_text(const char *text) __attribute__((malloc, returns_nonnull));

/* Resizes an allocation or aborts. old may be NULL. */
void *mem_realloc(void *old, size_t size_bytes) __attribute__((returns_nonnull));

/* Allocates uninitialized memory. Returns NULL if memory runs out or mem_fail_at()
 * injects a failure. */
void *mem_try_alloc(size_t size_bytes) MUST_USE __attribute__((malloc));

/* Allocates a zeroed array, or returns NULL. */
void *mem_try_calloc(size_t count, size_t size_bytes) MUST_USE __attribute__((malloc));

/* Resizes an allocation. On failure, returns NULL and leaves old valid. */
void *mem_try_realloc(void *old, size_t size_bytes) MUST_USE;

void mem_free(void *p); /* Frees memory from any function above. Accepts NULL. */
/* Wipes and frees memory that contained a password. Accepts NULL. See also
 * bytes.is_secret and blob_put_secret(). */
void mem_free_secret(void *p);

/* Limits the number of malloc arenas. Each arena retains free memory and reserves
 * address space that counts against resource limits. Call it before starting
 * threads. */
void mem_limit_pools(int count);
/* Limits the free memory at the end of each malloc arena to max_bytes, or to 64 MiB if that is
 * less. mem_trim() can release that memory only in the main thread's arena. Call it before
 * starting threads. */
void mem_limit_retention(uint64_t max_bytes);
/* Returns free heap memory to the system. Other threads that allocate may block
 * meanwhile. */
void mem_trim(void);

/* Starts a bulk load on the main thread. Until mem_load_end(), the heap grows in large
 * steps that can use huge pages. Faults on 4 KiB pages would otherwise dominate the
 * time to load a million messages. Loading also works without huge pages. */
void mem_load_begin(void);

/* Requests huge pages for the heap memory that was added since the last call. */
void mem_load_step(void);

/* Ends a bulk load and restores the normal heap growth. */
void mem_load_end(void);

/* Makes the nth following mem_try_*() call on this thread fail. 1 selects the next
 * call, and 0 disables the hook. Returns the number of such calls since the previous
 * mem_fail_at(). For tests only. */
uint64_t mem_fail_at(uint64_t nth);

#endif
