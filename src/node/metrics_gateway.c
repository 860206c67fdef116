/* Metrics: what becomes of this node's clients when leaders change. */
#include "node/metrics.h"
#include "wire/prometheus.h"

void
metrics_put_gateway(struct prom *p, const struct metrics *m)
{
    const struct gateway_status *g = &m->replica.gateway;
    prom_single(p, "holdfast_gateway_unanswered", PROM_GAUGE,
                "Requests of this node's clients that wait for the leader.",
                g->unanswered);
    prom_single(p, "holdfast_gateway_attached_total", PROM_COUNTER,
                "Clients that were taken to a new leader.", g->attached_total);
    prom_single(p, "holdfast_gateway_recovered_total", PROM_COUNTER,
                "Answers that were found in the log after a failover.",
                g->recovered_total);
    prom_single(p, "holdfast_gateway_repeated_total", PROM_COUNTER,
                "Requests that were asked again of a new leader.", g->repeated_total);
    prom_single(p, "holdfast_gateway_closed_total", PROM_COUNTER,
                "Clients that were closed because no leader could take them.",
                g->closed_total);
}
