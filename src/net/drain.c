/* Closes a thread's connections gradually when the node stops or loses its vote. Every TICK_MS, it
 * closes enough of them to keep the remaining number proportional to the remaining time. Idle
 * connections in a client's pool close first.
 *
 * A connection whose protocol has announce_stop() first finishes the requests that it has sent:
 *
 * 1. The drain waits for a moment at which the node has read all of the connection's input.
 * 2. The connection discards further input (conn.is_stopping). If its client only publishes without
 *    confirms, the socket is reset now, because the client would otherwise go on writing to it. If the
 *    client also waits for output, the socket is reset only when an unconfirmed publish arrives.
 * 3. When all requests have their results, the connection closes. */
#include "net/drain.h"

#include "net/conn/conn_steps.h"
#include "net/listen.h"
#include "net/route.h"
#include "net/socket.h"

#include "base/minmax.h"

#define TICK_MS    20
/* The limits of steps 1 and 3, counted from the end of the drain. The rest of NET_DRAIN_EXTRA_MS is
 * for the last output. */
#define INPUT_MS   (NET_DRAIN_EXTRA_MS / 4)
#define RESULTS_MS (NET_DRAIN_EXTRA_MS / 4 * 3)

/* A standby keeps its admin connections, and those that may be readiness checks. */
static bool
must_leave(const struct conn *c)
{
    const struct worker *w = c->worker;
    return w->is_draining || c->is_stopping ||
           (w->is_standby && !c->listener->is_admin && !c->stream.awaits_leader);
}

static bool
has_input(const struct conn *c)
{
    return c->stream.is_stalled || c->stream.partial.since_ms != 0 ||
           list_is_linked(&c->in_ready) || socket_unread_bytes(c->fd) > 0;
}

static bool
has_requests(const struct conn *c)
{
    const struct stream *s = &c->stream;
    return s->pending_requests > 0 || s->pending_bytes > 0 || (s->is_stalled && c->rest.size > 0);
}

/* Performs steps 1 and 2. Returns false if the connection must wait for a better moment. */
static bool
stop_reading(struct conn *c, bool may_wait)
{
    struct stream *s = &c->stream;
    if (may_wait && has_input(c))
        return false;
    bool would_lose = s->publishes_unconfirmed && has_requests(c);
    bool is_announced = would_lose && s->protocol->announce_stop(s);
    if (may_wait && would_lose && !is_announced)
        return false;
    c->is_stopping = true;
    conn_begin_skipping(c);
    s->publishes_unconfirmed |= conn_skip(c, slice_of(c->rest.data, c->rest.size));
    conn_want_read(c, true);
    if (is_announced && c->state != CONN_DEAD)
        conn_flush(c);
    if (is_announced && c->state != CONN_DEAD)
        conn_reset_socket(c);
    return true;
}

/* Takes the next step in ending an open connection. Returns false if it has not begun. */
static bool
finish(struct conn *c)
{
    struct worker *w = c->worker;
    uint64_t now_ms = worker_now_ms(w);
    if (!c->is_stopping && c->state == CONN_OPEN && c->stream.protocol->announce_stop != NULL &&
        !stop_reading(c, now_ms < w->drain_end_ms + INPUT_MS))
        return false;
    if (c->state < CONN_PREAUTH || c->state == CONN_DEAD) {
        conn_drop(c, "drain");
    } else if (!c->is_stopping || !has_requests(c) || now_ms >= w->drain_end_ms + RESULTS_MS) {
        conn_send_close(c, CLOSE_REASON_STOPPING);
        conn_flush(c);
    }
    return true;
}

/* Returns true if the node's exit could lose a publish of the connection, or a reply to one. */
static bool
is_finishing(const struct conn *c)
{
    if (c->state == CONN_LINGER)
        return c->reset_check_ms != 0 || (c->is_stopping && socket_unacked_bytes(c->fd) > 0);
    return c->state != CONN_DEAD && (c->state != CONN_FLUSH || c->resets || c->is_stopping);
}

/* Begins to end up to `count` further connections, and continues with those that are stopping. */
static void
finish_conns(struct worker *w, size_t count)
{
    w->counts.finishing_clients = 0;
    LIST_FOREACH_SAFE (node, &w->conns) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        if (!must_leave(c))
            continue;
        if (c->state < CONN_FLUSH && c->is_stopping)
            (void)finish(c);
        else if (c->state < CONN_FLUSH && count > 0 && finish(c))
            count--;
        w->counts.finishing_clients += is_finishing(c);
    }
}

static size_t
count_left(const struct worker *w)
{
    size_t left = 0;
    LIST_FOREACH (node, &w->conns) {
        const struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        left += c->state < CONN_FLUSH && !c->is_stopping && must_leave(c);
    }
    return left;
}

static void
on_tick(struct timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, drain_timer);
    uint64_t now = worker_now_ms(w);
    uint64_t keep =
        now >= w->drain_end_ms ? 0 : w->drain_count * (w->drain_end_ms - now) / w->drain_ms;
    finish_conns(w, (size_t)excess_u64(count_left(w), keep));
    if (w->counts.finishing_clients > 0)
        timers_set(&w->timers, timer, now + TICK_MS);
}

/* Removes this node from the clients' connection pools. A client would otherwise retry an interrupted
 * request on another connection to this node, and the drain could interrupt every attempt. */
static void
leave_pools(struct worker *w)
{
    LIST_FOREACH_SAFE (node, &w->conns) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        const struct protocol *protocol = c->stream.protocol;
        if (c->state == CONN_OPEN && must_leave(c) && protocol->stop_reuse != NULL &&
            !protocol->stop_reuse(&c->stream))
            (void)finish(c);
    }
}

static void
begin(struct worker *w, uint64_t drain_ms)
{
    route_close_waiting(w);
    w->drain_end_ms = worker_now_ms(w) + drain_ms;
    w->drain_ms = drain_ms;
    /* The count includes the idle connections, so that closing them gives the others more time. */
    w->drain_count = count_left(w);
    leave_pools(w);
    w->drain_timer.cb = on_tick;
    on_tick(&w->drain_timer);
}

void
drain_begin(struct worker *w, uint64_t drain_ms)
{
    w->is_draining = true;
    if (w->acceptor != NULL)
        acceptor_stop(w->acceptor);
    begin(w, drain_ms);
}

void
drain_set_standby(struct worker *w, bool is_standby, uint64_t drain_ms)
{
    w->is_standby = is_standby;
    if (is_standby && !w->is_draining)
        begin(w, drain_ms);
}
