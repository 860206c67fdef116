/* Implements the health monitor, which scans the cluster and all queues once per
 * second. It stores the resulting samples, rates and problems, and diagnostic commands
 * read them from here.
 *
 * The monitor's data is not replicated. A new leader starts its rates from scratch and reports when
 * it began measuring. A scan costs O(queues + subscriptions), regardless of the number of messages
 * and sessions, and takes as many turns of the work budget (broker/work.h) as it needs. Core thread
 * only. */
#ifndef HF_DIAGNOSTICS_MONITOR_H
#define HF_DIAGNOSTICS_MONITOR_H

#include "diagnostics/cache.h"
#include "diagnostics/problems.h"
#include "diagnostics/rates.h"

#define MONITOR_SCAN_MS 1000

struct monitored_queue {
    struct tree_node in_monitor;
    /* The queue's number. The queue may have been deleted since the last scan. */
    uint64_t number;
    struct queue_sample sample;
    struct rates rates;
    struct problems problems;
    bool has_move_advanced; /* True if monitor_move_advanced() was called since the last scan. */
    uint64_t delivered;     /* The queue's delivery total at the last scan. */
    /* The number of the last consumer session that was checked for being slow. The next
     * scan continues after it. */
    uint64_t last_session;
    /* The time, the number of waiting messages and the size on disk, recorded once a minute
     * to detect a growing backlog. The values that they replace move to the earlier_*
     * fields of struct queue_sample. */
    uint64_t checkpoint_ms;
    uint64_t checkpoint_waiting;
    uint64_t checkpoint_disk_bytes;
};

/* The results of the health monitor's scans. Other modules may read all fields but may
 * modify only `cache`. */
struct monitor {
    struct cluster_sample cluster;
    struct problems cluster_problems;
    struct problems node_problems[LIMIT_PEERS]; /* Indexed like cluster.nodes. */
    struct tree queues;                         /* Ordered by queue number. */
    uint64_t since_ms;   /* The time of the first queue scan, or 0 if there was none. */
    uint64_t at_ms;      /* The time at which the last queue scan ended. */
    uint64_t next_queue; /* The number at which an unfinished scan continues, or 0. */
    /* The last time at which a running import advanced, according to the last complete scan [0] and
     * to the current one [1]. 0 if it has found no import. */
    uint64_t imports_ms[2];
    struct cache cache; /* Cleared by every scan. */
};

/* Initializes an empty monitor. */
void monitor_init(struct monitor *v);
/* Frees all data and leaves the monitor empty and usable. Call it when leadership
 * begins or ends. */
void monitor_clear(struct monitor *v);

/* Stores a copy of the cluster sample and updates the problems of the cluster and its
 * nodes. */
void monitor_cluster(struct monitor *v, const struct cluster_sample *sample, uint64_t now_ms);
/* Starts or continues a scan of all queues, until the current turn of the work budget ends. Clears
 * the cache if the scan is complete, and otherwise sets v->next_queue. If the broker is not
 * leading, the scan updates only the counts and computes no rates or problems. */
void
monitor_queues(struct monitor *v, const struct state *s, const struct broker *b, uint64_t now_ms);

/* Records that the command that moves q to another cluster is making progress. */
void monitor_move_advanced(struct monitor *v, const struct queue *q);

/* Returns the monitor's entry for q, or NULL if q was created after the last scan. */
const struct monitored_queue *monitor_find(const struct monitor *v, const struct queue *q);
/* Returns the monitored queue that follows the entry `after`, or the first one if
 * `after` is NULL. Returns NULL at the end. */
const struct monitored_queue *monitor_next(const struct monitor *v,
                                           const struct monitored_queue *after);
/* Adds the number of current problems of each kind and severity to counts. */
void monitor_count(const struct monitor *v, uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT]);

#endif
