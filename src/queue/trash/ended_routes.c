/* A route's hash selects one set of the table, in which it replaces the oldest route. */
#include "queue/trash/ended_routes.h"

#include "filter/bindings.h"
#include "queue/snapshot/digest.h"
#include "queue/topic/subscription.h"

#include <string.h>

static uint64_t
hash_of(uint64_t exchange, struct slice key)
{
    return digest_mix(digest_mix_bytes(DIGEST_SEED, key), exchange);
}

static uint32_t
tag_of(uint64_t hash)
{
    return (uint32_t)(hash >> 32) | 1;
}

bool
ended_routes_have(const struct state *s, uint64_t exchange, struct slice key)
{
    const uint64_t hash = hash_of(exchange, key);
    for (unsigned i = 0; i < ENDED_ROUTE_WAYS; i++)
        if (s->trash.ended_routes[hash % ENDED_ROUTE_SETS][i] == tag_of(hash))
            return true;
    return false;
}

static void
add(struct state *s, uint64_t exchange, struct slice key)
{
    const uint64_t hash = hash_of(exchange, key);
    uint32_t *set = s->trash.ended_routes[hash % ENDED_ROUTE_SETS];
    if (ended_routes_have(s, exchange, key))
        return;
    memmove(set + 1, set, (ENDED_ROUTE_WAYS - 1) * sizeof *set);
    set[0] = tag_of(hash);
}

void
ended_routes_add(struct state *s, const struct queue *q)
{
    add(s, 0, slice_from_text(q->name));
    const struct subscription *sub = subscription_first_of(s, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub)) {
        if (sub->topic->topic->routing.type != ROUTING_DIRECT)
            continue;
        struct binding binding;
        for (struct slice rest = bindings_list(sub->fields.options.filter);
             bindings_next(&rest, &binding);)
            add(s, sub->topic->number, binding.key);
    }
}
