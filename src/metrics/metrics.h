/* Defines the metrics snapshot of a node. The core thread collects the snapshot, and
 * another thread can then format it.
 *
 * The message path uses no locks or atomics for counting. The broker's counters belong
 * to the core thread, and each network thread publishes its counters once per event
 * loop iteration. */
#ifndef HF_METRICS_METRICS_H
#define HF_METRICS_METRICS_H

#include "base/recent_min.h"
#include "broker/core/events.h"
#include "broker/tenant/quota.h"
#include "config/memory_budget.h"
#include "diagnostics/problems.h"
#include "metrics/process.h"
#include "net/net.h"
#include "raft/disk/disk.h"
#include "replica/replica.h"

struct node;
struct prom;

/* --- measurements by the core thread --- */

#define WATCH_SAMPLES 256

/* Measures commit latency and counts leader changes. One log entry per event loop
 * iteration is timed from its submission to its commit. */
struct commit_watch {
    struct histogram commits;
    struct recent_min commit_us;
    /* The disk's fsync times and the last log index when the target delay was last updated. */
    struct histogram syncs;
    uint64_t syncs_index;
    uint64_t syncs_due_ms;
    struct {
        uint64_t index;
        uint64_t at_ns;
        /* A ring of the timed entries that are not yet committed. */
    } samples[WATCH_SAMPLES];
    size_t first;
    size_t count;
    uint64_t last_index; /* The last log index at the end of the previous iteration. */
    uint64_t leader;     /* The id of the most recent known leader. */
    uint64_t term;       /* That leader's term. */
    uint64_t leader_changes_total;
};

/* Updates the commit latencies and the count of leader changes. Call it on the core
 * thread at the end of each iteration, after submitting the entries. */
void commit_watch_tick(struct commit_watch *w, const struct rlog_status *log, uint64_t now_ns);

/* --- the snapshot --- */

struct metrics_queue {
    uint64_t number; /* 0 for a row that sums up other queues. */
    char name[STORED_NAME_BYTES + 1];
    struct queue_counts counts;
    struct queue_totals totals;
    uint64_t removed[REMOVAL_UNPROCESSED_REASONS];
    uint64_t waiting; /* Messages that are ready for delivery. */
    uint64_t delayed;
    uint64_t retrying;
    /* The cause of the latest failure if the queue has the problem "deliveries-failing" with the
     * severity critical. Otherwise it is DELIVERY_NO_FAILURE. */
    enum delivery_failure failing;
    uint64_t polls;
    uint64_t paused;         /* 1 if delivery is paused. */
    uint64_t rate_limited;   /* 1 if consumers wait for a delivery rate. */
    uint64_t oldest_age_ms;  /* The age of the oldest waiting or in-flight message. */
    uint64_t backlog_age_ms; /* How long the longest-waiting message has been ready. */
    uint64_t max_messages;
    uint64_t max_bytes;
    uint64_t resident_bytes;
    uint64_t max_resident_bytes;
    uint64_t segments;
    uint64_t unreadable_messages;
    uint64_t tasks; /* The number of running tasks. */
    /* The maximum number of messages that the tasks have yet to move. */
    uint64_t tasks_left;
    /* The number of connections by mode and role. The first index is 0 for distribute
     * mode and 1 for copy mode. */
    uint64_t connections[2][ROLE_COUNT];
    bool is_topic;
    struct {
        uint64_t subscriptions;
        uint64_t archive_bytes;
        uint64_t oldest_secs;
    } topic;
};

/* One subscription. The fields `dead` and `replayed` describe its queue as a whole. */
struct metrics_subscription {
    char queue[STORED_NAME_BYTES + 1];
    char topic[TOPIC_NAME_BYTES + 1];
    uint64_t lag;
    uint64_t paused;        /* 1 if the subscription is paused. */
    uint64_t queue_missing; /* 1 if its queue does not exist. */
    uint64_t missed;
    uint64_t dead;
    uint64_t replayed;
};

/* One quota of one tenant. */
struct metrics_quota {
    struct tenant_name tenant;
    enum quota_id quota;
    uint64_t usage; /* 0 if this node does not report it. */
    /* The tenant's quota. The value is above QUOTA_MAX if the quota is automatic or
     * unlimited, or if this node does not report it. */
    uint64_t limit;
    uint64_t rejected;
};

#define METRICS_WAITING_BYTES 512

struct metrics {
    uint64_t node_id;
    uint64_t started_ms; /* The start of the process, in UNIX time. */
    struct replica_status replica;
    /* The log index up to which a majority is known to have applied the same entries as
     * this node, or 0. */
    uint64_t verified_index;
    struct disk_status disk;
    /* The estimated time until the disk is full, or UINT64_MAX if it is not filling. */
    uint64_t disk_full_in_ms;
    struct store_status archive;
    uint64_t archive_trimmed_bytes;
    uint64_t stats_discarded;
    struct backup_status backup;
    uint64_t cluster_time_ms;
    struct {
        struct store_status store;
        uint64_t segments; /* The number and total size of the segments in the manifest. */
        uint64_t segment_bytes;
        uint64_t trash_bytes; /* In memory and on disk. The numbers above omit the trash. */
        uint64_t budget_bytes;
        uint64_t read_wait_ms;
    } backlog;
    struct net_counts net;
    struct memory memory;
    uint64_t admitted_bytes; /* The part of memory.messages_bytes that is in use. */
    bool has_memory_pressure;
    struct {
        uint64_t longest_us;
        uint64_t max_steps;
        uint64_t limit_steps;
    } iteration;
    struct commit_watch watch;
    struct rlog_members members;
    uint64_t standby_lag_ms[RLOG_MEMBERS_MAX]; /* Indexed like `members`. */
    bool accepts_clients;
    bool awaits_definitions;
    bool is_stopping;
    const char *membership;              /* The static string from node_membership(). */
    uint64_t log_dropped;                /* See log_relay_dropped(). */
    char waiting[METRICS_WAITING_BYTES]; /* The text from node_describe_bootstrap(). */
    struct validity client_certificate;  /* The certificate that clients see. */
    struct validity cluster_certificate;
    uint64_t refusals[FAILURE_END - FAILURE_FIRST];
    struct transaction_totals transactions;
    struct unroutable_totals unroutable;
    struct event_totals events;
    uint32_t problems[PROBLEM_KIND_COUNT][SEVERITY_COUNT];
    struct metrics_quota *quotas; /* An owned array of quota_count elements. May be NULL. */
    struct metrics_subscription *subscriptions; /* The snapshot owns the array. */
    size_t subscription_count;
    size_t quota_count;
    bool has_prefix; /* True if the request has selected the rows by a prefix. */
    uint32_t queues_total;
    uint32_t queue_count; /* The number of elements in queues. */
    struct metrics_queue queues[];
};

/* Fills in a snapshot, except for its queues, subscriptions and quotas (node/metrics_rows.h). Core
 * thread only. */
void metrics_collect(struct node *n, struct metrics *m);
/* Returns true if metrics_not_ready() would accept a snapshot of the node. Core thread only. */
bool metrics_node_is_ready(struct node *n);
/* Writes a line that says how many peers the node reaches and why it is not ready. The line has no
 * address or other name, because clients get it without a login. Core thread only. */
void metrics_describe_node(struct node *n, char *out, size_t size);

/* Frees a snapshot on any thread. Accepts NULL. */
void metrics_free(struct metrics *m);

/* Returns NULL if the node is ready for clients. Otherwise returns the reason as a
 * static string. */
const char *metrics_not_ready(const struct metrics *m);

/* Appends the snapshot to out in the Prometheus text format. Only the leader reports
 * queue gauges, so that sums across nodes count nothing twice. All other metrics
 * describe this process. */
void metrics_text(const struct metrics *m, const struct process_status *process, struct bytes *out);
/* Writes the metric families of the quotas. Private to src/metrics. */
void metrics_put_tenants(struct prom *p, const struct metrics *m);
/* Appends the snapshot to out as the JSON document of /status. */
void metrics_json(const struct metrics *m, struct bytes *out);

#endif
