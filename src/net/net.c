/* The core thread's interface to the network threads.
 *
 * This file never accesses a connection. RPC and control messages pass through the
 * threads' mailboxes, and queue limits are atomics in the queue cache. */
#include "net/net.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "net/thread.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#define THREADS_MAX     256
#define RESERVE_DIVISOR 16 /* See LIMIT_ADMIN_DESCRIPTORS. */

_Static_assert(THREADS_MAX <= 1 << (RPC_CLIENT_SHIFT - WORKER_SHIFT),
               "the thread index must fit in a connection id");

struct net {
    struct net_shared shared;
    struct worker *workers;
    unsigned init_count;  /* The number of initialized workers. */
    unsigned start_count; /* The number of started threads. */
    struct acceptor *acceptor;
    /* For each thread, the RPC messages that wait for net_flush(). */
    struct mail_list *outgoing;
    bool is_serving;
    bool is_standby;
};

/* Notifies a worker that some of its connections were evicted. */
static void
on_evictions(void *ctx, unsigned worker)
{
    struct net *n = ctx;
    worker_post(&n->workers[worker], (struct worker_control){.kind = CONTROL_EVICT});
}

/* Divides the descriptors between the admin port's reserve and the clients. */
static void
init_admission(struct net *n, const struct net_options *options)
{
    struct admission_options admission = {.threads = options->threads,
                                          .max_handshakes = options->memory.handshakes,
                                          .notify_cb = on_evictions,
                                          .ctx = n};
    for (size_t i = 0; i < options->listener_count; i++)
        if (options->listeners[i].is_admin)
            admission.max_sockets =
                min_u64(LIMIT_ADMIN_DESCRIPTORS, options->max_sockets / RESERVE_DIVISOR);
    admission_init(&n->shared.admin_reserve, &admission);
    admission.max_sockets = options->max_sockets - admission.max_sockets;
    admission_init(&n->shared.admission, &admission);
    slots_init(&n->shared.slots, admission.max_sockets);
}

static void
init_shared(struct net *n, const struct net_options *options)
{
    struct net_shared *s = &n->shared;
    s->listeners = mem_copy(options->listeners, options->listener_count * sizeof(*s->listeners));
    s->listener_count = options->listener_count;
    s->core_box = options->core_box;
    s->wakeup_cb = options->wakeup_cb;
    s->wakeup_ctx = options->wakeup_ctx;
    s->keys_cb = options->keys_cb;
    s->keys_ctx = options->keys_ctx;
    s->tcp_proxies = options->tcp_proxies;
    s->http_proxies = options->http_proxies;
    s->workers = n->workers;
    s->worker_count = options->threads;
    s->unsent_body_max = options->memory.unsent_body_bytes / options->threads;
    s->pending_output_max = options->memory.pending_output_bytes / options->threads;
    s->pending_request_max = options->memory.pending_request_bytes / options->threads;
    s->handshake_grace_ms = options->handshake_grace_ms != 0 ? options->handshake_grace_ms
                                                             : ADMISSION_HANDSHAKE_GRACE_MS;
    atomic_init(&s->has_memory_pressure, false);
}

static enum status
start_threads(struct net *n)
{
    for (unsigned i = 0; i < n->shared.worker_count; i++) {
        enum status status = worker_init(&n->workers[i], &n->shared, i);
        n->init_count++;
        if (status != ST_OK)
            return status;
    }
    /* Start the acceptor's thread last, because it sends connections to all other
     * threads. */
    for (unsigned i = n->shared.worker_count; i > 0; i--) {
        enum status status = thread_start(&n->workers[i - 1], i == 1 ? n->acceptor : NULL);
        if (status != ST_OK)
            return status;
        n->start_count++;
    }
    return ST_OK;
}

/* Stops and joins the running threads, which are the last start_count workers. */
static void
stop_threads(struct net *n)
{
    unsigned first = n->shared.worker_count - n->start_count;
    for (unsigned i = first; i < n->shared.worker_count; i++)
        worker_post(&n->workers[i], (struct worker_control){.kind = CONTROL_STOP});
    for (unsigned i = first; i < n->shared.worker_count; i++)
        thread_join(&n->workers[i]);
}

static void
free_shared(struct net_shared *s)
{
    tls_fini(&s->tls);
    admission_fini(&s->admission);
    admission_fini(&s->admin_reserve);
    slots_fini(&s->slots);
    registry_fini(&s->registry);
    preauth_fini(&s->preauth);
    queue_cache_fini(&s->queue_cache);
    mem_free(s->listeners);
}

enum status
net_open(const struct net_options *options, struct net **ret_net)
{
    assert(options->threads >= 1 && options->threads <= THREADS_MAX);
    struct net *n = mem_calloc(1, sizeof(*n));
    enum status status = tls_init(&n->shared.tls, options->cert_file, options->key_file,
                                  options->client_ca_file, options->cluster_token);
    if (status != ST_OK) {
        mem_free(n);
        return status;
    }
    n->workers = mem_calloc(options->threads, sizeof(*n->workers));
    n->outgoing = mem_calloc(options->threads, sizeof(*n->outgoing));
    queue_cache_init(&n->shared.queue_cache);
    registry_init(&n->shared.registry);
    preauth_init(&n->shared.preauth, options->memory.preauth_bytes);
    init_admission(n, options);
    init_shared(n, options);
    status = acceptor_new(options->listeners, options->listener_count, &n->acceptor);
    if (status == ST_OK)
        status = start_threads(n);
    if (status != ST_OK) {
        net_close(n);
        return status;
    }
    *ret_net = n;
    return ST_OK;
}

void
net_close(struct net *n)
{
    if (n == NULL)
        return;
    stop_threads(n);
    acceptor_free(n->acceptor);
    for (unsigned i = 0; i < n->init_count; i++)
        worker_fini(&n->workers[i]);
    for (unsigned i = 0; i < n->shared.worker_count; i++)
        rpc_list_free(&n->outgoing[i]);
    mem_free(n->outgoing);
    free_shared(&n->shared);
    mem_free(n->workers);
    mem_free(n);
}

uint16_t
net_port(const struct net *n, size_t index)
{
    return acceptor_port(n->acceptor, index);
}

static void
post_to_all(struct net *n, struct worker_control control)
{
    for (unsigned i = 0; i < n->shared.worker_count; i++)
        worker_post(&n->workers[i], control);
}

void
net_set_queue(struct net *n, const struct net_queue *queue)
{
    if (queue_cache_set(&n->shared.queue_cache, queue))
        post_to_all(n, (struct worker_control){.kind = CONTROL_LIMITS});
}

void
net_remove_queue(struct net *n, uint64_t number)
{
    queue_cache_remove(&n->shared.queue_cache, number);
}

void
net_set_serving(struct net *n, bool is_serving)
{
    if (n->is_serving == is_serving)
        return;
    n->is_serving = is_serving;
    post_to_all(n, (struct worker_control){.kind = CONTROL_SERVING, .is_serving = is_serving});
}

void
net_set_standby(struct net *n, bool is_standby, uint64_t drain_ms)
{
    if (n->is_standby == is_standby)
        return;
    n->is_standby = is_standby;
    post_to_all(n, (struct worker_control){
                       .kind = CONTROL_STANDBY, .is_standby = is_standby, .drain_ms = drain_ms});
}

void
net_set_ready(struct net *n, bool is_ready)
{
    if (atomic_load(&n->shared.is_ready) != is_ready)
        atomic_store(&n->shared.is_ready, is_ready);
}

void
net_report_alive(struct net *n)
{
    uint64_t now_ms = now_monotonic_ms();
    uint64_t last_ms = atomic_load(&n->shared.core_alive_ms);
    /* Store only a change, because the network threads read the neighboring fields. */
    if (now_ms != last_ms)
        atomic_store(&n->shared.core_alive_ms, now_ms);
    if (last_ms == 0)
        worker_post(&n->workers[0], (struct worker_control){.kind = CONTROL_WATCH});
}

void
net_set_watchdog_delay(struct net *n, uint64_t extra_ms)
{
    atomic_store(&n->shared.watchdog_delay_ms, extra_ms);
}

void
net_check_access(struct net *n)
{
    post_to_all(n, (struct worker_control){.kind = CONTROL_ACCESS});
}

void
net_send(struct net *n, struct rpc_msg *rpc)
{
    uint64_t index = rpc_connection(rpc->conn) >> WORKER_SHIFT;
    if (index >= n->shared.worker_count)
        rpc_free(rpc);
    else
        mail_list_add(&n->outgoing[index], &rpc->mail);
}

void
net_flush(struct net *n)
{
    for (unsigned i = 0; i < n->shared.worker_count; i++)
        if (mailbox_put(&n->workers[i].rpcs, &n->outgoing[i]))
            worker_wake(&n->workers[i]);
}

void
net_set_memory(struct net *n, bool has_capacity)
{
    atomic_store(&n->shared.has_memory_pressure, !has_capacity);
}

void
net_set_target_delay(struct net *n, uint64_t target_us)
{
    if (atomic_load(&n->shared.target_us) != target_us)
        atomic_store(&n->shared.target_us, target_us);
}

enum status
net_reload_certificates(struct net *n)
{
    return tls_reload(&n->shared.tls);
}

struct validity
net_certificate_validity(const struct net *n)
{
    return validity_of(SSL_CTX_get0_certificate(n->shared.tls.context));
}

struct fingerprint
net_certificate_fingerprint(const struct net *n)
{
    /* Only the core thread replaces the context, so it needs no lock to read it. */
    return fingerprint_of(SSL_CTX_get0_certificate(n->shared.tls.context));
}

void
net_drain(struct net *n, uint64_t drain_ms)
{
    post_to_all(n, (struct worker_control){.kind = CONTROL_DRAIN, .drain_ms = drain_ms});
}

void
net_report_tenants(struct net *n, net_tenant_cb *report_cb, void *ctx)
{
    slots_report(&n->shared.slots, report_cb, ctx);
}

bool
net_next_connection(struct net *n, uint64_t after, struct net_connection *ret_connection)
{
    return registry_next(&n->shared.registry, after, ret_connection);
}

static void
close_cb(void *ctx, uint64_t number)
{
    struct rpc_msg *rpc = mem_alloc(sizeof *rpc);
    *rpc = (struct rpc_msg){.conn = number, .kind = RPC_CLOSE, .end_reason = END_OPERATOR};
    net_send(ctx, rpc);
}

uint64_t
net_close_connections(struct net *n, struct slice address)
{
    uint64_t count = registry_find_clients(&n->shared.registry, address, close_cb, n);
    net_flush(n);
    return count;
}

struct net_connection_counts
net_count_connections(struct net *n)
{
    return registry_count(&n->shared.registry);
}

void
net_get_counts(const struct net *n, struct net_counts *ret_counts)
{
    uint64_t sums[sizeof(struct net_counts) / sizeof(uint64_t)] = {0};
    for (unsigned i = 0; i < n->shared.worker_count; i++)
        for (size_t k = 0; k < sizeof(sums) / sizeof(sums[0]); k++)
            sums[k] +=
                atomic_load_explicit(&n->workers[i].published.values[k], memory_order_relaxed);
    memcpy(ret_counts, sums, sizeof(sums));
    ret_counts->pending_logins =
        atomic_load(&n->shared.admission.count) + atomic_load(&n->shared.admin_reserve.count);
}

void
net_report_traffic(struct net *n, net_traffic_cb *report_cb, void *ctx)
{
    queue_cache_report_traffic(&n->shared.queue_cache, report_cb, ctx);
}

void
net_list_queues(struct net *n, struct bytes *numbers)
{
    queue_cache_list(&n->shared.queue_cache, numbers);
}
