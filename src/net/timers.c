/* Multiplexes many deadlines onto one libevent timer.
 *
 * The libevent timer is updated only after it has fired or if the first deadline has
 * moved earlier. Most deadlines are postponed many times, and an early wakeup is
 * cheaper than updating the timer each time. */
#include "net/timers.h"

#include "base/container/list.h"
#include "base/minmax.h"

#include <assert.h>

static void
wake(evutil_socket_t fd, short what, void *ctx)
{
    (void)fd;
    (void)what;
    struct timers *t = ctx;
    /* timers_run() runs the callbacks at the end of the iteration. */
    t->armed_ms = UINT64_MAX;
}

void
timers_init(struct timers *t, struct event_base *base)
{
    heap_init(&t->heap);
    t->armed_ms = UINT64_MAX;
    int result = event_assign(&t->event, base, -1, 0, wake, t);
    assert(result == 0);
}

void
timers_fini(struct timers *t)
{
    (void)event_del(&t->event);
    heap_fini(&t->heap);
}

void
timers_set(struct timers *t, struct timer *timer, uint64_t at_ms)
{
    if (heap_is_linked(&timer->node)) {
        if (timer->node.at == at_ms)
            return;
        heap_remove(&t->heap, &timer->node);
    }
    heap_insert(&t->heap, &timer->node, at_ms);
}

void
timers_clear(struct timers *t, struct timer *timer)
{
    heap_remove(&t->heap, &timer->node);
}

void
timers_run(struct timers *t, uint64_t now_ms)
{
    struct heap_node *first;
    while ((first = heap_first(&t->heap)) != NULL && first->at <= now_ms) {
        struct timer *timer = CONTAINER_OF(first, struct timer, node);
        heap_remove(&t->heap, first);
        /* The callback may set the timer again only for a time after now_ms. */
        timer->cb(timer);
    }
}

void
timers_arm(struct timers *t, uint64_t now_ms)
{
    const struct heap_node *first = heap_first(&t->heap);
    if (first == NULL || first->at >= t->armed_ms)
        return;
    uint64_t left_ms = excess_u64(first->at, now_ms);
    struct timeval after = {
        .tv_sec = (time_t)(left_ms / 1000),
        .tv_usec = (suseconds_t)(left_ms % 1000 * 1000),
    };
    if (event_add(&t->event, &after) == 0)
        t->armed_ms = first->at;
}
