/* Formats the health monitor's data as JSON, restricted to the caller's permissions.
 *
 * Each function that writes JSON adds members to an object that the caller has opened.
 * holdfast-diagnostics(7) documents the members. */
#ifndef HF_DIAGNOSTICS_REPORT_H
#define HF_DIAGNOSTICS_REPORT_H

#include "diagnostics/depths.h"
#include "diagnostics/monitor.h"
#include "diagnostics/subscriptions.h"

struct report {
    struct json_writer w;
    const struct monitor *monitor;
    const struct depths *depths;
    const struct state *state;
    const struct broker *broker;
    uint64_t now_ms;
    bool can_see_nodes;
    /* sees_cb returns true if the caller may see a queue. reads_cb returns true if the
     * caller may read its messages. */
    bool (*can_see_cb)(const void *ctx, const struct queue *q);
    bool (*can_read_cb)(const void *ctx, const struct queue *q);
    /* Returns true if the caller may see a subscription. */
    bool (*can_see_subscription_cb)(const void *ctx, const struct subscription *sub);
    const void *ctx;
};

/* Returns the queue of sq, or NULL if it was deleted or the caller may not see it. */
const struct queue *report_visible_queue(const struct report *r, const struct monitored_queue *sq);

/* Writes up to RANKING_MAX problems, most severe first, and their total count. If the
 * parameter `only` is not NULL, writes just the problems of that queue. If `text` is
 * not NULL, also appends the problems to it as text for a terminal. */
void report_problems(struct report *r, const struct queue *only, struct bytes *text);

/* Writes the role, lag and disk status of each node. Writes nothing if r->can_see_nodes is
 * false. */
void report_nodes(struct report *r);

#define REPORT_BUSIEST_MAX 8

/* Writes up to RANKING_MAX queues whose names contain the string `match`, starting with
 * the least healthy. Also writes the totals of all matching queues, and the totals of
 * the matching queues that are not listed. "busiest" has the REPORT_BUSIEST_MAX matching queues
 * with the most traffic. */
void report_queues(struct report *r, const char *match);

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

#endif
