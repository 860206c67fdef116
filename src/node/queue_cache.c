/* Sends changed queue settings to the network threads, and reports each queue's network
 * traffic to the broker. */
#include "node/queue_cache.h"

#include "base/mem.h"
#include "queue/tenant/tenant.h"

#include <string.h>

#define TRAFFIC_MS 1000

struct queue_cache_row {
    uint64_t number;
    uint64_t sent; /* The byte totals that were already reported to the broker. */
    uint64_t received;
};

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
        .max_connections = clamp_u32(q->settings[SETTING_MAX_TASKS]),
        .message_timeout_secs = clamp_u32(q->settings[SETTING_MESSAGE_TIMEOUT_SECS]),
    };
    memcpy(out.name, q->name, strlen(q->name) + 1);
    memcpy(out.owner, q->tenant->id, strlen(q->tenant->id) + 1);
    net_set_queue(n->net, &out);
}

/* The rows of n->queue_cache and the queues of the replicated state are both sorted by
 * queue number, so one pass finds all differences. */
void
node_sync_queue_cache(struct node *n)
{
    const struct state *s = replica_state(n->replica);
    struct queue_cache_row *old = n->queue_cache;
    const struct queue_cache_row *end = old == NULL ? NULL : old + n->queue_cache_count;
    uint64_t known = n->queue_cache_version;
    if (known == s->queue_cache_version)
        return;
    n->queue_cache_version = s->queue_cache_version;
    n->queue_cache_count = 0;
    n->queue_cache = mem_calloc(s->queue_count + 1u, sizeof *n->queue_cache);
    const struct queue_cache_row *next = old;
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        struct queue_cache_row *row = &n->queue_cache[n->queue_cache_count++];
        for (; next < end && next->number < q->number; next++)
            net_remove_queue(n->net, next->number);
        bool is_known = next < end && next->number == q->number;
        *row = is_known ? *next++ : (struct queue_cache_row){.number = q->number};
        if (!is_known || q->changed > known)
            set_queue(n, q);
    }
    for (; next < end; next++)
        net_remove_queue(n->net, next->number);
    mem_free(old);
}

void
node_count_traffic(struct node *n, uint64_t now_ms)
{
    if (now_ms < n->traffic_at_ms)
        return;
    n->traffic_at_ms = now_ms + TRAFFIC_MS;
    struct net_counts counts;
    net_get_counts(n->net, &counts);
    uint64_t total = counts.received_bytes_total + counts.sent_bytes_total;
    if (total == n->traffic_bytes)
        return; /* No queue has had traffic. */
    n->traffic_bytes = total;
    for (size_t i = 0; i < n->queue_cache_count; i++) {
        struct queue_cache_row *row = &n->queue_cache[i];
        uint64_t sent = 0;
        uint64_t received = 0;
        if (net_get_traffic(n->net, row->number, &sent, &received) != ST_OK)
            continue;
        replica_add_usage(n->replica, row->number, sent - row->sent, received - row->received);
        row->sent = sent;
        row->received = received;
    }
}
