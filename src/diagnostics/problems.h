/* Problems: the rules that say what is wrong with the cluster, a node or a queue. The
 * console, holdfastctl and the metrics all have them from here, so they agree.
 * holdfast-diagnostics(7) lists them; diagnostics/problem_text.h has their words. */
#ifndef HF_DIAGNOSTICS_PROBLEMS_H
#define HF_DIAGNOSTICS_PROBLEMS_H

#include "diagnostics/sample.h"

#define PROBLEM_CERTIFICATE_DAYS 14
#define PROBLEM_SKEW_MS          2000

/* Of two with the same severity, the earlier one is shown first. */
/* clang-format off */
#define PROBLEM_KINDS(X) \
    X(PROBLEM_NO_LEADER, "no-leader") \
    X(PROBLEM_NO_DISK_SPACE, "no-room") \
    X(PROBLEM_TIME_SKEW, "time-skew") \
    X(PROBLEM_NODE_DOWN, "node-down") \
    X(PROBLEM_NODE_BEHIND, "node-behind") \
    X(PROBLEM_DISK_FULL, "disk-full") \
    X(PROBLEM_DISK_LOW, "disk-low") \
    X(PROBLEM_DISK_SLOW, "disk-slow") \
    X(PROBLEM_CLOCK_SKEW, "clock-skew") \
    X(PROBLEM_MEMORY, "memory") \
    X(PROBLEM_CERTIFICATE, "certificate") \
    X(PROBLEM_ARCHIVE, "archive") \
    X(PROBLEM_NEARLY_FULL, "nearly-full") \
    X(PROBLEM_MISSED, "missed") \
    X(PROBLEM_DEAD_LETTERS, "dead-letters") \
    X(PROBLEM_NO_CONSUMER, "no-consumer") \
    X(PROBLEM_GROWING, "growing") \
    X(PROBLEM_BACKLOG, "backlog") \
    X(PROBLEM_STUCK_CONSUMER, "stuck-holder") \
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

enum severity {
    SEVERITY_NONE,
    SEVERITY_WARN,  /* worth a look */
    SEVERITY_WRONG, /* somebody should act now */
    SEVERITY_COUNT
};

/* Those of the cluster, of one node or of one queue. All zero: none. */
struct problems {
    enum severity worst;
    uint8_t severity[PROBLEM_KIND_COUNT];
    uint64_t since_ms[PROBLEM_KIND_COUNT];
};

/* Each brings p up to date. A problem that goes on keeps its since_ms. */
void problems_check_cluster(struct problems *p,
                            const struct cluster_sample *f,
                            uint64_t now_ms);
void
problems_check_node(struct problems *p, const struct node_sample *f, uint64_t now_ms);
void
problems_check_queue(struct problems *p, const struct queue_sample *f, uint64_t now_ms);

/* Which of a node's two certificates expires first. */
enum health problems_first_certificate(const struct node_sample *f);
const char *problem_kind_name(enum problem_kind kind);
const char *severity_name(enum severity severity);

#endif
