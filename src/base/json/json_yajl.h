/* The allocator for yajl. Private to src/base/json. */
#ifndef HF_BASE_JSON_YAJL_H
#define HF_BASE_JSON_YAJL_H

#include "base/mem.h"

#include <yajl/yajl_common.h>

/* yajl does not check for allocation failures, so these callbacks abort instead. */
static inline void *
json_alloc_cb(void *context, size_t size)
{
    (void)context;
    return mem_alloc(size);
}

static inline void *
json_realloc_cb(void *context, void *old, size_t size)
{
    (void)context;
    return mem_realloc(old, size);
}

static inline void
json_free_cb(void *context, void *p)
{
    (void)context;
    mem_free(p);
}

#define JSON_YAJL_MEMORY ((yajl_alloc_funcs){json_alloc_cb, json_realloc_cb, json_free_cb, NULL})

#endif
