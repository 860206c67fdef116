/* Implements base/mem.h for the installed library. It replaces base/mem.c, which writes
 * to the server log and tunes the allocator of the entire process. */
#include "base/mem.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

/* Aborts if an allocation failed, because base/bytes.h cannot report failures. See
 * libholdfast(3). */
static void *
or_abort(void *p)
{
    if (p == NULL)
        abort();
    return p;
}

void *
mem_alloc(size_t size_bytes)
{
    return mem_realloc(NULL, size_bytes);
}

void *
mem_calloc(size_t count, size_t size_bytes)
{
    return or_abort(calloc(count > 0 ? count : 1, size_bytes > 0 ? size_bytes : 1));
}

void *
mem_realloc(void *old, size_t size_bytes)
{
    return or_abort(realloc(old, size_bytes > 0 ? size_bytes : 1));
}

void
mem_free(void *p)
{
    free(p);
}

void
mem_free_secret(void *p)
{
    if (p != NULL)
        explicit_bzero(p, malloc_usable_size(p));
    free(p);
}
