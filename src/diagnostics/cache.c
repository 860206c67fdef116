/* Cache: so few entries are searched one by one. */
#include "diagnostics/cache.h"

void
cache_clear(struct cache *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        bytes_fini(&c->entries[i].question);
        bytes_fini(&c->entries[i].answer);
    }
    c->count = 0;
}

struct slice
cache_find(const struct cache *c, struct slice question)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const struct bytes *asked = &c->entries[i].question;
        if (slice_equal(question, slice_of(asked->data, asked->size)))
            return slice_of(c->entries[i].answer.data, c->entries[i].answer.size);
    }
    return slice_of(NULL, 0);
}

void
cache_add(struct cache *c, struct slice question, struct slice answer)
{
    if (c->count == CACHE_ENTRIES)
        return;
    bytes_put_slice(&c->entries[c->count].question, question);
    bytes_put_slice(&c->entries[c->count].answer, answer);
    c->count++;
}
