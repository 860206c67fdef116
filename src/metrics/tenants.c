/* Formats the metrics of tenants. Series without information are omitted. */
#include "metrics/metrics.h"

#include "metrics/prometheus.h"

static void
put_sample(struct prom *p, const struct metrics_quota *row, uint64_t value)
{
    prom_begin(p);
    prom_label(p, "tenant", row->tenant.text);
    prom_label(p, "quota", quota_info(row->quota)->name);
    prom_u64(p, value);
}

void
metrics_put_tenants(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_quota_usage", PROM_GAUGE,
                "An access key's usage of a quota, omitted if it is 0 and the quota is "
                "not a number. Every node reports its own connections, and the leader "
                "reports the rest.");
    for (size_t i = 0; i < m->quota_count; i++)
        if (m->quotas[i].usage > 0 || m->quotas[i].limit <= QUOTA_MAX)
            put_sample(p, &m->quotas[i], m->quotas[i].usage);
    prom_family(p, "holdfast_quota_limit", PROM_GAUGE,
                "An access key's quota, omitted if it is auto or unlimited. The same "
                "nodes report it as for holdfast_quota_usage.");
    for (size_t i = 0; i < m->quota_count; i++)
        if (m->quotas[i].limit <= QUOTA_MAX)
            put_sample(p, &m->quotas[i], m->quotas[i].limit);
    prom_family(p, "holdfast_quota_rejected_total", PROM_COUNTER,
                "Requests, messages and connections that this node has rejected "
                "because of a quota. It is reported from the first use or rejection.");
    for (size_t i = 0; i < m->quota_count; i++)
        put_sample(p, &m->quotas[i], m->quotas[i].rejected);
}
