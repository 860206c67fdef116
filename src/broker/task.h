/* Runners: the leader's work on runs (queue/task.h). Each running run has one runner, from
 * the run's start or the beginning of the term. */
#ifndef HF_BROKER_TASK_H
#define HF_BROKER_TASK_H

#include "queue/task.h"

#define TASK_STALL_TIMEOUT_MS 300000 /* a run that finds no room for so long fails */
#define TASK_SCAN_MAX         50000  /* dead letters that a run of one step looks at */

struct broker;
struct leader_queue;
struct task_runner;

/* What is asked for. All zero but the kind: every message, as fast as it goes. */
struct task_spec {
    enum task_kind kind;
    uint32_t rate;       /* messages a second at most */
    struct slice target; /* TASK_MOVE: a queue; empty: each to where it died */
    struct slice key;    /* only those of this key; at most LIMIT_KEY_BYTES */
    uint8_t reasons;     /* TASK_REDRIVE: as in struct record_bulk */
    uint64_t before_ms;  /* the same; replays: accepted before, 0: up to now */
    uint64_t from_ms;    /* replays: accepted then or later */
    /* TASK_REDRIVE: only so many of the oldest, TASK_STEP_MESSAGES at most; the run has
     * ended when broker_start_task() returns. 0: all. */
    uint32_t max;
    struct message *only;     /* with most: this dead letter and no other; or NULL */
    const struct slice *text; /* with most: as in struct bulk. No record keeps it */
};

/* Both are for a broker that leads, and give 0 or a failure (rpc/error.h), after
 * which nothing has changed. What they did rests on broker_barrier(). */

/* The new run is the queue's newest. FAILURE_NO_TARGET, FAILURE_TASK_RUNNING,
 * FAILURE_NO_DISK_SPACE. Of a subscription and its NAME.dlq: FAILURE_PAUSED, FAILURE_DAY_LIMIT.
 * Replays: FAILURE_NO_SUBSCRIPTION, FAILURE_RANGE (the topic's since_ms says what there
 * is; a time before the topic was made is fine while its archive has lost nothing). */
unsigned broker_start_task(struct broker *b,
                           const struct queue *q,
                           const struct task_spec *spec) MUST_USE;
/* What was moved stays moved. FAILURE_NO_TASK. */
unsigned broker_cancel_task(struct broker *b,
                            const struct queue *q,
                            const struct uuid *id) MUST_USE;

/* What a replay waits for that has not got on for a second, in words for people; static.
 * NULL for every other run. */
const char *broker_task_waits_for(const struct broker *b,
                                  const struct queue *q,
                                  const struct queue_task *task);

/* --- For src/broker --- */

void task_runners_begin(struct broker *b, struct leader_queue *lq);
void task_runners_cancel(struct broker *b, struct leader_queue *lq);
void task_runners_drop(struct broker *b, struct leader_queue *lq);
/* Its timer has fired. */
void task_runner_step(struct broker *b, struct task_runner *task_runner);

#endif
