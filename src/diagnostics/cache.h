/* Cache: parts of answers that stay the same until the next round of a survey. An overview
 * walks all queues, and many consoles with the same rights ask for it every second. */
#ifndef HF_DIAGNOSTICS_CACHE_H
#define HF_DIAGNOSTICS_CACHE_H

#include "base/bytes.h"

#define CACHE_ENTRIES 32

/* All zero: empty. */
struct cache {
    uint32_t count;
    struct {
        struct bytes cache_key;
        struct bytes value;
    } entries[CACHE_ENTRIES];
};

/* Frees all. */
void cache_clear(struct cache *c);
/* Borrowed until cache_clear(); empty: it is not there. */
struct slice cache_find(const struct cache *c, struct slice cache_key);
/* Copies both, unless the cache is full. */
void cache_add(struct cache *c, struct slice cache_key, struct slice reply);

#endif
