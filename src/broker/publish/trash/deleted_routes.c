/* The index is an array in the order of the bins, which a search reads backwards. An entry only points
 * to a candidate, so the entries of vanished bins do no harm. */
#include "broker/publish/trash/deleted_routes.h"

#include "broker/core/internal.h"
#include "filter/binding_index.h"
#include "filter/bindings.h"
#include "queue/snapshot/digest.h"
#include "queue/topic/subscription.h"
#include "queue/trash/definition.h"

#include <string.h>

#define SPARE_BYTES   4096
#define EXCHANGES_MAX 64 /* How many exchanges a search follows. */

/* The name of a deleted queue, or of a topic to which it was bound. */
struct entry {
    uint64_t name_hash;
    uint64_t bin;
};

static void
add_entry(struct deleted_routes *routes, struct slice name, const struct queue *bin)
{
    const struct entry entry = {digest_mix_bytes(DIGEST_SEED, name), bin->number};
    bytes_put(&routes->entries, &entry, sizeof entry);
}

static void
index_bin(struct broker *b, const struct queue *bin)
{
    const struct slice source = slice_from_text(bin->bin->source_name);
    if (!bin_has_definition(bin) || name_is_topic(source))
        return;
    add_entry(&b->deleted_routes, source, bin);
    DEFINITION_FOREACH(each, bin)
    {
        work_charge(b, WORK_VISIT_STEPS);
        if (each.part.kind == PART_BINDING)
            add_entry(&b->deleted_routes, each.part.name, bin);
    }
}

static void
update_index(struct broker *b)
{
    struct deleted_routes *routes = &b->deleted_routes;
    const struct state *s = b->state;
    bool is_rebuilt =
        routes->epoch_ms != s->epoch_floor_ms || routes->entries.size >= routes->rebuild_bytes;
    if (is_rebuilt) {
        bytes_fini(&routes->entries);
        *routes = (struct deleted_routes){.epoch_ms = s->epoch_floor_ms};
    }
    for (const struct queue *bin = trash_bin_from(s, routes->next_bin); bin != NULL;
         bin = trash_bin_after(bin))
        index_bin(b, bin);
    routes->next_bin = s->trash.next_number;
    if (is_rebuilt)
        routes->rebuild_bytes = 2 * routes->entries.size + SPARE_BYTES;
}

bool
deleted_routes_exist(struct broker *b)
{
    update_index(b);
    return b->deleted_routes.entries.size > 0;
}

void
deleted_routes_fini(struct deleted_routes *routes)
{
    bytes_fini(&routes->entries);
}

static bool
has_source(const struct deleted_route *route, const char *name)
{
    for (uint32_t i = 0; i < route->count; i++)
        if (strcmp(route->bins[i]->bin->source_name, name) == 0)
            return true;
    return false;
}

/* As in a live subscription, a filter that no longer compiles lets every message pass. */
static bool
filter_passes(struct broker *b,
              const struct subscription_options *options,
              struct filter_view *view)
{
    if (options->language == FILTER_BINDINGS)
        return bindings_match(options->filter, view);
    if (options->language == FILTER_NONE)
        return true;
    work_charge(b, WORK_VISIT_STEPS * options->filter.size);
    struct predicate *p = predicate_compile(options->language, options->filter, NULL);
    const bool passes = predicate_matches(p, view);
    predicate_free(p);
    return passes;
}

/* Adds the queue with this name if view is NULL, and otherwise the matching queues of this topic. */
static void
search(struct broker *b, struct slice name, struct filter_view *view, struct deleted_route *route)
{
    const struct entry *entries = (const void *)b->deleted_routes.entries.data;
    const uint64_t hash = digest_mix_bytes(DIGEST_SEED, name);
    size_t i = b->deleted_routes.entries.size / sizeof *entries;
    work_charge(b, i);
    while (i-- > 0 && route->count < DELETED_ROUTE_QUEUES) {
        const struct queue *bin =
            entries[i].name_hash == hash ? state_queue(b->state, entries[i].bin) : NULL;
        if (bin == NULL || !(view != NULL ? bin_has_definition(bin) : bin_awaits_restore(bin)))
            continue;
        work_charge(b, WORK_DECISION_STEPS);
        struct subscription_options options = {};
        if ((view != NULL
                 ? bin_find_binding(bin, name, &options) && filter_passes(b, &options, view)
                 : slice_equal_text(name, bin->bin->source_name)) &&
            !has_source(route, bin->bin->source_name)) {
            route->forms[route->count] = (uint8_t)options.form;
            route->bins[route->count++] = bin;
        }
    }
}

void
deleted_route_add_name(struct broker *b, struct slice name, struct deleted_route *route)
{
    update_index(b);
    search(b, name, NULL, route);
}

void
deleted_route_add_subscribed(struct broker *b,
                             const struct queue *topic,
                             struct filter_view *view,
                             struct deleted_route *route)
{
    if (!deleted_routes_exist(b))
        return;
    search(b, slice_from_text(topic->name), view, route);
    for (uint32_t i = 0; i < topic->topic->reader_count; i++) {
        struct subscription *sub = topic->topic->readers[i];
        const uint32_t at = route->count;
        /* A subscription that is behind gets the message from the spool. */
        if (sub->queue != NULL || sub->fields.position.is_behind ||
            (sub->fields.options.language != FILTER_NONE && !subscription_matches(sub, view)))
            continue;
        search(b, sub->fields.queue, NULL, route);
        if (route->count > at)
            route->forms[at] = (uint8_t)sub->fields.options.form;
    }
}

/* The exchanges that a message has passed, as in broker/topic/route.h. */
struct passage {
    const struct queue *exchanges[EXCHANGES_MAX];
    uint32_t count;
    bool has_match; /* True if a binding of the current exchange matches. */
};

static void
pass(struct passage *p, const struct queue *exchange)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->exchanges[i] == exchange)
            return;
    if (exchange != NULL && p->count < EXCHANGES_MAX)
        p->exchanges[p->count++] = exchange;
}

static bool
match_cb(void *ctx, const struct slice *owner)
{
    struct passage *p = ctx;
    p->has_match = true;
    pass(p, subscription_of_owner(owner)->next_topic);
    return true;
}

void
deleted_route_add_bound(struct broker *b,
                        const struct queue *exchange,
                        struct filter_view *view,
                        struct deleted_route *route)
{
    if (!deleted_routes_exist(b))
        return;
    struct passage p = {.exchanges = {exchange}, .count = 1};
    for (uint32_t i = 0; i < p.count; i++) {
        const struct queue *q = p.exchanges[i];
        const uint32_t before = route->count;
        p.has_match = false;
        search(b, slice_from_text(q->name), view, route);
        binding_index_search(q->topic->bindings, view, match_cb, &p);
        if (!p.has_match && route->count == before && q->topic->routing.alternate.size > 0)
            pass(&p, exchange_alternate(b, q));
    }
}
