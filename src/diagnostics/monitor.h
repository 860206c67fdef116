/* Survey: what a node has found by looking at the cluster and at all queues once a second:
 * facts, trends and problems. Whoever asks is answered from here.
 *
 * None of it is replicated. A new leader begins its trends anew, and says since when it
 * has measured. A round costs O(queues), however many messages and sessions they have. */
#ifndef HF_DIAGNOSTICS_MONITOR_H
#define HF_DIAGNOSTICS_MONITOR_H

#include "diagnostics/cache.h"
#include "diagnostics/problems.h"
#include "diagnostics/rates.h"

#define MONITOR_ROUND_MS 1000

struct monitored_queue {
    struct tree_node in_monitor;
    uint32_t number; /* the queue may have been deleted since the last round */
    struct queue_sample sample;
    struct rates rates;
    struct problems problems;
    uint64_t delivered;    /* its total at the last round */
    uint64_t last_session; /* the number of the last one that was looked at */
    uint64_t mark_ms;      /* these two become facts.earlier_ms and earlier_waiting */
    uint64_t mark_waiting;
};

/* Others only read it, but for the cache. */
struct monitor {
    struct cluster_sample cluster;
    struct problems cluster_problems;
    struct problems node_problems[LIMIT_PEERS]; /* as cluster.nodes */
    struct tree queues;                         /* by number */
    uint64_t since_ms;  /* the first round of queues; 0: none yet */
    uint64_t at_ms;     /* the last one */
    struct cache cache; /* emptied by each round */
};

void monitor_init(struct monitor *v);
/* Forgets and frees all; v may be used again. Call it when leadership begins or ends. */
void monitor_clear(struct monitor *v);

void monitor_cluster(struct monitor *v,
                     const struct cluster_sample *sample,
                     uint64_t now_ms);
/* One round. Unless the broker leads there are counts only: no trends, no problems. */
void monitor_queues(struct monitor *v,
                    const struct state *s,
                    const struct broker *b,
                    uint64_t now_ms);

/* NULL: it is newer than the last round. */
const struct monitored_queue *monitor_find(const struct monitor *v,
                                           const struct queue *q);
/* The one after that, or with NULL the first. NULL: no more. */
const struct monitored_queue *monitor_next(const struct monitor *v,
                                           const struct monitored_queue *after);
/* Adds how many problems there are of each kind and severity. */
void monitor_count(const struct monitor *v,
                   uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT]);

#endif
