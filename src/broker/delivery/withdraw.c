/* Deletes or dead-letters one message in any state. */
#include "broker/delivery/withdraw.h"

#include "base/mem.h"
#include "broker/backlog/delay.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/trim.h"

void
withdraw_notify(struct broker *b,
                struct client *c,
                const struct uuid *id,
                enum revocation_cause cause,
                uint64_t required_batch)
{
    struct revocation *notification = mem_calloc(1, sizeof *notification);
    notification->rpc.conn = c->id;
    notification->rpc.kind = RPC_REVOCATION;
    notification->id = *id;
    notification->cause = cause;
    c->has_lost_delivery |= cause != REVOKED_DELETED;
    outbox_post(b, c, &notification->rpc, required_batch);
}

uint64_t
withdraw_remove(struct broker *b,
                struct leader_queue *lq,
                struct message *m,
                enum removal_reason removal)
{
    enum dead_reason reason = m->is_damaged ? DEAD_DAMAGED : DEAD_MOVED;
    if (m->fields.durability == 0) {
        /* Such a message cannot be dead-lettered, which is attempted only if it is corrupt. */
        message_remove(b->state, m, removal == REMOVED_MOVED ? REMOVED_LOST : removal);
        return BATCH_NONE;
    }
    uint64_t timestamp_ms = batch_begin(b, m->fields.durability == 2);
    struct record_message fields = {.id = m->id, .removal = (uint8_t)removal};
    enum record_type type = RECORD_DELETE;
    if (removal == REMOVED_MOVED) {
        type = RECORD_MOVE_TO_DLQ;
        struct requeue how = requeue_begin(b, lq->queue, trim_length_of(m), timestamp_ms);
        fields.dead_order = how.dead_order;
        fields.cause = m->is_damaged ? MOVE_DAMAGED : MOVE_REQUESTED;
        message_dead_letter(b->state, m, reason, &how);
    } else {
        if (m->state == MESSAGE_DEAD)
            type = RECORD_DLQ_DELETE;
        message_remove(b->state, m, removal);
    }
    batch_add_message(b, lq, type, &fields);
    return batch_open_number(b);
}

void
withdraw_damaged(struct broker *b, const struct queue *q)
{
    struct tree_node *next = tree_first(&q->messages);
    while (next != NULL) { /* bound: the queue's messages */
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        next = tree_next(next);
        if (m->is_damaged)
            withdraw_message(b, leader_queue_use(q), m, REMOVED_MOVED);
    }
}

void
withdraw_from_consumer(struct consumer *consumer, struct message *m)
{
    consumer->has_lost_message = true;
    consumer_message_leaves(consumer, m);
}

struct client *
withdraw_find_receiver(const struct message *m)
{
    const struct consumer *consumer = m->state == MESSAGE_UNACKED ? consumer_of(m->consumer) : NULL;
    bool is_known = consumer != NULL && consumer->client != NULL &&
                    consumer->client->phase == CLIENT_OPEN && (m->sent_seq != 0 || m->was_sent);
    return is_known ? consumer->client : NULL;
}

uint64_t
withdraw_message(struct broker *b,
                 struct leader_queue *lq,
                 struct message *m,
                 enum removal_reason removal)
{
    struct consumer *consumer = m->state == MESSAGE_UNACKED ? consumer_of(m->consumer) : NULL;
    struct client *knows = withdraw_find_receiver(m);
    struct uuid id = m->id;
    delay_message_leaves(lq, m);
    if (consumer != NULL)
        withdraw_from_consumer(consumer, m);
    uint64_t required_batch = withdraw_remove(b, lq, m, removal);
    if (knows != NULL)
        withdraw_notify(b, knows, &id, removal == REMOVED_MOVED ? REVOKED_MOVED : REVOKED_DELETED,
                        required_batch);
    if (consumer != NULL)
        consumer_update(b, consumer);
    return required_batch;
}
