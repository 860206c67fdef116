/* Node: its memory: what it may use, told once, and whether that is nearly used up.
 *
 * Each part of a node keeps to its share (config/memory_budget.h), so this should never have
 * to act. It looks at what the process really has, a few times a second, and catches
 * what the shares do not know of: gaps between allocations, libraries, a limit that is
 * too low for anything. */
#include "node/parts.h"

#include "base/mem.h"

#include <inttypes.h>

#define LOOK_EVERY_MS    100
#define TRIM_EVERY_MS    5000 /* it stops all threads that allocate, for some ms */
/* With less memory than this threads share a few pools. */
#define POOLS_FROM_BYTES ((uint64_t)4 << 30)
#define POOLS_FEW        3

void
node_find_memory(struct node *n)
{
    const struct memory *m = &n->memory;
    memory_find("/proc/self", node_network_threads(n), &n->memory);
    if (m->limit_bytes < POOLS_FROM_BYTES)
        mem_limit_pools(POOLS_FEW);
    log_event(LOG_INFO, "memory.limit",
              "limit_bytes=%" PRIu64 " limited_by=%s messages_bytes=%" PRIu64
              " pending_output_bytes=%" PRIu64 " pending_request_bytes=%" PRIu64
              " preauth_bytes=%" PRIu64,
              m->limit_bytes, m->limited_by, m->messages_bytes,
              m->net.pending_output_bytes, m->net.pending_request_bytes,
              m->net.preauth_bytes);
}

static void
set_short(struct node *n, bool is_short, const struct memory_use *use)
{
    n->has_memory_pressure = is_short;
    broker_set_memory(replica_broker(n->replica), !is_short);
    net_set_memory(n->net, !is_short);
    log_event(is_short ? LOG_WARN : LOG_INFO,
              is_short ? "memory.pressure" : "memory.recovered",
              "resident_bytes=%" PRIu64 " address_bytes=%" PRIu64
              " limit_bytes=%" PRIu64 " consequence=%s",
              use->resident_bytes, use->address_bytes, n->memory.limit_bytes,
              log_quote(is_short ? "publishing stops, clients that do not read are "
                                   "dropped, new ones are let in one by one"
                                 : "all goes on"));
}

void
node_watch_memory(struct node *n, uint64_t now_ms)
{
    if (now_ms < n->memory_at_ms)
        return;
    n->memory_at_ms = now_ms + LOOK_EVERY_MS;
    struct memory_use use = memory_use_now();
    bool is_short = memory_has_pressure(&n->memory, &use, n->has_memory_pressure);
    if (is_short && now_ms >= n->memory_trim_ms) {
        n->memory_trim_ms = now_ms + TRIM_EVERY_MS;
        mem_trim(); /* much of it may be free already */
        use = memory_use_now();
        is_short = memory_has_pressure(&n->memory, &use, n->has_memory_pressure);
    }
    if (is_short != n->has_memory_pressure)
        set_short(n, is_short, &use);
}
