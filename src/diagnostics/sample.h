/* Facts: all that problems are judged by (diagnostics/problems.h), as plain numbers. Times are
 * the cluster's. */
#ifndef HF_DIAGNOSTICS_SAMPLE_H
#define HF_DIAGNOSTICS_SAMPLE_H

#include "broker/broker.h"

struct queue_sample {
    uint64_t waiting; /* ready to be delivered; without a leader the delayed ones too */
    uint64_t delayed;
    uint64_t in_flight;
    uint64_t dead;
    uint64_t
        dead_elsewhere; /* messages of the plain queue that its dead letters go to */
    uint64_t oldest_age_ms; /* for how long the first in the line has been ready */
    uint64_t consumers;
    uint64_t consumers_ready;
    uint64_t polls;
    uint64_t messages_percent; /* of max-messages */
    uint64_t memory_percent;   /* of max-messages-memory */
    bool
        has_foreign_dead_letter; /* the first in the line is another queue's dead letter */
    bool has_key_limit;          /* its key-mode may hold messages back */
    uint64_t task_ms;            /* when a run was last running; 0: never */
    uint64_t task_failed_ms;     /* when its newest run failed; 0: it did not */
    uint64_t task_moved;         /* of that one */
    unsigned task_failure;

    /* Of a subscription. */
    bool is_paused;
    uint64_t lag;
    uint64_t missed;
    uint64_t missed_ms; /* when it last missed some */

    /* What only repeated looks show (diagnostics/monitor.h). */
    uint64_t dead_lettered_ms; /* when a message last died; 0: not known */
    uint64_t delivered_ms;     /* none was delivered since */
    uint64_t caught_up_ms;     /* it has had a lag ever since */
    uint64_t earlier_ms;       /* a minute or two ago, */
    uint64_t earlier_waiting;  /* so many waited */
    uint64_t slowest_session;  /* its number */
    uint64_t slowest_age_ms;   /* for how long that has held one message */
};

/* What only a node itself knows, and tells the leader. */
enum health {
    HEALTH_DISK_BYTES, /* 0: neither this nor the next is known */
    HEALTH_DISK_FREE_BYTES,
    HEALTH_DISK_FULL, /* 0 or 1 */
    HEALTH_DISK_SLOW, /* 0 or 1 */
    HEALTH_SYNC_US,   /* the mean of its latest syncs; 0: there was none */
    HEALTH_MEMORY_BYTES,
    HEALTH_MEMORY_PRESSURE,       /* 0 or 1 */
    HEALTH_MEMORY_PERCENT,        /* of its memory for messages */
    HEALTH_CLIENT_CERTIFICATE_MS, /* when it expires; 0: not known */
    HEALTH_CLUSTER_CERTIFICATE_MS,
    HEALTH_SEGMENTS_MISSING,
    HEALTH_SEGMENTS_LOST,
    HEALTH_CLOCK_AHEAD_MS, /* of its wall clock; at most one of these two is not 0 */
    HEALTH_CLOCK_BEHIND_MS,
    HEALTH_COUNT
};

struct node_sample {
    uint64_t id;
    const char *role; /* static */
    bool is_voter;
    bool is_connected;
    uint64_t lag_entries; /* these two are known only to a leader */
    uint64_t lag_ms;
    uint64_t health[HEALTH_COUNT]; /* all zero: it has not told */
};

/* As one node sees it. */
struct cluster_sample {
    uint64_t node;        /* that one */
    bool is_serving;      /* as the leader */
    bool has_disk_space;  /* on the disks of a majority */
    int64_t time_skew_ms; /* cluster time minus the majority of the clocks */
    uint32_t voters;
    uint32_t voters_connected;
    uint32_t node_count;
    struct node_sample nodes[LIMIT_PEERS];
};

/* Renews all that one look shows. O(log messages). */
void sample_read_queue(struct queue_sample *f,
                       const struct state *s,
                       const struct broker *b,
                       const struct queue *q,
                       uint64_t now_ms);
/* Since when a session has held its oldest message; 0: it has none, or that is not known. */
uint64_t sample_in_flight_since_ms(const struct session *x);

/* 0 when then_ms is later. */
static inline uint64_t
sample_age_ms(uint64_t then_ms, uint64_t now_ms)
{
    return now_ms > then_ms ? now_ms - then_ms : 0;
}

#endif
