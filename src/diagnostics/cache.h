/* Caches reply fragments until the health monitor's next scan.
 *
 * An overview visits every queue, and many consoles with the same permissions can
 * request it every second. */
#ifndef HF_DIAGNOSTICS_CACHE_H
#define HF_DIAGNOSTICS_CACHE_H

#include "base/bytes.h"

#define CACHE_ENTRIES 32

/* A zeroed struct is an empty cache. */
struct cache {
    uint32_t count;
    struct {
        struct bytes cache_key;
        struct bytes value;
    } entries[CACHE_ENTRIES];
};

/* Frees all entries. The cache remains usable. */
void cache_clear(struct cache *c);
/* Returns the value for cache_key, or an empty slice if there is none. The slice is
 * valid until cache_clear(). */
struct slice cache_find(const struct cache *c, struct slice cache_key);
/* Stores a copy of the key and the reply. Does nothing if the cache is full. */
void cache_add(struct cache *c, struct slice cache_key, struct slice reply);

#endif
