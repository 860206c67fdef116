/* Copies each tenant's connection count and rejections from the network threads to the core
 * thread, where admin commands, metrics and the log read them. */
#include "node/parts.h"

#include "broker/tenant/quota.h"

#define REPORT_MS 200

static void
report_cb(void *ctx, uint64_t number, uint64_t connections, uint64_t rejected)
{
    const struct state *s = ctx;
    struct tenant *t = number >= TENANT_OF_QUEUE
                           ? tenant_of_key(s, KEY_NONE, state_queue(s, number - TENANT_OF_QUEUE))
                           : tenant_of_key(s, (uint32_t)number, NULL);
    if (t == NULL)
        return; /* The access key or queue was deleted. */
    t->usage[QUOTA_CONNECTIONS] += connections;
    (void)quota_reject(t, QUOTA_CONNECTIONS, rejected);
}

void
node_count_connections(struct node *n, uint64_t now_ms)
{
    const struct state *s = replica_state(n->replica);
    if (now_ms < n->connections_at_ms)
        return;
    n->connections_at_ms = now_ms + REPORT_MS;
    LIST_FOREACH (node, &s->tenants)
        CONTAINER_OF(node, struct tenant, in_tenants)->usage[QUOTA_CONNECTIONS] = 0;
    net_report_tenants(n->net, report_cb, (void *)(uintptr_t)s);
}
