/* Sends changed queue settings to the network threads, and reports each queue's network
 * traffic to the broker. */
#include "node/queue_cache.h"

#include "node/http_endpoints.h"
#include "queue/tenant/tenant.h"

#include <string.h>

#define TRAFFIC_MS  1000
/* Marks a removal in node.changed_queues. After a rollback, another queue can have the number. */
#define WAS_REMOVED (UINT64_C(1) << 63)

static uint32_t
clamp_u32(uint64_t v)
{
    return v > UINT32_MAX ? UINT32_MAX : (uint32_t)v;
}

static void
set_queue(struct node *n, const struct queue *q)
{
    struct net_queue out = {
        .number = q->number,
        .max_message_bytes = clamp_u32(q->settings[SETTING_MAX_WS_MSG_LEN]),
        .login_timeout_secs = clamp_u32(q->settings[SETTING_NO_REPLY_TIMEOUT_SECS]),
        .max_write_queue_bytes = clamp_u32(q->settings[SETTING_MAX_WRITE_QUEUE_BYTES]),
        .max_connections = clamp_u32(setting_max_tasks(q->settings, n->memory.limit_bytes)),
        .message_timeout_secs = clamp_u32(q->settings[SETTING_MESSAGE_TIMEOUT_SECS]),
    };
    memcpy(out.name, q->name, strlen(q->name) + 1);
    memcpy(out.owner, q->tenant->id, strlen(q->tenant->id) + 1);
    net_set_queue(n->net, &out);
}

static void
queue_changed_cb(void *ctx, const struct queue *q, enum queue_change change)
{
    struct node *n = ctx;
    bytes_put_u64(&n->changed_queues, q->number | (change == QUEUE_REMOVED ? WAS_REMOVED : 0));
    if (change == QUEUE_REMOVED)
        monitor_keep_totals(&n->diagnostics.monitor, q);
    endpoints_queue_changed(n->endpoints, q, change);
}

/* Starts to observe a new state, in which any queue may differ from the cache. */
static void
observe(struct node *n, struct state *s)
{
    s->queue_cb = queue_changed_cb;
    s->queue_ctx = n;
    struct bytes cached = {0};
    net_list_queues(n->net, &cached);
    for (size_t at = 0; at < cached.size; at += sizeof(uint64_t))
        if (state_queue(s, get_u64(cached.data + at)) == NULL)
            bytes_put_u64(&n->changed_queues, get_u64(cached.data + at) | WAS_REMOVED);
    bytes_fini(&cached);
    LIST_FOREACH (node, &s->queues)
        bytes_put_u64(&n->changed_queues, CONTAINER_OF(node, struct queue, in_state)->number);
    endpoints_state_replaced(n->endpoints);
}

void
node_sync_queue_cache(struct node *n)
{
    struct state *s = replica_state(n->replica);
    if (s->queue_cb == NULL)
        observe(n, s);
    if (n->changed_queues.size == 0)
        return;
    struct reader r = reader_of(slice_of(n->changed_queues.data, n->changed_queues.size));
    for (size_t left = n->changed_queues.size / sizeof(uint64_t); left > 0; left--) {
        uint64_t number = read_u64(&r);
        struct queue *q = (number & WAS_REMOVED) != 0 ? NULL : state_queue(s, number);
        if (q != NULL) {
            set_queue(n, q);
            queue_request_scan(q); /* An earlier removal may have freed the monitor's new entry. */
        } else {
            net_remove_queue(n->net, number & ~WAS_REMOVED);
            monitor_forget(&n->diagnostics.monitor, number & ~WAS_REMOVED);
        }
    }
    bytes_fini(&n->changed_queues);
}

static void
traffic_cb(void *replica, uint64_t queue, uint64_t sent, uint64_t received)
{
    replica_add_usage(replica, queue, sent, received);
}

void
node_count_traffic(struct node *n, uint64_t now_ms)
{
    if (now_ms < n->traffic_at_ms)
        return;
    n->traffic_at_ms = now_ms + TRAFFIC_MS;
    net_report_traffic(n->net, traffic_cb, n->replica);
}
