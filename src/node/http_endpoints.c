/* Renders the metrics and health pages. The metrics thread accesses only the atomic
 * fields below, the event loop's wakeup handle and the snapshots that it owns. */
#include "node/http_endpoints.h"

#include "base/limits.h"
#include "base/mem.h"
#include "broker/core/work.h"
#include "metrics/http.h"
#include "metrics/metrics.h"
#include "metrics/prometheus.h"
#include "node/metrics_rows.h"
#include "node/node.h"

#include <stdatomic.h>
#include <string.h>

#define TEXT_TYPE        "text/plain; charset=utf-8"
#define CODE_OK          200
#define CODE_UNAVAILABLE 503

struct endpoints {
    struct node *node; /* Core thread only, except for node->wakeup and node->started_ms. */
    struct metrics_http *http;
    struct metrics_rows *rows; /* Core thread only, like is_collecting. */
    bool is_collecting;
    _Atomic bool has_started;
    _Atomic uint64_t tick_ms;    /* The monotonic time of the last iteration. */
    _Atomic(const char *) stage; /* The startup stage, as a static string. */
    _Atomic uint64_t done;
    _Atomic uint64_t total;
};

/* --- metrics thread --- */

static int
respond(struct bytes *out, int code, const char *text)
{
    bytes_printf(out, "%s\n", text);
    return code;
}

static int
respond_loading(const struct endpoints *p, struct bytes *out, int code)
{
    const char *stage = atomic_load(&p->stage);
    bytes_printf(out, "loading: %s, %llu of %llu\n", stage == NULL ? "starting" : stage,
                 (unsigned long long)atomic_load(&p->done),
                 (unsigned long long)atomic_load(&p->total));
    return code;
}

static int
respond_no_snapshot(const struct endpoints *p, struct bytes *out)
{
    if (!atomic_load(&p->has_started))
        return respond_loading(p, out, CODE_UNAVAILABLE);
    return respond(out, CODE_UNAVAILABLE, "the core thread is not responding");
}

static int
livez_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    const struct endpoints *p = ctx;
    (void)snapshot;
    if (!atomic_load(&p->has_started))
        return respond_loading(p, out, CODE_OK);
    uint64_t tick_ms = atomic_load(&p->tick_ms);
    uint64_t now_ms = node_now_ms();
    uint64_t stalled_ms = now_ms > tick_ms ? now_ms - tick_ms : 0;
    if (stalled_ms <= LIMIT_CORE_SILENT_MS)
        return respond(out, CODE_OK, "ok");
    bytes_printf(out, "the core event loop has been stalled for %llu s\n",
                 (unsigned long long)(stalled_ms / 1000));
    return CODE_UNAVAILABLE;
}

static int
startupz_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    const struct endpoints *p = ctx;
    (void)snapshot;
    if (!atomic_load(&p->has_started))
        return respond_loading(p, out, CODE_UNAVAILABLE);
    return respond(out, CODE_OK, "ok");
}

static int
readyz_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    const struct metrics *m = snapshot;
    if (m == NULL)
        return respond_no_snapshot(ctx, out);
    const char *reason = metrics_not_ready(m);
    return reason == NULL ? respond(out, CODE_OK, "ok") : respond(out, CODE_UNAVAILABLE, reason);
}

static int
status_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    const struct metrics *m = snapshot;
    if (m != NULL) {
        metrics_json(m, out);
        return CODE_OK;
    }
    const struct endpoints *p = ctx;
    bytes_printf(out, "{\"ready\":false,\"not_ready\":\"%s\"}\n",
                 atomic_load(&p->has_started) ? "the core thread is not responding" : "loading");
    return CODE_UNAVAILABLE;
}

static int
metrics_cb(void *ctx, const void *snapshot, struct bytes *out)
{
    const struct endpoints *p = ctx;
    const struct metrics *m = snapshot;
    struct process_status process;
    if (m == NULL)
        return respond_no_snapshot(ctx, out);
    process_read(&process);
    /* Monitors take every change of this value for a restart. */
    process.start_ms = p->node->started_ms;
    metrics_text(m, &process, out);
    return CODE_OK;
}

static const struct metrics_http_page ENDPOINTS[] = {
    {"/metrics", PROM_CONTENT_TYPE, METRICS_NEED_QUEUES, metrics_cb},
    {"/livez", TEXT_TYPE, METRICS_NEED_NOTHING, livez_cb},
    {"/readyz", TEXT_TYPE, METRICS_NEED_NODE, readyz_cb},
    {"/startupz", TEXT_TYPE, METRICS_NEED_NOTHING, startupz_cb},
    {"/status", "application/json", METRICS_NEED_QUEUES, status_cb},
};

static bool
request_cb(void *ctx)
{
    struct endpoints *p = ctx;
    return atomic_load(&p->has_started) && uv_async_send(&p->node->wakeup) == 0;
}

static void
free_cb(void *snapshot)
{
    metrics_free(snapshot);
}

/* --- core thread --- */

/* Warns if the address is not a loopback address, because the metrics listener has no
 * authentication. */
static void
warn_if_exposed(const char *address)
{
    static const char *const loopback[] = {"127.", "[::1]:", "localhost:"};
    for (size_t i = 0; i < sizeof loopback / sizeof loopback[0]; i++)
        if (strncmp(address, loopback[i], strlen(loopback[i])) == 0)
            return;
    log_event(LOG_WARN, "metrics.exposed", "address=%s consequence=%s", log_quote(address),
              log_quote("anyone who can reach this address can read metrics and queue names"));
}

enum status
endpoints_open(struct node *n, struct endpoints **ret_endpoints)
{
    if (n->config->metrics_listen == NULL || n->config->metrics_listen[0] == '\0')
        return ST_OK;
    struct endpoints *p = mem_calloc(1, sizeof *p);
    p->node = n;
    const struct metrics_http_options options = {
        .address = n->config->metrics_listen,
        .pages = ENDPOINTS,
        .page_count = sizeof ENDPOINTS / sizeof ENDPOINTS[0],
        .filter = n->config->http_filter,
        .request_cb = request_cb,
        .free_cb = free_cb,
        .ctx = p,
    };
    warn_if_exposed(options.address);
    enum status st = metrics_http_open(&options, &p->http);
    if (st != ST_OK) {
        mem_free(p);
        return st;
    }
    p->rows = metrics_rows_new();
    *ret_endpoints = p;
    return ST_OK;
}

void
endpoints_close(struct endpoints *p)
{
    if (p == NULL)
        return;
    metrics_http_close(p->http);
    metrics_rows_free(p->rows);
    mem_free(p);
}

void
endpoints_progress(struct endpoints *p, const char *stage, uint64_t done, uint64_t total)
{
    if (p == NULL)
        return;
    atomic_store(&p->stage, stage);
    atomic_store(&p->done, done);
    atomic_store(&p->total, total);
}

void
endpoints_started(struct endpoints *p)
{
    if (p == NULL)
        return;
    atomic_store(&p->tick_ms, node_now_ms());
    atomic_store(&p->has_started, true);
}

void
endpoints_queue_changed(struct endpoints *p, const struct queue *q, enum queue_change change)
{
    if (p != NULL)
        metrics_rows_queue_changed(p->rows, q, change);
}

void
endpoints_state_replaced(struct endpoints *p)
{
    if (p == NULL)
        return;
    metrics_rows_free(p->rows);
    p->rows = metrics_rows_new();
}

static void
collect_rows(struct endpoints *p)
{
    struct node *n = p->node;
    struct broker *b = replica_broker(n->replica);
    const struct metrics_source source = {replica_state(n->replica), b, &n->diagnostics.monitor,
                                          diagnostics_time_ms(n), metrics_http_prefix(p->http)};
    work_start(b, WORK_MONITOR, "metrics");
    struct metrics *m = metrics_rows_step(p->rows, &source);
    work_stop(b);
    p->is_collecting = m == NULL;
    if (m == NULL)
        return;
    metrics_collect(n, m);
    metrics_http_reply(p->http, METRICS_NEED_QUEUES, m);
}

bool
endpoints_tick(struct endpoints *p, uint64_t now_ms)
{
    if (p == NULL)
        return false;
    atomic_store_explicit(&p->tick_ms, now_ms, memory_order_relaxed);
    if (metrics_http_wants_snapshot(p->http, METRICS_NEED_NODE)) {
        struct metrics *m = mem_calloc(1, sizeof *m);
        metrics_collect(p->node, m);
        metrics_http_reply(p->http, METRICS_NEED_NODE, m);
    }
    if (p->is_collecting || metrics_http_wants_snapshot(p->http, METRICS_NEED_QUEUES))
        collect_rows(p);
    return p->is_collecting;
}
