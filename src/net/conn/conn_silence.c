/* Detects silent consumers. After stream.unresponsive_ms without input, the leader is told to send
 * them no new messages, until the next input. After stream.consumer_timeout_secs, the connection is
 * closed, so that other consumers get its messages.
 *
 * A timer checks the connection several times per timeout, so reading input costs
 * nothing extra. Each check asks the kernel when the socket last received data. A
 * heartbeat therefore counts even if this thread has not read it yet.
 *
 * The client is not blamed for two kinds of delay. While the node has paused reading
 * for its own reasons, the client may be unable to send. If a check runs late, the
 * node's process or machine was suspended, and may have been unable to receive.
 *
 * In the other direction, a client leaves a node that does not answer its pings. A ping waits
 * behind the client's other input during a slow upload and under back-pressure, so the node then
 * sends heartbeats by itself. */
#include "net/conn/conn_steps.h"

#include "base/minmax.h"
#include "net/socket.h"

#include <stdio.h>

/* If the node's process is suspended, only the lateness of the next check reveals that.
 * Up to one interval between checks can therefore wrongly count as the client's
 * silence. Clients send a heartbeat after a third of the timeout, so they stay within
 * the timeout even then. */
#define CHECKS_PER_TIMEOUT 4
#define HEARTBEAT_MS       500

static uint64_t
timeout_ms(const struct conn *c)
{
    return UINT64_C(1000) * c->stream.consumer_timeout_secs;
}

static void
schedule_check(struct conn *c, uint64_t now_ms)
{
    uint64_t half_ms = (c->stream.unresponsive_ms + 1) / 2;
    uint64_t at_ms = now_ms + half_ms - excess_u64(now_ms, c->silent_since_ms) % half_ms;
    if (timeout_ms(c) != 0)
        at_ms = min_u64(at_ms, min_u64(c->silent_since_ms + timeout_ms(c),
                                       now_ms + timeout_ms(c) / CHECKS_PER_TIMEOUT));
    c->silence_check_ms = at_ms;
}

/* If a report fails for lack of memory, the next check repeats it. */
static void
set_unresponsive(struct conn *c, bool is_unresponsive)
{
    c->is_unresponsive = is_unresponsive;
    LIST_FOREACH (node, &c->logins) {
        struct login *login = CONTAINER_OF(node, struct login, in_conn);
        if (login->account.is_unresponsive != is_unresponsive)
            conn_report_progress(c, login);
    }
}

void
conn_watch_silence(struct conn *c)
{
    c->silent_since_ms = worker_now_ms(c->worker);
    set_unresponsive(c, false);
    schedule_check(c, c->silent_since_ms);
    conn_set_deadline(c);
}

/* Returns true if the node has stopped reading from the connection for its own reasons.
 * A pause does not count if the client has caused it by not reading its output. */
static bool
is_paused_by_node(const struct conn *c)
{
    return c->stream.is_input_closed || c->is_stopping ||
           (c->stream.is_stalled && !c->is_blocked) ||
           (c->stream.is_busy && c->stream.pending_bytes > 0);
}

/* Drops the connection of a consumer that has timed out. No close frame is sent,
 * because the client is probably not reading, and its messages would stay in flight
 * until the output was flushed. */
static void
time_out(struct conn *c)
{
    char detail[64];
    (void)snprintf(detail, sizeof detail, "The client sent nothing for %u seconds.",
                   (unsigned)c->stream.consumer_timeout_secs);
    LIST_FOREACH (node, &c->logins)
        CONTAINER_OF(node, struct login, in_conn)->account.is_timed_out = true;
    conn_cut_off(c, CUTOFF_HEARTBEAT, detail);
}

bool
conn_check_silence(struct conn *c)
{
    uint64_t now_ms = worker_now_ms(c->worker);
    uint64_t late_ms = now_ms - c->silence_check_ms;
    uint64_t received_ms = is_paused_by_node(c) ? now_ms : socket_last_received_ms(c->fd);
    c->silent_since_ms = min_u64(max_u64(c->silent_since_ms, received_ms) + late_ms, now_ms);
    uint64_t silent_ms = excess_u64(now_ms, c->silent_since_ms);
    if (timeout_ms(c) != 0 && silent_ms >= timeout_ms(c)) {
        time_out(c);
        return false;
    }
    set_unresponsive(c, silent_ms >= c->stream.unresponsive_ms);
    schedule_check(c, now_ms);
    return c->stream.wants_pings && !c->is_unresponsive &&
           silent_ms >= c->stream.unresponsive_ms / 2;
}

void
conn_schedule_heartbeat(struct conn *c)
{
    c->last_read_ms = worker_now_ms(c->worker);
    if (c->heartbeat_ms != 0)
        return;
    c->heartbeat_ms = c->last_read_ms + HEARTBEAT_MS;
    conn_set_deadline(c);
}

bool
conn_take_heartbeat(struct conn *c)
{
    uint64_t now_ms = worker_now_ms(c->worker);
    bool is_needed = c->stream.is_stalled || c->stream.is_input_closed ||
                     c->stream.partial.since_ms != 0 || c->last_read_ms > c->last_write_ms;
    bool is_due = now_ms >= c->last_write_ms + HEARTBEAT_MS;
    c->heartbeat_ms = is_needed ? (is_due ? now_ms : c->last_write_ms) + HEARTBEAT_MS : 0;
    return is_needed && is_due && output_unsent_bytes(&c->stream.out) == 0;
}
