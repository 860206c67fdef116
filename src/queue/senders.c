/* Maintains state->forwarders, and searches it and state->dead_sources. */
#include "queue/senders.h"

#include "base/minmax.h"
#include "queue/forward_fields.h"
#include "queue/metadata.h"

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
    if (!forward_target_get(map, &t) || t.exchange.size + t.key.size == 0)
        return 0;
    return hash_name(forward_target_name(&t, name));
}

static int
compare_hash(const void *key, const struct tree_node *node)
{
    return compare_u64(*(const uint32_t *)key,
                       CONTAINER_OF(node, struct queue, in_forwarders)->forward_hash);
}

static int
compare_forwarders(const struct tree_node *a, const struct tree_node *b)
{
    const struct queue *q = CONTAINER_OF(a, struct queue, in_forwarders);
    int order = compare_hash(&q->forward_hash, b);
    return order != 0
               ? order
               : compare_u64(q->number, CONTAINER_OF(b, struct queue, in_forwarders)->number);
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

struct queue *
senders_next_forwarder(const struct state *s, const struct queue *to, const struct queue *after)
{
    uint32_t hash = hash_name(slice_from_text(to->name));
    struct tree_node *node = after != NULL ? tree_next(&after->in_forwarders)
                                           : tree_lower(&s->forwarders, &hash, false, compare_hash);
    return node == NULL || compare_hash(&hash, node) != 0
               ? NULL
               : CONTAINER_OF(node, struct queue, in_forwarders);
}

static int
compare_dead_target(const void *key, const struct tree_node *node)
{
    uint64_t a = *(const uint64_t *)key;
    uint64_t b =
        CONTAINER_OF(node, struct queue, in_dead_sources)->settings[SETTING_DEAD_LETTER_QUEUE];
    return (a > b) - (a < b);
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
