/* Report: a survey as JSON, as far as one caller may see it. holdfast-diagnostics(7) has the
 * members. Each function adds some to an object that has been begun. */
#ifndef HF_DIAGNOSTICS_REPORT_H
#define HF_DIAGNOSTICS_REPORT_H

#include "diagnostics/monitor.h"

struct report {
    struct json_writer w;
    const struct monitor *monitor;
    const struct state *state;
    const struct broker *broker;
    uint64_t now_ms;
    bool sees_nodes;
    /* Whether the caller may know of a queue, and whether it may read its messages. */
    bool (*sees_cb)(const void *ctx, const struct queue *q);
    bool (*reads_cb)(const void *ctx, const struct queue *q);
    const void *ctx;
};

/* The queue of sq, if it is still there and the caller may see it; else NULL. */
const struct queue *report_seen(const struct report *r,
                                const struct monitored_queue *sq);

/* The worst problems. only: those of this queue; NULL: all. text: gets the same for a
 * terminal; or NULL. */
void report_problems(struct report *r, const struct queue *only, struct bytes *text);
void report_nodes(struct report *r);
/* The worst of the queues whose names contain match, and the sums. */
void report_queues(struct report *r, const char *match);

/* One in detail, for a broker that leads. */
void report_queue(struct report *r, const struct queue *q);
void report_topic(struct report *r, const struct queue *q);

#endif
