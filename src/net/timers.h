/* The timers of one network thread. They are stored in a heap, and one libevent timer
 * wakes the loop for the earliest.
 *
 * Callbacks run only in timers_run() at the end of an iteration, never inside another
 * object's callback. Not thread-safe. */
#ifndef HF_NET_TIMERS_H
#define HF_NET_TIMERS_H

#include "base/container/heap.h"

#include <event2/event.h>
#include <event2/event_struct.h>

struct timer;
/* Called when a timer expires. The timer is no longer set, so the callback may set it
 * again or free it. */
typedef void timer_cb(struct timer *timer);

/* A timer that is embedded in its object. To initialize it, zero it and set cb. */
struct timer {
    struct heap_node node;
    timer_cb *cb;
};

struct timers {
    struct heap heap;
    struct event event;
    /* The deadline of the libevent timer, or UINT64_MAX if it is not set. */
    uint64_t armed_ms;
};

/* Initializes an empty set of timers on an event base. */
void timers_init(struct timers *t, struct event_base *base);

/* Frees the heap. Call it before freeing the event base. */
void timers_fini(struct timers *t);
/* Sets a timer to the monotonic time at_ms, replacing any earlier setting. */
void timers_set(struct timers *t, struct timer *timer, uint64_t at_ms);

/* Cancels a timer. Does nothing if the timer is not set. */
void timers_clear(struct timers *t, struct timer *timer);

/* Returns true if the timer is pending. */
static inline bool
timer_is_set(const struct timer *timer)
{
    return heap_is_linked(&timer->node);
}
/* Runs the expired timers. */
void timers_run(struct timers *t, uint64_t now_ms);
/* Makes the event loop wake up for the earliest timer. Call it before each poll. */
void timers_arm(struct timers *t, uint64_t now_ms);

#endif
