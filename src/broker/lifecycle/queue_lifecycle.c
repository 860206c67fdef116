/* Starts, idles and frees the leader state of queues. */
#include "broker/lifecycle/queue_lifecycle.h"

#include "base/mem.h"
#include "broker/backlog/delay.h"
#include "broker/consumer/client.h"
#include "broker/consumer/polls.h"
#include "broker/consumer/receive_attempts.h"
#include "broker/core/internal.h"
#include "broker/core/leader_queue.h"
#include "broker/core/lifetime.h"
#include "broker/core/notifications.h"
#include "broker/core/producer.h"
#include "broker/core/timer.h"
#include "broker/delivery/ack_timeout.h"
#include "broker/delivery/backlog_expiry.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/lease.h"
#include "broker/delivery/outage.h"
#include "broker/delivery/session.h"
#include "broker/delivery/throttle.h"
#include "broker/delivery/trim.h"
#include "broker/delivery/withdraw.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/authz_enforce.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/lifecycle/purge.h"
#include "broker/operator/import.h"
#include "broker/operator/stats.h"
#include "broker/operator/task.h"

#include <assert.h>

/* The cost of creating the leader's state of a queue. */
#define QUEUE_STEPS (8 * WORK_DECISION_STEPS)

/* Frees what an idle queue still owns. None of its timers may be in the scheduler. */
static void
free_memory_cb(void *leader)
{
    struct leader_queue *lq = leader;
    for (enum timer_kind kind = EMBEDDED_TIMERS;
         lq->lazy_timers != NULL && kind < LEADER_QUEUE_TIMERS; kind++)
        mem_free(lq->lazy_timers[kind - EMBEDDED_TIMERS]);
    lifetime_queue_fini(lq);
    mem_free(lq->lazy_timers);
    mem_free(lq->fanout.matches);
    mem_free(lq);
}

struct leader_queue *
leader_queue_new(struct broker *b, struct queue *q)
{
    assert(leader_queue_peek(q) == NULL);
    if (q->leader != NULL)
        free_memory_cb(q->leader);
    struct leader_queue *lq = mem_calloc(1, sizeof *lq);
    lq->queue = q;
    q->leader = lq;
    lq->lead_count = b->state->lead_count;
    list_push_back(&b->queues.active, &lq->in_active);
    work_charge(b, QUEUE_STEPS);
    lq->used_ms = b->clock.time_ms;
    for (enum timer_kind kind = 0; kind < EMBEDDED_TIMERS; kind++)
        lq->timers[kind] = (struct timer){.kind = kind, .owner = lq, .tenant = q->tenant};
    client_queue_init(lq);
    polls_queue_init(lq);
    dispatch_queue_init(lq);
    sessions_queue_init(b, lq);
    import_reserve_orders(q);
    pager_queue_init(b, lq);
    expiry_schedule(b, lq);
    if (q->bin != NULL) { /* Only the pager works on a bin. */
        catch_ups_queue_init(b, lq);
        return lq;
    }
    delays_queue_init(b, lq);
    sessions_schedule(b, lq);
    leases_schedule(b, lq);
    ack_timeouts_queue_init(b, lq);
    withdrawn_jobs_recheck(b, lq);
    notifications_schedule(b, lq);
    trim_begin(b, lq);
    lifetime_check_soon(b, lq);
    producers_begin(b, lq);
    task_runners_queue_init(b, lq);
    schedules_recheck(b, lq);
    catch_ups_queue_init(b, lq);
    stats_queue_init(b, lq);
    if (q->counts.dead > 0 || queue_is_frozen(q))
        forward_all(b, lq);
    return lq;
}

void
leader_queue_free(struct broker *b, struct leader_queue *lq)
{
    struct queue *q = lq->queue;
    assert(client_queue_is_idle(lq));
    polls_queue_fini(b, lq);
    pollers_queue_fini(b, lq);
    attempts_queue_fini(lq);
    purge_queue_fini(lq);
    forward_queue_fini(lq);
    backlog_expiry_end(b, lq);
    task_runners_queue_fini(b, lq);
    catch_ups_queue_fini(b, lq);
    pager_queue_fini(b, lq);
    delays_queue_fini(lq);
    throttle_queue_fini(b, lq);
    failures_clear(lq);
    outage_clear(lq);
    sessions_queue_fini(b, lq);
    selective_queue_fini(b, lq);
    for (enum timer_kind kind = 0; kind < LEADER_QUEUE_TIMERS; kind++)
        queue_timer_cancel(b, lq, kind);
    dispatch_queue_fini(lq);
    import_queue_fini(lq);
    list_remove(&lq->in_active);
    if (b->queues.next == q)
        b->queues.next = state_queue_after(b->state, q);
    q->leader = NULL;
    free_memory_cb(lq);
}

/* --- Active and idle queues --- */

static struct leader_queue *
activate(const struct queue *q)
{
    struct broker *b = q->state->leader;
    if (b == NULL || q->is_deleted)
        return NULL;
    struct leader_queue *lq = leader_queue_peek(q);
    if (lq == NULL) {
        lq = leader_queue_new(b, (struct queue *)(uintptr_t)q);
        lq->failures.acked_ms = b->queues.lead_ms;
        return lq;
    }
    list_push_back(&b->queues.active, &lq->in_active);
    pager_queue_set_idle(b, lq, false);
    expiry_resume(b, lq);
    return lq;
}

struct leader_queue *
leader_queue_activate(const struct queue *q)
{
    struct broker *b = q->state->leader;
    struct leader_queue *lq = activate(q);
    /* A revocation must not wait for the pass if the queue is in use. */
    if (lq != NULL && timer_is_set(&b->queues.pass) && q->counts.leased > 0)
        timer_set_due(b, queue_timer(lq, TIMER_RECHECK));
    return lq;
}

const struct leader_queue *
leader_queue_read(const struct queue *q)
{
    struct leader_queue *lq = leader_queue_peek(q);
    if (lq == NULL && (lq = activate(q)) != NULL)
        leader_queue_try_idle(q->state->leader, lq);
    return lq;
}

static bool
has_users(const struct leader_queue *lq)
{
    return !client_queue_is_idle(lq) || !polls_queue_is_idle(lq) ||
           lq->queue->session_order.count > 0;
}

static bool
has_running_task(const struct queue *q)
{
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++)
        if (task_running(q, kind) != NULL)
            return true;
    return false;
}

/* Each module that leader_queue_free() calls needs a condition here. Leases have one, so that
 * a revocation ends them at once. */
bool
leader_queue_may_idle(const struct broker *b, const struct leader_queue *lq)
{
    return !has_users(lq) && lq->queue->counts.in_flight == 0 && lq->queue->withdrawn == NULL &&
           !has_running_task(lq->queue) && pager_queue_is_idle(b, lq) &&
           attempts_queue_is_idle(lq) && purge_queue_is_idle(lq) &&
           backlog_expiry_queue_is_idle(lq) && catch_ups_queue_is_idle(lq) &&
           delays_queue_is_idle(lq) && failures_queue_is_idle(lq) && selective_queue_is_idle(lq) &&
           dispatch_queue_is_idle(lq) && import_queue_is_idle(lq) &&
           archive_trim_queue_is_idle(lq) && throttle_queue_is_idle(lq) &&
           forward_queue_is_idle(lq) && lq->outage == NULL;
}

void
leader_queue_try_idle(struct broker *b, struct leader_queue *lq)
{
    if (has_users(lq))
        return;
    selective_queue_fini(b, lq);
    outage_clear(lq);
    if (failures_current(lq->queue, b->clock.time_ms) == NULL)
        failures_clear(lq);
    if (!leader_queue_may_idle(b, lq))
        return;
    list_remove(&lq->in_active);
    pager_queue_set_idle(b, lq, true);
    expiry_suspend(b, lq);
}

/* --- All queues --- */

void
leader_queues_begin(struct broker *b)
{
    struct state *s = b->state;
    s->leader = b;
    s->free_leader_cb = free_memory_cb;
    s->lead_count++;
    b->queues.lead_ms = b->clock.time_ms;
    SUBSET_FOREACH (q, s, SUBSET_SESSIONS)
        (void)leader_queue_use(q);
    for (struct tree_node *n = tree_first(&s->task_queues); n != NULL; n = tree_next(n)) {
        const struct queue *q = CONTAINER_OF(n, struct queue, in_task_queues);
        if (has_running_task(q))
            (void)leader_queue_use(q);
    }
    if (!s->has_damaged)
        return;
    LIST_FOREACH (node, &s->queues)
        withdraw_damaged(b, CONTAINER_OF(node, struct queue, in_state));
}

void
leader_queues_end(struct broker *b)
{
    struct leader_queue *lq;
    timer_cancel(b, &b->queues.pass);
    b->queues.next = NULL;
    while ((lq = leader_queue_next(b, NULL)) != NULL) {
        LIST_FOREACH_SAFE (node, &lq->clients.all) {
            struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
            c->consumer = NULL; /* leader_queue_free() frees the consumers. */
            client_free(b, c);
        }
        leader_queue_free(b, lq);
    }
    pollers_drop_all(b);
    pager_forget_queues(b);
    scheduler_abandon(b);
    b->state->leader = NULL;
}

void
leader_queues_begin_pass(struct broker *b)
{
    b->queues.needs_pass = true;
    if (!timer_is_set(&b->queues.pass))
        leader_queues_step(b);
}

static void
visit(struct broker *b, const struct queue *q)
{
    struct leader_queue *lq = leader_queue_peek(q);
    bool was_active = lq != NULL && list_is_linked(&lq->in_active);
    work_charge(b, WORK_DECISION_STEPS);
    if (lq != NULL)
        lifetime_check_soon(b, lq);
    if (lq != NULL && !was_active && q->schedules == NULL)
        return;
    lq = leader_queue_use(q);
    /* The clients, sessions and tasks were checked when the pass was requested. */
    authz_enforce_stored(b, lq);
    if (!was_active)
        leader_queue_try_idle(b, lq);
}

void
leader_queues_step(struct broker *b)
{
    struct leader_queues *all = &b->queues;
    if (all->next == NULL && all->needs_pass) {
        all->next = state_queue_resume(b->state, 0);
        all->needs_pass = false;
    }
    while (all->next != NULL && work_may_continue(b)) {
        const struct queue *q = all->next;
        all->next = state_queue_after(b->state, q);
        visit(b, q);
    }
    if (all->next != NULL || all->needs_pass)
        timer_set(b, &all->pass, b->clock.time_ms);
}

void
leader_queue_settings_changed(struct broker *b, struct leader_queue *lq)
{
    stats_schedule(b, lq);
    notifications_schedule(b, lq);
    sessions_schedule(b, lq);
    dispatch_settings_changed(b, lq);
    trim_begin(b, lq);
    ack_timeouts_reschedule(b, lq);
}
