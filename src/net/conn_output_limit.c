/* Limits the memory that slow consumers use.
 *
 * The per-connection limit (max-write-queue-bytes) tolerates a briefly slow client, but
 * a thousand such clients could exhaust memory. Each thread therefore adds up the
 * memory of its blocked connections. If the total exceeds the thread's budget, the
 * largest connections are evicted. Connections that have recently read nothing are
 * evicted first, which protects clients that are still reading.
 *
 * The limit counts memory and not output length. A message body that waits for many
 * connections is in memory only once. */
#include "net/conn_steps.h"

#include "base/log.h"

/* The memory that OpenSSL retains for a record that the socket has not accepted. */
#define BLOCKED_BYTES (OUTPUT_RECORD_BYTES + 1024)
/* A connection that reads nothing for this long is evicted first. */
#define STILL_MS      250

void
conn_update_output_bytes(struct conn *c)
{
    size_t size = c->stream.state == NULL ? 0 : c->stream.stored_bytes;
    if (c->is_blocked && c->state != CONN_DEAD)
        size += BLOCKED_BYTES + output_memory_bytes(&c->stream.out) +
                c->backlog.memory_bytes;
    c->worker->budget.pending_output_bytes += size - c->output_bytes;
    c->output_bytes = size;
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

/* Returns the largest output_bytes among the connections that have read nothing since
 * since_ms. */
static size_t
largest_output(const struct worker *w, uint64_t since_ms)
{
    size_t max = 0;
    LIST_FOREACH (node, &w->conns) {
        const struct conn *c = CONTAINER_OF(node, const struct conn, in_conns);
        if (c->last_write_ms <= since_ms && c->output_bytes > max)
            max = c->output_bytes;
    }
    return max;
}

/* Evicts connections that use at least min bytes and have read nothing since since_ms,
 * until the total is at most max_bytes. Each call scans all connections, so the caller
 * passes half of the largest size to evict many at once. */
static void
drop_largest(struct worker *w, uint64_t max_bytes, size_t min, uint64_t since_ms)
{
    LIST_FOREACH_SAFE (node, &w->conns) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        if (w->budget.pending_output_bytes <= max_bytes)
            return;
        if (c->last_write_ms <= since_ms && c->output_bytes >= min)
            conn_drop_slow(
                c,
                "\"the output budget is exhausted, closing the largest connections\"");
    }
}

void
conn_evict(struct worker *w, uint64_t max_bytes)
{
    uint64_t now_ms = worker_now_ms(w);
    uint64_t since_ms = now_ms > STILL_MS ? now_ms - STILL_MS : 0;
    /* Bounded by the number of connections. */
    while (w->budget.pending_output_bytes > max_bytes) {
        size_t max = largest_output(w, since_ms);
        if (max > 0)
            drop_largest(w, max_bytes, max / 2 + 1, since_ms);
        else if (since_ms < now_ms)
            since_ms = now_ms; /* No connection is stuck, so consider all of them. */
        else
            return;
    }
}
