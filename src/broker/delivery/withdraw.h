/* Takes a message out of its queue without a settlement, as an operator, an expiry or a length
 * limit does. A consumer that has the message in flight is notified. Core thread of the leader
 * only. */
#ifndef HF_BROKER_WITHDRAW_H
#define HF_BROKER_WITHDRAW_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct consumer;
struct leader_queue;
struct message;
struct queue;

/* Removes the message m, or dead-letters it if `removal` is REMOVED_MOVED, and
 * notifies the consumer that received it. Returns the batch that must commit before the
 * removal is confirmed to a client. The caller must call dispatch(). */
uint64_t withdraw_message(struct broker *b,
                          struct leader_queue *lq,
                          struct message *m,
                          enum removal_reason removal);
/* Works like withdraw_message(), but leaves the delay count and the consumer to the caller. */
uint64_t withdraw_remove(struct broker *b,
                         struct leader_queue *lq,
                         struct message *m,
                         enum removal_reason removal);
/* Returns the connected client that has been sent the unacked message m, on its current
 * connection or before it resumed its session. Returns NULL if there is none. */
struct client *withdraw_find_receiver(const struct message *m);

/* Works like consumer_message_leaves() for a message that the consumer has not settled. */
void withdraw_from_consumer(struct consumer *consumer, struct message *m);
/* Sends a revocation, which informs the client that its unacked message is no longer in flight to
 * it. */
void withdraw_notify(struct broker *b,
                     struct client *c,
                     const struct uuid *id,
                     enum revocation_cause cause,
                     uint64_t required_batch);
/* Dead-letters the queue's messages that have corrupt bodies. A new leader calls this
 * before it handles any request. */
void withdraw_damaged(struct broker *b, const struct queue *q);

#endif
