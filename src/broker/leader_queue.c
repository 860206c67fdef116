/* Creates and frees leader queue state, and defines the order of consumers. */
#include "broker/leader_queue.h"

#include "base/mem.h"
#include "broker/admin/audit.h"
#include "broker/admin/fence.h"
#include "broker/admin/import.h"
#include "broker/admin/stats.h"
#include "broker/admin/task.h"
#include "broker/api/api.h"
#include "broker/api/receive_attempts.h"
#include "broker/backlog/backlog_expiry.h"
#include "broker/client/temporary.h"
#include "broker/delivery/ack_timeout.h"
#include "broker/delivery/delay.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/lease.h"
#include "broker/delivery/session.h"
#include "broker/internal.h"
#include "broker/publish/producer.h"
#include "broker/timer.h"
#include "queue/message/ledger.h"

#include <assert.h>

/* The cost of creating the leader's state of a queue. */
#define QUEUE_STEPS (8 * WORK_DECISION_STEPS)

static int
compare_ready(const struct tree_node *a, const struct tree_node *b)
{
    const struct consumer *x = CONTAINER_OF(a, struct consumer, in_ready);
    const struct consumer *y = CONTAINER_OF(b, struct consumer, in_ready);
    if ((x->stalls > 0) != (y->stalls > 0))
        return x->stalls > 0 ? 1 : -1;
    if (x->round_robin_seq != y->round_robin_seq)
        return x->round_robin_seq < y->round_robin_seq ? -1 : 1;
    return (x->session->number > y->session->number) - (x->session->number < y->session->number);
}

static int
compare_saved(const struct tree_node *a, const struct tree_node *b)
{
    const struct session *x = CONTAINER_OF(a, struct consumer, in_saved)->session;
    const struct session *y = CONTAINER_OF(b, struct consumer, in_saved)->session;
    if (consumer_of(x)->expires_at_once != consumer_of(y)->expires_at_once)
        return consumer_of(x)->expires_at_once ? -1 : 1;
    if (x->saved_ms != y->saved_ms)
        return x->saved_ms < y->saved_ms ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* Clears the record of which unacked messages were sent. It dates from this node's
 * earlier leadership and is no longer valid. */
static void
clear_in_flight_marks(struct session *x)
{
    LIST_FOREACH (node, &x->unacked) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        m->sent_seq = 0;
        m->was_sent = m->is_unseen = false;
    }
}

struct leader_queue *
leader_queue_new(struct broker *b, struct queue *q)
{
    assert(q->leader == NULL);
    struct leader_queue *lq = mem_calloc(1, sizeof *lq);
    lq->queue = q;
    q->leader = lq;
    work_charge(b, QUEUE_STEPS);
    list_init(&lq->clients);
    list_init(&lq->copy_subscribers);
    list_init(&lq->client_shares);
    list_init(&lq->pollers);
    list_init(&lq->polls);
    list_init(&lq->paused_polls);
    list_init(&lq->draining);
    lq->used_ms = b->clock.time_ms;
    tree_init(&lq->ready_consumers, compare_ready);
    tree_init(&lq->saved, compare_saved);
    for (enum timer_kind kind = 0; kind < EMBEDDED_TIMERS; kind++)
        lq->timers[kind] = (struct timer){.kind = kind, .owner = lq, .tenant = q->tenant};
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        clear_in_flight_marks(x);
        consumer_new_saved(lq, x);
        if (x->is_link)
            selective_restore_groups(b, consumer_of(x));
    }
    import_reserve_orders(q);
    pager_queue_init(b, lq);
    delays_begin(b, lq);
    sessions_schedule(b, lq);
    leases_schedule(b, lq);
    ack_timeouts_begin(b, lq);
    notifications_schedule(b, lq);
    expiry_schedule(b, lq);
    temporary_check_soon(b, lq);
    producers_begin(b, lq);
    task_runners_begin(b, lq);
    catch_ups_begin(b, lq);
    stats_begin(b, lq);
    fence_schedule(b, lq);
    return lq;
}

void
leader_queue_free(struct broker *b, struct leader_queue *lq)
{
    struct queue *q = lq->queue;
    assert(list_is_empty(&lq->clients) && list_is_empty(&lq->copy_subscribers));
    polls_drop(b, lq);
    pollers_drop(b, lq);
    attempts_drop(lq);
    purge_drop(lq);
    backlog_expiry_end(b, lq);
    task_runners_drop(b, lq);
    catch_ups_drop(b, lq);
    pager_queue_fini(b, lq);
    delays_end(lq);
    failures_clear(lq);
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        if (consumer_of(x) != NULL) {
            timer_cancel(b, &consumer_of(x)->restriction_end);
            selective_end(b, consumer_of(x));
        }
        mem_free(x->leader);
        x->leader = NULL;
    }
    selective_queue_fini(b, lq);
    for (enum timer_kind kind = 0; kind < LEADER_QUEUE_TIMERS; kind++) {
        queue_timer_cancel(b, lq, kind);
        if (kind >= EMBEDDED_TIMERS)
            mem_free(lq->lazy_timers[kind - EMBEDDED_TIMERS]);
    }
    if (list_is_linked(&lq->in_dirty))
        list_remove(&lq->in_dirty);
    bytes_fini(&lq->import_pending);
    mem_free(lq->matches);
    q->leader = NULL;
    mem_free(lq);
}

struct timer *
queue_timer(struct leader_queue *lq, enum timer_kind kind)
{
    if (kind < EMBEDDED_TIMERS)
        return &lq->timers[kind];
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
leader_queue_replicate_ledger(struct broker *b, struct leader_queue *lq)
{
    if (ledger_sum(lq->queue->volatile_ledger.removed) == 0)
        return;
    struct record record = {.type = RECORD_LEDGER_ADD,
                            .queue = lq->queue->number,
                            .ledger = ledger_take_volatile(lq->queue)};
    state_apply_record(b->state, &record, batch_begin(b, false));
    batch_add(b, NULL, &record);
}
