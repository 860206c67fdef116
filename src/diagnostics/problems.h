/* Defines the rules that detect problems of the cluster, a node or a queue.
 *
 * The console, holdfastctl and the metrics all use these rules, so their results agree.
 * docs/operations/troubleshooting.md defines the problems, and problem_text.h describes them to
 * users. */
#ifndef HF_DIAGNOSTICS_PROBLEMS_H
#define HF_DIAGNOSTICS_PROBLEMS_H

#include "diagnostics/sample.h"

#define PROBLEM_KEY_EXPIRY_MS     (UINT64_C(14) * 24 * 3600 * 1000)
/* A series of failed logins ends after this time without a failure. */
#define PROBLEM_LOGINS_MS         (UINT64_C(5) * 60 * 1000)
/* Two measurements of how long a node has been down can differ by this much. */
#define PROBLEM_DOWN_JITTER_MS    3000
/* For how long an upgraded cluster can keep its format version without a warning. */
#define PROBLEM_FORMAT_VERSION_MS (UINT64_C(7) * 24 * 3600 * 1000)
#define PROBLEM_SKEW_MS           2000
/* The server cannot tell a hung handler from a long job, and ordinary jobs can take half an hour. */
#define PROBLEM_STUCK_MS          (UINT64_C(60) * 60 * 1000)

/* Problems of equal severity are displayed in the order of this list. */
/* clang-format off */
#define PROBLEM_KINDS(X) \
    X(PROBLEM_OTHER_HISTORY, "other-history") \
    X(PROBLEM_NO_LEADER, "no-leader") \
    X(PROBLEM_TIME_SKEW, "time-skew") \
    X(PROBLEM_BACKUP, "backup-overdue") \
    X(PROBLEM_TWO_VOTERS, "two-voters") \
    X(PROBLEM_FORMAT_VERSION, "format-version") \
    X(PROBLEM_NODE_DOWN, "node-down") \
    X(PROBLEM_POSSIBLE_LOSS, "possible-loss") \
    X(PROBLEM_NODE_EMPTY, "node-empty") \
    X(PROBLEM_NODE_COPY, "node-copy") \
    X(PROBLEM_NODE_BEHIND, "node-behind") \
    X(PROBLEM_NODE_CRASHING, "node-crashing") \
    X(PROBLEM_DISK_FULL, "disk-full") \
    X(PROBLEM_DISK_FILLING, "disk-filling") \
    X(PROBLEM_DISK_LOW, "disk-low") \
    X(PROBLEM_DISK_SLOW, "disk-slow") \
    X(PROBLEM_CLOCK_SKEW, "clock-skew") \
    X(PROBLEM_MEMORY, "memory") \
    X(PROBLEM_QUOTA, "quota-exceeded") \
    X(PROBLEM_CERTIFICATE, "certificate") \
    X(PROBLEM_LOGINS, "logins-failing") \
    X(PROBLEM_KEY_EXPIRY, "key-expiry") \
    X(PROBLEM_DEFINITIONS, "definitions-failed") \
    X(PROBLEM_STANDBY_BEHIND, "standby-behind") \
    X(PROBLEM_ARCHIVE, "archive") \
    X(PROBLEM_BACKLOG_MISSING, "segments-missing") \
    X(PROBLEM_UNREADABLE, "segment-unreadable") \
    X(PROBLEM_REJECTED, "publishes-rejected") \
    X(PROBLEM_MOVE_STALLED, "move-stalled") \
    X(PROBLEM_IMPORT_STALLED, "import-stalled") \
    X(PROBLEM_FAILING, "deliveries-failing") \
    X(PROBLEM_ENDPOINT_DOWN, "endpoint-down") \
    X(PROBLEM_CUT_OFF, "consumers-cut-off") \
    X(PROBLEM_NEARLY_FULL, "nearly-full") \
    X(PROBLEM_MISSED, "missed") \
    X(PROBLEM_DROPPED, "messages-dropped") \
    X(PROBLEM_QUEUE_MISSING, "queue-missing") \
    X(PROBLEM_SCHEDULE, "schedule-failing") \
    X(PROBLEM_CONSUMER_LIMIT, "consumer-limit") \
    X(PROBLEM_LOOK_AHEAD, "look-ahead") \
    X(PROBLEM_NO_CONSUMER, "no-consumer") \
    X(PROBLEM_GROWING, "growing") \
    X(PROBLEM_BACKLOG, "backlog") \
    X(PROBLEM_UNRESPONSIVE, "unresponsive-consumer") \
    X(PROBLEM_STUCK_CONSUMER, "stuck-consumer") \
    X(PROBLEM_DEAD_LETTERS, "dead-letters") \
    X(PROBLEM_BEHIND, "behind") \
    X(PROBLEM_PAUSED, "paused") \
    X(PROBLEM_TASK_FAILED, "task-failed")

enum problem_kind {
#define X(constant, name) constant,
    PROBLEM_KINDS(X)
#undef X
    PROBLEM_KIND_COUNT
};
/* clang-format on */

_Static_assert(PROBLEM_LOGINS > PROBLEM_CERTIFICATE, "failed logins must follow node problems");

enum severity {
    SEVERITY_NONE,
    SEVERITY_WARN,     /* An operator should investigate. */
    SEVERITY_CRITICAL, /* An operator should act now. */
    SEVERITY_COUNT
};

/* The resource of the nodes for whose lack a queue rejects publishes. */
enum alarm { ALARM_NONE, ALARM_DISK, ALARM_MEMORY, ALARM_COUNT };

/* The kinds of a queue begin with PROBLEM_UNREADABLE, those of a node begin with PROBLEM_NODE_DOWN,
 * and those of the cluster end with PROBLEM_KEY_EXPIRY. The three groups share their storage. */
#define PROBLEM_SLOTS (PROBLEM_KIND_COUNT - PROBLEM_UNREADABLE)
_Static_assert(PROBLEM_KEY_EXPIRY < PROBLEM_SLOTS &&
                   PROBLEM_UNREADABLE - PROBLEM_NODE_DOWN <= PROBLEM_SLOTS,
               "the kinds of one group must have different slots");

/* The problems of the cluster, one node or one queue. A zeroed struct has no
 * problems. */
struct problems {
    uint8_t worst; /* An enum severity. */
    uint8_t severity[PROBLEM_KIND_COUNT];
    struct [[gnu::packed]] {
        uint64_t ms : 48;
    } since[PROBLEM_SLOTS]; /* Indexed by the kind modulo PROBLEM_SLOTS. */
};
_Static_assert(sizeof(struct problems) <= 224, "every idle queue has this struct");

/* Updates the cluster's problems in p from a sample. A continuing problem retains its
 * start. */
void problems_check_cluster(struct problems *p, const struct cluster_sample *f, uint64_t now_ms);

/* Updates a node's problems in p from a sample. A continuing problem retains its
 * start. now_ms is cluster time, and wall_ms is the result of sample_wall_ms(). */
void problems_check_node(struct problems *p,
                         const struct node_sample *f,
                         uint64_t now_ms,
                         uint64_t wall_ms);

/* Updates a queue's problems in p from a sample. A continuing problem retains its
 * start. */
void problems_check_queue(struct problems *p, const struct queue_sample *f, uint64_t now_ms);

/* Returns the alarm that a queue raises. A limit that was set for the queue or a tenant raises none. */
enum alarm problems_alarm(const struct queue_sample *f);

/* Returns the next time at which the problems of a queue can change although the queue does not, or
 * UINT64_MAX. */
uint64_t problems_next_check_ms(const struct queue_sample *f, uint64_t now_ms);

/* Counts the access keys that expire before wall_ms + PROBLEM_KEY_EXPIRY_MS, including those that
 * have expired in the last day. An older one would hide the next expiry behind a permanent alert.
 * Stores the one whose expiry is nearest to wall_ms in *ret_nearest, or NULL. */
uint32_t problems_count_expiring_keys(const struct state *s,
                                      uint64_t wall_ms,
                                      const struct record_access **ret_nearest);

/* Returns the number of failed logins in the current series of all nodes together. */
uint64_t problems_count_failed_logins(const struct cluster_sample *f);

/* Returns the index in f->health of the node's certificate whose expiry is more severe, or else
 * earlier. */
enum health problems_first_certificate(const struct node_sample *f, uint64_t wall_ms);

/* Returns true if one of the node's certificates expires soon (base/tls/validity.h). */
bool problems_certificate_expires(const struct node_sample *f, uint64_t wall_ms);

/* Returns true if the node's latest reload has refused one of its certificates. */
bool problems_has_refused_certificate(const struct node_sample *f);

/* Returns the static name of a problem kind, as used in JSON and metric labels. */
const char *problem_kind_name(enum problem_kind kind);

/* Returns the static name of a severity, as used in JSON and metric labels. */
const char *severity_name(enum severity severity);

#endif
