/* Copies each tenant's connection count and rejections from the network threads to the core
 * thread, where admin commands, metrics and the log read them. Also notes which access keys are in use. */
#include "node/connections.h"

#include "broker/core/work.h"
#include "broker/tenant/quota.h"
#include "node/parts.h"
#include "replica/key_use.h"

#define REPORT_MS      200
/* The interval grows by 1 ms for this many tenants with connections, which bounds the CPU time. */
#define TENANTS_PER_MS 5

static void
report_cb(void *ctx, uint64_t number, uint64_t connections, uint64_t rejected, bool is_key_used)
{
    struct replica *replica = ctx;
    struct state *s = (void *)(uintptr_t)replica_state(replica);
    if (is_key_used)
        key_use_note(replica, (uint32_t)number);
    struct tenant *t = number >= TENANT_OF_QUEUE
                           ? tenant_of_key(s, KEY_NONE, state_queue(s, number - TENANT_OF_QUEUE))
                           : tenant_of_key(s, (uint32_t)number, NULL);
    if (t == NULL)
        return; /* The access key or queue was deleted. */
    t->usage[QUOTA_CONNECTIONS] += connections;
    if (!list_is_linked(&t->in_connected))
        list_push_back(&s->connected_tenants, &t->in_connected);
    (void)quota_reject(t, QUOTA_CONNECTIONS, rejected);
}

void
node_count_connections(struct node *n, uint64_t now_ms)
{
    const struct state *s = replica_state(n->replica);
    if (now_ms < n->connections_at_ms)
        return;
    uint64_t count = 0;
    LIST_FOREACH_SAFE (node, &s->connected_tenants) {
        CONTAINER_OF(node, struct tenant, in_connected)->usage[QUOTA_CONNECTIONS] = 0;
        list_remove(node);
        count++;
    }
    n->connections_at_ms = now_ms + REPORT_MS + count / TENANTS_PER_MS;
    net_report_tenants(n->net, report_cb, n->replica);
}

bool
node_next_connection(struct node *n, uint64_t after, struct net_connection *ret_connection)
{
    return n->net != NULL && net_next_connection(n->net, after, ret_connection);
}

uint64_t
node_close_connections(struct node *n, struct slice address)
{
    if (n->net == NULL)
        return 0;
    work_charge(replica_broker(n->replica), WORK_VISIT_STEPS * net_count_connections(n->net).all);
    return net_close_connections(n->net, address);
}
