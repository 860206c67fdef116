/* Runs: long work on the messages of a queue, which the cluster does by itself.
 *
 *   RUN_SET ──► running ──RUN_SET──► finished, cancelled or failed
 *                │   ▲
 *                └───┘ RUN_STEP: some messages move, and the count with them
 *
 * A step is one record and names its messages, so none is ever in both places or in
 * neither. The state says what a run is about and not how far the leader has looked: a
 * message that was moved is no longer part of the run, even when it comes back, so the
 * next leader looks from the beginning. A replay has a cursor instead, and its steps are
 * FEED records (queue/subscription.h).
 *
 * A queue has one running run of each kind at most, and keeps TASKS_RETAINED in all. */
#ifndef HF_QUEUE_TASK_H
#define HF_QUEUE_TASK_H

#include "queue/state.h"

#define TASKS_RETAINED     10
#define TASK_STEP_MESSAGES 1000 /* of one record at most */
#define TASK_MOVE_BYTES    (UUID_SIZE + 8)

/* Never changed: a verb makes a new list, and the journal keeps the old one. So a pointer
 * to a run is good until the next verb on its queue's runs. */
struct task_list {
    uint32_t count;
    struct queue_task all[]; /* the oldest first */
};

/* Look-ups; NULL when there is none. age: 0 is the newest. */
const struct queue_task *task_by_age(const struct queue *q, uint32_t age);
const struct queue_task *task_by_id(const struct queue *q, const struct uuid *id);
const struct queue_task *task_running(const struct queue *q, enum task_kind kind);

static inline bool
task_is_replay(enum task_kind kind)
{
    return kind == TASK_REPLAY || kind == TASK_DRY_REPLAY;
}

/* The queue whose messages a redrive or move of q takes: q, or its NAME.dlq. */
const struct queue *
task_source(const struct state *s, const struct queue *q, enum task_kind kind);
/* Whether m, which is there, is part of the run. */
bool task_matches(const struct queue_task *task, const struct message *m);
/* Where the run moves m; NULL: that queue is not known or not there. */
struct queue *task_destination(const struct state *s,
                               const struct queue_task *task,
                               const struct message *m);
/* As answers and the audit log say them. Static. */
const char *task_kind_name(enum task_kind kind);
const char *task_state_name(enum task_state state);

/* --- Verbs --- */

/* A new run, for which the oldest one that has ended may go; or other fields for the run
 * of that id. */
void task_set(struct state *s, struct queue *q, const struct queue_task *task);
/* Applies a step. The leader does the same with message_redrive() and task_count(). */
void task_step(struct state *s,
               struct queue *q,
               const struct record_task_step *step,
               uint64_t now_ms);
void task_count(struct state *s,
                struct queue *q,
                const struct queue_task *task,
                uint32_t moved);

/* --- Bytes: man/holdfast-files.5. A decoder sets the reader bad. --- */

void task_encode(struct bytes *out, const struct queue_task *task);
void task_decode(struct reader *r, struct queue_task *ret_task);
/* One more of a step's moves. */
void task_move_encode(struct bytes *moves, const struct uuid *id, uint64_t order);
/* The next run of q, which may be NULL. */
enum status
snapshot_task_get(struct state *s, struct queue *q, struct reader *r) MUST_USE;
uint64_t digest_tasks(uint64_t h, const struct queue *q);

#endif
