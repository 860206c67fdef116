/* Forwards durability-0 messages to the next leader during a leadership transfer.
 *
 * These messages are written to the log only in a planned transfer, so a leader crash
 * still loses them (holdfast-protocol(7)). The next leader gets them with their ids and
 * consumers. A requeued message returns to its original position, because its requeue
 * has no record. */
#include "base/limits.h"
#include "base/minmax.h"
#include "broker/delivery/delay.h"
#include "broker/internal.h"
#include "broker/leader_queue.h"
#include "queue/message/leased.h"
#include "queue/message/waiting.h"

#include <assert.h>

struct forwarding {
    struct broker *b;
    uint64_t remaining_bytes;
    uint64_t dropped;
};

/* Forwards the lease of a message. An ended lease is forwarded as one that expires
 * now, so that the next leader continues its lease numbers and delivers the message
 * again. */
static void
forward_lease(struct broker *b, const struct message *m)
{
    struct record record;
    record.type = RECORD_LEASE;
    record.queue = m->queue->number;
    record.lease = (struct record_lease){
        m->id, m->delivery.lease, m->state == MESSAGE_LEASED ? m->until_ms : b->clock.time_ms,
        m->state == MESSAGE_LEASED ? m->credential : (struct credential){0, 0}, 0};
    batch_add(b, leader_queue_of(m->queue), &record);
}

/* Adds the records that assign a forwarded unacked message to its session on the next
 * leader. If the message was ever leased, forward_lease() has just added a lease
 * record, only to preserve the lease number. That lease must be ended before the
 * assignment. */
static void
forward_assignment(struct broker *b, struct leader_queue *lq, const struct message *m)
{
    if (m->delivery.lease > 0) {
        struct record record;
        record.type = RECORD_RETURN;
        record.queue = m->queue->number;
        record.back = (struct record_return){
            .id = m->id, .cause = RETURN_UNSEEN, .ready_ms = m->ready_ms, .order = m->order};
        batch_add(b, lq, &record);
    }
    struct record_message fields = {.id = m->id, .session = m->consumer->number};
    batch_add_message(b, lq, RECORD_ASSIGN, &fields);
}

static void
forward_message(struct forwarding *p, struct leader_queue *lq, const struct message *m)
{
    uint64_t cost = message_cost_bytes(m);
    if (m->fields.durability > 0)
        return;
    if (cost > p->remaining_bytes) {
        /* Drop all later messages too, so that none overtakes this one. */
        p->remaining_bytes = 0;
        p->dropped++;
        return;
    }
    p->remaining_bytes -= cost;
    batch_begin(p->b, false);
    struct record record;
    record.type = RECORD_PUBLISH;
    record.queue = lq->queue->number;
    record.publish = message_publish(m);
    /* The body's checksum was computed when the message was published. */
    assert(record_publish_is_intact(&record.publish));
    batch_add(p->b, lq, &record);
    if (delay_wait_record(m, &record))
        batch_add(p->b, lq, &record);
    struct record retry[2];
    unsigned retry_count = delay_retry_records(p->b, m, retry);
    /* The lease then counts, so that the next delivery is still marked as a redelivery. */
    if (retry_count > 0 && message_own_deliveries(m) > 0)
        retry[1].back.cause = RETURN_INTERRUPTED;
    for (unsigned i = 0; i < retry_count; i++)
        batch_add(p->b, lq, &retry[i]);
    if (retry_count == 0 && m->delivery.lease > 0)
        forward_lease(p->b, m);
    if (m->state == MESSAGE_UNACKED)
        forward_assignment(p->b, lq, m);
}

/* Unacked messages are forwarded in the order of each session's list, so that
 * redelivery after a resume keeps that order. */
static void
forward_queue(struct forwarding *p, struct queue *q)
{
    struct leader_queue *lq = leader_queue_of(q);
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        LIST_FOREACH (node, &x->unacked)
            forward_message(p, lq, CONTAINER_OF(node, struct message, in_unacked));
    }
    for (const struct message *m = leased_first(q); m != NULL; m = leased_next(m))
        forward_message(p, lq, m);
    for (const struct message *m = waiting_first(q); m != NULL; m = waiting_next(m))
        forward_message(p, lq, m);
}

/* Tells the gateways whether the end of this epoch would be a failure (gateway/retry_limit.c). */
static void
log_transfer(struct broker *b, bool is_transferring)
{
    batch_begin(b, false);
    b->state->is_transferring = is_transferring;
    batch_add(b, NULL,
              &(struct record){.type = RECORD_TRANSFER, .is_transferring = is_transferring});
}

uint64_t
broker_begin_transfer(struct broker *b)
{
    struct forwarding forwarding = {.b = b, .remaining_bytes = LIMIT_TRANSFER_BYTES};
    assert(b->is_leading);
    log_transfer(b, true);
    reply_log_write_buffered(b);
    SUBSET_FOREACH (q, b->state, SUBSET_VOLATILE)
        leader_queue_replicate_ledger(b, leader_queue_of(q));
    SUBSET_FOREACH (q, b->state, SUBSET_VOLATILE) {
        if (q->counts.messages > q->counts.durable)
            forward_queue(&forwarding, q);
    }
    return forwarding.dropped;
}

/* The record also makes the followers discard the forwarded messages. */
void
broker_abort_transfer(struct broker *b)
{
    assert(b->is_leading);
    log_transfer(b, false);
    b->volatile_batch = batch_open_number(b);
}
