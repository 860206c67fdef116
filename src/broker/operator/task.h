/* Runs tasks on the leader. A task is a long redrive, move, restore, promotion or replay of messages
 * (queue/task.h). Each running task has one runner, which holds its leader-only state.
 * The runner is created when the task starts or when this node becomes the leader. */
#ifndef HF_BROKER_TASK_H
#define HF_BROKER_TASK_H

#include "queue/task.h"
#include "rpc/error.h"

#define TASK_STALL_TIMEOUT_MS 300000 /* A task that is stalled for this long fails. */
/* The maximum number of dead letters that a redrive examines if it is limited to a
 * number of messages (task_spec.max). */
#define TASK_SCAN_MAX         50000

struct as_of;
struct broker;
struct leader_queue;
struct subscription;
struct task_runner;

/* The parameters of a task. If only kind is set, the task processes every message with
 * no rate limit. */
struct task_spec {
    enum task_kind kind;
    struct credential credential; /* Never a queue password. Its revocation cancels the task. */
    uint32_t rate;                /* The maximum number of messages per second. */
    /* For TASK_MOVE, the name of the target queue. If it is empty, each message returns
     * to the queue that it came from. For TASK_REDRIVE, see task_returns_forwarded(). */
    struct slice target;
    /* For a replay, the topic. It may be NULL if the queue has exactly one subscription. */
    const struct queue *topic;
    /* For TASK_RESTORE, the oldest bin, and the number of the last bin of the same source to empty. */
    const struct queue *bin;
    uint32_t orderer; /* See struct task_restore. */
    uint64_t last_bin;
    bool includes_dlq; /* See struct task_restore. The source must then be the task's queue. */
    bool goes_first; /* See struct task_restore. Only for the command that has created the queue. */
    struct slice key; /* A message key filter of at most LIMIT_KEY_BYTES. */
    /* For TASK_REDRIVE, a bit mask of enum dead_reason. 0 matches any reason. */
    uint8_t reasons;
    enum promote_scope scope;
    uint64_t before_ms; /* The end of the time range, or 0 for now. */
    uint64_t from_ms;   /* Replays: the earliest acceptance time. */
    /* The maximum number of messages to redrive or move, oldest first, or 0 for all. For a redrive,
     * it must not exceed TASK_STEP_MESSAGES. Such a redrive runs to completion within
     * broker_start_task(), unless it must wait for the disk or `match` needs several steps. */
    uint32_t max;
    /* If not NULL, the task redrives only this dead letter, which must be resident.
     * Used only if `max` is set. */
    struct message *only;
    /* If not NULL, selects only messages whose last failure reason from a consumer
     * equals this text. */
    const struct slice *text;
    struct message_match match; /* Not for a replay. */
    /* If not NULL, the task takes only the messages that it includes. The stored task has only its
     * time, so that is all that the next leader checks. Not for a replay. */
    const struct as_of *as_of;
    /* If set, the task does not start if the queue that it fills has a message-ttl-ms that deletes.
     * A redrive or move also fails before any other message that could expire (trim_may_expire()). */
    bool forbids_expiry;
};

/* The next two functions are for the leader only. They return 0, or an error code
 * (rpc/error.h) without changing anything. A reply must wait for broker_barrier(). */

/* Starts a task, which becomes the queue's newest task. The errors are:
 * - FAILURE_NO_TARGET, FAILURE_TASK_RUNNING or FAILURE_NO_DISK_SPACE.
 * - FAILURE_MAY_EXPIRE for task_spec.forbids_expiry.
 * - FAILURE_QUOTA_ADMIN_OPS if the tenant of the task's credential has too many admin operations.
 * - FAILURE_PAUSED or FAILURE_DAY_LIMIT for a replay, a dedicated queue or a dedicated
 *   queue's dead-letter queue.
 * - FAILURE_NO_SUBSCRIPTION for a replay if the queue has no such subscription.
 * - FAILURE_RANGE for a replay whose range is empty or starts before the topic's
 *   since_ms. A start before the topic's creation is allowed while the archive is
 *   complete. */
enum failure
broker_start_task(struct broker *b, const struct queue *q, const struct task_spec *spec) MUST_USE;
/* Reads the first paged-out dead letters of q into the scan cache. A redrive that sets
 * task_spec.max can then move them within broker_start_task(), without waiting for the
 * disk. Returns ST_AGAIN until the read is complete, and has the other errors of
 * scan_range(). With is_forwarded, reads the waiting messages of q instead. */
enum status
broker_prepare_redrive(struct broker *b, const struct queue *q, bool is_forwarded) MUST_USE;
/* Cancels a running task. Messages that were already moved are not moved back. Returns
 * FAILURE_NO_TASK if no such task is running, or if the task is an import, which only deleting its
 * queue cancels. */
enum failure
broker_cancel_task(struct broker *b, const struct queue *q, const struct uuid *id) MUST_USE;

/* Ends the delay of the resident message m, and its wait for a withdrawn job. Its queue must not be
 * frozen. Returns ST_EXISTS if m
 * has neither, or ST_RANGE or ST_DENIED as broker_bulk() does. This starts no task, so it neither
 * conflicts with a running task nor evicts an ended one. Leader only. A reply must wait for
 * broker_barrier(). */
enum status broker_promote(struct broker *b, struct message *m);

/* If `task` is running and has made no progress for at least a second,
 * returns a static text that names what it waits for. Returns NULL otherwise, or if the
 * cause is unknown. */
const char *
broker_task_waits_for(const struct broker *b, const struct queue *q, const struct queue_task *task);

/* --- Private to src/broker --- */

/* Creates runners for the queue's running tasks at the start of a leader epoch. */
void task_runners_queue_init(struct broker *b, struct leader_queue *lq);

/* Stores and runs a replay that an import has brought. The queue must have no running replay. */
void task_resume_replay(struct broker *b, const struct queue *q, const struct queue_task *task);

/* Returns 0 if the limits of q allow another replay today, and otherwise an error code. */
enum failure task_admit_replay(const struct broker *b, const struct queue *q) MUST_USE;

/* Counts a replay that is not a task towards max-replays-per-day. */
void task_count_replay(struct broker *b, const struct queue *q);

/* Cancels all running tasks of the queue. */
void task_runners_cancel(struct broker *b, struct leader_queue *lq);

/* Cancels the running replays of a subscription. */
void task_runners_cancel_replays(struct broker *b, const struct subscription *sub);

/* Frees the queue's runners without ending their tasks. */
void task_runners_queue_fini(struct broker *b, struct leader_queue *lq);
/* Runs the next step of a task when its timer fires. Frees the runner if the task
 * ends. */
void task_runner_step(struct broker *b, struct task_runner *task_runner);

#endif
