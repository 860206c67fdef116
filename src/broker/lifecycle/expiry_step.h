/* Runs the periodic step of each queue, which removes expired messages, dead letters and
 * deduplication ids, and deletes the queue if it is unused. Leader only. */
#ifndef HF_BROKER_EXPIRY_STEP_H
#define HF_BROKER_EXPIRY_STEP_H

#include "base/uuid.h"

#include <stdbool.h>

struct broker;
struct leader_queue;
struct uuid;

/* The state of one queue's periodic step. */
struct expiry_queue {
    uint64_t step_ms;    /* The time of a periodic expiry step, which fixes the later ones. */
    uint64_t skipped_ms; /* leader_queues.skipped_ms when the queue became idle. */
    /* The last message id that the scan for expired dead letters has examined. */
    struct uuid dead_seen;
    /* The last message id that the scan for expired TTLs has examined. */
    struct uuid ttl_seen;
};

/* Schedules the queue's first periodic expiry step. */
void expiry_schedule(struct broker *b, struct leader_queue *lq);
/* Postpones the steps of a queue that has become idle until something can expire. */
void expiry_suspend(struct broker *b, struct leader_queue *lq);
/* Resumes the periodic steps of a queue that has become active. */
void expiry_resume(struct broker *b, struct leader_queue *lq);
/* Returns true if the next step of an idle queue is early enough. For broker_check(). */
bool expiry_is_scheduled(const struct broker *b, const struct leader_queue *lq);

/* Removes a bounded amount of expired data and schedules the next step. */
void expiry_step(struct broker *b, struct leader_queue *lq);

/* Deletes the queue if it has been unused for delete-unused-secs. Returns true if it
 * did, in which case lq is freed. */
bool expiry_delete_unused(struct broker *b, struct leader_queue *lq);
/* Removes the deduplication ids of the messages with ids up to and including *last, at
 * most LIMIT_BULK_MESSAGES per call. Returns false if more may remain. */
bool expiry_forget(struct broker *b, struct leader_queue *lq, const struct uuid *last);

/* Expires the leases and messages that are due but whose timers have not fired yet.
 * Call it before a request reads messages. */
void expiry_catch_up(struct broker *b, struct leader_queue *lq);

#endif
