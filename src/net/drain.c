/* Closes a thread's connections gradually before the node stops. Every TICK_MS, it
 * closes enough of them to keep the remaining number proportional to the remaining
 * time. A connection with stream.unconfirmed publishes is spared until that time is over. */
#include "net/drain.h"

#include "net/conn/conn_steps.h"
#include "net/listen.h"
#include "net/route.h"

#include "base/log.h"

#define TICK_MS 20

static void
finish_conns(struct worker *w, size_t count)
{
    size_t done = 0;
    LIST_FOREACH_SAFE (node, &w->conns) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        if (done == count)
            break;
        if (c->state >= CONN_FLUSH)
            continue; /* Already closing. */
        /* The leadership transfer before a drain makes such publishes need a retry. */
        if (c->stream.unconfirmed > 0 && worker_now_ms(w) < w->drain_end_ms)
            continue;
        if (c->state == CONN_SNIFF || c->state == CONN_TLS)
            conn_drop(c, "drain");
        else
            conn_send_close(c, CLOSE_REASON_STOPPING);
        done++;
    }
}

static size_t
count_left(const struct worker *w)
{
    size_t left = 0;
    LIST_FOREACH (node, &w->conns) {
        left += CONTAINER_OF(node, struct conn, in_conns)->state < CONN_FLUSH;
    }
    return left;
}

static void
on_tick(struct timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, drain_timer);
    uint64_t now = worker_now_ms(w);
    if (now >= w->drain_end_ms) {
        finish_conns(w, SIZE_MAX);
        return;
    }
    size_t left = count_left(w);
    size_t keep = (size_t)(w->drain_count * (w->drain_end_ms - now) / w->drain_ms);
    if (left > keep)
        finish_conns(w, left - keep);
    timers_set(&w->timers, timer, now + TICK_MS);
}

void
drain_begin(struct worker *w, uint64_t drain_ms)
{
    w->is_draining = true;
    if (w->acceptor != NULL)
        acceptor_stop(w->acceptor);
    route_close_waiting(w);
    w->drain_end_ms = worker_now_ms(w) + drain_ms;
    w->drain_ms = drain_ms;
    w->drain_count = count_left(w);
    w->drain_timer.cb = on_tick;
    on_tick(&w->drain_timer);
}
