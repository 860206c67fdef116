/* Maintains state->forwarders, and searches it and state->dead_sources. */
#include "queue/senders.h"

#include "base/minmax.h"
#include "filter/bindings.h"
#include "queue/forward_fields.h"
#include "queue/topic/holding.h"
#include "queue/topic/subscription.h"
#include "queue/work_steps.h"

#define BY_KEY_HASH  2   /* The hash of the queues that forward by key. All other hashes are odd. */
#define UPSTREAM_MAX 256 /* The topics that a search for the senders of a queue examines. */

#define FORWARDERS_MAX  4096 /* The forwarders that a search visits. */
#define QUICK_EMPTY_MAX 16   /* The empty delay queues that a quick search examines. */
#define SKIP_STEPS      2    /* The cost of passing a forwarder. */

static uint32_t
hash_name(struct slice name)
{
    return name.size == 0 ? 0 : (uint32_t)map_hash(name.data, name.size) | 1;
}

/* Returns the hash of the name of q's target, or 0 if q is no forwarder. */
static uint32_t
hash_target(const struct queue *q)
{
    struct slice map = metadata_slice(q->metadata);
    struct forward_target t;
    char name[STORED_NAME_BYTES + 1];
    if (name_is_topic(slice_from_text(q->name)))
        return hash_name(metadata_attribute(map, METADATA_ALTERNATE_TOPIC));
    if (!forward_target_get(q->name, map, &t))
        return 0;
    if (forward_target_is_by_key(&t))
        return BY_KEY_HASH;
    return t.exchange.size + t.key.size == 0 ? 0 : hash_name(forward_target_name(&t, name));
}

static int
compare_hash(const void *key, const struct tree_node *node)
{
    return compare_u64(*(const uint32_t *)key,
                       CONTAINER_OF(node, struct queue, in_forwarders)->forward_hash);
}

/* Exchanges come first, so that a bounded search does not miss them among thousands of queues. */
static int
compare_forwarders(const struct tree_node *a, const struct tree_node *b)
{
    const struct queue *x = CONTAINER_OF(a, struct queue, in_forwarders);
    const struct queue *y = CONTAINER_OF(b, struct queue, in_forwarders);
    int order = compare_hash(&x->forward_hash, b);
    if (order == 0)
        order = name_is_topic(slice_from_text(y->name)) - name_is_topic(slice_from_text(x->name));
    return order != 0 ? order : compare_u64(x->number, y->number);
}

void
senders_init(struct state *s)
{
    tree_init(&s->forwarders, compare_forwarders);
}

void
senders_update(struct state *s, struct queue *q)
{
    if (q->forward_hash != 0)
        tree_remove(&s->forwarders, &q->in_forwarders);
    q->forward_hash = q->state == NULL || q->is_deleted ? 0 : hash_target(q);
    if (q->forward_hash != 0)
        tree_insert(&s->forwarders, &q->in_forwarders);
}

static struct queue *
next_with_hash(const struct state *s, uint32_t hash, const struct queue *after)
{
    struct tree_node *node = after != NULL ? tree_next(&after->in_forwarders)
                                           : tree_lower(&s->forwarders, &hash, false, compare_hash);
    return node == NULL || compare_hash(&hash, node) != 0
               ? NULL
               : CONTAINER_OF(node, struct queue, in_forwarders);
}

struct queue *
senders_next_forwarder(const struct state *s, const struct queue *to, const struct queue *after)
{
    return next_with_hash(s, hash_name(slice_from_text(to->name)), after);
}

struct queue *
senders_next_by_key(const struct state *s, const struct queue *after)
{
    return next_with_hash(s, BY_KEY_HASH, after);
}

/* Sets t->key to `key`, and returns true if t then names the queue `to`. */
static bool
try_key(struct forward_target *t, struct slice key, const struct queue *to)
{
    char name[STORED_NAME_BYTES + 1];
    t->key = key;
    return key.size <= ORIGINAL_NAME_BYTES &&
           slice_equal_text(forward_target_name(t, name), to->name);
}

bool
senders_may_forward_by_key(const struct state *s, const struct queue *from, const struct queue *to)
{
    const struct slice name = slice_from_text(to->name);
    struct forward_target t;
    from->state->work_steps += WORK_DECISION_STEPS;
    if (from->forward_hash != BY_KEY_HASH || from == to ||
        !forward_target_get(from->name, metadata_slice(from->metadata), &t))
        return false;
    if (!try_key(&t, metadata_original_name(metadata_slice(to->metadata), name), to))
        return false;
    struct filter_view view;
    bool may_match = false;
    filter_view_init(&view, (struct message_source){.subject = t.key});
    for (struct subscription *sub = subscription_first_of(s, slice_from_text(from->name));
         sub != NULL && !may_match; sub = subscription_next_of(sub)) {
        enum routing_type type = sub->topic->topic->routing.type;
        may_match =
            (type != ROUTING_DIRECT && type != ROUTING_PATTERN) || subscription_matches(sub, &view);
        from->state->work_steps += WORK_VISIT_STEPS;
    }
    from->state->work_steps += view.steps;
    filter_view_fini(&view);
    return may_match;
}

/* A queue, and the topics and delay queues from which messages can reach it. */
struct upstream {
    uint32_t count;
    const struct queue *all[1 + UPSTREAM_MAX];
};

/* Adds q unless it is already listed. Returns false if the list is full. */
static bool
add_upstream(struct upstream *u, const struct queue *q)
{
    q->state->work_steps += WORK_VISIT_STEPS + u->count;
    for (uint32_t i = 0; i < u->count; i++)
        if (u->all[i] == q)
            return true;
    if (u->count > UPSTREAM_MAX)
        return false;
    u->all[u->count++] = q;
    return true;
}

/* A collision of hashes is ignored, because it can only keep an unused queue. */
bool
senders_have_dead_letters_for(const struct state *s, const struct queue *q)
{
    struct upstream u = {.count = 1, .all = {q}};
    const struct queue *from = NULL;
    if (queue_is_dead_target(s, q) ||
        subscription_next_with_fallback(s, slice_from_text(q->name), NULL) != NULL)
        return true;
    while ((from = senders_next_by_key(s, from)) != NULL)
        if (senders_may_forward_by_key(s, from, q))
            return true;
    for (uint32_t i = 0; i < u.count; i++) {
        while ((from = senders_next_forwarder(s, u.all[i], from)) != NULL)
            if (from != q && from->purpose != PURPOSE_HOLDING &&
                (from->topic == NULL || !add_upstream(&u, from)))
                return true;
        const struct subscription *sub = subscription_first_of(s, slice_from_text(u.all[i]->name));
        for (; sub != NULL; sub = subscription_next_of(sub))
            if (!add_upstream(&u, sub->topic))
                return true;
    }
    return false;
}

/* Returns the number of delayed messages that wait in the exchange or forwarding queue q. */
static uint64_t
count_waiting(const struct state *s, const struct queue *q)
{
    if (q->topic != NULL) {
        const struct queue *holding = holding_is_needed(q) ? holding_queue_of(s, q) : NULL;
        return holding != NULL ? holding->counts.messages : 0;
    }
    return q->settings[SETTING_MESSAGE_TTL_MS] == SETTING_NO_LIMIT && q->earlier_ttl_until_ms == 0
               ? q->counts.with_ttl
               : q->counts.messages + queue_lag(s, q);
}

struct delay_search {
    const struct state *state;
    struct upstream upstream;
    uint32_t forwarders;
    uint32_t empty, empty_max;
    uint64_t messages;
};

static void
add_source(struct delay_search *d, const struct queue *q)
{
    const uint32_t listed = d->upstream.count;
    if (!add_upstream(&d->upstream, q) || d->upstream.count > listed)
        d->messages += count_waiting(d->state, q);
}

/* Returns true if the search must examine this forwarding queue. A holding queue counts with its
 * exchange. An empty delay queue can still pass on the messages of an earlier one. */
static bool
admit_delay_queue(struct delay_search *d, const struct queue *q)
{
    q->state->work_steps += SKIP_STEPS;
    return q->purpose != PURPOSE_HOLDING && queue_has_ttl(q) &&
           (q->counts.messages > 0 || d->empty++ < d->empty_max);
}

/* Returns `filter`, which is all or part of the filter of sub, if it depends on routing keys only.
 * Otherwise returns an empty slice. */
static struct slice
key_bindings(const struct subscription *sub, struct slice filter)
{
    const enum routing_type type = sub->topic->topic->routing.type;
    return sub->fields.options.language == FILTER_BINDINGS &&
                   (type == ROUTING_DIRECT || type == ROUTING_PATTERN)
               ? filter
               : (struct slice){0};
}

/* Returns false if `from` gives its dead letters a routing key that matches none of the bindings. */
static bool
may_forward_through(const struct queue *from, struct slice bindings)
{
    struct forward_target t;
    struct filter_view view;
    if (!forward_target_get(from->name, metadata_slice(from->metadata), &t) || !t.has_key)
        return true;
    filter_view_init(&view, (struct message_source){.subject = t.key});
    const bool may_match = bindings_match(bindings, &view);
    from->state->work_steps += WORK_VISIT_STEPS + view.steps;
    filter_view_fini(&view);
    return may_match;
}

/* Adds the delay queues that forward to `to`. Unless `bindings` is empty, their messages must be able to
 * leave `to` through one of those. */
static void
add_delay_queues(struct delay_search *d, const struct queue *to, struct slice bindings)
{
    const struct queue *from = NULL;
    while ((from = senders_next_forwarder(d->state, to, from)) != NULL &&
           d->forwarders++ < FORWARDERS_MAX)
        if (from->topic == NULL && admit_delay_queue(d, from) &&
            (bindings.size == 0 || may_forward_through(from, bindings)))
            add_source(d, from);
    if (to->topic != NULL)
        return;
    for (from = NULL;
         (from = senders_next_by_key(d->state, from)) != NULL && d->forwarders++ < FORWARDERS_MAX;)
        if (admit_delay_queue(d, from) && senders_may_forward_by_key(d->state, from, to))
            add_source(d, from);
}

/* `through` limits the messages that leave the exchange q, as in add_delay_queues(). */
static uint64_t
count_delayed(const struct state *s,
              const struct queue *q,
              struct slice through,
              uint32_t empty_max)
{
    const struct slice any = {0};
    struct delay_search d = {
        .state = s, .upstream = {.count = 1, .all = {q}}, .empty_max = empty_max};
    const struct upstream *u = &d.upstream;
    if (q->topic != NULL) {
        d.messages = count_waiting(s, q);
        add_delay_queues(&d, q, through);
    }
    for (uint32_t i = 0; i < u->count; i++) {
        const struct queue *to = u->all[i], *from = NULL;
        const struct subscription *sub = subscription_first_of(s, slice_from_text(to->name));
        if (to->topic == NULL)
            add_delay_queues(&d, to, any);
        for (; sub != NULL && (i == 0 || u->count <= UPSTREAM_MAX);
             sub = subscription_next_of(sub)) {
            add_source(&d, sub->topic);
            add_delay_queues(&d, sub->topic, key_bindings(sub, sub->fields.options.filter));
        }
        while ((from = senders_next_forwarder(s, to, from)) != NULL && from->topic != NULL &&
               u->count <= UPSTREAM_MAX) {
            add_source(&d, from);
            add_delay_queues(&d, from, any);
        }
    }
    return d.messages;
}

uint64_t
senders_count_delayed_leaving(const struct state *s, const struct queue *q)
{
    if (q->topic != NULL)
        return senders_count_delayed(s, q);
    return count_waiting(s, q) + senders_count_delayed_quickly(s, q);
}

uint64_t
senders_count_delayed(const struct state *s, const struct queue *q)
{
    return count_delayed(s, q, (struct slice){0}, FORWARDERS_MAX);
}

uint64_t
senders_count_delayed_quickly(const struct state *s, const struct queue *q)
{
    return count_delayed(s, q, (struct slice){0}, QUICK_EMPTY_MAX);
}

uint64_t
senders_count_delayed_through(const struct subscription *sub, struct slice filter)
{
    return count_delayed(sub->topic->state, sub->topic, key_bindings(sub, filter), FORWARDERS_MAX);
}

static int
compare_dead_target(const void *key, const struct tree_node *node)
{
    const struct queue *q = CONTAINER_OF(node, struct queue, in_dead_sources);
    return compare_u64(*(const uint64_t *)key, q->settings[SETTING_DEAD_LETTER_QUEUE]);
}

struct queue *
senders_next_dead_source(const struct state *s, const struct queue *to, const struct queue *after)
{
    struct tree_node *node =
        after != NULL ? tree_next(&after->in_dead_sources)
                      : tree_lower(&s->dead_sources, &to->number, false, compare_dead_target);
    return node == NULL || compare_dead_target(&to->number, node) != 0
               ? NULL
               : CONTAINER_OF(node, struct queue, in_dead_sources);
}

struct source_search {
    const struct queue *target;
    const struct queue **found;
    size_t count, max;
    uint32_t visited;
};

/* Counts a visit. Returns false if the search must end. */
static bool
may_visit(struct source_search *d)
{
    d->target->state->work_steps += WORK_VISIT_STEPS;
    return d->count < d->max && d->visited++ < FORWARDERS_MAX;
}

static void
add_dead_source(struct source_search *d, const struct queue *from)
{
    if (from == NULL || from == d->target || from->topic != NULL ||
        from->purpose == PURPOSE_HOLDING)
        return;
    for (size_t i = 0; i < d->count; i++)
        if (d->found[i] == from)
            return;
    d->found[d->count++] = from;
}

/* Adds the queues that forward to `to`. `bindings` is as in add_delay_queues(). */
static void
add_forwarders(struct source_search *d, const struct queue *to, struct slice bindings)
{
    const struct queue *from = NULL;
    while ((from = senders_next_forwarder(to->state, to, from)) != NULL && may_visit(d))
        if (bindings.size == 0 || may_forward_through(from, bindings))
            add_dead_source(d, from);
}

size_t
senders_list_dead_sources(const struct state *s,
                          const struct queue *q,
                          size_t max,
                          const struct queue **ret_queues)
{
    struct source_search d = {.target = q, .found = ret_queues, .max = max};
    struct upstream u = {.count = 1, .all = {q}};
    const struct queue *from = NULL;
    const struct subscription *sub = NULL;
    while ((from = senders_next_dead_source(s, q, from)) != NULL && may_visit(&d))
        add_dead_source(&d, from);
    while ((sub = subscription_next_with_fallback(s, slice_from_text(q->name), sub)) != NULL &&
           may_visit(&d))
        add_dead_source(&d, sub->queue);
    add_forwarders(&d, q, (struct slice){0});
    for (uint32_t i = 0; i < u.count; i++) {
        for (sub = subscription_first_of(s, slice_from_text(u.all[i]->name));
             sub != NULL && may_visit(&d); sub = subscription_next_of(sub)) {
            add_forwarders(&d, sub->topic, key_bindings(sub, sub->fields.options.filter));
            (void)add_upstream(&u, sub->topic);
        }
    }
    for (from = NULL; (from = senders_next_by_key(s, from)) != NULL && may_visit(&d);)
        if (senders_may_forward_by_key(s, from, q))
            add_dead_source(&d, from);
    return d.count;
}

bool
senders_are_current(const struct queue *q)
{
    return q->forward_hash == hash_target(q);
}
