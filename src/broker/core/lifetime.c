/* Keeps struct lifetime, and sets the timer that checks it. */
#include "broker/core/lifetime.h"

#include "base/mem.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "queue/forward_fields.h"
#include "queue/message/ledger.h"
#include "queue/metadata.h"
#include "queue/topic/holding.h"
#include "rpc/declaration.h"

bool
lifetime_attribute(const struct queue *q, const char *name, uint64_t *ret_value)
{
    *ret_value = metadata_number(metadata_slice(q->metadata), name);
    return metadata_has(metadata_slice(q->metadata), name);
}

bool
lifetime_has_flag(const struct queue *q, const char *name)
{
    return q->is_transient && metadata_has(metadata_slice(q->metadata), name);
}

bool
lifetime_is_owner(struct broker *b, struct slice name, const struct rpc_msg *from)
{
    const struct queue *q = state_queue_by_name(b->state, name);
    uint64_t owner;
    return q != NULL && lifetime_attribute(q, METADATA_CONNECTION, &owner) &&
           owner == connection_id(b, from->origin, from->conn);
}

bool
lifetime_is_locked(struct broker *b, const struct queue *q, const struct rpc_msg *from)
{
    return q != NULL && lifetime_has_flag(q, METADATA_EXCLUSIVE) &&
           !lifetime_is_owner(b, slice_from_text(q->name), from);
}

void
lifetime_renew(const struct broker *b, struct lifetime *lifetime)
{
    lifetime->used_mono_ms = b->clock.mono_ms;
    lifetime->ended_ms = 0;
    lifetime->is_forwarded = false;
}

bool
lifetime_is_limited(const struct queue *q)
{
    return q->is_transient || q->purpose == PURPOSE_DURABLE_SUBSCRIBER ||
           q->purpose == PURPOSE_HOLDING ||
           metadata_has(metadata_slice(q->metadata), METADATA_EXPIRES_MS);
}

/* Job libraries give their delay queues x-expires, although the messages are durable work. A policy
 * can also give a route to a reply queue, which is auto-delete or not durable, or has had acks. */
static bool
is_declared_for_delays(const struct queue *q, struct slice declared)
{
    return metadata_has(declared, METADATA_EXPIRES_MS) &&
           !metadata_has(declared, METADATA_CONNECTION) && ledger_removed(q, REMOVED_ACKED) == 0 &&
           (forward_target_get(q->name, declared, &(struct forward_target){0}) ||
            (metadata_has(declared, METADATA_DURABLE) &&
             !metadata_has(declared, METADATA_AUTO_DELETE)));
}

/* A queue that only a policy has made temporary does not count, because that may be the mistake. */
bool
lifetime_expects_drops(const struct queue *q, unsigned rules)
{
    struct bytes map = {0};
    if (!q->is_transient)
        return false;
    declaration_strip(metadata_slice(q->metadata), &map);
    const struct slice declared = slice_of(map.data, map.size);
    bool expects = metadata_is_transient(declared, slice_from_text(q->name)) &&
                   !((rules >> DROP_DEAD_ROUTE & 1) && is_declared_for_delays(q, declared));
    bytes_fini(&map);
    return expects;
}

void
lifetime_check_soon(struct broker *b, struct leader_queue *lq)
{
    if (!lifetime_is_limited(lq->queue) && !holding_is_needed(lq->queue))
        return;
    if (lq->lifetime == NULL) {
        lq->lifetime = mem_alloc(sizeof *lq->lifetime);
        *lq->lifetime = (struct lifetime){.lq = lq, .used_mono_ms = b->clock.mono_ms};
    }
    timer_advance(b, queue_timer(lq, TIMER_LIFETIME), b->clock.time_ms);
}

void
lifetime_note_consumer(struct broker *b, struct leader_queue *lq)
{
    if (lifetime_has_flag(lq->queue, METADATA_AUTO_DELETE) &&
        !lifetime_has_flag(lq->queue, METADATA_HAD_CONSUMER))
        broker_metadata_set_attribute(b, lq->queue, METADATA_HAD_CONSUMER, slice_from_text("true"));
}

void
lifetime_note_use(struct broker *b, struct leader_queue *lq)
{
    if (lq->lifetime == NULL)
        return;
    lifetime_renew(b, lq->lifetime);
    lifetime_check_soon(b, lq);
}

void
lifetime_release(struct broker *b, struct list *queues, bool is_final)
{
    for (struct list_node *node; (node = list_pop_front(queues)) != NULL;) {
        struct lifetime *lifetime = CONTAINER_OF(node, struct lifetime, in_owner);
        lifetime->is_owner_closed = is_final;
        work_charge(b, WORK_VISIT_STEPS);
        lifetime_check_soon(b, lifetime->lq);
    }
}

void
lifetime_queue_fini(struct leader_queue *lq)
{
    if (lq->lifetime != NULL && list_is_linked(&lq->lifetime->in_owner))
        list_remove(&lq->lifetime->in_owner);
    mem_free(lq->lifetime);
}
