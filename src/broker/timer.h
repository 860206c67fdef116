/* Timers: what happens at a cluster time, in one heap. */
#ifndef HF_BROKER_TIMER_H
#define HF_BROKER_TIMER_H

#include "base/heap.h"

struct broker;

enum timer_kind {
    TIMER_DELAY,        /* a part: the next delay ends */
    TIMER_SAVED,        /* a part: the first saved session's time is up */
    TIMER_STATS,        /* a part: the next statistics row */
    TIMER_USAGE,        /* a part: the next usage row */
    TIMER_LEASES,       /* a part: the first lease ends */
    TIMER_PURGE,        /* a part: a purge goes on */
    TIMER_EXPIRY,       /* a part: what is kept for a time is looked at */
    TIMER_CATCH_UP,     /* a part: a subscription that is behind is fed */
    TIMER_NOTIFICATION, /* a part: a notice is due */
    TIMER_PUSH,         /* a connection: live statistics */
    TIMER_POLL,         /* a poll: it has waited long enough */
    TIMER_TASK,         /* a runner: its next step */
};
#define LEADER_QUEUE_TIMERS TIMER_PUSH /* the first ones are a part's */

struct timer {
    struct heap_node node; /* at: cluster time */
    enum timer_kind kind;
    void *owner;
};

/* Sets or moves it. A time that has come is next turn's. */
void timer_set(struct broker *b, struct timer *timer, uint64_t at_ms);
void timer_cancel(struct broker *b, struct timer *timer);
/* One that is due, taken off; NULL when there is none. */
struct timer *timer_pop(struct broker *b);

#endif
