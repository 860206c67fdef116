/* Implements timers and their scheduling.
 *
 * A run queue is in its class's heap while it has timers, except during its own turn. It holds a
 * reference to its tenant from its first timer until it is empty and its turn has ended. */
#include "broker/core/timer.h"

#include "base/mem.h"
#include "broker/backlog/delay.h"
#include "broker/backlog/segment_recovery.h"
#include "broker/broker.h"
#include "broker/client/admin.h"
#include "broker/consumer/polls.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/core/producer.h"
#include "broker/delivery/ack_timeout.h"
#include "broker/delivery/backlog_expiry.h"
#include "broker/delivery/browser.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/lease.h"
#include "broker/delivery/session.h"
#include "broker/delivery/throttle.h"
#include "broker/delivery/trim.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/authz_enforce.h"
#include "broker/lifecycle/purge.h"
#include "broker/lifecycle/temporary.h"
#include "broker/operator/stats.h"
#include "broker/operator/task.h"
#include "broker/tenant/filter_pace.h"
#include "queue/message/outcomes.h"
#include "queue/topic/subscription.h"
#include "queue/undo.h"
#include "rpc/transaction.h"

#include <assert.h>

/* The cost of moving a timer from the heap to its run queue. */
#define COLLECT_STEPS      (4 * WORK_VISIT_STEPS)
/* The number of abandoned timers that are checked for a leak. */
#define ABANDON_CHECKS_MAX 1024

static const struct {
    const char *name;
    unsigned flags;
} KINDS[] = {
#define TIMER(KIND, name, handler, flags) {name, flags},
#include "broker/core/timers.def"
#undef TIMER
};

bool
timer_has_flag(const struct timer *timer, enum timer_flag flag)
{
    return (KINDS[timer->kind].flags & flag) != 0;
}

void
scheduler_init(struct scheduler *all)
{
    *all = (struct scheduler){.running = NULL};
    heap_init(&all->pending);
    heap_init(&all->runnable);
    heap_init(&all->searching);
    list_init(&all->shared.timers);
}

void
scheduler_fini(struct scheduler *all)
{
    heap_fini(&all->pending);
    heap_fini(&all->runnable);
    heap_fini(&all->searching);
}

void
scheduler_abandon(struct broker *b)
{
    struct scheduler *all = &b->scheduler;
    for (size_t i = 0; i < min_u64(all->pending.count, ABANDON_CHECKS_MAX); i++)
        assert(CONTAINER_OF(all->pending.nodes[i], struct timer, node)->kind < LEADER_QUEUE_TIMERS);
    assert(all->searching.count == 0 && list_is_empty(&all->shared.timers));
    for (size_t i = 0; i < all->runnable.count; i++) {
        struct tenant *t = CONTAINER_OF(all->runnable.nodes[i], struct tenant, timers.node);
        t->timers.node = (struct heap_node){0};
        list_init(&t->timers.timers);
        tenant_put(b->state, t);
    }
    scheduler_fini(all);
}

/* --- Run queues --- */

static bool
is_search(const struct timer *timer)
{
    return timer_has_flag(timer, TIMER_IS_PACED);
}

static struct run_queue *
run_queue_of(struct broker *b, const struct timer *timer)
{
    if (is_search(timer))
        return &timer->tenant->searches;
    return timer->tenant == NULL ? &b->scheduler.shared : &timer->tenant->timers;
}

static struct heap *
heap_of(struct broker *b, bool is_searching)
{
    return is_searching ? &b->scheduler.searching : &b->scheduler.runnable;
}

/* A tenant gets no credit for the time in which it had nothing to do. */
static void
await_turn(struct broker *b, struct run_queue *run, bool is_searching)
{
    run->served = max_u64(run->served, is_searching ? b->clock.mono_ms * FILTER_PACE_MS_NS
                                                    : b->scheduler.served_steps);
    heap_insert(heap_of(b, is_searching), &run->node, run->served);
}

static void
enqueue(struct broker *b, struct timer *timer)
{
    struct run_queue *run = run_queue_of(b, timer);
    if (list_is_empty(&run->timers) && run != b->scheduler.running) {
        if (timer->tenant != NULL)
            tenant_get(timer->tenant);
        await_turn(b, run, is_search(timer));
    }
    list_push_back(&run->timers, &timer->in_run_queue);
}

/* --- Timers --- */

bool
timer_is_due(const struct broker *b, const struct timer *timer)
{
    return timer_is_set(timer) && timer->node.at <= b->clock.time_ms;
}

void
timer_cancel(struct broker *b, struct timer *timer)
{
    if (!list_is_linked(&timer->in_run_queue)) {
        heap_remove(&b->scheduler.pending, &timer->node);
        return;
    }
    struct run_queue *run = run_queue_of(b, timer);
    list_remove(&timer->in_run_queue);
    if (list_is_empty(&run->timers) && run != b->scheduler.running) {
        heap_remove(heap_of(b, is_search(timer)), &run->node);
        tenant_put(b->state, timer->tenant);
    }
}

void
timer_set(struct broker *b, struct timer *timer, uint64_t at_ms)
{
    if (at_ms <= b->clock.time_ms) {
        if (timer_is_due(b, timer))
            return;
        at_ms = b->clock.time_ms + 1;
    }
    if (timer_is_set(timer)) {
        if (timer->node.at == at_ms)
            return;
        timer_cancel(b, timer);
    }
    heap_insert(&b->scheduler.pending, &timer->node, at_ms);
}

void
timer_advance(struct broker *b, struct timer *timer, uint64_t at_ms)
{
    if (!timer_is_set(timer) || timer->node.at > max_u64(at_ms, b->clock.time_ms + 1))
        timer_set(b, timer, at_ms);
}

void
timer_set_due(struct broker *b, struct timer *timer)
{
    if (timer_is_due(b, timer))
        return;
    timer_cancel(b, timer);
    timer->node.at = b->clock.time_ms;
    enqueue(b, timer);
}

/* --- Searches --- */

bool
scheduler_may_search(const struct broker *b, const struct tenant *t)
{
    return work_may_continue(b) &&
           (b->scheduler.running == &t->searches ||
            (list_is_empty(&t->searches.timers) &&
             filter_pace_wait_ms(t->searches.served, b->clock.mono_ms) == 0));
}

void
scheduler_charge_search(const struct broker *b, struct tenant *t, uint64_t steps)
{
    work_charge(b, steps);
    filter_pace_charge(&t->searches.served, b->clock.mono_ms, steps);
}

/* Returns the time in ms until a search may run, or UINT64_MAX if none is waiting. */
static uint64_t
search_wait_ms(const struct broker *b)
{
    const struct heap_node *first = heap_first(&b->scheduler.searching);
    return first == NULL ? UINT64_MAX : filter_pace_wait_ms(first->at, b->clock.mono_ms);
}

/* --- Scheduling --- */

static void
collect_due(struct broker *b)
{
    struct heap_node *node;
    work_start(b, WORK_TIMERS, "timer");
    while ((node = heap_first(&b->scheduler.pending)) != NULL && node->at <= b->clock.time_ms &&
           work_may_continue(b)) {
        heap_remove(&b->scheduler.pending, node);
        enqueue(b, CONTAINER_OF(node, struct timer, node));
        work_charge(b, COLLECT_STEPS);
    }
    work_stop(b);
}

/* Fires the first timer of the tenant that has been served least. The handler may free the
 * timer. */
static void
run_turn(struct broker *b, bool is_searching, timer_fire_cb *fire_cb)
{
    struct heap *heap = heap_of(b, is_searching);
    struct run_queue *run = CONTAINER_OF(heap_first(heap), struct run_queue, node);
    struct timer *timer = CONTAINER_OF(list_pop_front(&run->timers), struct timer, in_run_queue);
    struct tenant *t = timer->tenant;
    heap_remove(heap, &run->node);
    b->scheduler.running = run;
    if (!is_searching)
        b->scheduler.served_steps = run->served;
    work_start(b, is_searching ? WORK_SEARCHES : WORK_TIMERS, KINDS[timer->kind].name);
    work_set_tenant(b, t);
    fire_cb(b, timer);
    work_charge(b, WORK_DECISION_STEPS);
    if (!is_searching)
        run->served += work_turn_steps(b);
    work_stop(b);
    b->scheduler.running = NULL;
    if (list_is_empty(&run->timers))
        tenant_put(b->state, t);
    else
        await_turn(b, run, is_searching);
}

void
scheduler_run(struct broker *b, timer_fire_cb *fire_cb)
{
    assert(b->scheduler.running == NULL);
    collect_due(b);
    while (b->scheduler.runnable.count > 0 && work_may_start(b, WORK_TIMERS))
        run_turn(b, false, fire_cb);
    while (search_wait_ms(b) == 0 && work_may_start(b, WORK_SEARCHES))
        run_turn(b, true, fire_cb);
}

uint64_t
scheduler_deadline(const struct broker *b)
{
    if (b->scheduler.runnable.count > 0)
        return b->clock.mono_ms;
    const struct heap_node *first = heap_first(&b->scheduler.pending);
    uint64_t at_ms = first == NULL ? UINT64_MAX : clock_to_mono(&b->clock, first->at);
    return b->scheduler.searching.count == 0 ? at_ms
                                             : min_u64(at_ms, b->clock.mono_ms + search_wait_ms(b));
}

uint64_t
broker_cluster_time_ms(const struct broker *b)
{
    return b->is_leading ? b->clock.time_ms : b->state->timestamp_ms;
}
