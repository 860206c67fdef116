/* Metrics: what a node tells of itself: gathered by the core thread into one snapshot,
 * written as text by whoever asked for it, on another thread.
 *
 * Nothing is counted with a lock or an atomic on the way of a message: the broker's
 * numbers are the core thread's own, the network threads publish theirs once a turn. */
#ifndef HF_METRICS_METRICS_H
#define HF_METRICS_METRICS_H

#include "broker/events.h"
#include "config/memory_budget.h"
#include "diagnostics/problems.h"
#include "metrics/http.h"
#include "metrics/process.h"
#include "net/net.h"
#include "raft/disk/disk.h"
#include "replica/replica.h"

struct node;

/* --- what the core thread watches --- */

#define WATCH_SAMPLES 256

/* Commit latency: one entry of each turn, from its submit to its commit. */
struct commit_watch {
    struct histogram commits;
    struct {
        uint64_t index;
        uint64_t at_ns;
    } samples[WATCH_SAMPLES]; /* not yet committed; a ring */
    size_t first;
    size_t count;
    uint64_t last_index; /* seen at the end of the last turn */
    uint64_t leader;     /* last one known, not 0 */
    uint64_t term;       /* its */
    uint64_t leader_changes_total;
};

/* At the end of a turn, when its entries are submitted. */
void commit_watch_tick(struct commit_watch *w,
                       const struct rlog_status *log,
                       uint64_t now_ns);

/* --- the snapshot --- */

enum metrics_kind {
    METRICS_QUEUE,
    METRICS_TOPIC,
    METRICS_SUBSCRIPTION,
};

struct metrics_queue {
    char name[LIMIT_QUEUE_NAME_BYTES + 1];
    struct queue_counts counts;
    struct queue_totals totals;
    uint64_t waiting; /* ready to be delivered */
    uint64_t delayed;
    uint64_t polls;
    uint64_t oldest_age_ms;  /* since receipt, of those that wait or are held */
    uint64_t backlog_age_ms; /* for how long the first in the line could have left */
    uint64_t max_messages;
    uint64_t max_bytes;
    uint64_t tasks;                      /* that are running */
    uint64_t tasks_left;                 /* messages that they may still move */
    uint64_t connections[2][ROLE_COUNT]; /* distribute, copy */
    enum metrics_kind kind;
    struct {
        uint64_t subscriptions;
        uint64_t archive_bytes;
        uint64_t oldest_secs;
    } topic;
    struct {
        char topic[LIMIT_QUEUE_NAME_BYTES + 1];
        uint64_t lag;
        uint64_t paused;
        uint64_t missed;
        uint64_t dead;
    } subscription;
};

struct metrics {
    struct metrics_http_snapshot snapshot; /* first */
    uint64_t node_id;
    uint64_t started_ms; /* of the process, UNIX time */
    struct replica_status replica;
    uint64_t verified_index; /* replica_verified_index() */
    struct disk_status disk;
    struct archive_status archive;
    uint64_t archive_trimmed_bytes;
    struct net_counts net;
    struct memory memory;
    bool has_memory_pressure;
    struct commit_watch watch;
    struct rlog_members members;
    bool accepts_clients;
    bool is_stopping;
    const char *membership;       /* node_membership(); a literal */
    int64_t client_certificate_s; /* UNIX time at which it ends */
    int64_t cluster_certificate_s;
    uint64_t refusals[FAILURE_END - FAILURE_FIRST];
    struct event_totals events;
    uint32_t problems[PROBLEM_KIND_COUNT][SEVERITY_COUNT];
    uint32_t queues_total;
    uint32_t queue_count; /* of these, as many as are told about */
    struct metrics_queue queues[];
};

/* Core thread. */
struct metrics *metrics_collect(struct node *n);
void metrics_free(struct metrics *m); /* NULL is fine */

/* May clients come to this node? NULL, or why not. */
const char *metrics_not_ready(const struct metrics *m);

/* Prometheus' text format. Queues' gauges are the leader's, so that sums over nodes
 * count nothing twice; all else is of this process. */
void metrics_text(const struct metrics *m,
                  const struct process_status *process,
                  struct bytes *out);
/* The document of /status. */
void metrics_json(const struct metrics *m, struct bytes *out);

#endif
