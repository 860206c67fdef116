/* Leases: messages that are held until a time, by whoever knows their handle; and what
 * the leader does when messages come back, from a lease or a session. */
#ifndef HF_BROKER_LEASE_H
#define HF_BROKER_LEASE_H

#include "queue/state.h"

struct broker;
struct leader_queue;

/* The next one of a queue, which waits, is held for so long. Gives what that rests on. */
uint64_t lease_begin(struct broker *b, struct message *m, uint64_t secs);
/* Another end for the lease, or for one that is over (m waits again); is_renewed: with a
 * number of its own. Gives the same. */
uint64_t
lease_extend(struct broker *b, struct message *m, uint64_t secs, bool is_renewed);
/* Leases that are over end, a turn's share. The caller dispatches. */
void leases_expire(struct broker *b, struct leader_queue *lq);
/* Sets the timer of the one that ends first. */
void leases_schedule(struct broker *b, struct leader_queue *lq);

/* For messages of a queue that come back at timestamp_ms. Those that wait then are counted
 * as delayed, if they are, and their queues dispatch in the next turn at the latest. */
struct requeue
requeue_begin(struct broker *b, const struct queue *q, uint64_t timestamp_ms);
/* Adds them up. */
void requeue_end(struct queue *q, const struct requeue *how);
/* One that is held and was sent to nobody: it does not count as given. */
void requeue_unseen(struct broker *b, struct message *m, uint64_t order);
/* The same, but it waits where it waited before. Gives what that rests on. */
uint64_t requeue_in_place(struct broker *b, struct message *m);
/* Its holder gives it back: it waits last in the line, from ready_ms on (0: after the
 * queue's retry delay). Gives the same. m may be gone then. The caller dispatches. */
uint64_t requeue_released(struct broker *b, struct message *m, uint64_t ready_ms);

#endif
