/* Returns in-flight messages to their queue, and logs each return. */
#include "broker/delivery/requeue.h"

#include "base/minmax.h"
#include "broker/backlog/delay.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/core/upcalls.h"
#include "broker/delivery/forward.h"
#include "queue/message/message_history.h"

static void
on_waiting(void *ctx, struct message *m)
{
    struct broker *b = ctx;
    struct leader_queue *lq = leader_queue_use(m->queue);
    delay_message_waits(b, lq, m);
    dispatch_soon(b, lq);
}

static void
on_requeued(void *ctx, struct message *m)
{
    const struct broker *b = ctx;
    on_waiting(ctx, m);
    failures_message_waits(m, b->clock.time_ms);
}

static void
on_counted(void *ctx, const struct message *m, uint8_t kind)
{
    const struct broker *b = ctx;
    failures_add(m, kind, b->clock.time_ms);
}

static void
on_dead_lettered(void *ctx, const struct message *m, enum dead_reason reason)
{
    struct queue *q = m->queue;
    q->totals.dead_for[reason]++;
    forward_soon(ctx, m);
    notifications_schedule(ctx, leader_queue_use(q));
}

/* Returns the order number for the next dead letter of q in its dead-letter queue, or 0 if dead
 * letters must stay in q. Followers cannot count durability-0 messages. If those may be displaced,
 * the leader therefore requires space for all the dead letters that the record can create. */
static uint64_t
next_dead_order(const struct broker *b, const struct queue *q, struct queue_length length)
{
    const struct queue *to = queue_dead_target(b->state, q);
    if (to == NULL)
        return 0;
    const struct addition most = {.size = {0, 0, length.messages, length.bytes}};
    bool may_displace =
        to->counts.volatile_waiting > 0 && queue_drops_head(to) &&
        admission_check_limits(b, leader_queue_use(to), ADMIT_OPERATOR, &most) != FAILURE_NONE;
    return may_displace ? 0 : to->next_order;
}

struct requeue
requeue_begin(struct broker *b, const struct queue *q, struct queue_length length, uint64_t now_ms)
{
    return (struct requeue){
        .now_ms = now_ms,
        .order = q->next_order,
        .dead_order = next_dead_order(b, q, length),
        .waits_cb = on_requeued,
        .dead_letter_cb = on_dead_lettered,
        .counts_cb = on_counted,
        .ctx = b,
    };
}

/* Requeues one message, and adds its RETURN record if it is durable. */
static uint64_t
return_one(struct broker *b, struct message *m, const struct record_return *back)
{
    struct queue *q = m->queue;
    bool is_durable = m->fields.durability > 0;
    uint64_t timestamp_ms = is_durable ? batch_begin_now(b, false) : b->clock.time_ms;
    struct requeue how = requeue_begin(b, q, trim_length_of(m), timestamp_ms);
    struct record record;
    record.type = RECORD_RETURN;
    record.queue = q->number;
    record.back = *back;
    record.back.dead_order = how.dead_order;
    if (back->cause == RETURN_INTERRUPTED || back->cause == RETURN_EXCUSED)
        how.counts_cb = NULL; /* The delivery counts, but it has not failed. */
    if (back->cause == RETURN_SNOOZED)
        how.waits_cb = on_waiting; /* A snooze does not prolong a series of failures. */
    message_return(b->state, m, &record.back, &how);
    q->totals.requeued++;
    if (!is_durable)
        return b->volatile_batch;
    batch_add(b, leader_queue_use(q), &record);
    return batch_open_number(b);
}

void
requeue_unseen(struct broker *b, struct message *m, uint64_t order)
{
    struct record_return back = {.id = m->id, .order = order, .cause = RETURN_UNSEEN};
    return_one(b, m, &back);
}

uint64_t
requeue_at_position(struct broker *b, struct message *m, enum return_cause cause, uint8_t kind)
{
    struct record_return back = {.id = m->id,
                                 .ready_ms = m->ready_ms,
                                 .order = m->order,
                                 .cause = (uint8_t)cause,
                                 .history_kind = kind};
    return return_one(b, m, &back);
}

uint64_t
requeue_in_place(struct broker *b, struct message *m)
{
    return requeue_at_position(b, m, RETURN_UNSEEN, 0);
}

uint64_t
requeue_interrupted(struct broker *b, struct message *m, uint8_t kind)
{
    m->was_retried = true;
    return requeue_at_position(b, m, RETURN_INTERRUPTED, kind);
}

uint64_t
requeue_released(struct broker *b, struct message *m, enum return_cause cause, uint64_t ready_ms)
{
    m->was_retried = true;
    struct record_return back = {
        .id = m->id,
        .ready_ms = ready_ms,
        .order = m->queue->next_order,
        .cause = (uint8_t)cause,
    };
    return return_one(b, m, &back);
}

void
requeue_lost(struct broker *b, struct message *m, uint64_t delay_ms, uint8_t kind)
{
    failures_add(m, kind, b->clock.time_ms);
    struct record_return back = {
        .id = m->id,
        .ready_ms = b->clock.time_ms + delay_ms,
        .order = m->queue->next_order,
        .cause = RETURN_INTERRUPTED,
        .history_kind = kind,
    };
    return_one(b, m, &back);
}

uint64_t
requeue_snoozed(struct broker *b, struct message *m, uint64_t delay_ms)
{
    struct record_return back = {
        .id = m->id,
        .ready_ms = b->clock.time_ms + max_u64(delay_ms, SNOOZE_MIN_MS),
        .order = m->queue->next_order,
        .cause = RETURN_SNOOZED,
        .history_kind = MSG_HISTORY_SNOOZED,
    };
    return return_one(b, m, &back);
}

uint64_t
requeue_failed(struct broker *b, struct message *m, enum return_cause cause, uint8_t kind)
{
    struct record_return back = {
        .id = m->id,
        .order = m->queue->next_order,
        .cause = (uint8_t)cause,
        .history_kind = kind,
    };
    if (consumer_of(m->consumer)->policy->failed_keeps_position &&
        m->queue->settings[SETTING_RETRY_DELAY_SECS] == 0 && !waiting_requeues_at_back(m->queue)) {
        back.ready_ms = m->ready_ms;
        back.order = m->order;
    }
    return return_one(b, m, &back);
}
