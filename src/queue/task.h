/* Stores tasks, which are redrives, moves, restores, promotions and replays that the cluster performs
 * in the background.
 *
 *   TASK_SET ──► running ──TASK_SET──► finished, cancelled or failed
 *                 │   ▲
 *                 └───┘ TASK_STEP: moves some messages and updates the count
 *
 * A step is a single record that lists its messages, so a message is never duplicated
 * or lost in a move. The state stores a task's selection rule but not the leader's scan
 * position. A moved message no longer matches the rule even if it returns, so a new
 * leader can restart the scan from the beginning. A replay has a cursor instead, and
 * its steps are FEED records (queue/topic/subscription.h).
 *
 * A queue has at most one running task of each kind, and retains at most TASKS_RETAINED
 * tasks in total. */
#ifndef HF_QUEUE_TASK_H
#define HF_QUEUE_TASK_H

#include "queue/state.h"

#define TASKS_RETAINED     10
/* The maximum number of messages that one TASK_STEP record moves. */
#define TASK_STEP_MESSAGES 1000
#define TASK_MOVE_BYTES    (UUID_SIZE + 8)
/* The order numbers that an ordered queue reserves for the restore that creates it. */
#define UNDO_ORDERS        (UINT64_C(1) << 40)

/* An immutable list of tasks. Each operation allocates a new list, and the undo log
 * retains the old list. A pointer to a task is therefore valid only until the next
 * operation on the queue's tasks. */
struct task_list {
    uint32_t count;
    struct queue_task all[]; /* Oldest first. */
};

/* Returns the queue's newest task if `age` is 0, the second newest if it is 1, and so
 * on. Returns NULL if there is no such task. */
const struct queue_task *task_by_age(const struct queue *q, uint32_t age);

/* Returns the task with this id, or NULL. */
const struct queue_task *task_by_id(const struct queue *q, const struct uuid *id);

/* Returns the running task of this kind, or NULL. */
const struct queue_task *task_running(const struct queue *q, enum task_kind kind);

static inline bool
task_is_replay(enum task_kind kind)
{
    return kind == TASK_REPLAY || kind == TASK_DRY_REPLAY;
}

/* Returns true if tasks of this kind use queue_task.cursor. The others use queue_task.max,
 * queue_task.text and queue_task.match. */
static inline bool
task_has_cursor(enum task_kind kind)
{
    return task_is_replay(kind) || kind == TASK_IMPORT;
}

/* Returns true for a redrive of the forwarded dead letters that wait in the task's own queue
 * (queue/message/origin.h). It returns those whose origin is its target, or all if the target is
 * the task's own queue. */
static inline bool
task_returns_forwarded(const struct queue_task *task)
{
    return task->kind == TASK_REDRIVE && task->target != 0;
}

/* Returns the kind that determines where the task finds its messages. */
static inline enum task_kind
task_scan_kind(const struct queue_task *task)
{
    return task_returns_forwarded(task) ? TASK_MOVE : task->kind;
}

/* Returns the queue from which a task of q moves waiting messages. This is the dead-letter
 * queue for a redrive if q has one, the current bin of a running restore if that still exists, and q
 * otherwise. A redrive also takes q's own dead letters. */
const struct queue *task_source(const struct state *s, const struct queue *q, enum task_kind kind);
/* Returns the first bin of a restore whose number is at least `number`, or NULL. */
const struct queue *
task_restore_bin(const struct state *s, const struct task_restore *restore, uint64_t number);
/* Returns the resident message that this id denotes in a step of a task of q, or NULL. */
struct message *task_message(const struct state *s,
                             const struct queue *q,
                             enum task_kind kind,
                             const struct uuid *id);
/* Returns true if a promotion with this scope applies to the delayed message m. */
bool promote_scope_includes(enum promote_scope scope, const struct message *m);
/* Returns true if m passes the task's filters, whether or not it can be moved. The caller must
 * check queue_task.match. */
bool task_selects(const struct queue_task *task, const struct message *m);
/* Returns true if the task selects m and can move it. */
bool task_matches(const struct queue_task *task, const struct message *m);
/* Returns the queue to which the task moves m, or NULL if that queue is unknown or was
 * deleted. */
struct queue *
task_destination(const struct state *s, const struct queue_task *task, const struct message *m);
/* Returns the order number for the next message that the task, which may be NULL, puts into `to`.
 * `uncounted` is the number of the earlier messages of its step. */
uint64_t task_next_order(const struct queue_task *task, const struct queue *to, uint32_t uncounted);
/* Returns the static name of a task kind for replies and the audit log. */
const char *task_kind_name(enum task_kind kind);

/* Returns the static name of a task state for replies and the audit log. */
const char *task_state_name(enum task_state state);

/* --- State operations --- */

/* Stores a copy of a task, replacing the task with the same id. If the task is new and
 * the queue already has TASKS_RETAINED tasks, evicts the oldest task that has ended, except
 * for the import that created the queue. */
void task_set(struct state *s, struct queue *q, const struct queue_task *task);
/* Applies a TASK_STEP record. The leader achieves the same result by calling
 * message_redrive() or message_promote(), and task_count(). */
void
task_step(struct state *s, struct queue *q, const struct record_task_step *step, uint64_t now_ms);

/* Stores a copy of the task with `moved` and `merged` added to its counts. Invalidates
 * pointers to the queue's tasks. */
void task_count(struct state *s,
                struct queue *q,
                const struct queue_task *task,
                uint32_t moved,
                uint32_t merged);

/* Advances the replay or restore of q that a FEED record names. */
void task_feed(struct state *s, struct queue *q, const struct record_feed *feed);

/* Replaces the queue's counts of the replays and redrives of one day. */
void task_set_daily(struct state *s, struct queue *q, const struct daily_tasks *counts);

/* --- Encoding, as defined in man/holdfast-files.5 --- */

/* Appends the daily counts in the encoding that records and snapshots share. */
void task_daily_encode(struct bytes *out, const struct daily_tasks *counts);

/* Decodes the daily counts. Sets r->bad if the input is malformed. */
void task_daily_decode(struct reader *r, struct daily_tasks *ret_counts);

/* Appends a task in the encoding that records and snapshots share. */
void task_encode(struct bytes *out, const struct queue_task *task);

/* Decodes a task. Sets r->bad if the input is malformed. */
void task_decode(struct reader *r, struct queue_task *ret_task);
/* Appends a message id and its new order number to `moves`, the list in a TASK_STEP
 * record. The list may have at most TASK_STEP_MESSAGES entries. */
void task_move_encode(struct bytes *moves, const struct uuid *id, uint64_t order);

/* Loads a task frame into q, the most recently loaded queue. Returns ST_CORRUPT if q is
 * NULL or the task is invalid or conflicts with the queue's other tasks. */
enum status snapshot_task_get(struct state *s, struct queue *q, struct reader *r) MUST_USE;

/* Mixes the queue's tasks into the hash h and returns the result. */
uint64_t digest_tasks(uint64_t h, const struct queue *q);

#endif
