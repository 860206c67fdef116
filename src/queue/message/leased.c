/* Maintains the tree of leased messages, ordered by the end of the lease. */
#include "queue/message/leased.h"

#include "queue/snapshot/digest.h"

struct end_key {
    uint64_t until_ms;
    uint64_t order;
};

static struct message *
message_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct message, in_leased);
}

static int
compare_with_key(const void *key, const struct tree_node *node)
{
    const struct end_key *a = key;
    const struct message *m = CONTAINER_OF(node, struct message, in_leased);
    if (a->until_ms != m->until_ms)
        return a->until_ms < m->until_ms ? -1 : 1;
    return (a->order > m->order) - (a->order < m->order);
}

static int
compare_nodes(const struct tree_node *a, const struct tree_node *b)
{
    const struct message *m = CONTAINER_OF(a, struct message, in_leased);
    struct end_key key = {m->until_ms, m->order};
    return compare_with_key(&key, b);
}

void
leased_init(struct tree *leased)
{
    tree_init(leased, compare_nodes);
}

void
leased_add(struct queue *q, struct message *m)
{
    m->in_leased = (struct tree_node){0};
    tree_insert(&q->leased, &m->in_leased);
}

void
leased_remove(struct queue *q, struct message *m)
{
    tree_remove(&q->leased, &m->in_leased);
}

bool
leased_is_taken(const struct queue *q, uint64_t until_ms, uint64_t order)
{
    struct end_key key = {until_ms, order};
    return tree_find(&q->leased, &key, compare_with_key) != NULL;
}

struct message *
leased_first(const struct queue *q)
{
    return message_of(tree_first(&q->leased));
}

struct message *
leased_from(const struct queue *q, uint64_t until_ms, uint64_t order)
{
    struct end_key key = {until_ms, order};
    return message_of(tree_lower(&q->leased, &key, false, compare_with_key));
}

struct message *
leased_next(const struct message *m)
{
    return message_of(tree_next(&m->in_leased));
}

uint32_t
lease_number_first(const struct queue *q, uint64_t order)
{
    /* Queue numbers repeat in another cluster, but creation times do not. */
    uint64_t hash =
        digest_mix(digest_mix(digest_mix(DIGEST_SEED, q->created_ms), q->number), order);
    return 1u << 30 | (uint32_t)(hash >> 34);
}
