/* Tracks delayed messages. When delays end, a scan in order of ready time removes the
 * messages' delay marks. It starts at the time for which the timer was set, or where
 * an unfinished scan stopped. No message with an earlier ready time is still marked, so
 * each message is visited once. */
#include "broker/backlog/delay.h"

#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/timer.h"

#include <assert.h>

/* Returns a time before the ready time of every marked message. */
static uint64_t
marked_after_ms(const struct leader_queue *lq)
{
    return lq->delays.is_scanning_due ? lq->delays.due.after_ms
                                      : queue_timer_peek(lq, TIMER_DELAY)->node.at - 1;
}

/* Sets the timer for the end of the next delay. */
static void
schedule(struct broker *b, struct leader_queue *lq)
{
    uint64_t next_ms = UINT64_MAX;
    if (lq->delays.is_scanning_due)
        next_ms = b->clock.time_ms;
    else if (lq->delays.count > 0)
        next_ms = waiting_next_ms(lq->queue, b->clock.time_ms);
    if (next_ms != UINT64_MAX)
        timer_set(b, queue_timer(lq, TIMER_DELAY), next_ms);
    else
        queue_timer_cancel(b, lq, TIMER_DELAY);
}

void
delay_message_waits(struct broker *b, struct leader_queue *lq, struct message *m)
{
    /* If the arrival of m has started the queue, delays_queue_init() has already counted m. */
    if (m->sent_seq == MARK_DELAYED) {
        assert(m->state == MESSAGE_WAITING && m->ready_ms > b->clock.time_ms &&
               lq->delays.count > 0);
        return;
    }
    assert(m->state == MESSAGE_WAITING && m->sent_seq == 0);
    m->is_read_ahead = false;
    if (m->ready_ms <= b->clock.time_ms || lq->queue->bin != NULL)
        return;
    m->sent_seq = MARK_DELAYED;
    lq->delays.count++;
    lq->delays.bytes += message_length_bytes(m);
    lq->delays.retrying += message_own_deliveries(m) > 0;
    timer_advance(b, queue_timer(lq, TIMER_DELAY), m->ready_ms);
}

void
delay_message_leaves(struct leader_queue *lq, struct message *m)
{
    if (m->state != MESSAGE_WAITING || m->sent_seq != MARK_DELAYED)
        return;
    assert(lq->delays.count > 0);
    m->sent_seq = 0;
    lq->delays.count--;
    lq->delays.bytes -= message_length_bytes(m);
    lq->delays.retrying -= message_own_deliveries(m) > 0;
}

/* A scan covers the ready times up to the moment at which it started. Messages that
 * become due later belong to the next scan. */
void
delays_expire(struct broker *b, struct leader_queue *lq)
{
    struct waiting_walk *walk = &lq->delays.due;
    if (!lq->delays.is_scanning_due)
        *walk = waiting_walk(marked_after_ms(lq), b->clock.time_ms);
    struct message *m = waiting_walk_resume(lq->queue, walk);
    while ((m != NULL || walk->until_ms < b->clock.time_ms) && work_may_continue(b)) {
        work_charge(b, WORK_DECISION_STEPS);
        if (m == NULL) {
            *walk = waiting_walk(walk->until_ms, b->clock.time_ms);
            m = waiting_walk_resume(lq->queue, walk);
            continue;
        }
        delay_message_leaves(lq, m);
        m = waiting_walk_next(walk, m);
    }
    selective_wake(lq);
    lq->delays.is_scanning_due = m != NULL || walk->until_ms < b->clock.time_ms;
    schedule(b, lq);
}

bool
delays_are_behind(const struct broker *b, const struct leader_queue *lq)
{
    return lq->delays.is_scanning_due || timer_is_due(b, queue_timer_peek(lq, TIMER_DELAY));
}

uint64_t
delays_count(const struct broker *b, const struct leader_queue *lq)
{
    work_charge(b, WORK_VISIT_STEPS * lq->queue->segments.count);
    return lq->delays.count + backlog_count_delayed(lq->queue, b->clock.time_ms);
}

uint64_t
delays_count_ready(const struct broker *b, const struct leader_queue *lq)
{
    const struct queue_counts *counts = &lq->queue->counts;
    return excess_u64(counts->messages, counts->in_flight + counts->dead + delays_count(b, lq));
}

uint64_t
delays_count_retrying(const struct broker *b, const struct leader_queue *lq)
{
    return lq->delays.retrying + backlog_count_retrying(lq->queue, b->clock.time_ms);
}

void
delays_queue_init(struct broker *b, struct leader_queue *lq)
{
    struct waiting_walk walk = waiting_walk(b->clock.time_ms, UINT64_MAX);
    struct message *m = waiting_walk_resume(lq->queue, &walk);
    for (; m != NULL; m = waiting_walk_next(&walk, m)) {
        m->sent_seq = 0;
        delay_message_waits(b, lq, m);
    }
}

/* The messages remain after this node stops leading, so their delay marks must be
 * cleared. */
void
delays_queue_fini(struct leader_queue *lq)
{
    if (lq->delays.count == 0)
        return;
    struct waiting_walk walk = waiting_walk(marked_after_ms(lq), UINT64_MAX);
    struct message *m = waiting_walk_resume(lq->queue, &walk);
    for (; m != NULL && lq->delays.count > 0; m = waiting_walk_next(&walk, m))
        delay_message_leaves(lq, m);
    assert(lq->delays.count == 0);
}

bool
delays_queue_is_idle(const struct leader_queue *lq)
{
    return lq->delays.count == 0;
}
