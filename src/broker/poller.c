/* Implements the table of SQS and SMQ consumers as a hash table with least recently used
 * eviction. */
#include "broker/poller.h"

#include "base/mem.h"
#include "broker/internal.h"

#include <string.h>

struct poller_key {
    const struct queue *queue;
    const struct client_identity *identity;
};

static bool
has_key(const void *key, const struct map_node *node)
{
    const struct poller_key *wanted = key;
    const struct poller *p = CONTAINER_OF(node, const struct poller, in_table);
    return p->queue == wanted->queue &&
           memcmp(&p->identity, wanted->identity, sizeof p->identity) == 0;
}

static void
poller_free(struct pollers *all, struct poller *p)
{
    map_remove(&all->table, &p->in_table);
    list_remove(&p->in_recent);
    list_remove(&p->in_leader_queue);
    mem_free(p);
}

uint64_t
poller_note_request(struct broker *b,
                    struct leader_queue *lq,
                    const struct client_identity *identity)
{
    struct pollers *all = &b->pollers;
    const struct poller_key key = {lq->queue, identity};
    uint64_t hash = map_hash(identity, sizeof *identity) + lq->queue->number;
    struct map_node *node = map_find(&all->table, hash, &key, has_key);
    struct poller *p = node != NULL ? CONTAINER_OF(node, struct poller, in_table)
                                    : mem_try_alloc(sizeof *p);
    if (p == NULL)
        return 0;
    if (node != NULL) {
        list_remove(&p->in_recent);
    } else {
        if (all->table.count == POLLERS_MAX)
            poller_free(
                all, CONTAINER_OF(list_first(&all->recent), struct poller, in_recent));
        *p = (struct poller){.queue = lq->queue,
                             .number = ++all->last_number,
                             .since_ms = b->clock.time_ms,
                             .identity = *identity};
        map_insert(&all->table, &p->in_table, hash);
        list_push_back(&lq->pollers, &p->in_leader_queue);
    }
    p->seen_ms = b->clock.time_ms;
    list_push_back(&all->recent, &p->in_recent);
    return p->number;
}

void
pollers_drop(struct broker *b, struct leader_queue *lq)
{
    LIST_FOREACH_SAFE (node, &lq->pollers)
        poller_free(&b->pollers, CONTAINER_OF(node, struct poller, in_leader_queue));
}

const struct poller *
poller_next(const struct queue *q, const struct poller *after)
{
    const struct leader_queue *lq = leader_queue_of(q);
    if (lq == NULL)
        return NULL;
    const struct list_node *next =
        after != NULL ? after->in_leader_queue.next : lq->pollers.head.next;
    return next == &lq->pollers.head
               ? NULL
               : CONTAINER_OF(next, const struct poller, in_leader_queue);
}
