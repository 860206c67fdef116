/* Collects metrics on the core thread. A snapshot costs O(queues) and is collected only
 * on request. The metrics listener has at most one request outstanding. */
#include "metrics/metrics.h"

#include "base/mem.h"
#include "broker/admin/stats.h"
#include "broker/backlog/pager_status.h"
#include "broker/memory.h"
#include "broker/work.h"
#include "node/bootstrap.h"
#include "node/members.h"
#include "node/node.h"
#include "queue/backlog/backlog.h"
#include "queue/message/dedup.h"
#include "queue/message/ledger.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "replica/archiving.h"

#include <assert.h>
#include <string.h>

#define NS_PER_US  1000
#define QUEUES_ALL 1000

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

static uint64_t
oldest_age_ms(const struct queue *q, uint64_t now_ms)
{
    uint64_t received_ms = backlog_first_received_ms(q);
    return now_ms > received_ms ? now_ms - received_ms : 0;
}

static uint64_t
backlog_age_ms(const struct queue *q, uint64_t now_ms)
{
    uint64_t ready_ms = backlog_first_ready_ms(q);
    return now_ms > ready_ms ? now_ms - ready_ms : 0;
}

static void
collect_queue(const struct broker *b,
              const struct queue *q,
              uint64_t now_ms,
              struct metrics_queue *to)
{
    struct queue_live live;
    broker_queue_live(b, q, &live);
    memcpy(to->name, q->name, strlen(q->name) + 1);
    to->counts = q->counts;
    to->totals = q->totals;
    for (enum removal_reason reason = 0; reason < REMOVAL_UNPROCESSED_REASONS; reason++)
        to->removed[reason] = ledger_removed(q, reason);
    to->retrying = live.retrying;
    to->delayed = live.columns[STATS_DELAYED] - live.retrying;
    to->polls = live.polls;
    to->paused = q->is_paused;
    uint64_t elsewhere = q->counts.in_flight + q->counts.dead + live.columns[STATS_DELAYED];
    to->waiting = q->counts.messages > elsewhere ? q->counts.messages - elsewhere : 0;
    to->oldest_age_ms = oldest_age_ms(q, now_ms);
    to->backlog_age_ms = backlog_age_ms(q, now_ms);
    to->max_messages = q->settings[SETTING_MAX_MESSAGES];
    to->max_bytes = q->settings[SETTING_MAX_MESSAGES_MEMORY];
    to->resident_bytes = queue_resident_bytes(q);
    /* The memory that is set aside for the messages' histories lowers the limit. */
    to->max_resident_bytes = max_u64(
        excess_u64(memory_queue_max_bytes(b, q) + to->resident_bytes, memory_queue_used_bytes(q)),
        1);
    to->segments = q->segments.count;
    to->unreadable_messages = broker_queue_paging(q).unreadable_messages;
    to->connections[0][ROLE_PUBLISHER] = live.columns[STATS_PUBLISHERS];
    to->connections[0][ROLE_SUBSCRIBER] = live.columns[STATS_SUBSCRIBERS];
    to->connections[0][ROLE_ADMIN] = live.columns[STATS_ADMINS];
    to->connections[1][ROLE_PUBLISHER] = live.copy_publishers;
    to->connections[1][ROLE_SUBSCRIBER] = live.copy_subscribers;
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++) {
        const struct queue_task *task = task_running(q, kind);
        to->tasks += task != NULL;
        to->tasks_left += task != NULL ? task->total - task->moved : 0;
    }
}

static void
collect_topic(const struct topic *t, struct metrics_queue *to)
{
    to->is_topic = true;
    to->topic.subscriptions = t->subscription_count;
    to->topic.archive_bytes = topic_archive_bytes(t);
    if (t->first < t->count)
        to->topic.oldest_secs = t->segments[t->first].first_ms / 1000;
}

static enum delivery_failure
outage_cause(const struct monitor *monitor, const struct queue *q)
{
    const struct monitored_queue *sq = monitor_find(monitor, q);
    return sq != NULL && sq->problems.severity[PROBLEM_FAILING] == SEVERITY_CRITICAL
               ? sq->sample.failure_cause
               : DELIVERY_NO_FAILURE;
}

/* Returns true if the queue gets its own metrics. With more than QUEUES_ALL queues,
 * a queue is omitted if it is empty and has been unused while this node was the
 * leader. The leader also reports each queue whose ledger has removals to export. */
static bool
is_reported(const struct state *s, const struct broker *b, const struct queue *q)
{
    struct queue_live live;
    if (name_is_transient(slice_from_text(q->name)))
        /* Omit temporary queues and those of non-durable subscribers. Each would add
         * time series that are never used again. */
        return false;
    if (s->queue_count <= QUEUES_ALL || q->topic != NULL || q->is_paused)
        return true;
    if (queue_owns_dlq(q) && queue_dead_letters(s, q) > 0)
        return true;
    for (enum rejection_reason reason = 0; reason < REJECTION_REASONS; reason++)
        if (q->totals.rejected[reason] > 0)
            return true;
    for (enum removal_reason reason = 0; reason < REMOVAL_UNPROCESSED_REASONS; reason++)
        if (broker_is_leading(b) && ledger_removed(q, reason) > 0)
            return true;
    broker_queue_live(b, q, &live);
    return (q->counts.messages | q->counts.saved_sessions | q->totals.received |
            q->totals.copy_received | q->totals.failed | live.tasks | live.polls) != 0;
}

static void
collect_subscription(const struct state *s,
                     const struct subscription *sub,
                     struct metrics_subscription *to)
{
    struct slice topic = name_plain(slice_from_text(sub->topic->name));
    memcpy(to->queue, sub->fields.queue.data, sub->fields.queue.size);
    memcpy(to->topic, topic.data, topic.size);
    to->lag = subscription_lag(sub);
    to->paused = sub->fields.position.is_paused;
    to->missed = sub->fields.position.missed;
    to->queue_missing = sub->queue == NULL;
    if (sub->queue == NULL)
        return;
    to->dead = queue_dead_letters(s, sub->queue);
    to->replayed = sub->queue->totals.replayed;
}

/* Returns the number of subscriptions that get their own metrics, and stores them in `rows`
 * unless it is NULL. The subscriptions that need attention come first. The other subscriptions of
 * reported queues follow, up to a total of LIMIT_QUEUES. */
static size_t
collect_subscriptions(const struct state *s,
                      const struct broker *b,
                      struct metrics_subscription *rows)
{
    size_t count = 0;
    for (int pass = 0; pass < 2; pass++) {
        for (const struct tree_node *node = tree_first(&s->subscriptions);
             node != NULL && count < LIMIT_QUEUES; node = tree_next(node)) {
            const struct subscription *sub = CONTAINER_OF(node, struct subscription, in_state);
            bool needs_attention = sub->queue == NULL || sub->fields.position.is_behind ||
                                   sub->fields.position.missed > 0;
            if (pass == 0 ? !needs_attention : needs_attention || !is_reported(s, b, sub->queue))
                continue;
            if (rows != NULL)
                collect_subscription(s, sub, &rows[count]);
            count++;
        }
    }
    return count;
}

/* Returns the number of (tenant, quota) pairs that have usage, a numeric limit or
 * rejections. Stores them in `rows` unless it is NULL. A queue without an owner is a
 * tenant too, but its usage is omitted because the queue's own metrics show it. */
static size_t
collect_quotas(const struct state *s, bool is_leader, struct metrics_quota *rows)
{
    size_t count = 0;
    LIST_FOREACH (node, &s->tenants) {
        const struct tenant *t = CONTAINER_OF(node, struct tenant, in_tenants);
        for (enum quota_id id = 0; id < QUOTA_COUNT; id++) {
            bool is_reporter = t->queue == 0 && (is_leader || id == QUOTA_CONNECTIONS);
            uint64_t usage = is_reporter ? tenant_usage(t, id) : 0;
            uint64_t limit = is_reporter ? quota_get(&t->quotas, id) : QUOTA_AUTO;
            if (usage == 0 && limit > QUOTA_MAX && t->rejected[id] == 0)
                continue;
            if (rows != NULL)
                rows[count] = (struct metrics_quota){quota_tenant_name(s, t), id, usage, limit,
                                                     t->rejected[id]};
            count++;
        }
    }
    return count;
}

struct metrics *
metrics_collect(struct node *n)
{
    const struct state *s = replica_state(n->replica);
    const struct broker *b = replica_broker(n->replica);
    assert(s->queue_count <= LIMIT_QUEUES);
    struct metrics *m = mem_calloc(1, sizeof *m + s->queue_count * sizeof(struct metrics_queue));
    m->node_id = n->config->node_id;
    m->started_ms = n->started_ms;
    replica_get_status(n->replica, &m->replica);
    m->verified_index = replica_verified_index(n->replica);
    m->archive = *storage_status(n->replica, STORE_ARCHIVE);
    m->stats_discarded = broker_stats_discarded(replica_broker(n->replica));
    m->archive_trimmed_bytes = archiving_trimmed_bytes(n->replica);
    m->backlog.store = *storage_status(n->replica, STORE_BACKLOG);
    m->backlog.segments = s->backlog_segments;
    m->backlog.segment_bytes = s->backlog_bytes;
    m->backlog.budget_bytes = broker_resident_budget(b);
    m->backlog.read_wait_ms = broker_page_in_wait_ms(b);
    disk_get_status(n->disk, &m->disk);
    m->disk_full_in_ms =
        forecast_full_in_ms(m->disk.free_bytes, n->diagnostics.forecast.loss_bytes);
    net_get_counts(n->net, &m->net);
    m->net.auth_failures_total[AUTH_WEBSOCKET] += auth_failure_count(n->auth);
    m->memory = n->memory;
    m->admitted_bytes = account_admitted_bytes(&s->accounts.sum);
    m->has_memory_pressure = n->has_memory_pressure;
    m->iteration.longest_us = iteration_watch_longest_us(&n->iteration_watch);
    m->iteration.max_steps = n->iteration_watch.max_steps;
    m->iteration.limit_steps = work_iteration_max_steps(b);
    m->watch = n->watch;
    rlog_get_members(replica_rlog(n->replica), &m->members);
    m->accepts_clients = n->accepts_clients;
    m->is_stopping = n->stop_until_ms != 0;
    m->membership = node_membership(n);
    node_describe_bootstrap(n, m->waiting, sizeof m->waiting);
    m->client_certificate_s = (int64_t)net_certificate_expires_secs(n->net);
    m->cluster_certificate_s = cluster_certificate_expires_s(n->cluster);
    for (unsigned code = FAILURE_FIRST; code < FAILURE_END; code++)
        m->refusals[code - FAILURE_FIRST] = broker_refusals(b, code);
    uint64_t now_ms = broker_is_leading(b) ? broker_cluster_time_ms(b) : node_wall_ms();
    m->transactions = broker_transaction_totals(b);
    m->events = *broker_event_totals(b);
    monitor_count(&n->diagnostics.monitor, m->problems);
    m->quota_count = collect_quotas(s, broker_is_leading(b), NULL);
    m->quotas = mem_calloc(m->quota_count, sizeof *m->quotas);
    (void)collect_quotas(s, broker_is_leading(b), m->quotas);
    m->queues_total = s->queue_count;
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (!is_reported(s, b, q))
            continue;
        struct metrics_queue *to = &m->queues[m->queue_count++];
        collect_queue(b, q, now_ms, to);
        to->failing = outage_cause(&n->diagnostics.monitor, q);
        if (q->topic != NULL)
            collect_topic(q->topic, to);
    }
    m->subscription_count = collect_subscriptions(s, b, NULL);
    m->subscriptions = mem_calloc(m->subscription_count, sizeof *m->subscriptions);
    (void)collect_subscriptions(s, b, m->subscriptions);
    return m;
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
