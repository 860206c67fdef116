/* Maintains state->forwarders, and searches it and state->dead_sources. */
#include "queue/senders.h"

#include "base/minmax.h"
#include "queue/forward_fields.h"
#include "queue/topic/holding.h"
#include "queue/topic/subscription.h"
#include "queue/work_steps.h"

#define BY_KEY_HASH  2   /* The hash of the queues that forward by key. All other hashes are odd. */
#define UPSTREAM_MAX 256 /* The topics that a search for the senders of a queue examines. */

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

/* senders_count_delayed() must not visit the thousands of queues that can share an exchange. */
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

/* A queue and the topics from which messages can reach it. */
struct upstream {
    uint32_t count;
    const struct queue *all[1 + UPSTREAM_MAX];
};

/* Adds a topic unless it is already listed. Returns false if the list is full. */
static bool
add_upstream(struct upstream *u, const struct queue *topic)
{
    topic->state->work_steps += WORK_VISIT_STEPS + u->count;
    for (uint32_t i = 0; i < u->count; i++)
        if (u->all[i] == topic)
            return true;
    if (u->count > UPSTREAM_MAX)
        return false;
    u->all[u->count++] = topic;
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

static uint64_t
count_held(const struct state *s, const struct queue *exchange)
{
    const struct queue *q = holding_is_needed(exchange) ? holding_queue_of(s, exchange) : NULL;
    return q != NULL ? q->counts.messages : 0;
}

uint64_t
senders_count_delayed(const struct state *s, const struct queue *q)
{
    struct upstream u = {.count = 1, .all = {q}};
    uint64_t count = 0;
    for (uint32_t i = 0; i < u.count; i++) {
        const struct queue *to = u.all[i], *from = NULL;
        count += count_held(s, to);
        const struct subscription *sub = subscription_first_of(s, slice_from_text(to->name));
        for (; sub != NULL && (i == 0 || u.count <= UPSTREAM_MAX); sub = subscription_next_of(sub))
            if (!add_upstream(&u, sub->topic))
                count += count_held(s, sub->topic);
        while ((from = senders_next_forwarder(s, to, from)) != NULL)
            if (from->topic == NULL || !add_upstream(&u, from))
                break;
    }
    return count;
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

bool
senders_are_current(const struct queue *q)
{
    return q->forward_hash == hash_target(q);
}
