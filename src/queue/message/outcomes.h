/* Records how the messages of each queue have finished (decision "outcomes").
 *
 * Every node adds an outcome when it applies the change that removes, moves or dead-letters a
 * message, so outcomes need no log record of their own. A queue keeps them in a list of chunks,
 * oldest first. When the node exceeds its budget, the queue that has the most loses its oldest
 * chunk. If every queue has only one, the oldest chunk of the node is evicted. If the shares have
 * become small, old chunks and those of a tenant that has most of the budget are preferred.
 *
 * Nodes can have different budgets, and only the leader sees durability-0 messages. Outcomes are
 * therefore not part of the digest, and no decision may depend on them. Snapshots and the import
 * stream carry them as encoded chunks (man/holdfast-files.5). This module does no I/O. */
#ifndef HF_QUEUE_OUTCOMES_H
#define HF_QUEUE_OUTCOMES_H

#include "encoding/publisher_id.h"
#include "queue/state.h"

#define OUTCOMES_NODE_MAX_BYTES  (32u << 20)
/* The limit for one queue, which also bounds the work of a search. */
#define OUTCOMES_QUEUE_MAX_BYTES (4u << 20)
#define OUTCOMES_NO_DURATION     UINT32_MAX

/* Records and outcomes distinguish these removals, which ledgers count as REMOVED_DELETED. */
#define REMOVED_CANCELLED ((enum removal_reason)REMOVAL_REASONS)
#define REMOVED_REPLACED  ((enum removal_reason)(REMOVAL_REASONS + 1))
#define OUTCOME_REMOVALS  (REMOVAL_REASONS + 2)
/* In PURGE and SEGMENT_DROP records, this is a REMOVED_DELETED whose messages enter the trash. */
#define REMOVED_PURGED    ((enum removal_reason)OUTCOME_REMOVALS)

struct outcome_chunk;

/* Each text has at most LIMIT_REASON_BYTES of UTF-8. */
enum outcome_text {
    OUTCOME_TEXT_CONSUMER,     /* The consumer that had the message when it finished. */
    OUTCOME_TEXT_ERROR,        /* The reason for the last failed delivery. */
    OUTCOME_TEXT_PUBLISHER_ID, /* See outcome_publisher_id(). */
    OUTCOME_TEXTS
};

struct message_outcome {
    struct uuid id;
    uint64_t at_ms;
    /* The time since the last delivery, or OUTCOMES_NO_DURATION if no delivery ended. */
    uint32_t duration_ms;
    uint32_t attempts;
    uint8_t removal;     /* An enum removal_reason, unless dead_reason is set. */
    uint8_t dead_reason; /* An enum dead_reason if the message was dead-lettered, otherwise 0. */
    bool is_volatile;    /* True if the message had durability 0. */
    bool has_job_id;     /* True if the publisher's id is a job id that the message still owned. */
    /* Each is empty if it is unknown, and is borrowed until the state changes. */
    struct slice texts[OUTCOME_TEXTS];
};

/* A position in the outcomes of a queue, which is valid until the state changes. To begin a walk,
 * set only `queue`. */
struct outcome_walk {
    const struct queue *queue;
    const struct outcome_chunk *chunk;
    uint32_t left;
};

/* Selects the outcomes that have either id. */
struct outcome_query {
    const struct uuid *id;     /* May be NULL. */
    struct slice publisher_id; /* From publisher_id_text(), and not empty. */
};

/* Returns the reason under which a ledger counts a removal. */
static inline uint8_t
outcome_ledger_reason(uint8_t removal)
{
    return removal < REMOVAL_REASONS ? removal : REMOVED_DELETED;
}

/* Gets the next outcome, starting with the newest. Returns false at the end. Charges its work. */
bool outcomes_next(struct outcome_walk *walk, struct message_outcome *ret_outcome) MUST_USE;

/* Works like outcomes_next() for the outcomes that match. */
bool outcomes_next_match(struct outcome_walk *walk,
                         const struct outcome_query *query,
                         struct message_outcome *ret_outcome) MUST_USE;

/* Gets the newest outcome of a message. Returns false if there is none. Charges its work. */
bool outcomes_find(const struct queue *q,
                   const struct uuid *id,
                   struct message_outcome *ret_outcome) MUST_USE;

/* Works like outcomes_find() for the last owner of a job id, which is in its stored form. */
bool outcomes_find_job(const struct queue *q,
                       struct slice job_id,
                       struct message_outcome *ret_outcome) MUST_USE;

/* Returns the time after which no outcome of q has been evicted. */
uint64_t outcomes_horizon_ms(const struct queue *q);

/* Returns the id by which the publisher knows m, or an empty slice. That is the job id, or else the
 * result of publisher_id_choose(). It is borrowed from m or `buffer`. */
struct slice outcome_publisher_id(const struct message *m, uint8_t buffer[PUBLISHER_ID_BYTES]);

/* Returns "dead" or the static name of the removal reason. */
const char *outcome_name(const struct message_outcome *outcome);

/* Derives the budget for outcomes from the node's budget for messages, which is 0 if there is no
 * limit. Evicts what exceeds it. */
void outcomes_set_budget(struct state *s, uint64_t messages_bytes);

/* Sets a text of the newest outcome of q, if the current log entry has added that outcome for the
 * message `id`. Otherwise returns false. This is a state operation (queue/ops.h). */
bool
outcomes_amend(struct queue *q, const struct uuid *id, enum outcome_text which, struct slice text);

/* Appends the encoding of the next chunk to out, starting with the oldest. Returns false at the
 * end. */
bool outcomes_export_next(struct outcome_walk *walk, struct bytes *out) MUST_USE;

/* Returns true if `encoded` is a valid encoding of a chunk. */
bool outcomes_are_valid(struct slice encoded);

/* --- Internal to src/queue --- */

/* Adds the outcome of m, which must still be in its last state. */
void outcomes_add(struct state *s, const struct message *m, uint8_t removal, uint8_t dead_reason);

/* Adds the outcome of a message that is removed while it is paged out. job_id may be empty. This is
 * a state operation, and the caller must have called snapshot_touch_queue(). */
void outcomes_add_paged(struct queue *q,
                        const struct uuid *id,
                        enum removal_reason removal,
                        uint32_t attempts,
                        struct slice job_id);

/* Hides the existing outcomes for a job id from outcomes_find_job(), because a later job with that
 * id has left without an outcome. This is a state operation. */
void outcomes_hide_job(struct queue *q, const uint8_t *hash);

/* Notes that the publisher's id and the error must be erased from the outcomes that m has in any queue,
 * including the one that its removal is about to add. A rollback does not revert this. */
void outcomes_note_erasure(struct state *s, const struct message *m);

/* Performs the noted erasures. That takes a pass over all outcomes, so it waits until a snapshot begins
 * or many are noted. */
void outcomes_erase_noted(struct state *s);

/* Reverts the last outcomes_add() for a durable message of q. */
void outcomes_undo_add(struct queue *q);

/* Appends a valid encoded chunk to the outcomes of q. This is a state operation. */
void outcomes_import(struct queue *q, struct slice encoded);

/* Reverts an outcomes_import() that has added `count` outcomes. */
void outcomes_undo_import(struct queue *q, uint32_t count);

/* Selects the current outcomes of q for the snapshot in progress. */
void outcomes_snapshot_begin(struct queue *q);

/* Works like outcomes_export_next() for the selected outcomes. */
bool outcomes_snapshot_next(struct queue *q, struct bytes *out) MUST_USE;

/* Frees the outcomes of q. */
void outcomes_free(struct queue *q);

#endif
