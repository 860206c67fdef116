/* Runs the broker's timers within the work budget (broker/core/work.h), in turn by tenant.
 *
 * A timer waits in a heap until its cluster time has come. It is then due, and waits in its
 * tenant's run queue. The next turn goes to the tenant whose timers have done the least work, as in
 * start-time fair queuing. A timer can thus fire several iterations late, and no handler may rely
 * on being punctual.
 *
 * Each tenant has a second run queue for selectors and browsers, because a client decides how
 * expensive those are. It is limited by a pace (broker/tenant/filter_pace.h), so searches neither
 * keep the core thread busy nor delay the tenant's other timers. Leader only, core thread only. */
#ifndef HF_BROKER_TIMER_H
#define HF_BROKER_TIMER_H

#include "queue/tenant/tenant.h"

struct broker;

enum timer_kind {
#define TIMER(KIND, name, handler, flags) TIMER_##KIND,
#include "broker/core/timers.def"
#undef TIMER
};
/* The timer kinds below this value index leader_queue.timers. */
#define EMBEDDED_TIMERS     TIMER_DELAY
/* The timer kinds below this value belong to a queue. */
#define LEADER_QUEUE_TIMERS TIMER_PUSH

enum timer_flag {
    /* The handler can make messages ready, so dispatch() follows it. Only for a queue's timers. */
    TIMER_DISPATCHES = 1,
    /* The handler changes messages or producers, so it is postponed while the queue is frozen. Only
     * for a queue's timers. */
    TIMER_WAITS_IN_FENCE = 2,
    /* The timer uses its tenant's run queue for selectors and browsers. */
    TIMER_IS_PACED = 4,
    /* The timer does not make its queue active (broker/lifecycle/queue_lifecycle.h). */
    TIMER_KEEPS_IDLE = 8,
};

struct timer {
    struct heap_node node; /* node.at is the cluster time at which it becomes due. */
    struct list_node in_run_queue;
    enum timer_kind kind;
    void *owner;
    /* The tenant for which the timer works, or NULL if it serves all tenants. It must not change
     * while the timer is set, and must exist until the timer is in its run queue. */
    struct tenant *tenant;
};

/* The broker's state for this module. */
struct scheduler {
    struct heap pending;       /* The timers that are in no run queue, by time. */
    struct heap runnable;      /* The run queues of ordinary timers. */
    struct heap searching;     /* The run queues of searches. */
    struct run_queue shared;   /* The run queue of the timers without a tenant. */
    struct run_queue *running; /* The run queue whose timer is firing, or NULL. */
    uint64_t served_steps;     /* run_queue.served at the start of the last ordinary turn. */
};

typedef void timer_fire_cb(struct broker *b, struct timer *timer);

/* Initializes an empty set of timers. */
void scheduler_init(struct scheduler *all);

/* Frees a set in which no timer is set. */
void scheduler_fini(struct scheduler *all);

/* Forgets all timers without visiting them. They must belong to idle queues, and must not be used
 * again. */
void scheduler_abandon(struct broker *b);

/* Calls fire_cb for due timers, as long as this iteration's budget lasts. A timer is no longer set
 * when it fires, but node.at keeps its value. */
void scheduler_run(struct broker *b, timer_fire_cb *fire_cb);

/* Returns the monotonic time in ms at which scheduler_run() has work, or UINT64_MAX if no timer is
 * set. */
uint64_t scheduler_deadline(const struct broker *b);

/* Returns true if a selector or browser of the tenant may examine a message now. Otherwise the
 * caller waits for its turn with timer_set_due(). */
bool scheduler_may_search(const struct broker *b, const struct tenant *t);

/* Charges the steps of a search to the current turn and to the tenant's pace. */
void scheduler_charge_search(const struct broker *b, struct tenant *t, uint64_t steps);

/* Returns true if the timer has been started, and has neither fired nor been cancelled. */
static inline bool
timer_is_set(const struct timer *timer)
{
    return heap_is_linked(&timer->node) || list_is_linked(&timer->in_run_queue);
}

/* Returns true if the timer's row in broker/core/timers.def has the flag. */
bool timer_has_flag(const struct timer *timer, enum timer_flag flag);

/* Returns true if the timer's time has come, and it is waiting for its turn. */
bool timer_is_due(const struct broker *b, const struct timer *timer);

/* Starts or reschedules a timer. If at_ms is not in the future, a due timer keeps its place, and
 * any other timer becomes due 1 ms from now. */
void timer_set(struct broker *b, struct timer *timer, uint64_t at_ms);

/* Works like timer_set(), but never moves a running timer to a later time. */
void timer_advance(struct broker *b, struct timer *timer, uint64_t at_ms);

/* Makes the timer due at once, so that it may fire in this iteration. A handler that has made no
 * progress must use timer_set() instead, because it would otherwise spin. */
void timer_set_due(struct broker *b, struct timer *timer);

/* Stops a timer if it is running. */
void timer_cancel(struct broker *b, struct timer *timer);

#endif
