/* Passing on: what a leader that hands over does with its messages of durability 0.
 *
 * They are in no record but these, and these are written only when leadership moves on
 * purpose: a death of the leader still loses them (holdfast-protocol(7)). The next
 * leader has them as they are, with their ids, and who holds them; one that was given
 * back waits again where it first was, for its return has no record. */
#include "base/limits.h"
#include "broker/internal.h"
#include "queue/leased.h"
#include "queue/waiting.h"

#include <assert.h>

struct passing {
    struct broker *b;
    uint64_t room_bytes;
    uint64_t dropped;
};

/* One that is not leased now is passed on as leased until now: so the next leader knows
 * the number from which its leases go on, and gives it to the next one. */
static void
pass_lease(struct broker *b, const struct message *m)
{
    struct record record;
    record.type = RECORD_LEASE;
    record.queue = m->queue->number;
    record.lease = (struct record_lease){m->id, m->delivery.lease,
                                         m->state == MESSAGE_LEASED ? m->until_ms
                                                                    : b->clock.time_ms};
    batch_add(b, leader_queue_of(m->queue), &record);
}

static void
pass_message(struct passing *p, struct leader_queue *lq, const struct message *m)
{
    uint64_t cost = message_cost_bytes(m);
    if (m->fields.durability > 0)
        return;
    if (cost > p->room_bytes) {
        p->room_bytes = 0; /* nothing newer goes instead */
        p->dropped++;
        return;
    }
    p->room_bytes -= cost;
    batch_begin(p->b, false);
    struct record record;
    record.type = RECORD_PUBLISH;
    record.queue = lq->queue->number;
    record.publish = message_publish(m);
    batch_add(p->b, lq, &record);
    if (m->delivery.lease > 0) {
        pass_lease(p->b, m);
    } else if (m->state == MESSAGE_UNACKED) {
        struct record_message fields = {.id = m->id, .session = m->consumer->number};
        batch_add_message(p->b, lq, RECORD_ASSIGN, &fields);
    }
}

/* What is held comes in the order of each session's list, so that a replay does too. */
static void
pass_queue(struct passing *p, struct queue *q)
{
    struct leader_queue *lq = leader_queue_of(q);
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL;
         n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        LIST_FOREACH (node, &x->unacked)
            pass_message(p, lq, CONTAINER_OF(node, struct message, in_unacked));
    }
    for (const struct message *m = leased_first(q); m != NULL; m = leased_next(m))
        pass_message(p, lq, m);
    for (const struct message *m = waiting_first(q); m != NULL; m = waiting_next(m))
        pass_message(p, lq, m);
}

uint64_t
broker_begin_transfer(struct broker *b)
{
    struct passing passing = {.b = b, .room_bytes = LIMIT_TRANSFER_BYTES};
    assert(b->is_leading);
    reply_log_write_buffered(b);
    LIST_FOREACH (node, &b->state->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->counts.messages > q->counts.durable)
            pass_queue(&passing, q);
    }
    return passing.dropped;
}

/* Not a barrier: the record must come after what is passed on, in one batch too. */
void
broker_abort_transfer(struct broker *b)
{
    assert(b->is_leading);
    batch_begin(b, false);
    struct record record;
    record.type = RECORD_NOOP;
    record.queue = 0;
    batch_add(b, NULL, &record);
    b->volatile_batch = batch_open_number(b);
}
