/* Defines the measurements that the problem rules (problems.h) evaluate. All times are
 * in cluster time, except for the expiry of certificates. */
#ifndef HF_DIAGNOSTICS_SAMPLE_H
#define HF_DIAGNOSTICS_SAMPLE_H

#include "base/history_id.h"
#include "base/link_fault.h"
#include "base/standby_lag.h"
#include "broker/broker.h"
#include "broker/core/failures.h"

/* A queue counts as full from this percentage of a limit. */
#define SAMPLE_FULL_PERCENT 98

struct queue_sample {
    /* Messages that are ready for delivery. Includes delayed messages if this node is
     * not the leader. */
    uint64_t waiting;
    uint64_t delayed;  /* Messages whose publish delay has not ended. */
    uint64_t retrying; /* Messages whose retry delay has not ended. */
    uint64_t in_flight;
    uint64_t dead;
    /* The number of messages in the separate queue that receives this queue's dead
     * letters. */
    uint64_t dead_elsewhere;
    uint64_t oldest_age_ms; /* How long the longest-waiting message has been ready. */
    uint32_t consumers;
    uint32_t consumers_ready;
    uint32_t consumers_unresponsive;
    uint32_t polls;
    uint64_t rate_limited_until_ms; /* See struct queue_live. */
    uint64_t messages_percent;      /* The percentage of max-messages in use. */
    uint64_t memory_percent;        /* The percentage of max-messages-memory in use. */
    /* The size of the queue's resident messages, as a percentage of their limit
     * (memory_queue_max_bytes()). */
    uint32_t resident_percent;
    /* The segments that the leader cannot read, and the messages that remain in them. */
    uint32_t unreadable_segments;
    uint64_t unreadable_messages;
    /* The size of the queue's backlog segments, or of a topic's archive. */
    uint64_t disk_bytes;
    /* True if a consumer is idle because the leader has no memory to read further ahead for
     * a message key that is not blocked. */
    bool is_look_ahead_full;
    bool is_held; /* True if lack of memory keeps a message from an idle consumer. */
    /* True if the next waiting message is a dead letter from another queue. */
    bool has_foreign_dead_letter;
    /* True if the queue's key-mode can make a message wait for other messages with the
     * same key. */
    bool has_key_limit;
    bool is_subscription;     /* True for a dedicated queue (queue/topic/subscription.h). */
    bool is_subscription_dlq; /* True for a subscription's dead-letter queue. */
    bool is_delivery_paused;  /* True after `queue pause`. */
    bool is_endpoint_down;    /* See outage_if_long(). */
    bool is_cut_off;          /* True if its consumers were cut off in CUTOFFS_MANY rounds. */
    /* True if the queue has a message-ttl-ms, but forward_has_lasting_head(). */
    bool is_expiry_blocked;
    /* An enum consumer_limit: the limit that one of the last checked sessions was at. The health
     * monitor sets it. */
    uint8_t consumer_limit;
    /* If a dead-letter exchange has forwarded the next waiting message, the arrival of the newest
     * message in memory. Otherwise 0. */
    uint64_t forwarded_ms;
    /* The start of the current series of drops (queue/message/drops.h) and its last drop. Both are 0
     * if there is none, or if the queue is temporary or expects drops. */
    uint64_t first_drop_ms;
    uint64_t last_drop_ms;
    /* The number of deduplication ids, which count towards max-messages-memory. */
    uint64_t dedup_ids;
    /* The error code of broker_rejection(). Without one, that of broker_oversized() if it is
     * less than an hour old, and otherwise 0. */
    uint16_t rejection_code;
    /* The following fields describe the recent failed deliveries
     * (struct failures in broker/core/failures.h). They are zero if no delivery has
     * failed, and while delivery is paused. */
    uint8_t failure_events; /* At most FAILURES_OUTAGE. */
    uint8_t failed_messages;
    struct failure_share share;
    uint64_t failed;
    uint64_t high_share_ms;
    uint64_t failing_since_ms;
    uint64_t outage_ms;
    uint64_t blocked; /* The result of failures_count_blocked(). */
    enum delivery_failure failure_cause : 8;
    bool has_failed_message; /* True if a message that has failed will be delivered again. */
    /* True if the series, or the failures of the share, concern only one message key among others. */
    bool is_series_of_one_key;
    bool is_share_of_one_key;

    bool forwards;       /* True if the queue has a dead-letter exchange. */
    bool is_forwarding;  /* See forward_is_flowing(). */
    bool is_delay_queue; /* See forward_is_delay_queue(). */
    /* When a background task (a redrive, move or replay) last ran on this queue, or 0
     * if never. */
    uint64_t task_ms;
    uint64_t task_failed_ms; /* When the newest task failed, or 0 if it did not. */
    uint64_t task_moved;     /* The number of messages that the failed task had moved. */
    unsigned task_failure;
    /* The phase of an unfinished move to another cluster, or FENCE_NONE. */
    enum fence_phase move_phase;
    /* The id of the running import task, or zero. The import of a subscription's NAME.dlq is
     * reported only for the subscription. */
    struct uuid import_task;
    uint64_t import_bytes; /* The offset that the running import has reached, or 0. */

    /* The next four fields combine all subscriptions of the queue. is_paused is true if any of
     * them is paused, and the counts are sums. */
    uint64_t lag;
    uint64_t missed;
    uint64_t missed_ms; /* When a subscription last missed messages. */
    bool is_paused;
    bool has_failing_schedule;
    bool is_stopped_by_dead; /* True if dead letters take the space that new messages need. */
    bool has_move_advanced;  /* True if monitor_move_advanced() was called since the last scan. */
    /* For a topic, the number of its subscriptions whose queue does not exist. */
    uint32_t missing_queues;

    /* The health monitor (monitor.h) derives the remaining fields from successive
     * scans. */
    uint64_t dead_lettered_ms; /* The time of the last dead letter, or 0 if unknown. */
    uint64_t delivered_ms;     /* No message has been delivered since this time. */
    /* The last time at which the subscription had no lag behind its topic. */
    uint64_t caught_up_ms;
    uint64_t advanced_ms; /* When the move or import last made progress. */
    /* The time of an earlier scan, one to two minutes ago. It is used to detect a
     * growing backlog. */
    uint64_t earlier_ms;
    uint64_t earlier_waiting;    /* The value of `waiting` at earlier_ms. */
    uint64_t earlier_disk_bytes; /* The value of disk_bytes at earlier_ms. */
    uint64_t slowest_session;    /* The session with the oldest in-flight message. */
    uint64_t slowest_age_ms;     /* How long that message has been in flight. */
};

/* What a node that started without data is waiting for. */
enum node_wait {
    NODE_WAIT_NONE,      /* The node has all data. */
    NODE_WAIT_DATA,      /* It is fetching the log or segments. */
    NODE_WAIT_ANSWER,    /* A member has not answered. */
    NODE_WAIT_MISMATCH,  /* A member has a different initial-cluster. */
    NODE_WAIT_UNLISTED,  /* The node is not in its own initial-cluster. */
    NODE_WAIT_QUORUM,    /* The voters that have data are not a quorum. */
    NODE_WAIT_FOUNDING,  /* It is about to create a new cluster. */
    NODE_WAIT_RESTORE,   /* A member was restored from a backup, and the node was not. */
    NODE_WAIT_MISSING,   /* No member has data, and the node's one-time admin key is gone. */
    NODE_WAIT_HISTORIES, /* The members have different history ids. */
};

/* The values that each node measures locally and reports to the leader. */
enum health {
    HEALTH_DISK_BYTES, /* If 0, both the disk size and the free space are unknown. */
    HEALTH_DISK_FREE_BYTES,
    HEALTH_DISK_LOSS_BYTES, /* The loss of free space per minute (forecast.h). */
    HEALTH_DISK_FULL,       /* 1 if the disk is full, otherwise 0. */
    HEALTH_DISK_SLOW,       /* 1 if the disk is slow, otherwise 0. */
    HEALTH_SYNC_US,         /* The mean duration of recent fsyncs, or 0 if there were none. */
    HEALTH_MEMORY_BYTES,    /* The memory limit. */
    HEALTH_MEMORY_PRESSURE, /* 1 if memory is short, otherwise 0. */
    HEALTH_MEMORY_PERCENT,  /* The percentage of the message memory budget in use. */
    HEALTH_CONNECTIONS,     /* Authenticated client connections. */
    /* The expiry time of the certificate that clients see, or 0 if it is unknown. */
    HEALTH_CLIENT_CERTIFICATE_MS,
    HEALTH_CLUSTER_CERTIFICATE_MS,
    /* The time from which that certificate is valid, or 0 if it is unknown. */
    HEALTH_CLIENT_CERTIFICATE_FROM_MS,
    HEALTH_CLUSTER_CERTIFICATE_FROM_MS,
    HEALTH_SEGMENTS_MISSING, /* Archive segments that the node has yet to fetch. */
    HEALTH_SEGMENTS_LOST,    /* Archive segments that no node has intact. */
    HEALTH_BACKLOG_MISSING,  /* Backlog segments that the node has yet to fetch. */
    /* How far this node's wall clock is ahead of or behind the time on a majority of
     * the nodes. At most one of the two values is nonzero. */
    HEALTH_CLOCK_AHEAD_MS,
    HEALTH_CLOCK_BEHIND_MS,
    /* The error code of the quota that has recently caused the most rejections, or 0. */
    HEALTH_QUOTA_CODE,
    /* The tenant that exceeded that quota, or 0 if it is unknown. */
    HEALTH_QUOTA_TENANT,
    /* The number of other (tenant, quota) pairs with rejections. */
    HEALTH_QUOTA_OTHERS,
    HEALTH_WAIT,      /* An enum node_wait. */
    HEALTH_WAIT_PEER, /* The member that HEALTH_WAIT refers to, or 0. */
    /* 1 if the node could not apply its definitions file at startup, otherwise 0. */
    HEALTH_DEFINITIONS_FAILED,
    HEALTH_FAILED_LOGINS,       /* The length of the current series (PROBLEM_LOGINS_MS), or 0. */
    HEALTH_FAILED_LOGIN_AGE_MS, /* The time since the latest failure of that series. */
    HEALTH_RESIDENT_BYTES,
    HEALTH_UPTIME_MS,
    HEALTH_CRASHES,  /* The length of the current series (DISK_CRASH_SERIES_MS), or 0. */
    HEALTH_OPEN_FDS, /* 0 if it is unknown. */
    HEALTH_MAX_FDS,
    HEALTH_CLIENTS, /* The part of HEALTH_CONNECTIONS that is not on the admin port. */
    HEALTH_CHANNELS,
    HEALTH_PID,
    HEALTH_LACKS_INODES, /* 1 if the file system has run out of inodes, otherwise 0. */
    /* 1 if the latest reload has refused that certificate, otherwise 0. */
    HEALTH_CLIENT_CERTIFICATE_REFUSED,
    HEALTH_CLUSTER_CERTIFICATE_REFUSED,
    HEALTH_LOSSES,  /* The number of recorded events that may have lost confirmed changes. */
    HEALTH_LOSS_MS, /* The wall-clock time of the newest of them. */
    HEALTH_LOSS_IS_QUARANTINE, /* 1 if it has quarantined a log, otherwise 0. */
    HEALTH_COPY_OF,            /* The member of which this node refuses a copy, or 0. */
    /* The peer that has been unreachable for the longest time, or 0, and that time. */
    HEALTH_DOWN_PEER,
    HEALTH_DOWN_MS,
    HEALTH_COUNT
};

/* The printable texts that describe the event at HEALTH_LOSS_MS. */
struct loss_sample {
    char path[320]; /* The file or directory that records it, or "" if there is none. */
    char reason[640];
};

struct node_sample {
    uint64_t id;
    const char *role;  /* A static string. */
    char address[128]; /* See rlog_member.address. */
    bool is_voter;
    bool is_connected;
    bool has_other_history;
    char copy_address[64]; /* The IP address of a running copy of the node, or "". */
    uint64_t down_ms;      /* How long the node has been unreachable, as far as that is known. */
    uint64_t lag_entries;  /* Only the leader knows lag_entries and lag_ms. */
    uint64_t lag_ms;
    bool is_standby;
    struct standby_lag standby;
    uint64_t health[HEALTH_COUNT]; /* All zero if the node has not reported. */
    struct loss_sample loss;
    struct link_fault fault; /* Why the observing node has no direct link to it. */
    bool is_relayed;
    bool is_silent; /* True if the link is open, but carries nothing. */
};

struct history_sample {
    uint64_t node;
    char address[128];
    struct history_id id;
    uint64_t last_index;
};

/* One node's view of the cluster. */
struct cluster_sample {
    uint64_t node;       /* The id of the observing node. */
    bool is_serving;     /* True if the observing node is serving as the leader. */
    bool is_removed;     /* True if the observing node is no longer a member. */
    bool has_disk_space; /* True if a quorum has free disk space. */
    /* Cluster time minus the wall clock time on a majority of the nodes. */
    int64_t time_skew_ms;
    uint64_t time_offset_ms; /* See state.time_offset.ms. */
    struct backup_status backup;
    uint32_t format_version;
    /* The highest format version that all members support, and since when. 0 if that is unknown. */
    uint32_t supported_version;
    uint64_t supported_ms;
    uint32_t voters;
    uint32_t voters_connected;
    /* On the leader, the connected voters that could not vote for a successor. Otherwise 0. */
    uint32_t voters_recovering;
    uint32_t expiring_keys; /* The access keys that have just expired or will soon. */
    uint32_t node_count;
    struct node_sample nodes[LIMIT_PEERS];
    struct history_sample history; /* That of the observing node. */
    /* The running nodes that have another history. They need not be members. */
    uint32_t other_history_count;
    struct history_sample other_histories[LIMIT_PEERS];
};

/* Updates the fields of the sample f that can be read directly from the queue. Does not
 * change the fields that the health monitor computes. Costs O(log messages +
 * subscriptions). */
void sample_read_queue(struct queue_sample *f,
                       const struct state *s,
                       const struct broker *b,
                       const struct queue *q,
                       uint64_t now_ms);
/* Returns the total of a queue's dead letters, rejected publishes and failed tasks on this node. */
uint64_t sample_incidents(const struct queue *q);
/* Returns the delivery time of the session's oldest in-flight message. Returns 0 if
 * there is no such message or the time is unknown. */
uint64_t sample_in_flight_since_ms(const struct session *x);

/* Converts the cluster time now_ms to the time of a majority of the wall clocks. TLS
 * checks certificates against wall clocks, which can differ greatly from cluster time. */
static inline uint64_t
sample_wall_ms(const struct cluster_sample *cluster, uint64_t now_ms)
{
    return (uint64_t)((int64_t)now_ms - cluster->time_skew_ms);
}

/* Returns the time elapsed since then_ms, or 0 if then_ms is in the future. */
static inline uint64_t
sample_age_ms(uint64_t then_ms, uint64_t now_ms)
{
    return now_ms > then_ms ? now_ms - then_ms : 0;
}

#endif
