/* Creates and frees the leader-only state of a queue. That state exists from the start
 * of a leader epoch, or from the queue's creation, until the epoch ends or the queue is
 * deleted. */
#ifndef HF_BROKER_LEADER_QUEUE_H
#define HF_BROKER_LEADER_QUEUE_H

#include "queue/state.h"

struct broker;
struct leader_queue;

/* Creates the leader state of a queue and starts its timers and tasks. Also creates a
 * consumer for each session. All sessions must be in the saved (disconnected) state. */
struct leader_queue *leader_queue_new(struct broker *b, struct queue *q);
/* Frees the leader state and its consumers, and clears the leader pointers. The queue
 * must have no clients. */
void leader_queue_free(struct broker *b, struct leader_queue *lq);

/* Finds a queue by name and stores it in *ret_queue. Returns ST_NOTLEADER if this node
 * is not the leader, or ST_NOTFOUND if there is no such queue. */
enum status
leader_queue_find(const struct broker *b, struct slice name, struct queue **ret_queue) MUST_USE;

/* Logs the counts of the durability-0 messages that have left the queue since the last call, if
 * there are any (queue/message/ledger.h). */
void leader_queue_replicate_ledger(struct broker *b, struct leader_queue *lq);

#endif
