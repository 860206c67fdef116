/* Connection: how much of their requests a worker's clients may have in memory.
 *
 * Each connection has limits of its own (LIMIT_UNANSWERED_*), but many that send at
 * once could fill the memory. So a worker adds up what is unanswered, and when that is
 * its share each client waits for its own answers before it is read from again
 * (conn_is_over_limit()). One that sends a small request and waits for its answer never
 * notices.
 *
 * A long message that is not whole must not wait half way, or a thousand halves could
 * fill the share for ever. So its whole length is reserved when it has begun; who finds
 * no room for that has little in memory, and stands in line. Who has room and is silent
 * or very slow is given up when others wait. */
#include "net/conn_steps.h"

#define LONG_BYTES    OUTPUT_RECORD_BYTES /* a message of which more than this waits */
#define CALLED_A_TICK 16
#define SILENT_MAX_MS 2000
#define SLOWEST_RATE  64 /* bytes a ms, on the whole, after as long */
#define LOOK_EVERY_MS 250

/* Of a message that is not whole. */
static size_t
held_bytes(const struct conn *c)
{
    return c->stream.partial.held_bytes + c->rest.capacity;
}

bool
conn_reserve_input(struct conn *c)
{
    struct worker *w = c->worker;
    size_t max = c->stream.partial.max_bytes;
    bool is_long = c->state == CONN_OPEN && max > 0 && held_bytes(c) > LONG_BYTES;
    if (is_long == (c->reserved_bytes > 0))
        return true;
    if (!is_long) {
        conn_release_input(c);
        return true;
    }
    c->wanted_bytes = max;
    if (!budget_has_capacity(&w->budget, max))
        return false;
    c->reserved_bytes = max;
    w->budget.pending_bytes += max;
    list_push_back(&w->budget.long_messages, &c->in_long);
    return true;
}

void
conn_join_wait_list(struct conn *c)
{
    struct worker *w = c->worker;
    if (list_is_linked(&c->in_wait_list))
        return;
    if (list_is_empty(&w->budget.wait_list))
        timers_set(&w->timers, &w->budget.wait_timer, worker_now_ms(w) + LOOK_EVERY_MS);
    list_push_back(&w->budget.wait_list, &c->in_wait_list);
}

void
conn_wake_wait_list(struct worker *w)
{
    for (unsigned i = 0; i < CALLED_A_TICK && !list_is_empty(&w->budget.wait_list);
         i++) {
        struct conn *c =
            CONTAINER_OF(list_first(&w->budget.wait_list), struct conn, in_wait_list);
        if (!budget_has_capacity(&w->budget, c->wanted_bytes))
            return;
        if (conn_is_drained(c))
            (void)conn_reserve_input(c); /* from now on, or others would be quicker */
        list_remove(&c->in_wait_list);
        conn_mark_ready(c);
    }
}

static bool
is_in_the_way(const struct conn *c, uint64_t now_ms)
{
    uint64_t enough_ms = SILENT_MAX_MS + held_bytes(c) / SLOWEST_RATE;
    if (c->is_stalled) /* by us, unless it is for what it does not read */
        return c->is_blocked && c->stream.pending_requests == 0 &&
               !conn_is_drained(c) && now_ms >= c->stalled_ms + SILENT_MAX_MS;
    return now_ms >= c->stream.active_ms + SILENT_MAX_MS ||
           now_ms >= c->stream.partial.since_ms + enough_ms;
}

static void
on_line_timer(struct timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, budget.wait_timer);
    uint64_t now_ms = worker_now_ms(w);
    if (list_is_empty(&w->budget.wait_list))
        return;
    LIST_FOREACH_SAFE (node, &w->budget.long_messages) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_long);
        if (is_in_the_way(c, now_ms))
            conn_send_close(c, CLOSE_REASON_TOO_SLOW);
    }
    timers_set(&w->timers, timer, now_ms + LOOK_EVERY_MS);
}

void
conn_wait_list_init(struct worker *w)
{
    list_init(&w->budget.wait_list);
    list_init(&w->budget.long_messages);
    w->budget.wait_timer.cb = on_line_timer;
}
