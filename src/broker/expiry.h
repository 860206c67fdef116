/* Removes expired messages, dead letters, deduplication ids and unused queues. Leader
 * only. */
#ifndef HF_BROKER_EXPIRY_H
#define HF_BROKER_EXPIRY_H

#include <stdbool.h>

struct broker;
struct message;
struct leader_queue;
struct uuid;

/* Schedules the queue's first periodic expiry step. */
void expiry_schedule(struct broker *b, struct leader_queue *lq);

/* Removes a bounded amount of expired data and schedules the next step. */
void expiry_step(struct broker *b, struct leader_queue *lq);
/* Returns true if the oldest message is past the retention period and awaits bulk
 * removal. The queue delivers nothing while that is the case. */
bool expiry_is_due(const struct broker *b, const struct leader_queue *lq);
/* Schedules the next expiry step immediately. That step also dispatches the waiting
 * messages. */
void expiry_hurry(struct broker *b, struct leader_queue *lq);
/* Removes a message for which message_is_expired() is true, and schedules a
 * dispatch. */
void expiry_remove(struct broker *b, struct leader_queue *lq, struct message *m);
/* Works like waiting_ready_in_batch(), but removes the expired messages that it finds.
 * Also returns NULL if it reaches TICK_EXPIRED_MAX, in which case another dispatch is
 * scheduled. */
struct message *expiry_next_ready(struct broker *b,
                                  struct leader_queue *lq,
                                  const struct message *last);
/* Deletes the queue if it has been unused for delete-unused-secs. Returns true if it
 * did, in which case lq is freed. */
bool expiry_delete_unused(struct broker *b, struct leader_queue *lq);
/* Removes a bounded number of deduplication ids whose message id is at most *last.
 * Returns false if more may remain. */
bool expiry_forget(struct broker *b, struct leader_queue *lq, const struct uuid *last);

#endif
