/* Collects the metrics of the node as a whole, on the core thread. */
#include "metrics/metrics.h"

#include "base/log_relay.h"
#include "base/mem.h"
#include "broker/backlog/pager_status.h"
#include "broker/core/memory.h"
#include "broker/core/work.h"
#include "broker/operator/stats.h"
#include "broker/tenant/disk_space.h"
#include "diagnostics/unroutable.h"
#include "node/bootstrap.h"
#include "node/members.h"
#include "node/node.h"
#include "queue/backlog/backlog.h"
#include "queue/trash/trash.h"
#include "replica/standby_lag.h"
#include "replica/storage.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define NS_PER_US 1000

/* --- commit latency and leader changes --- */

static void
watch_leader(struct commit_watch *w, const struct rlog_status *log)
{
    if (log->leader == 0 || (log->leader == w->leader && log->term == w->term))
        return;
    w->leader_changes_total += w->leader != 0;
    w->leader = log->leader;
    w->term = log->term;
}

static void
watch_committed(struct commit_watch *w, const struct rlog_status *log, uint64_t now_ns)
{
    while (w->count > 0 && w->samples[w->first].index <= log->commit_index) {
        uint64_t took_ns = now_ns - w->samples[w->first].at_ns;
        histogram_observe(&w->commits, took_ns / NS_PER_US);
        recent_min_add(&w->commit_us, took_ns / NS_PER_US, now_ns / NS_PER_US / 1000);
        w->first = (w->first + 1) % WATCH_SAMPLES;
        w->count--;
    }
}

static void
watch_submitted(struct commit_watch *w, const struct rlog_status *log, uint64_t now_ns)
{
    if (log->last_index <= w->last_index)
        return;
    w->last_index = log->last_index;
    if (w->count == WATCH_SAMPLES)
        return;
    size_t i = (w->first + w->count++) % WATCH_SAMPLES;
    w->samples[i].index = log->last_index;
    w->samples[i].at_ns = now_ns;
}

void
commit_watch_tick(struct commit_watch *w, const struct rlog_status *log, uint64_t now_ns)
{
    watch_leader(w, log);
    if (log->role != RLOG_LEADER) {
        w->count = 0;
        w->last_index = log->last_index;
        return;
    }
    watch_committed(w, log, now_ns);
    watch_submitted(w, log, now_ns);
}

/* --- the snapshot --- */

/* Fills in the fields that metrics_not_ready() reads. */
static void
collect_readiness(struct node *n, struct metrics *m)
{
    replica_get_status(n->replica, &m->replica);
    m->accepts_clients = n->accepts_clients;
    m->awaits_definitions = n->definitions.is_pending;
    m->is_stopping = n->stop_until_ms != 0;
    m->membership = node_membership(n);
    node_describe_bootstrap(n, m->waiting, sizeof m->waiting);
}

bool
metrics_node_is_ready(struct node *n)
{
    struct metrics m = {0};
    collect_readiness(n, &m);
    return metrics_not_ready(&m) == NULL;
}

void
metrics_describe_node(struct node *n, char *out, size_t size)
{
    struct metrics m = {0};
    struct cluster_peer_info peer;
    unsigned others = 0;
    unsigned reached = 0;
    collect_readiness(n, &m);
    node_members(n, &m.members);
    for (uint32_t i = 0; i < m.members.count; i++) {
        uint64_t id = m.members.members[i].id;
        others += id != n->config->node_id;
        reached += id != n->config->node_id && cluster_peer(n->cluster, id, &peer) == ST_OK &&
                   (peer.is_relayed || (peer.is_connected && !peer.is_silent));
    }
    m.waiting[strcspn(m.waiting, ".")] = '\0'; /* The other sentences are advice. */
    const char *reason = metrics_not_ready(&m);
    (void)snprintf(out, size, "node %" PRIu64 " reaches %u of %u peers: %s", n->config->node_id,
                   reached, others, reason != NULL ? reason : "its access keys are out of date");
}

void
metrics_collect(struct node *n, struct metrics *m)
{
    const struct state *s = replica_state(n->replica);
    const struct broker *b = replica_broker(n->replica);
    m->node_id = n->config->node_id;
    m->started_ms = n->started_ms;
    collect_readiness(n, m);
    m->verified_index = replica_verified_index(n->replica);
    m->archive = *storage_status(n->replica, STORE_ARCHIVE);
    m->stats_discarded = broker_stats_discarded(replica_broker(n->replica));
    m->archive_trimmed_bytes = broker_trimmed_bytes(b);
    m->backup = s->backup;
    m->cluster_time_ms = (uint64_t)((int64_t)node_wall_ms() - m->replica.node_skew_ms);
    m->backlog.store = *storage_status(n->replica, STORE_BACKLOG);
    m->backlog.segments = backlog_live_segments(s);
    m->backlog.segment_bytes = s->backlog_bytes - s->trash.file_bytes;
    m->backlog.trash_bytes = s->trash.file_bytes;
    BIN_FOREACH (bin, s)
        m->backlog.trash_bytes += queue_resident_bytes(bin);
    m->backlog.budget_bytes = broker_resident_budget(b);
    m->backlog.read_wait_ms = broker_page_in_wait_ms(b);
    disk_get_status(n->disk, &m->disk);
    m->disk_full_in_ms = forecast_full_in_ms(m->disk.free_bytes + s->trash.file_bytes,
                                             n->diagnostics.forecast.loss_bytes);
    net_get_counts(n->net, &m->net);
    m->net.auth_failures_total[AUTH_WEBSOCKET] += auth_failure_count(n->auth);
    m->memory = n->memory;
    m->admitted_bytes = account_admitted_bytes(&s->accounts.sum);
    m->has_memory_pressure = n->has_memory_pressure;
    m->iteration.longest_us = iteration_watch_longest_us(&n->iteration_watch);
    m->iteration.max_steps = n->iteration_watch.max_steps;
    m->iteration.limit_steps = work_iteration_max_steps(b);
    m->watch = n->watch;
    m->log_dropped = log_relay_dropped();
    rlog_get_members(replica_rlog(n->replica), &m->members);
    for (uint32_t i = 0; i < m->members.count; i++)
        m->standby_lag_ms[i] = standby_lag_of(n->replica, m->members.members[i].id).lag_ms;
    m->client_certificate = net_certificate_validity(n->net);
    m->cluster_certificate = cluster_certificate_validity(n->cluster);
    for (unsigned code = FAILURE_FIRST; code < FAILURE_END; code++)
        m->refusals[code - FAILURE_FIRST] = broker_refusals(b, code);
    m->transactions = broker_transaction_totals(b);
    m->unroutable = *broker_unroutable(b);
    m->events = *broker_event_totals(b);
    monitor_count(&n->diagnostics.monitor, m->problems);
    const struct state *state = replica_state(n->replica);
    m->problems[PROBLEM_DROPPED][SEVERITY_WARN] +=
        unroutable_count_problems(state, diagnostics_time_ms(n));
    m->queues_total = s->queue_count;
}

void
metrics_free(struct metrics *m)
{
    if (m == NULL)
        return;
    mem_free(m->quotas);
    mem_free(m->subscriptions);
    mem_free(m);
}
