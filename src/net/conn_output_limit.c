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
conn_weigh(struct conn *c)
{
    size_t weight = c->stream.state == NULL ? 0 : c->stream.kept_bytes;
    if (c->is_blocked && c->state != CONN_DEAD)
        weight += BLOCKED_BYTES + output_memory_bytes(&c->stream.out) +
                  c->backlog.memory_bytes;
    c->worker->share.unread_bytes += weight - c->weight;
    c->weight = weight;
}

void
conn_drop_slow(struct conn *c, const char *reason)
{
    c->worker->counts.dropped_slow_total++;
    log_limited(LOG_INFO, "client.slow", "conn=%llu unsent=%zu reason=%s",
                (unsigned long long)c->stream.number, conn_untaken_bytes(c), reason);
    conn_drop(c, "reads too slowly");
}

/* Of those that took nothing since then. */
static size_t
heaviest(const struct worker *w, uint64_t since_ms)
{
    size_t most = 0;
    LIST_FOREACH (node, &w->conns) {
        const struct conn *c = CONTAINER_OF(node, const struct conn, in_conns);
        if (c->taken_ms <= since_ms && c->weight > most)
            most = c->weight;
    }
    return most;
}

/* All that hold at least half as much as the largest count as equal: a round looks at
 * every connection, so it is to drop many. */
static void
drop_heavy(struct worker *w, uint64_t most_bytes, size_t least, uint64_t since_ms)
{
    LIST_FOREACH_SAFE (node, &w->conns) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        if (w->share.unread_bytes <= most_bytes)
            return;
        if (c->taken_ms <= since_ms && c->weight >= least)
            conn_drop_slow(c, "\"the memory for unread output is used up, closing the "
                              "largest\"");
    }
}

void
conn_shed(struct worker *w, uint64_t most_bytes)
{
    uint64_t now_ms = worker_now_ms(w);
    uint64_t since_ms = now_ms > STILL_MS ? now_ms - STILL_MS : 0;
    while (w->share.unread_bytes > most_bytes) { /* bound: connections */
        size_t most = heaviest(w, since_ms);
        if (most > 0)
            drop_heavy(w, most_bytes, most / 2 + 1, since_ms);
        else if (since_ms < now_ms)
            since_ms = now_ms; /* none stands still: then those that are slow */
        else
            return;
    }
}
