/* Finds the leader state of a queue, and allocates its timers. */
#include "broker/core/leader_queue.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/core/timer.h"
#include "queue/message/ledger.h"

struct timer *
queue_timer(struct leader_queue *lq, enum timer_kind kind)
{
    if (kind < EMBEDDED_TIMERS)
        return &lq->timers[kind];
    if (lq->lazy_timers == NULL)
        lq->lazy_timers = mem_calloc(LEADER_QUEUE_TIMERS - EMBEDDED_TIMERS, sizeof(struct timer *));
    struct timer **timer = &lq->lazy_timers[kind - EMBEDDED_TIMERS];
    if (*timer == NULL) {
        *timer = mem_alloc(sizeof **timer);
        **timer = (struct timer){.kind = kind, .owner = lq, .tenant = lq->queue->tenant};
    }
    return *timer;
}

void
queue_timer_cancel(struct broker *b, struct leader_queue *lq, enum timer_kind kind)
{
    if (timer_is_set(queue_timer_peek(lq, kind)))
        timer_cancel(b, queue_timer(lq, kind));
}

struct leader_queue *
leader_queue_peek(const struct queue *q)
{
    struct leader_queue *lq = q->leader;
    return lq != NULL && q->state->leader != NULL && lq->lead_count == q->state->lead_count ? lq
                                                                                            : NULL;
}

struct leader_queue *
leader_queue_next(const struct broker *b, const struct leader_queue *after)
{
    const struct list_node *head = &b->queues.active.head;
    struct list_node *next = after == NULL ? head->next : after->in_active.next;
    return next == head ? NULL : CONTAINER_OF(next, struct leader_queue, in_active);
}

enum status
leader_queue_find(const struct broker *b, struct slice name, struct queue **ret_queue)
{
    struct queue *q = b->is_leading ? state_queue_by_name(b->state, name) : NULL;
    if (q == NULL)
        return b->is_leading ? ST_NOTFOUND : ST_NOTLEADER;
    *ret_queue = q;
    return ST_OK;
}

void
leader_queue_replicate_ledger(struct broker *b, struct leader_queue *lq, uint64_t lost)
{
    if (ledger_sum(lq->queue->volatile_ledger.removed) + lost + lq->failures.unlogged == 0)
        return;
    struct record record = {.type = RECORD_LEDGER_ADD,
                            .queue = lq->queue->number,
                            .ledger = ledger_take_volatile(lq->queue)};
    record.ledger.removed[REMOVED_LOST] += lost;
    record.ledger.failed = lq->failures.unlogged;
    lq->failures.unlogged = 0;
    batch_apply(b, NULL, false, &record);
}
