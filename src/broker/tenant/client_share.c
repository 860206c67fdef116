/* Counts the clients that each tenant has on the queues of other tenants. The counters
 * of a queue are in a list. A linear search is sufficient, because the list has at most
 * one counter per access key and is searched only at a login. */
#include "broker/tenant/client_share.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/tenant/quota.h"

struct client_share {
    struct list_node in_leader_queue;
    const struct tenant *tenant; /* The counted clients hold references to it. */
    uint64_t clients;
};

static struct client_share *
find(const struct leader_queue *lq, const struct tenant *t)
{
    LIST_FOREACH (node, &lq->clients.shares) {
        struct client_share *share = CONTAINER_OF(node, struct client_share, in_leader_queue);
        if (share->tenant == t)
            return share;
    }
    return NULL;
}

enum failure
client_share_admit(const struct broker *b,
                   const struct leader_queue *lq,
                   struct tenant *t,
                   enum quota_id quota)
{
    const struct client_share *share = find(lq, t);
    uint64_t available =
        setting_max_tasks(lq->queue->settings, b->node_memory_bytes) - lq->clients.open_count;
    if (share == NULL || quota_limit(&t->quotas, quota) != QUOTA_AUTO ||
        quota_allows(QUOTA_AUTO, share->clients, 1, available))
        return FAILURE_NONE;
    return quota_reject(t, quota, 1);
}

void
client_share_add(struct client *c)
{
    if (c->tenant == c->lq->queue->tenant)
        return;
    c->share = find(c->lq, c->tenant);
    if (c->share == NULL) {
        c->share = mem_calloc(1, sizeof *c->share);
        c->share->tenant = c->tenant;
        list_push_back(&c->lq->clients.shares, &c->share->in_leader_queue);
    }
    c->share->clients++;
}

void
client_share_remove(struct client *c)
{
    if (c->share != NULL && --c->share->clients == 0) {
        list_remove(&c->share->in_leader_queue);
        mem_free(c->share);
    }
    c->share = NULL;
}
