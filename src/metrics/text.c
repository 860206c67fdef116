/* Formats a metrics snapshot as the page /metrics. This file performs no I/O.
 *
 * Metric names are a stable interface. Add new names, but do not rename existing
 * metrics. */
#include "metrics/metrics.h"

#include "base/minmax.h"
#include "base/version.h"
#include "broker/publish/rejections.h"
#include "diagnostics/forecast.h"
#include "metrics/prometheus.h"
#include "queue/events.h"
#include "queue/message/ledger.h"
#include "queue/message/message_history.h"

#include <stddef.h>

/* Writes a sample that has one label. */
static void
put_sample(struct prom *p, const char *key, const char *label, uint64_t value)
{
    prom_begin(p);
    prom_label(p, key, label);
    prom_u64(p, value);
}

/* --- topics, subscriptions and events --- */

struct family {
    const char *name;
    enum prom_type type;
    size_t offset; /* The offset of a uint64_t in struct metrics_queue or metrics_subscription. */
    const char *help;
};

#define FIELD(field) offsetof(struct metrics_queue, field)

static const struct family OF_TOPICS[] = {
    {"holdfast_topic_published_total", PROM_COUNTER, FIELD(totals.received),
     "Messages published to the topic."},
    {"holdfast_topic_unroutable_total", PROM_COUNTER, FIELD(totals.unroutable),
     "Messages of an exchange that reached no queue."},
    {"holdfast_topic_subscriptions", PROM_GAUGE, FIELD(topic.subscriptions),
     "Number of subscriptions to the topic."},
    {"holdfast_topic_archive_bytes", PROM_GAUGE, FIELD(topic.archive_bytes),
     "Size of the topic's archive on each node."},
    {"holdfast_topic_archive_oldest_timestamp_seconds", PROM_GAUGE, FIELD(topic.oldest_secs),
     "UNIX time at which the oldest archived message was accepted, or 0 if the archive "
     "is empty."},
    {.name = NULL},
};

#define SUBSCRIPTION_FIELD(field) offsetof(struct metrics_subscription, field)

static const struct family OF_SUBSCRIPTIONS[] = {
    {"holdfast_subscription_lag_messages", PROM_GAUGE, SUBSCRIPTION_FIELD(lag),
     "Topic messages that a full or paused subscription has not yet reached, counted "
     "before filtering."},
    {"holdfast_subscription_paused", PROM_GAUGE, SUBSCRIPTION_FIELD(paused),
     "1 while the subscription is paused."},
    {"holdfast_subscription_missed_messages", PROM_GAUGE, SUBSCRIPTION_FIELD(missed),
     "Topic messages that were deleted from the archive before the subscription "
     "reached them, counted before filtering, and matching messages for which there "
     "was no queue."},
    {"holdfast_subscription_queue_missing", PROM_GAUGE, SUBSCRIPTION_FIELD(queue_missing),
     "1 while the queue of the subscription does not exist."},
    {"holdfast_subscription_dead_letters", PROM_GAUGE, SUBSCRIPTION_FIELD(dead),
     "Current number of dead letters of the subscription's queue."},
    {"holdfast_subscription_replayed_total", PROM_COUNTER, SUBSCRIPTION_FIELD(replayed),
     "Messages that replays have added to the subscription's queue."},
    {.name = NULL},
};

/* Writes the HELP and TYPE lines of a Prometheus metric family. Returns true if this
 * node must also write the family's values. Only the leader reports gauges. */
static bool
begin_family(struct prom *p, const struct metrics *m, const struct family *family)
{
    prom_family(p, family->name, family->type, family->help);
    return family->type != PROM_GAUGE || m->replica.log.role == RLOG_LEADER;
}

static uint64_t
value_of(const struct family *family, const void *row)
{
    return *(const uint64_t *)(const void *)((const char *)row + family->offset);
}

static void
put_topic_family(struct prom *p, const struct metrics *m, const struct family *family)
{
    if (!begin_family(p, m, family))
        return;
    for (uint32_t i = 0; i < m->queue_count; i++) {
        if (m->queues[i].is_topic)
            put_sample(p, "topic", name_plain_text(m->queues[i].name),
                       value_of(family, &m->queues[i]));
    }
}

static void
put_subscription_family(struct prom *p, const struct metrics *m, const struct family *family)
{
    if (!begin_family(p, m, family))
        return;
    for (size_t i = 0; i < m->subscription_count; i++) {
        prom_begin(p);
        prom_label(p, "subscription", m->subscriptions[i].queue);
        prom_label(p, "topic", m->subscriptions[i].topic);
        prom_u64(p, value_of(family, &m->subscriptions[i]));
    }
}

static void
put_events(struct prom *p, const struct event_totals *totals)
{
    prom_family(p, "holdfast_notifications_total", PROM_COUNTER,
                "Notifications created while this node was the leader, by action.");
    for (enum event_action action = 0; action < EVENT_ACTION_COUNT; action++) {
        if (events_action_is_in(action, EVENTS_NOTIFICATIONS))
            put_sample(p, "action", events_action_name(action), totals->added[action]);
    }
    prom_single(p, "holdfast_events_dropped_total", PROM_COUNTER,
                "Audit events and notifications evicted by newer events while this "
                "node was the leader.",
                totals->dropped);
}

static void
metrics_put_topics(struct prom *p, const struct metrics *m)
{
    for (const struct family *family = OF_TOPICS; family->name != NULL; family++)
        put_topic_family(p, m, family);
    for (const struct family *family = OF_SUBSCRIPTIONS; family->name != NULL; family++)
        put_subscription_family(p, m, family);
}

static const char *const ROLE_NAMES[ROLE_COUNT] = {"publisher", "subscriber", "admin"};
static const char *const TYPE_NAMES[] = {"distribute", "copy"};

/* --- this process --- */

static void
put_build(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_build_info", PROM_GAUGE,
                "Version and node id of this process. The value is always 1.");
    prom_begin(p);
    prom_label(p, "version", version_text());
    prom_label_u64(p, "node", m->node_id);
    prom_u64(p, 1);
}

static void
put_process(struct prom *p, const struct process_status *s)
{
    prom_family(p, "process_cpu_seconds_total", PROM_COUNTER,
                "User and system CPU time spent in seconds.");
    prom_begin(p);
    prom_seconds_of_us(p, s->cpu_us);
    prom_family(p, "process_start_time_seconds", PROM_GAUGE,
                "Start time of the process since the UNIX epoch in seconds.");
    prom_begin(p);
    prom_seconds_of_ms(p, s->start_ms);
    prom_single(p, "process_resident_memory_bytes", PROM_GAUGE, "Resident memory size in bytes.",
                s->resident_bytes);
    prom_single(p, "process_virtual_memory_bytes", PROM_GAUGE, "Virtual memory size in bytes.",
                s->virtual_bytes);
    prom_single(p, "process_open_fds", PROM_GAUGE, "Number of open file descriptors.", s->open_fds);
    prom_single(p, "process_max_fds", PROM_GAUGE,
                "Maximum number of open file descriptors, or 0 if unlimited.", s->max_fds);
    prom_single(p, "process_threads", PROM_GAUGE, "Number of threads.", s->threads);
}

static void
put_certificate_times(struct prom *p, uint64_t client_secs, uint64_t cluster_secs)
{
    prom_begin(p);
    prom_label(p, "use", "client");
    prom_u64(p, client_secs);
    prom_begin(p);
    prom_label(p, "use", "cluster");
    prom_u64(p, cluster_secs);
}

static void
put_certificates(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_certificate_not_after_seconds", PROM_GAUGE,
                "UNIX time at which the loaded certificate expires.");
    put_certificate_times(p, m->client_certificate.ends_secs, m->cluster_certificate.ends_secs);
    prom_family(p, "holdfast_certificate_not_before_seconds", PROM_GAUGE,
                "UNIX time from which the loaded certificate is valid.");
    put_certificate_times(p, m->client_certificate.begins_secs, m->cluster_certificate.begins_secs);
}

/* --- clients --- */

static void
put_cutoffs(struct prom *p, const struct net_counts *net)
{
    prom_family(p, "holdfast_clients_cut_off_total", PROM_COUNTER,
                "Connections, channels and links that the node has ended, by reason.");
    for (enum cutoff cutoff = CUTOFF_NONE + 1; cutoff < CUTOFF_COUNT; cutoff++)
        put_sample(p, "reason", cutoff_name(cutoff), net->cutoffs_total[cutoff]);
}

static void
put_closes(struct prom *p, const struct net_counts *net)
{
    static const char *const codes[] = {"1000", "1002", "1007", "1008",
                                        "1009", "1011", "none", "client"};
    _Static_assert(sizeof codes / sizeof codes[0] ==
                       sizeof net->closes_total / sizeof net->closes_total[0],
                   "codes must match closes_total in net.h");
    prom_family(p, "holdfast_connections_closed_total", PROM_COUNTER,
                "Client connections closed, by WebSocket close code. The code is "
                "'client' if the client sent the close frame, and 'none' if the server "
                "closed without a close frame.");
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        put_sample(p, "code", codes[i], net->closes_total[i]);
}

static void
put_auth_failures(struct prom *p, const struct net_counts *net)
{
    prom_family(p, "holdfast_auth_failures_total", PROM_COUNTER,
                "Failed authentications, by protocol. The leader counts those of the "
                "protocol 'websocket'.");
    for (enum auth_protocol protocol = 0; protocol < AUTH_PROTOCOLS; protocol++)
        put_sample(p, "protocol", auth_protocol_name(protocol), net->auth_failures_total[protocol]);
}

/* Writes one sample for each failure code that has occurred. The fixed set of failure
 * codes bounds the number of samples. */
static void
put_refusals(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_requests_refused_total", PROM_COUNTER,
                "Requests rejected while this node was the leader, by failure code.");
    for (unsigned i = 0; i < FAILURE_END - FAILURE_FIRST; i++) {
        if (m->refusals[i] == 0)
            continue;
        prom_begin(p);
        prom_label_u64(p, "code", i + FAILURE_FIRST);
        prom_u64(p, m->refusals[i]);
    }
}

static void
put_unroutable(struct prom *p, const struct unroutable_totals *totals)
{
    prom_family(p, "holdfast_builtin_unroutable_total", PROM_COUNTER,
                "Unroutable messages of the default exchange, and of standard exchanges that have "
                "never had a binding.");
    put_sample(p, "topic", "amq.default", totals->without_queue);
    for (uint32_t i = 0; i < totals->row_count; i++)
        put_sample(p, "topic", name_plain_text(totals->rows[i].topic), totals->rows[i].messages);
    if (totals->unlisted > 0)
        put_sample(p, "topic", "(other)", totals->unlisted);
}

static void
put_transactions(struct prom *p, const struct transaction_totals *totals)
{
    prom_family(p, "holdfast_transactions_total", PROM_COUNTER,
                "Commit requests handled while this node was the leader, by result.");
    put_sample(p, "result", "committed", totals->committed);
    put_sample(p, "result", "rejected", totals->rejected);
}

static void
put_gateway(struct prom *p, const struct metrics *m)
{
    const struct gateway_status *g = &m->replica.gateway;
    prom_single(p, "holdfast_gateway_pending_requests", PROM_GAUGE,
                "Requests from this node's clients that await a reply from the leader.",
                g->pending_requests);
    prom_single(p, "holdfast_gateway_reattached_total", PROM_COUNTER,
                "Clients reattached to a new leader.", g->reattached_total);
    prom_single(p, "holdfast_gateway_recovered_total", PROM_COUNTER,
                "Replies recovered from the log after a failover.", g->recovered_total);
    prom_single(p, "holdfast_gateway_retried_total", PROM_COUNTER,
                "Requests retried on a new leader.", g->retried_total);
    prom_single(p, "holdfast_gateway_closed_total", PROM_COUNTER,
                "Clients disconnected because they could not be reattached to a leader.",
                g->closed_total);
}

static void
put_archives(struct prom *p, const struct metrics *m)
{
    const struct store_status *a = &m->archive;
    prom_single(p, "holdfast_archive_file_bytes", PROM_GAUGE, "Size of this node's archive files.",
                a->report.file_bytes);
    prom_single(p, "holdfast_archive_capacity_bytes", PROM_GAUGE,
                "Disk space that this node can use for archives, or 0 if there are no topics.",
                a->report.capacity_bytes);
    prom_single(p, "holdfast_archive_missing_segments", PROM_GAUGE,
                "Archive segments that this node has yet to fetch from its peers.",
                a->report.missing);
    prom_single(p, "holdfast_archive_lost_segments", PROM_GAUGE,
                "Archive segments of which no member has an intact copy.", a->report.lost);
    prom_single(p, "holdfast_archive_written_bytes_total", PROM_COUNTER,
                "Bytes written from the log to archive files.", a->written_bytes_total);
    prom_single(p, "holdfast_archive_fetched_bytes_total", PROM_COUNTER,
                "Archive bytes fetched from other nodes.", a->fetched_bytes_total);
    prom_single(p, "holdfast_archive_damaged_total", PROM_COUNTER,
                "Archive files that did not match the manifest.", a->damaged_total);
    prom_single(p, "holdfast_archive_evicted_total", PROM_COUNTER,
                "Archive files removed because this node's disk was nearly full.",
                a->evicted_total);
    prom_single(p, "holdfast_archive_trimmed_bytes_total", PROM_COUNTER,
                "Archive bytes trimmed for lack of disk space while this node was the leader.",
                m->archive_trimmed_bytes);
}

static void
put_backlog(struct prom *p, const struct metrics *m)
{
    const struct store_status *s = &m->backlog.store;
    prom_single(p, "holdfast_backlog_resident_budget_bytes", PROM_GAUGE,
                "Resident bytes of all queues above which messages are paged out, or 0 "
                "if paging is off.",
                m->backlog.budget_bytes);
    prom_single(p, "holdfast_backlog_segments", PROM_GAUGE, "Backlog segments of all queues.",
                m->backlog.segments);
    prom_single(p, "holdfast_backlog_bytes", PROM_GAUGE,
                "Size of the backlog segments of all queues.", m->backlog.segment_bytes);
    prom_single(p, "holdfast_trash_bytes", PROM_GAUGE,
                "Size of the messages in the trash, in memory and on disk.",
                m->backlog.trash_bytes);
    prom_single(p, "holdfast_statistics_discarded_rows_total", PROM_COUNTER,
                "Statistics and usage rows that this leader had no space to store.",
                m->stats_discarded);
    prom_single(p, "holdfast_backlog_file_bytes", PROM_GAUGE,
                "Size of the backlog files that this node has.", s->report.file_bytes);
    prom_single(p, "holdfast_backlog_capacity_bytes", PROM_GAUGE,
                "Disk space that this node can use for backlog files, or 0 if it has "
                "never had any.",
                s->report.capacity_bytes);
    prom_single(p, "holdfast_backlog_missing_segments", PROM_GAUGE,
                "Backlog segments that this node has yet to fetch from its peers.",
                s->report.missing);
    prom_single(p, "holdfast_backlog_lost_segments", PROM_GAUGE,
                "Backlog segments of which no member has an intact copy.", s->report.lost);
    prom_single(p, "holdfast_backlog_failing", PROM_GAUGE,
                "1 while this node cannot write its backlog files.", s->is_failing);
    prom_single(p, "holdfast_backlog_written_bytes_total", PROM_COUNTER,
                "Bytes of paged-out messages written to backlog files.", s->written_bytes_total);
    prom_single(p, "holdfast_backlog_fetched_bytes_total", PROM_COUNTER,
                "Backlog bytes fetched from other nodes.", s->fetched_bytes_total);
    prom_single(p, "holdfast_backlog_damaged_total", PROM_COUNTER,
                "Backlog files that did not match the manifest.", s->damaged_total);
    prom_family(p, "holdfast_backlog_read_wait_seconds_total", PROM_COUNTER,
                "Time for which consumers were idle while their messages were being "
                "read from disk, summed over all queues.");
    prom_begin(p);
    prom_seconds_of_ms(p, m->backlog.read_wait_ms);
}

static void
put_net(struct prom *p, const struct metrics *m)
{
    const struct net_counts *net = &m->net;
    prom_single(p, "holdfast_connections", PROM_GAUGE, "Open client connections.",
                net->open_clients);
    prom_single(p, "holdfast_pending_logins", PROM_GAUGE,
                "Connections that have not yet authenticated.", net->pending_logins);
    prom_single(p, "holdfast_connections_accepted_total", PROM_COUNTER,
                "Connections accepted from clients.", net->accepted_total);
    prom_single(p, "holdfast_network_receive_bytes_total", PROM_COUNTER,
                "Bytes read from client sockets.", net->received_bytes_total);
    prom_single(p, "holdfast_network_transmit_bytes_total", PROM_COUNTER,
                "Bytes written to client sockets.", net->sent_bytes_total);
    prom_single(p, "holdfast_network_discarded_bytes_total", PROM_COUNTER,
                "Bytes of client input that were discarded after the node had ended their "
                "connection, channel or link.",
                net->discarded_bytes_total);
    put_cutoffs(p, net);
    put_gateway(p, m);
    put_closes(p, net);
    put_auth_failures(p, net);
    put_refusals(p, m);
    put_transactions(p, &m->transactions);
    put_unroutable(p, &m->unroutable);
}

static void
put_iterations(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_iteration_seconds_max", PROM_GAUGE,
                "The longest iteration of the core thread in the last one to two minutes.");
    prom_begin(p);
    prom_seconds_of_us(p, m->iteration.longest_us);
    prom_single(p, "holdfast_iteration_steps_max", PROM_GAUGE,
                "The most steps of work in one iteration since the node started.",
                m->iteration.max_steps);
    prom_single(p, "holdfast_iteration_steps_limit", PROM_GAUGE,
                "The steps of work that no iteration should exceed.", m->iteration.limit_steps);
    prom_single(p, "holdfast_log_dropped_lines_total", PROM_COUNTER,
                "Log lines that were dropped, because the log was blocked or could not be written.",
                m->log_dropped);
}

static void
put_memory(struct prom *p, const struct metrics *m)
{
    prom_single(p, "holdfast_memory_limit_bytes", PROM_GAUGE, "Memory that this process may use.",
                m->memory.limit_bytes);
    prom_single(p, "holdfast_memory_messages_bytes", PROM_GAUGE,
                "Memory that is admitted for all queues, their resident messages and "
                "their other contents.",
                m->admitted_bytes);
    prom_single(p, "holdfast_memory_messages_limit_bytes", PROM_GAUGE,
                "The memory budget for all queues and their contents.", m->memory.messages_bytes);
    prom_single(p, "holdfast_memory_pressure", PROM_GAUGE,
                "1 while the process is near its memory limit and rejects new messages.",
                m->has_memory_pressure);
    prom_single(p, "holdfast_pending_output_bytes", PROM_GAUGE,
                "Memory used by output that clients have not read, or reserved for "
                "large replies.",
                m->net.pending_output_bytes);
    prom_single(p, "holdfast_pending_request_bytes", PROM_GAUGE,
                "Memory used by client requests that await a reply.", m->net.pending_request_bytes);
}

/* --- queues --- */

static const struct family GAUGES[] = {
    {"holdfast_queue_bytes", PROM_GAUGE, FIELD(counts.memory_bytes),
     "Size of the queue's messages in memory and on disk, as counted against "
     "max-messages-memory."},
    {"holdfast_queue_resident_bytes", PROM_GAUGE, FIELD(resident_bytes),
     "Memory used by the queue's resident messages."},
    {"holdfast_queue_resident_limit_bytes", PROM_GAUGE, FIELD(max_resident_bytes),
     "Memory that the queue's resident messages may use."},
    {"holdfast_queue_disk_bytes", PROM_GAUGE, FIELD(counts.segment_bytes),
     "Size of the queue's backlog segments on each node's disk."},
    {"holdfast_queue_paged_messages", PROM_GAUGE, FIELD(counts.paged),
     "Messages of the queue that are paged out to disk."},
    {"holdfast_queue_segments", PROM_GAUGE, FIELD(segments),
     "Number of the queue's backlog segments."},
    {"holdfast_queue_unreadable_messages", PROM_GAUGE, FIELD(unreadable_messages),
     "Messages in backlog segments that the leader cannot read."},
    {"holdfast_queue_durable_messages", PROM_GAUGE, FIELD(counts.durable),
     "Messages in the queue with durability 1 or 2."},
    {"holdfast_queue_leased_messages", PROM_GAUGE, FIELD(counts.leased),
     "In-flight messages that are leased to SQS or SMQ consumers."},
    {"holdfast_queue_long_polls", PROM_GAUGE, FIELD(polls),
     "SQS and SMQ receive requests that are waiting for a message."},
    {"holdfast_queue_paused", PROM_GAUGE, FIELD(paused),
     "1 while an operator has paused the delivery of messages."},
    {"holdfast_queue_rate_limited", PROM_GAUGE, FIELD(rate_limited),
     "1 if a delivery rate or a snooze has stopped deliveries in the last minute."},
    {"holdfast_queue_saved_sessions", PROM_GAUGE, FIELD(counts.saved_sessions),
     "Sessions saved for disconnected consumers."},
    {"holdfast_queue_messages_limit", PROM_GAUGE, FIELD(max_messages),
     "Value of the queue's max-messages setting. 2^40 means unlimited."},
    {"holdfast_queue_bytes_limit", PROM_GAUGE, FIELD(max_bytes),
     "Value of the queue's max-messages-memory setting. 2^46 means unlimited."},
    {"holdfast_queue_tasks", PROM_GAUGE, FIELD(tasks),
     "Running tasks (redrives, moves and replays)."},
    {"holdfast_queue_tasks_remaining_messages", PROM_GAUGE, FIELD(tasks_left),
     "Upper bound on the messages that running tasks have yet to move."},
    {.name = NULL},
};

static const struct family COUNTERS[] = {
    {"holdfast_queue_received_bytes_total", PROM_COUNTER, FIELD(totals.received_bytes),
     "Bytes of message bodies published."},
    {"holdfast_queue_redelivered_total", PROM_COUNTER, FIELD(totals.redelivered),
     "Deliveries of messages that had been delivered before."},
    {"holdfast_queue_acked_total", PROM_COUNTER, FIELD(totals.acked), "Messages acknowledged."},
    {"holdfast_queue_nacked_total", PROM_COUNTER, FIELD(totals.nacked),
     "Messages negatively acknowledged by a consumer."},
    {"holdfast_queue_failed_total", PROM_COUNTER, FIELD(totals.failed),
     "Deliveries that ended with a nack, an expired lease, an ack timeout or the loss "
     "of the consumer."},
    {"holdfast_queue_requeued_total", PROM_COUNTER, FIELD(totals.requeued),
     "Messages requeued because a session or a lease ended."},
    {"holdfast_queue_redriven_total", PROM_COUNTER, FIELD(totals.redriven),
     "Dead letters redriven, plus messages moved to another queue."},
    {"holdfast_queue_tasks_failed_total", PROM_COUNTER, FIELD(totals.tasks_failed),
     "Failed tasks (redrives, moves and replays)."},
    {"holdfast_queue_paged_out_total", PROM_COUNTER, FIELD(totals.paged_out),
     "Messages moved from memory to disk."},
    {"holdfast_queue_paged_in_total", PROM_COUNTER, FIELD(totals.paged_in),
     "Messages moved from disk to memory."},
    {.name = NULL},
};

static void
begin_queue(struct prom *p, const struct metrics_queue *q)
{
    prom_begin(p);
    prom_label(p, "queue", q->name);
}

static void
put_families(struct prom *p, const struct metrics *m, const struct family *families)
{
    for (const struct family *family = families; family->name != NULL; family++) {
        uint32_t count = begin_family(p, m, family) ? m->queue_count : 0;
        for (uint32_t i = 0; i < count; i++)
            put_sample(p, "queue", m->queues[i].name, value_of(family, &m->queues[i]));
    }
}

static void
put_state(struct prom *p, const struct metrics_queue *q, const char *state, uint64_t value)
{
    begin_queue(p, q);
    prom_label(p, "state", state);
    prom_u64(p, value);
}

static void
put_messages(struct prom *p, const struct metrics *m, uint32_t count)
{
    prom_family(p, "holdfast_queue_messages", PROM_GAUGE,
                "Messages in the queue, by state: waiting, in_flight, retrying, "
                "delayed or dead.");
    for (uint32_t i = 0; i < count; i++) {
        const struct metrics_queue *q = &m->queues[i];
        put_state(p, q, "waiting", q->waiting);
        put_state(p, q, "in_flight", q->counts.in_flight);
        put_state(p, q, "retrying", q->retrying);
        put_state(p, q, "delayed", q->delayed);
        put_state(p, q, "dead", q->counts.dead);
    }
    prom_family(p, "holdfast_queue_oldest_message_age_seconds", PROM_GAUGE,
                "Age of the oldest message that is not a dead letter.");
    for (uint32_t i = 0; i < count; i++) {
        begin_queue(p, &m->queues[i]);
        prom_seconds_of_ms(p, m->queues[i].oldest_age_ms);
    }
    prom_family(p, "holdfast_queue_backlog_age_seconds", PROM_GAUGE,
                "Time for which the longest-waiting message has been ready for delivery.");
    for (uint32_t i = 0; i < count; i++) {
        begin_queue(p, &m->queues[i]);
        prom_seconds_of_ms(p, m->queues[i].backlog_age_ms);
    }
}

static void
put_failing(struct prom *p, const struct metrics *m, uint32_t count)
{
    prom_family(p, "holdfast_queue_failing", PROM_GAUGE,
                "1 if most of the queue's deliveries fail, otherwise 0. "
                "The label cause describes the latest failure.");
    for (uint32_t i = 0; i < count; i++) {
        begin_queue(p, &m->queues[i]);
        prom_label(p, "cause", delivery_failure_name(m->queues[i].failing));
        prom_u64(p, m->queues[i].failing != DELIVERY_NO_FAILURE);
    }
}

static void
put_queue_connections(struct prom *p, const struct metrics *m, uint32_t count)
{
    prom_family(p, "holdfast_queue_connections", PROM_GAUGE,
                "Logged-in clients, by role and type.");
    for (uint32_t i = 0; i < count; i++) {
        for (unsigned type = 0; type < sizeof TYPE_NAMES / sizeof TYPE_NAMES[0]; type++) {
            for (unsigned role = 0; role < ROLE_COUNT; role++) {
                begin_queue(p, &m->queues[i]);
                prom_label(p, "role", ROLE_NAMES[role]);
                prom_label(p, "type", TYPE_NAMES[type]);
                prom_u64(p, m->queues[i].connections[type][role]);
            }
        }
    }
}

/* Writes one sample per dead-letter reason. The value is the cumulative total if
 * is_total is true, and otherwise the current count. */
static void
put_reasons(struct prom *p, const struct metrics_queue *q, bool is_total)
{
    for (uint8_t reason = 1; reason < DEAD_REASONS; reason++) {
        begin_queue(p, q);
        prom_label(p, "reason", msg_history_dead_reason_name(reason));
        prom_u64(p, is_total ? q->totals.dead_for[reason] : q->counts.dead_for[reason]);
    }
}

static void
put_by_type(struct prom *p, const struct metrics_queue *q, uint64_t distribute, uint64_t copy)
{
    begin_queue(p, q);
    prom_label(p, "type", TYPE_NAMES[0]);
    prom_u64(p, distribute);
    begin_queue(p, q);
    prom_label(p, "type", TYPE_NAMES[1]);
    prom_u64(p, copy);
}

static void
put_rejected(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_queue_rejected_total", PROM_COUNTER,
                "Messages whose publish the leader rejected, by reason.");
    for (uint32_t i = 0; i < m->queue_count; i++) {
        for (enum rejection_reason reason = 0; reason < REJECTION_REASONS; reason++) {
            begin_queue(p, &m->queues[i]);
            prom_label(p, "reason", rejection_reason_name(reason));
            prom_u64(p, m->queues[i].totals.rejected[reason]);
        }
    }
}

/* These counters are replicated, so only the leader reports them, like the gauges. */
static void
put_removed(struct prom *p, const struct metrics *m, uint32_t count)
{
    prom_family(p, "holdfast_queue_removed_total", PROM_COUNTER,
                "Messages that left the queue without an ack or a move, by reason.");
    for (uint32_t i = 0; i < count; i++) {
        for (enum removal_reason reason = 0; reason < REMOVAL_UNPROCESSED_REASONS; reason++) {
            begin_queue(p, &m->queues[i]);
            prom_label(p, "reason", removal_reason_name(reason));
            prom_u64(p, m->queues[i].removed[reason]);
        }
    }
}

static void
put_queue_totals(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_queue_received_total", PROM_COUNTER, "Messages published, by type.");
    for (uint32_t i = 0; i < m->queue_count; i++)
        put_by_type(p, &m->queues[i], m->queues[i].totals.received,
                    m->queues[i].totals.copy_received);
    prom_family(p, "holdfast_queue_delivered_total", PROM_COUNTER,
                "Messages delivered to consumers, by type.");
    for (uint32_t i = 0; i < m->queue_count; i++)
        put_by_type(p, &m->queues[i], m->queues[i].totals.delivered,
                    m->queues[i].totals.copy_delivered);
    put_families(p, m, COUNTERS);
    prom_family(p, "holdfast_queue_dead_lettered_total", PROM_COUNTER,
                "Messages that became dead letters, by reason.");
    for (uint32_t i = 0; i < m->queue_count; i++)
        put_reasons(p, &m->queues[i], true);
    put_rejected(p, m);
}

static void
put_queues(struct prom *p, const struct metrics *m)
{
    uint32_t count = m->replica.log.role == RLOG_LEADER ? m->queue_count : 0;
    put_messages(p, m, count);
    put_failing(p, m, count);
    put_queue_connections(p, m, count);
    prom_family(p, "holdfast_queue_dead_letters", PROM_GAUGE,
                "Current number of dead letters, by reason.");
    for (uint32_t i = 0; i < count; i++)
        put_reasons(p, &m->queues[i], false);
    put_families(p, m, GAUGES);
    put_removed(p, m, count);
    put_queue_totals(p, m);
}

/* --- the log and the cluster --- */

static void
put_role(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_raft_role", PROM_GAUGE,
                "1 for this node's current Raft role, and 0 for the other roles.");
    for (unsigned i = 0; i <= RLOG_STOPPED; i++)
        put_sample(p, "role", rlog_role_name((enum rlog_role)i),
                   (unsigned)m->replica.log.role == i);
    prom_single(p, "holdfast_raft_leader_id", PROM_GAUGE,
                "Node id of the current leader, or 0 if this node knows no leader.",
                m->replica.log.leader);
    prom_single(p, "holdfast_ready", PROM_GAUGE,
                "1 if this node is ready for clients, as reported by /readyz.",
                metrics_not_ready(m) == NULL);
    prom_single(p, "holdfast_serving", PROM_GAUGE,
                "1 if this node is the leader and is serving requests.", m->replica.is_serving);
}

static void
put_indexes(struct prom *p, const struct rlog_status *log)
{
    prom_single(p, "holdfast_raft_term", PROM_GAUGE, "Current Raft term.", log->term);
    prom_single(p, "holdfast_raft_last_index", PROM_GAUGE,
                "Index of the last entry in this node's log.", log->last_index);
    prom_single(p, "holdfast_raft_commit_index", PROM_GAUGE,
                "Index of the last entry known to be committed.", log->commit_index);
    prom_single(p, "holdfast_raft_applied_index", PROM_GAUGE, "Index of the last applied entry.",
                log->applied_index);
    prom_single(p, "holdfast_raft_snapshot_index", PROM_GAUGE,
                "Index of the newest snapshot, or 0 if there is none.", log->snapshot_index);
    prom_single(p, "holdfast_raft_recovering", PROM_GAUGE,
                "1 while this node is recovering and does not vote.", log->is_recovering);
}

static void
put_peers(struct prom *p, const struct rlog_status *log)
{
    prom_family(p, "holdfast_raft_peer_up", PROM_GAUGE, "1 if this node is connected to the peer.");
    for (uint32_t i = 0; i < log->peer_count; i++) {
        prom_begin(p);
        prom_label_u64(p, "peer", log->peers[i].id);
        prom_u64(p, log->peers[i].is_connected);
    }
    prom_family(p, "holdfast_raft_peer_lag_entries", PROM_GAUGE,
                "Log entries that the peer has not yet stored. Reported only by the leader.");
    for (uint32_t i = 0; log->role == RLOG_LEADER && i < log->peer_count; i++) {
        prom_begin(p);
        prom_label_u64(p, "peer", log->peers[i].id);
        prom_u64(p, rlog_peer_lag(log, &log->peers[i]));
    }
}

static void
put_standbys(struct prom *p, const struct metrics *m)
{
    const struct rlog_member *members = m->members.members;
    bool is_standby = false;
    prom_family(p, "holdfast_standby_lag_seconds", PROM_GAUGE,
                "Age of the oldest committed entry that the standby's newest complete copy lacks, "
                "or the length of its outage. Reported only by the leader.");
    for (uint32_t i = 0; i < m->members.count; i++) {
        is_standby = is_standby || (!members[i].is_voter && members[i].id == m->node_id);
        if (members[i].is_voter || !m->replica.is_serving)
            continue;
        prom_begin(p);
        prom_label_u64(p, "peer", members[i].id);
        prom_seconds_of_ms(p, m->standby_lag_ms[i]);
    }
    prom_single(p, "holdfast_standby", PROM_GAUGE, "1 if this node is a standby.", is_standby);
}

static void
put_raft(struct prom *p, const struct metrics *m)
{
    put_role(p, m);
    put_indexes(p, &m->replica.log);
    put_peers(p, &m->replica.log);
    put_standbys(p, m);
    prom_single(p, "holdfast_raft_leader_changes_total", PROM_COUNTER,
                "Leader changes that this node has observed.", m->watch.leader_changes_total);
    prom_single(p, "holdfast_raft_verified_index", PROM_GAUGE,
                "Highest index at which a quorum is known to have the same applied "
                "hash as this node, or 0 if there is none.",
                m->verified_index);
    prom_single(p, "holdfast_raft_hash_mismatches_total", PROM_COUNTER,
                "Consistency checks in which a peer's applied hash differed from this node's.",
                m->replica.mismatches_total);
    prom_single(p, "holdfast_raft_snapshots_taken_total", PROM_COUNTER,
                "Snapshots that this node has taken.", m->replica.snapshots_total);
    prom_single(p, "holdfast_raft_snapshots_installed_total", PROM_COUNTER,
                "Snapshots that this node has received from the leader and installed.",
                m->replica.restores_total);
    prom_family(p, "holdfast_raft_commit_latency_seconds", PROM_HISTOGRAM,
                "Time from the submission of a log entry to its commit, sampled on the "
                "leader once per event loop iteration.");
    prom_histogram(p, &m->watch.commits);
}

static void
put_disk(struct prom *p, const struct metrics *m)
{
    const struct disk_status *d = &m->disk;
    prom_family(p, "holdfast_disk_sync_latency_seconds", PROM_HISTOGRAM,
                "Duration of each fsync of the log.");
    prom_histogram(p, &d->syncs);
    prom_single(p, "holdfast_disk_log_bytes", PROM_GAUGE, "Total size of the log segment files.",
                d->log_bytes);
    prom_single(p, "holdfast_disk_log_segments", PROM_GAUGE, "Number of log segment files.",
                d->segment_count);
    prom_single(p, "holdfast_disk_waiting_bytes", PROM_GAUGE,
                "Bytes appended to the log and not yet written.", d->waiting_bytes);
    prom_single(p, "holdfast_disk_free_bytes", PROM_GAUGE,
                "Free space on the data directory's file system at the last check.", d->free_bytes);
    prom_single(p, "holdfast_disk_time_to_full_seconds", PROM_GAUGE,
                "Estimated time until the disk is full. The value is one year if there is no "
                "estimate.",
                min_u64(m->disk_full_in_ms, FORECAST_MAX_MS) / 1000);
    prom_single(p, "holdfast_disk_reserve_bytes", PROM_GAUGE,
                "Space reserved for the log to use on a full disk.", d->reserve_bytes);
    prom_single(p, "holdfast_disk_full", PROM_GAUGE,
                "1 while this node's disk has no free space for the log.",
                d->is_full || m->replica.log.is_full);
    prom_single(p, "holdfast_disk_slow", PROM_GAUGE,
                "1 while reads, writes or fsyncs on this node's disk are slow.",
                m->replica.log.is_slow);
}

static void
put_clock(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_cluster_time_skew_seconds", PROM_GAUGE,
                "Cluster time minus the time of a majority of the voters' clocks.");
    prom_begin(p);
    prom_signed_seconds_of_ms(p, m->replica.cluster_skew_ms);
    prom_family(p, "holdfast_clock_skew_seconds", PROM_GAUGE,
                "This node's wall clock minus cluster time.");
    prom_begin(p);
    prom_signed_seconds_of_ms(p, m->replica.node_skew_ms);
}

static void
put_backup(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_backup_age_seconds", PROM_GAUGE,
                "Age of the cluster's last good full backup. Absent if there was none.");
    if (m->backup.last_ms != 0) {
        prom_begin(p);
        prom_seconds_of_ms(p, excess_u64(m->cluster_time_ms, m->backup.last_ms));
    }
    prom_single(p, "holdfast_backup_max_age_seconds", PROM_GAUGE,
                "Age at which a backup is overdue, or 0 if no backups are expected.",
                m->backup.max_age_ms / 1000);
}

static void
put_problems(struct prom *p, const struct metrics *m)
{
    prom_family(p, "holdfast_problems", PROM_GAUGE,
                "Current problems, as listed by 'holdfastctl problems'. The value is 0 "
                "on a follower that has a leader.");
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        for (enum severity s = SEVERITY_WARN; s < SEVERITY_COUNT; s++) {
            prom_begin(p);
            prom_label(p, "kind", problem_kind_name(kind));
            prom_label(p, "severity", severity_name(s));
            prom_u64(p, m->problems[kind][s]);
        }
    }
}

void
metrics_text(const struct metrics *m, const struct process_status *process, struct bytes *out)
{
    struct prom p = {.out = out};
    put_queues(&p, m);
    metrics_put_topics(&p, m);
    metrics_put_tenants(&p, m);
    if (m->has_prefix)
        return;
    put_build(&p, m);
    put_raft(&p, m);
    put_disk(&p, m);
    put_clock(&p, m);
    put_archives(&p, m);
    put_backlog(&p, m);
    put_backup(&p, m);
    put_net(&p, m);
    prom_single(&p, "holdfast_queues", PROM_GAUGE, "Number of queues in the cluster.",
                m->queues_total);
    put_events(&p, &m->events);
    put_certificates(&p, m);
    put_process(&p, process);
    put_memory(&p, m);
    put_iterations(&p, m);
    put_problems(&p, m);
}
