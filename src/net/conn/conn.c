/* Creates and frees connections, and handles their libevent callbacks and timers.
 *
 * A callback never frees a connection. conn_drop() closes the socket and unlinks the
 * connection, and the worker frees it at the end of the iteration.
 *
 * Each connection has one timer for the earliest of its deadlines
 * (conn_set_deadline()). Postponing a deadline does not update the timer. If the timer
 * expires early, it is simply set again. */
#include "net/conn/conn.h"

#include "net/conn/conn_steps.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "net/socket.h"

#include <assert.h>
#include <unistd.h>

#define CLOCK_STEP_MS    10 /* The resolution of the kernel's socket timestamps. */
/* A client is not blocked in a write while less of its input waits in the socket. */
#define FULL_INPUT_BYTES (16u << 10)

static void
advance(struct conn *c)
{
    if (c->write_wants_read) {
        c->write_wants_read = false;
        conn_flush(c);
    }
    if (c->state == CONN_SNIFF)
        conn_sniff(c);
    if (c->state == CONN_TLS)
        conn_handshake(c);
    if (conn_is_reading(c))
        conn_read(c);
    else if (c->state == CONN_FLUSH || c->state == CONN_LINGER)
        conn_discard(c);
}

static void
on_readable(evutil_socket_t fd, short what, void *ctx)
{
    (void)fd;
    (void)what;
    advance(ctx);
}

static void
on_writable(evutil_socket_t fd, short what, void *ctx)
{
    (void)fd;
    (void)what;
    struct conn *c = ctx;
    if (c->state == CONN_TLS) {
        advance(c);
        return;
    }
    bool read_waited = c->read_wants_write;
    c->read_wants_write = false;
    conn_flush(c);
    if (read_waited && conn_is_reading(c) && !c->stream.is_stalled)
        conn_read(c);
}

/* Returns true if no data has arrived since the probe. This queries the kernel, because
 * a stalled connection does not read its socket. */
static bool
is_silent(const struct conn *c)
{
    return socket_last_received_ms(c->fd) + CLOCK_STEP_MS < c->probed_ms;
}

static void
yield_slot(struct conn *c)
{
    log_limited(LOG_WARN, "client.refused", "reason=%s",
                log_quote("too many TLS handshakes: closing those that stall before the login"));
    conn_cut_off(c, CUTOFF_LOGIN, "Another connection needed the handshake slot.");
}

static void
check_reach(struct conn *c, uint64_t now_ms)
{
    uint64_t left_ms = socket_reach_left_ms(c->fd);
    c->reach_check_ms = now_ms + min_u64(left_ms, SOCKET_REACH_MS);
    if (left_ms == 0)
        conn_cut_off(c, CUTOFF_UNREACHABLE, NULL);
}

/* Ends a deadlock, in which the client is blocked in a write and the node waits for it to read. A
 * client that is only busy, or whose acks still arrive, gets another period. */
static void
check_deadlock(struct conn *c, uint64_t now_ms)
{
    c->last_write_ms = now_ms;
    if (socket_unread_bytes(c->fd) >= FULL_INPUT_BYTES &&
        socket_last_received_ms(c->fd) + LIMIT_STUCK_WRITE_MS / 2 <= now_ms)
        conn_cut_off(c, CUTOFF_SLOW_READER, "The client keeps sending without reading its output.");
}

static void
on_timer(struct timer *timer)
{
    struct conn *c = CONTAINER_OF(timer, struct conn, timer);
    uint64_t now = worker_now_ms(c->worker);
    switch (conn_next_due(c, now)) {
    case CONN_DUE_NOTHING:
        break;
    case CONN_DUE_CLOSE:
        conn_drop(c, "close timed out");
        break;
    case CONN_DUE_RESET:
        conn_try_reset(c);
        break;
    case CONN_DUE_LOGIN:
        if (c->stream.awaits_leader)
            conn_cut_off(c, CUTOFF_NODE, "The node has no leader, or is still starting.");
        else
            conn_cut_off(c, CUTOFF_LOGIN, NULL);
        break;
    case CONN_DUE_HANDSHAKE:
        if (conn_check_handshake(c))
            yield_slot(c);
        break;
    case CONN_DUE_MESSAGE:
        conn_send_close(c, CLOSE_REASON_TOO_SLOW);
        break;
    case CONN_DUE_REACH:
        check_reach(c, now);
        break;
    case CONN_DUE_STUCK:
        check_deadlock(c, now);
        break;
    case CONN_DUE_PROBE:
        if (is_silent(c))
            conn_cut_off(c, CUTOFF_HEARTBEAT,
                         "The client has reconnected, and its old connection is silent.");
        c->probed_ms = 0;
        break;
    case CONN_DUE_SILENCE:
        if (conn_check_silence(c))
            conn_call(c, c->stream.protocol->ping);
        break;
    case CONN_DUE_HEARTBEAT:
        if (conn_take_heartbeat(c))
            conn_call(c, c->stream.protocol->heartbeat);
        break;
    case CONN_DUE_THROTTLE:
        conn_end_throttle(c);
        break;
    case CONN_DUE_PROTOCOL:
        conn_tick(c);
        break;
    }
    conn_set_deadline(c);
}

static void
on_evicted(void *ctx)
{
    conn_cut_off(ctx, CUTOFF_LOGIN, "The node was at its limit of connections.");
}

static void
init_stream(struct conn *c)
{
    struct worker *w = c->worker;
    c->stream = (struct stream){
        .due_ms = UINT64_MAX,
        .ops = conn_stream_ops(),
        .tick = &w->tick,
        .number = worker_next_conn_id(w),
        .active_ms = worker_now_ms(w),
        .out = {.spare = &w->spare},
    };
}

static struct conn *
create_conn(struct arrival *a)
{
    struct worker *w = a->worker;
    struct conn *c = mem_try_calloc(1, sizeof(*c));
    if (c == NULL)
        return NULL;
    c->worker = w;
    c->fd = a->fd;
    c->accepted_ms = a->accepted_ms;
    c->last_write_ms = worker_now_ms(w);
    c->reach_check_ms = worker_now_ms(w) + SOCKET_REACH_MS;
    c->window_bytes = LIMIT_PENDING_BYTES;
    list_init(&c->logins);
    init_stream(c);
    c->listener = &w->shared->listeners[a->listener];
    c->stream.protocol = c->listener->protocol;
    c->stream.thread_context = w->context[a->listener];
    c->stream.is_plaintext = c->listener->is_plain;
    c->tenant = &w->budget.unauthenticated;
    c->pool = a->pool;
    c->admission = a->admission;
    conn_set_peer(c, &a->peer);
    c->timer.cb = on_timer;
    int result = event_assign(&c->read_event, w->base, c->fd, EV_READ | EV_PERSIST, on_readable, c);
    assert(result == 0);
    result = event_assign(&c->write_event, w->base, c->fd, EV_WRITE | EV_PERSIST, on_writable, c);
    assert(result == 0);
    /* admission_own() fails only for an evicted connection, and route_arrival() has
     * already checked that this one was not evicted. */
    (void)admission_own(c->admission, on_evicted, c);
    a->fd = -1;
    a->admission = NULL;
    return c;
}

void
conn_start(struct arrival *a, bool awaits_leader)
{
    struct worker *w = a->worker;
    struct conn *c = create_conn(a);
    arrival_free(a);
    if (c == NULL)
        return;
    map_insert(&w->by_number, &c->in_map, map_hash_u64(c->stream.number));
    list_push_back(&w->conns, &c->in_conns);
    w->counts.open_clients++;
    c->stream.awaits_leader = awaits_leader;
    if (awaits_leader)
        list_push_back(&w->leaderless, &c->in_leaderless);
    conn_want_read(c, true);
    conn_set_deadline(c);
}

void
conn_resume_leaderless(struct worker *w)
{
    struct list_node *node;
    while ((node = list_pop_front(&w->leaderless)) != NULL) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_leaderless);
        c->stream.awaits_leader = false;
        if (c->state == CONN_SNIFF) {
            conn_want_read(c, true);
        } else if (c->stream.state != NULL) {
            c->stream.due_ms = 0;
            conn_tick(c);
        }
    }
}

void
conn_set_all_deadlines(struct worker *w)
{
    LIST_FOREACH (node, &w->conns) {
        conn_set_deadline(CONTAINER_OF(node, struct conn, in_conns));
    }
}

void
conn_drop_all(struct worker *w, const char *cause)
{
    LIST_FOREACH_SAFE (node, &w->conns) {
        conn_cut_off(CONTAINER_OF(node, struct conn, in_conns), CUTOFF_NODE, cause);
    }
}

void
conn_free(struct conn *c)
{
    assert(c->state == CONN_DEAD);
    queue_cache_put(c->queue);
    budget_put_tenant(&c->worker->budget, c->tenant);
    bytes_fini(&c->rest);
    conn_free_skipper(c);
    output_fini(&c->stream.out);
    mem_free(c);
}
