/* Limits the memory that the requests of one thread's clients use.
 *
 * Each connection has its own limits (LIMIT_PENDING_REQUESTS and
 * LIMIT_PENDING_BYTES), but many connections together could still exhaust memory.
 * The thread therefore adds up all pending requests. When its budget is exhausted,
 * each client must receive its replies before it is read from again
 * (conn_is_over_limit()). A client that sends one small request at a time is not
 * affected.
 *
 * Partially received long messages could fill the budget and block each other
 * forever. The full length of such a message is therefore reserved at its start. If
 * the memory cannot be reserved, the connection stops reading and joins a wait list.
 * While others are waiting, a connection that has a reservation but is idle or very
 * slow is closed.
 *
 * Each tenant has its own wait list, and the tenant that uses the least memory is served first.
 * A waiting connection restricts only its own tenant and the tenants that use more (net/budget.h).
 *
 * A compressed message can be too short for a reservation and still become a request of
 * several megabytes. A connection that may send such messages joins the wait list
 * whenever the budget is exhausted, even if it has no pending request. */
#include "net/conn/conn_steps.h"

/* An incomplete message counts as long if more than this many bytes of it are
 * buffered. */
#define LONG_BYTES       OUTPUT_RECORD_BYTES
#define WAKES_PER_TICK   16
#define SILENT_MAX_MS    2000
/* A client with a reservation is too slow if its message takes longer than
 * SILENT_MAX_MS plus 1 ms for each SLOWEST_RATE bytes. */
#define SLOWEST_RATE     64
#define POLL_INTERVAL_MS 250

/* Returns the memory used by the incomplete message. */
static size_t
buffered_bytes(const struct conn *c)
{
    return c->stream.partial.held_bytes + c->rest.capacity;
}

bool
conn_reserve_input(struct conn *c)
{
    struct worker *w = c->worker;
    size_t max = c->stream.partial.max_bytes;
    bool is_long = c->state == CONN_OPEN && max > 0 && buffered_bytes(c) > LONG_BYTES;
    if (is_long == (c->reserved_bytes > 0))
        return true;
    if (!is_long) {
        conn_release_input(c);
        return true;
    }
    c->wanted_bytes = max;
    if (budget_has_smaller_waiter(&w->budget, c->tenant) ||
        !budget_has_capacity(&w->budget, c->tenant, max))
        return false;
    c->reserved_bytes = max;
    w->budget.pending_bytes += max;
    c->tenant->pending_bytes += max;
    list_push_back(&w->budget.long_messages, &c->in_long);
    return true;
}

bool
conn_may_expand_input(struct conn *c)
{
    if (!c->stream.input_expands || c->reserved_bytes > 0)
        return true;
    c->wanted_bytes = 0;
    return budget_has_capacity(&c->worker->budget, c->tenant, 0);
}

/* Returns the waiting tenant with the lowest pending_bytes, or NULL if no tenant waits. */
static struct budget_tenant *
find_smallest_waiter(const struct thread_budget *s)
{
    struct budget_tenant *smallest = NULL;
    LIST_FOREACH (node, &s->input_waiters) {
        struct budget_tenant *t = CONTAINER_OF(node, struct budget_tenant, input_waiters.in_budget);
        if (smallest == NULL || t->pending_bytes < smallest->pending_bytes)
            smallest = t;
    }
    return smallest;
}

void
conn_wake_wait_list(struct worker *w)
{
    struct thread_budget *s = &w->budget;
    for (unsigned i = 0; i < WAKES_PER_TICK; i++) {
        struct budget_tenant *t = s->smallest_waiter = find_smallest_waiter(s);
        if (t == NULL)
            return;
        struct conn *c =
            CONTAINER_OF(list_first(&t->input_waiters.conns), struct conn, in_wait_list);
        if (!budget_has_capacity(s, t, c->wanted_bytes))
            return;
        if (conn_is_drained(c))
            /* Reserve the memory for this connection's long message now, before another
             * connection can use it. */
            (void)conn_reserve_input(c);
        conn_leave_wait_list(c);
        conn_mark_ready(c);
    }
}

static bool
is_too_slow(const struct conn *c, uint64_t now_ms)
{
    uint64_t enough_ms = SILENT_MAX_MS + buffered_bytes(c) / SLOWEST_RATE;
    /* While the server has paused reading, the client is at fault only if it caused the
     * pause by not reading its output. */
    if (c->stream.is_stalled)
        return c->is_blocked && c->stream.pending_requests == 0 && !conn_is_drained(c) &&
               now_ms >= c->stalled_ms + SILENT_MAX_MS;
    return now_ms >= c->stream.active_ms + SILENT_MAX_MS ||
           now_ms >= c->stream.partial.since_ms + enough_ms;
}

static void
on_wait_timer(struct timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, budget.wait_timer);
    uint64_t now_ms = worker_now_ms(w);
    if (list_is_empty(&w->budget.input_waiters))
        return;
    LIST_FOREACH_SAFE (node, &w->budget.long_messages) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_long);
        if (budget_must_yield(&w->budget, c->tenant) && is_too_slow(c, now_ms))
            conn_send_close(c, CLOSE_REASON_TOO_SLOW);
    }
    timers_set(&w->timers, timer, now_ms + POLL_INTERVAL_MS);
}

void
conn_join_wait_list(struct conn *c)
{
    struct worker *w = c->worker;
    if (list_is_linked(&c->in_wait_list))
        return;
    w->budget.wait_timer.cb = on_wait_timer;
    if (list_is_empty(&w->budget.input_waiters))
        timers_set(&w->timers, &w->budget.wait_timer, worker_now_ms(w) + POLL_INTERVAL_MS);
    waiters_add(&w->budget.input_waiters, &c->tenant->input_waiters, &c->in_wait_list);
}
