/* Implements the reply cache as an array. A linear search is sufficient for so few
 * entries. */
#include "diagnostics/cache.h"

void
cache_clear(struct cache *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        bytes_fini(&c->entries[i].cache_key);
        bytes_fini(&c->entries[i].value);
    }
    c->count = 0;
}

struct slice
cache_find(const struct cache *c, struct slice cache_key)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const struct bytes *stored = &c->entries[i].cache_key;
        if (slice_equal(cache_key, slice_of(stored->data, stored->size)))
            return slice_of(c->entries[i].value.data, c->entries[i].value.size);
    }
    return slice_of(NULL, 0);
}

void
cache_add(struct cache *c, struct slice cache_key, struct slice reply)
{
    if (c->count == CACHE_ENTRIES)
        return;
    bytes_put_slice(&c->entries[c->count].cache_key, cache_key);
    bytes_put_slice(&c->entries[c->count].value, reply);
    c->count++;
}
