/* Stores schedules in the replicated state. A schedule publishes a message to its queue or topic at
 * each occurrence of a cron expression or an interval. broker/jobs/schedules.h runs them.
 *
 * A schedule belongs to its queue, in which its name is unique, and is freed with that queue. Its
 * memory is charged to ACCOUNT_METADATA of its owner, or of the queue's tenant if it has none. The
 * records contain all times, so applying them needs no time zone. Core thread only. */
#ifndef HF_QUEUE_SCHEDULE_H
#define HF_QUEUE_SCHEDULE_H

#include "queue/state.h"

#define SCHEDULE_NAME_MAX_BYTES       120
#define SCHEDULE_BODY_MAX_BYTES       65536
#define SCHEDULE_ATTRIBUTES_MAX_BYTES 16384
#define SCHEDULE_NEVER_MS             (RECORD_TIME_LIMIT - 1)

/* Each record replaces the struct, so a pointer is valid only until the schedule's next record. */
struct schedule {
    struct tree_node in_names;   /* The node in state->schedules. */
    struct tree_node in_numbers; /* The node in schedule_set.by_number. */
    struct tree_node in_wakes;   /* The node in schedule_set.by_wake. */
    struct list_node in_failing;
    struct queue *queue;
    uint64_t number; /* Orders the schedules of a queue by their creation. It is above 0. */
    /* The cluster time at which the leader next looks at the schedule. This is next_ms, unless the
     * schedule is paused or waits for a retry, or cluster time has an offset. Not replicated. */
    uint64_t wake_ms;
    /* The segment in which this node last found the message last_id or a copy of it, or 0, and the
     * message's number there. No other message ever gets that place (invariant P4 in
     * queue/backlog/backlog.h), even after a rollback. Not replicated. */
    uint64_t found_segment;
    uint32_t found_number;
    uint32_t snapshot_generation;
    /* The number of the queue whose backlog is being searched for last_id, or 0. Not replicated. */
    uint64_t searching_queue;
    struct blob *encoded; /* The fields of the last SCHEDULE_SET, from which `fields` borrows. */
    struct schedule_fields fields;
};

/* The schedules of one queue. It exists only while there is one. */
struct schedule_set {
    struct tree_node in_state; /* The node in state->schedule_sets, unless the queue is deleted. */
    struct queue *queue;
    struct tree by_number;
    struct tree by_wake;
    struct list failing; /* The schedules that have a failure and are not paused. */
    /* Leader only. The number from which schedules_recheck() has yet to check, or 0. */
    uint64_t unchecked_from;
};

/* Returns the schedule of q with this name, or NULL. */
struct schedule *schedule_find(const struct queue *q, struct slice name);

/* Returns the schedule with this name in the first queue whose number is above after_queue, or
 * NULL. Ignores deleted queues. */
struct schedule *schedule_named(const struct state *s, struct slice name, uint64_t after_queue);

/* Returns the first schedule of q whose number is above `number`, or NULL. */
struct schedule *schedule_after(const struct queue *q, uint64_t number);

/* Returns the schedule of q with the lowest wake_ms, or NULL. */
struct schedule *schedule_first_to_wake(const struct queue *q);

/* Returns one of the failing schedules of q, or NULL. */
const struct schedule *schedule_first_failing(const struct queue *q);

/* Changes wake_ms until the schedule's next record. */
void schedule_set_wake(struct schedule *x, uint64_t wake_ms);

/* Returns the memory that is charged for a schedule with these fields. */
uint64_t schedule_cost_bytes(const struct schedule_fields *f);

/* Returns true if the name has 1 to SCHEDULE_NAME_MAX_BYTES letters, digits, hyphens, underscores
 * or periods. */
bool schedule_name_is_valid(struct slice name);

/* Returns true if the fields that a record of this type has are within their limits. Does not parse
 * the cron expression. */
bool schedule_is_valid(enum record_type type, const struct schedule_fields *f);

/* --- Internal to src/queue --- */

/* Initializes the state's empty indexes of schedules. */
void schedules_init(struct state *s);

/* Updates state->schedule_sets after q was added to or removed from the state. */
void schedules_index_queue(struct queue *q);

/* Frees the schedules of q. */
void schedules_fini(struct queue *q);

/* Returns the account that is charged for the schedule. */
uint64_t schedule_account(const struct schedule *x);

/* Applies one of the three records. If an operator has skipped the record that created the
 * schedule, SCHEDULE_PROGRESS and SCHEDULE_DELETE have no effect. */
void schedule_apply(struct state *s, struct queue *q, const struct record *record);

/* Reverses a record that has replaced `old` with `now`, and frees `now`. Either may be NULL. */
void schedule_undo(struct schedule *old, struct schedule *now);

/* Frees a schedule that is not in the state. x may be NULL. */
void schedule_free(struct schedule *x);

/* Appends the fields that a record of this type has. */
void schedule_encode(struct bytes *out, enum record_type type, const struct schedule_fields *f);

/* Decodes the output of schedule_encode() without validating it. The result borrows from r. */
void schedule_decode(struct reader *r, enum record_type type, struct schedule_fields *ret_fields);

/* Appends the contents of a SNAPSHOT_SCHEDULE frame. */
void snapshot_schedule_put(struct bytes *out, const struct schedule *x);

/* Loads the rest of such a frame into q, which may be NULL, and adds the schedule to *digest.
 * Returns ST_CORRUPT if the frame is invalid. */
enum status snapshot_schedule_get(struct queue *q, struct reader *r, uint64_t *digest) MUST_USE;

/* Returns the digest of a schedule. */
uint64_t digest_schedule(const struct schedule *x);

#endif
