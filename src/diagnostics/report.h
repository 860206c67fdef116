/* Formats the health monitor's data as JSON, restricted to the caller's permissions.
 *
 * Each function that writes JSON adds members to an object that the caller has opened.
 * holdfast-diagnostics(7) documents the members. */
#ifndef HF_DIAGNOSTICS_REPORT_H
#define HF_DIAGNOSTICS_REPORT_H

#include "base/text/virtual_host.h"
#include "diagnostics/depths.h"
#include "diagnostics/monitor.h"
#include "diagnostics/ranking.h"
#include "diagnostics/subscriptions.h"

/* The counts and rates of one or more queues. */
struct report_sum {
    uint64_t queues;
    uint64_t waiting;
    uint64_t in_flight;
    uint64_t delayed;
    uint64_t retrying;
    uint64_t dead;
    bool has_rates;
    double in;
    double out;
};

#define REPORT_HOSTS_MAX 100

/* The most severe problems, and what is needed so that frequent kinds do not hide the others. */
struct problem_ranking {
    struct ranking all;
    struct ranked worst[PROBLEM_KIND_COUNT]; /* Its score is 0 if there is no such problem. */
    uint64_t queues[PROBLEM_KIND_COUNT];     /* The number of queues that have each kind. */
};

/* The result of a pass over all queues that the caller may see. It contains no pointers, so the
 * pass can take several iterations. A zeroed struct has not started. */
struct survey {
    uint64_t next_queue;
    struct problem_ranking problems;
    struct ranking growing; /* By the bytes per minute of their files. */
    struct ranking tasks;   /* By the time at which a task last ran. */
    /* The first virtual hosts in the order of their names, without the default host. */
    char hosts[REPORT_HOSTS_MAX][VIRTUAL_HOST_BYTES + 1];
    uint32_t host_count;
    /* The other fields cover only the queues whose names match. */
    struct ranking worst;
    struct ranking busiest;
    struct report_sum total;
    uint64_t temporary; /* The number of temporary queues in the total. */
};

struct report {
    struct json_writer w;
    const struct monitor *monitor;
    struct survey *survey; /* Must be complete for reports on all queues. */
    const struct state *state;
    const struct broker *broker;
    uint64_t now_ms;
    bool can_see_nodes;
    const struct slice *only_host; /* Unless it is NULL, only the names of this host match. */
    /* sees_cb returns true if the caller may see a queue. reads_cb returns true if the
     * caller may read its messages. */
    bool (*can_see_cb)(const void *ctx, const struct queue *q);
    bool (*can_read_cb)(const void *ctx, const struct queue *q);
    /* Returns true if the caller may see a subscription. */
    bool (*can_see_subscription_cb)(const void *ctx, const struct subscription *sub);
    const void *ctx;
};

/* Advances r->survey until the current turn of the work budget ends, and returns true if it is
 * complete. A name matches if it contains the string `match`. No name matches NULL. */
bool report_survey(struct report *r, const char *match);

/* Returns the queue with this number, or NULL if it was deleted or the caller may not see it. */
const struct queue *report_visible_queue(const struct report *r, uint64_t number);

/* Writes up to RANKING_MAX problems, most severe first, and their total count. If the
 * parameter `only` is not NULL, writes just the problems of that queue. Otherwise also writes
 * the worst problem of each omitted kind, and the number of queues with each kind. If `text` is
 * not NULL, also appends the problems to it as text for a terminal. */
void report_problems(struct report *r, const struct queue *only, struct bytes *text);

/* Writes the role, lag and disk status of each node. Writes nothing if r->can_see_nodes is
 * false. */
void report_nodes(struct report *r);

struct forwarded_holder;

/* Writes the result of forwarded_tally_count() to a queue's row, unless it is exactly 0. */
void report_forwarded(struct json_writer *w, const struct forwarded_holder *sum);

#define REPORT_BUSIEST_MAX 8

/* Writes up to RANKING_MAX matching queues of the survey, starting with
 * the least healthy. Also writes the totals of all matching queues, and the totals of
 * the matching queues that are not listed. "busiest" has the REPORT_BUSIEST_MAX matching queues
 * with the most traffic. A temporary queue without a problem or dead letter comes last in the first
 * list, and is not among the busiest. */
void report_queues(struct report *r);

/* Writes where the queue's messages are stored: their size in memory and on disk, and the
 * number of paged-out messages and of segments. */
void report_storage(struct json_writer *w, const struct queue *q);

/* Writes the details of one queue: counts, rates, problems, subscriptions and consumers.
 * Includes
 * message keys and dead-letter reasons if the caller may read messages. Call it only on
 * the leader. */
void report_queue(struct report *r, const struct queue *q);

/* Writes the details of one topic: its rate, hourly message counts and subscriptions.
 * Call it only on the leader. */
void report_topic(struct report *r, const struct queue *q);

/* Writes the member "ledger" with the counts of the messages that entered and left the queue. */
void report_ledger(struct json_writer *w, const struct queue *q);

/* Writes the member "backup", with the age of the last good backup at the cluster time now_ms. */
void report_backup(struct json_writer *w, const struct backup_status *status, uint64_t now_ms);

#endif
