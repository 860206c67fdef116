/* Decides whether a message that must leave its queue is deleted or becomes a dead letter. */
#include "broker/delivery/expiry.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/withdraw.h"
#include "queue/message/requeue.h"

#define REMOVAL_STEPS (2 * WORK_DECISION_STEPS)

bool
expiry_is_past_retention(const struct broker *b, const struct tree_node *n)
{
    const struct message *m = n == NULL ? NULL : CONTAINER_OF(n, struct message, in_ids);
    return m != NULL && queue_retention_end_ms(m->queue, false, message_retained_since_ms(m)) <=
                            b->clock.time_ms;
}

bool
expiry_is_due(const struct broker *b, const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    return q->settings[SETTING_RETENTION_SECS] != 0 &&
           expiry_is_past_retention(b, tree_first(&q->messages));
}

/* Dead-letters or discards a waiting message. */
static void
dead_letter(struct broker *b,
            struct leader_queue *lq,
            struct message *m,
            enum move_cause cause,
            enum dead_reason reason)
{
    work_charge(b, REMOVAL_STEPS);
    delay_message_leaves(lq, m);
    dispatch_soon(b, lq);
    if (m->fields.durability == 0) {
        message_remove(b->state, m, removal_of_death(reason));
        return;
    }
    struct requeue how = requeue_begin(b, lq->queue, trim_length_of(m), batch_begin(b, false));
    struct record_message fields = {
        .id = m->id, .dead_order = how.dead_order, .cause = (uint8_t)cause};
    message_dead_letter(b->state, m, reason, &how);
    batch_add_message(b, lq, RECORD_MOVE_TO_DLQ, &fields);
}

void
expiry_remove(struct broker *b, struct leader_queue *lq, struct message *m)
{
    if (m->state == MESSAGE_WAITING && m->fields.durability > 0 &&
        message_ttl_end_ms(m) <= b->clock.time_ms &&
        queue_dead_route(lq->queue, DEAD_EXPIRED).form != DEAD_IS_DELETED) {
        dead_letter(b, lq, m, MOVE_EXPIRED, DEAD_EXPIRED);
        return;
    }
    work_charge(b, REMOVAL_STEPS);
    withdraw_message(b, lq, m, REMOVED_EXPIRED);
    notifications_schedule(b, lq);
    /* The removal may allow another delivery: the next message with the same message
     * key, or another message for the consumer that had this one. */
    dispatch_soon(b, lq);
}

void
expiry_drop(struct broker *b, struct leader_queue *lq, struct message *m)
{
    if (queue_dead_route(lq->queue, DEAD_MAX_LENGTH).form != DEAD_IS_DELETED) {
        dead_letter(b, lq, m, MOVE_MAX_LENGTH, DEAD_MAX_LENGTH);
        return;
    }
    work_charge(b, REMOVAL_STEPS);
    withdraw_message(b, lq, m, REMOVED_OVERFLOWED);
    dispatch_soon(b, lq);
}

void
expiry_remove_undeliverable(struct broker *b, struct leader_queue *lq, struct message *m)
{
    if (message_is_expired(m, b->clock.time_ms))
        expiry_remove(b, lq, m);
    else
        dead_letter(b, lq, m, MOVE_EXHAUSTED, DEAD_ATTEMPTS);
}

/* A receive request can remove undeliverable messages for a whole turn before its
 * reply, and all of their records must fit in one log entry. */
BATCH_ASSERT_BOUNDED(WORK_TURN_STEPS / REMOVAL_STEPS + 1, 0);

struct message *
expiry_next_ready(struct broker *b, struct leader_queue *lq, const struct message *last)
{
    do {
        struct message *m = waiting_ready_in_batch(lq->queue, last, b->clock.time_ms);
        if (m == NULL || !expiry_is_undeliverable(m, b->clock.time_ms))
            return m;
        expiry_remove_undeliverable(b, lq, m);
    } while (work_may_continue(b));
    return NULL;
}
