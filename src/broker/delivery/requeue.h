/* Requeues or dead-letters the in-flight messages of leases and sessions on the leader. */
#ifndef HF_BROKER_REQUEUE_H
#define HF_BROKER_REQUEUE_H

#include "broker/delivery/trim.h"

/* No limit ends a series of snoozes, so without a minimum it could be a busy loop. */
#define SNOOZE_MIN_MS 1000

/* Returns the parameters for requeuing messages of q at now_ms, of which at most `length` die. Its
 * callbacks count delayed messages, failures and dead letters, and schedule the work that follows. */
struct requeue
requeue_begin(struct broker *b, const struct queue *q, struct queue_length length, uint64_t now_ms);
/* Requeues an in-flight message that was never sent. `order` is its new place in the
 * delivery order. The delivery is not counted. */
void requeue_unseen(struct broker *b, struct message *m, uint64_t order);
/* Requeues an in-flight message at its old position, or dead-letters it if `cause` is a failure that
 * exhausts it. `kind` is the enum msg_history_kind to record. Returns the batch that output about m
 * must wait for. */
uint64_t
requeue_at_position(struct broker *b, struct message *m, enum return_cause cause, uint8_t kind);
/* Requeues an in-flight message at its old position, without counting the delivery.
 * Returns the batch that the reply must wait for. */
uint64_t requeue_in_place(struct broker *b, struct message *m);
/* Requeues m at its old position, because its consumer shut down or lost its permission
 * while processing m. The delivery counts towards max-deliveries, but m is never
 * dead-lettered. `kind` is the enum msg_history_kind to record. Returns the batch that
 * output about m must wait for. */
uint64_t requeue_interrupted(struct broker *b, struct message *m, uint8_t kind);
/* Requeues a message that its consumer released, at the end of the ready queue. The message
 * becomes ready at ready_ms, or after the queue's retry delay if ready_ms is 0. Returns
 * the batch that the reply must wait for. m may be freed. The caller must call
 * dispatch(). */
uint64_t
requeue_released(struct broker *b, struct message *m, enum return_cause cause, uint64_t ready_ms);
/* Requeues a message of a lost session as session_end() would, but makes it ready after delay_ms.
 * `kind` is the enum msg_history_kind to record. */
void requeue_lost(struct broker *b, struct message *m, uint64_t delay_ms, uint8_t kind);
/* Postpones an unacked message by delay_ms, but at least a second, without counting the delivery.
 * Returns the batch that the reply must wait for. */
uint64_t requeue_snoozed(struct broker *b, struct message *m, uint64_t delay_ms);
/* Requeues or dead-letters an unacked message whose delivery has failed. The message keeps its
 * position if its consumer's policy says so and the queue has no retry
 * delay. Otherwise it goes to the back of the queue. `kind`
 * is the enum msg_history_kind that explains why. Returns the batch that output about the
 * message must wait for. m may be freed. The caller must call dispatch(). */
uint64_t requeue_failed(struct broker *b, struct message *m, enum return_cause cause, uint8_t kind);

#endif
