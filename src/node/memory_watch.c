/* Determines the node's memory limit at startup and detects memory pressure.
 *
 * Each component stays within its budget (config/memory_budget.h), so this module is
 * only a safety net. It measures the process's actual memory use ten times per second.
 * That catches the cases that the budgets miss: heap fragmentation, allocations by
 * libraries, and a limit that is too low to run a node.
 *
 * No budget limits the state that a node loads from a snapshot or its log, because that
 * state is already committed. The node therefore checks its memory between the steps of a
 * load, and exits with an explanation before an allocation fails or the kernel kills it. */
#include "node/parts.h"

#include "base/log_relay.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define CHECK_INTERVAL_MS 100
/* The minimum interval between calls of mem_trim(), which can make other allocating
 * threads wait for milliseconds. */
#define TRIM_EVERY_MS     5000
/* Below this memory limit, all threads share POOLS_LIMITED allocator arenas. */
#define POOLS_FROM_BYTES  ((uint64_t)4 << 30)
#define POOLS_LIMITED     3
/* An arena may retain the memory limit divided by this number as free memory. POOLS_LIMITED
 * arenas then retain less than the eighth that the node must free to end memory pressure. */
#define RETENTION_DIVISOR 32
/* The amount of data that the node loads between two checks of its memory. */
#define LOAD_CHECK_BYTES  (256u << 10)

void
node_init_memory(struct node *n)
{
    const struct memory *m = &n->memory;
    memory_budget_compute("/proc/self", (uint32_t)n->config->network_threads, &n->memory);
    if (m->limit_bytes < POOLS_FROM_BYTES)
        mem_limit_pools(POOLS_LIMITED);
    mem_limit_retention(m->limit_bytes / RETENTION_DIVISOR);
    log_event(LOG_INFO, "memory.limit",
              "limit_bytes=%" PRIu64 " limited_by=%s messages_bytes=%" PRIu64
              " pending_output_bytes=%" PRIu64 " pending_request_bytes=%" PRIu64
              " preauth_bytes=%" PRIu64 " network_threads=%" PRIu32,
              m->limit_bytes, m->limited_by, m->messages_bytes, m->net.pending_output_bytes,
              m->net.pending_request_bytes, m->net.preauth_bytes, m->network_threads);
}

static void
set_pressure(struct node *n, bool has_pressure, const struct memory_use *use)
{
    n->has_memory_pressure = has_pressure;
    broker_set_memory(replica_broker(n->replica), !has_pressure);
    net_set_memory(n->net, !has_pressure);
    log_event(has_pressure ? LOG_WARN : LOG_INFO,
              has_pressure ? "memory.pressure" : "memory.recovered",
              "resident_bytes=%" PRIu64 " address_bytes=%" PRIu64 " limit_bytes=%" PRIu64
              " consequence=%s",
              use->resident_bytes, use->address_bytes, n->memory.limit_bytes,
              log_quote(has_pressure ? "publishing stops, slow consumers are disconnected, and "
                                       "new clients are admitted one at a time"
                                     : "normal operation resumes"));
}

void
node_watch_memory(struct node *n, uint64_t now_ms)
{
    if (now_ms < n->memory_at_ms)
        return;
    n->memory_at_ms = now_ms + CHECK_INTERVAL_MS;
    struct memory_use use = memory_use_now();
    bool has_pressure = memory_has_pressure(&n->memory, &use, n->has_memory_pressure);
    if (has_pressure && now_ms >= n->memory_trim_ms) {
        n->memory_trim_ms = now_ms + TRIM_EVERY_MS;
        /* Release the allocator's free memory and measure again, because that may end
         * the pressure. */
        mem_trim();
        use = memory_use_now();
        has_pressure = memory_has_pressure(&n->memory, &use, n->has_memory_pressure);
    }
    if (has_pressure != n->has_memory_pressure)
        set_pressure(n, has_pressure, &use);
}

static void __attribute__((noreturn))
exit_without_memory(const struct node *n, const struct replica_load *load, uint64_t resident_bytes)
{
    char consequence[400];
    uint64_t needed_bytes = memory_needed_bytes(&n->memory, n->load_base_bytes, resident_bytes,
                                                load->done_bytes, load->left_bytes);
    (void)snprintf(consequence, sizeof consequence,
                   "exiting; raise %s to about %" PRIu64 " MiB and start the node again%s",
                   memory_limit_name(&n->memory), needed_bytes >> 20,
                   strcmp(load->stage, "install") == 0
                       ? " (a restart alone may suffice, because it frees the old state)"
                       : "");
    log_event(LOG_ERROR, "memory.insufficient",
              "stage=%s needed_bytes=%" PRIu64 " limit_bytes=%" PRIu64
              " limited_by=%s consequence=%s",
              load->stage, needed_bytes, n->memory.configured_bytes, n->memory.limited_by,
              log_quote(consequence));
    /* Exit at once, because the node cannot shut down cleanly while it replays its log.
     * The effect on the files is the same as that of SIGKILL, so no data is lost. */
    log_relay_flush();
    _exit(1);
}

void
node_check_load_cb(void *ctx, const struct replica_load *load)
{
    struct node *n = ctx;
    if (load->done_bytes > 0 && load->done_bytes < n->load_check_bytes)
        return;
    n->load_check_bytes = load->done_bytes + LOAD_CHECK_BYTES;
    struct memory_use use = memory_use_now();
    if (load->done_bytes == 0)
        n->load_base_bytes = use.resident_bytes;
    if (!memory_can_load(&n->memory, &use))
        exit_without_memory(n, load, use.resident_bytes);
}
