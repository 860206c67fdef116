/* Limits the memory that slow consumers use.
 *
 * The per-connection limit (max-write-queue-bytes) tolerates a briefly slow client, but
 * a thousand such clients could exhaust memory. Each thread therefore adds up the
 * memory of its blocked connections. If the total exceeds the thread's budget, the
 * largest connections of the largest tenants are evicted. A tenant therefore cannot displace
 * others by spreading its output over many connections. Connections that have recently read
 * nothing are evicted first, which protects clients that are still reading.
 *
 * Replies rarely get that far, because a client that does not read them is paused much earlier
 * (budget_has_much_output()).
 *
 * The limit counts memory and not output length. A message body that waits for many
 * connections is in memory only once. */
#include "net/conn/conn_steps.h"

#include "base/log.h"
#include "base/minmax.h"

/* The memory that OpenSSL retains for a record that the socket has not accepted. */
#define BLOCKED_BYTES (OUTPUT_RECORD_BYTES + 1024)
/* A connection that reads nothing for this long is evicted first. */
#define STILL_MS      250

/* Returns the memory of buffered input that the request budget does not cover. */
static size_t
unparsed_bytes(const struct conn *c)
{
    return c->reserved_bytes == 0 ? c->rest.capacity : 0;
}

void
conn_update_output_bytes(struct conn *c)
{
    size_t size = c->stream.state == NULL ? 0 : c->stream.stored_bytes;
    if (c->is_blocked && c->state != CONN_DEAD)
        size += BLOCKED_BYTES + output_memory_bytes(&c->stream.out) + c->backlog.memory_bytes +
                unparsed_bytes(c);
    c->worker->budget.pending_output_bytes += size - c->output_bytes;
    c->tenant->output_bytes += size - c->output_bytes;
    c->output_bytes = size;
}

void
conn_drop_slow(struct conn *c, const char *reason)
{
    c->worker->counts.dropped_slow_total++;
    log_limited(LOG_INFO, "client.slow", "conn=%llu unsent=%zu reason=%s",
                (unsigned long long)c->stream.number, conn_pending_output_bytes(c), reason);
    conn_drop(c, "reads too slowly");
    /* The budget no longer counts the buffer, so it must not remain until the iteration ends. */
    output_discard(&c->stream.out);
}

/* Selects the connections that may be evicted. */
struct victims {
    /* The connection's tenant has at least this much pending output. */
    uint64_t tenant_min_bytes;
    uint64_t since_ms; /* The client has read nothing since this time. */
};

static bool
is_victim(const struct conn *c, const struct victims *v)
{
    return c->last_write_ms <= v->since_ms && c->tenant->output_bytes >= v->tenant_min_bytes;
}

uint64_t
conn_largest_tenant_output(const struct thread_budget *s)
{
    uint64_t max = 0;
    LIST_FOREACH (node, &s->tenants)
        max =
            max_u64(max, CONTAINER_OF(node, const struct budget_tenant, in_tenants)->output_bytes);
    return max;
}

/* Returns the largest output_bytes among the connections that v selects for eviction. */
static size_t
largest_output(const struct worker *w, const struct victims *v)
{
    size_t max = 0;
    LIST_FOREACH (node, &w->conns) {
        const struct conn *c = CONTAINER_OF(node, const struct conn, in_conns);
        if (c->output_bytes > max && is_victim(c, v))
            max = c->output_bytes;
    }
    return max;
}

/* Evicts selected connections that use at least min bytes, until the total is at most
 * max_bytes. */
static void
drop_largest(struct worker *w, uint64_t max_bytes, size_t min, const struct victims *v)
{
    LIST_FOREACH_SAFE (node, &w->conns) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_conns);
        if (w->budget.pending_output_bytes <= max_bytes)
            return;
        if (c->output_bytes >= min && is_victim(c, v))
            conn_drop_slow(c,
                           "\"the output budget is exhausted, closing the largest connections\"");
    }
}

/* Each pass of the loop scans all connections. To need few passes, it evicts not only
 * the largest connection of the largest tenant, but also the connections and tenants
 * that have nearly as much pending output. */
void
conn_evict(struct worker *w, uint64_t max_bytes)
{
    uint64_t now_ms = worker_now_ms(w);
    /* Bounded by the number of connections. */
    while (w->budget.pending_output_bytes > max_bytes) {
        struct victims v = {
            .tenant_min_bytes = conn_largest_tenant_output(&w->budget) / 8 * 7,
            .since_ms = now_ms > STILL_MS ? now_ms - STILL_MS : 0,
        };
        size_t max = largest_output(w, &v);
        if (max == 0) {
            v.since_ms = now_ms; /* No connection is stuck, so consider all of them. */
            max = largest_output(w, &v);
        }
        if (max == 0)
            return;
        drop_largest(w, max_bytes, max / 2 + 1, &v);
    }
}
