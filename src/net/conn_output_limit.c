/* Connection: what clients hold that do not read.
 *
 * Each connection has a limit of its own (max-write-queue-bytes), which is made for one
 * that is slow for a moment; a thousand of them could fill the memory. So a worker adds
 * up what its blocked connections hold, and when that is more than its share of the
 * node's buffers the largest go: first among those that took nothing for a while, so
 * that a client which reads is not among them.
 *
 * Memory is what counts here, not the length of what waits: a message that waits for
 * many is in memory once. */
#include "net/conn_steps.h"

#include "base/log.h"

/* What TLS keeps of a record that the socket did not take. */
#define BLOCKED_BYTES (OUTPUT_RECORD_BYTES + 1024)
#define STILL_MS      250 /* who took nothing for so long goes first */

void
conn_update_output_bytes(struct conn *c)
{
    size_t weight = c->stream.state == NULL ? 0 : c->stream.stored_bytes;
    if (c->is_blocked && c->state != CONN_DEAD)
        weight += BLOCKED_BYTES + output_memory_bytes(&c->stream.out) +
                  c->backlog.memory_bytes;
    c->worker->budget.pending_output_bytes += weight - c->output_bytes;
    c->output_bytes = weight;
}

void
conn_drop_slow(struct conn *c, const char *reason)
{
    c->worker->counts.dropped_slow_total++;
    log_limited(LOG_INFO, "client.slow", "conn=%llu unsent=%zu reason=%s",
                (unsigned long long)c->stream.number, conn_pending_output_bytes(c),
                reason);
    conn_drop(c, "reads too slowly");
}

/* Of those that took nothing since then. */
static size_t
heaviest(const struct worker *w, uint64_t since_ms)
{
    size_t max = 0;
    LIST_FOREACH (node, &w->conns) {
        const struct conn *c = CONTAINER_OF(node, const struct conn, in_conns);
        if (c->taken_ms <= since_ms && c->output_bytes > max)
            max = c->output_bytes;
    }
    return max;
}

/* All that hold at least half as much as the largest count as equal: a round looks at
 * every connection, so it is to drop many. */
static void
drop_heavy(struct worker *w, uint64_t max_bytes, size_t min, uint64_t since_ms)
{
    LIST_FOREACH_SAFE (node, &w->conns) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        if (w->budget.pending_output_bytes <= max_bytes)
            return;
        if (c->taken_ms <= since_ms && c->output_bytes >= min)
            conn_drop_slow(c, "\"the memory for unread output is used up, closing the "
                              "largest\"");
    }
}

void
conn_evict(struct worker *w, uint64_t max_bytes)
{
    uint64_t now_ms = worker_now_ms(w);
    uint64_t since_ms = now_ms > STILL_MS ? now_ms - STILL_MS : 0;
    while (w->budget.pending_output_bytes > max_bytes) { /* bound: connections */
        size_t max = heaviest(w, since_ms);
        if (max > 0)
            drop_heavy(w, max_bytes, max / 2 + 1, since_ms);
        else if (since_ms < now_ms)
            since_ms = now_ms; /* none stands still: then those that are slow */
        else
            return;
    }
}
