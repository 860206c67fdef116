/* Finds the queues and topics that name a given target, without a search of all queues.
 *
 * A forwarder is a queue that forwards all its dead letters to one exchange or queue, or an exchange
 * with an alternate exchange. Its metadata names the target, which need not exist. The forwarders
 * are therefore ordered by a hash of that name. Within a hash, exchanges come first.
 *
 * A queue forwards by key if each of its dead letters goes to the queue that the message's own
 * routing key names. Its bindings then determine the possible destinations. */
#ifndef HF_QUEUE_SENDERS_H
#define HF_QUEUE_SENDERS_H

#include "queue/state.h"

struct subscription;

/* Initializes an empty index of forwarders. */
void senders_init(struct state *s);

/* Updates the index after q was added or removed, or got other metadata. */
void senders_update(struct state *s, struct queue *q);

/* Returns the forwarder to `to` that follows `after`, or the first if that is NULL. Returns NULL at
 * the end. Hashes can collide, so the caller must check the result's target. */
struct queue *
senders_next_forwarder(const struct state *s, const struct queue *to, const struct queue *after);

/* Iterates in the same way over the queues whose setting dead-letter-queue is `to`. */
struct queue *
senders_next_dead_source(const struct state *s, const struct queue *to, const struct queue *after);

/* Iterates in the same way over the queues that forward by key. */
struct queue *senders_next_by_key(const struct state *s, const struct queue *after);

/* Returns true if `from` forwards by key, and one of its bindings can give it a message whose
 * routing key names `to`. Leader only. */
bool
senders_may_forward_by_key(const struct state *s, const struct queue *from, const struct queue *to);

/* Returns true if another queue or a subscription can send dead letters to q, directly or through
 * topics. Also returns true if too many topics lead to q to check them all. Leader only. */
bool senders_have_dead_letters_for(const struct state *s, const struct queue *q);

/* Stores up to `max` of those queues in ret_queues, each once, and returns their number. q can also be
 * an exchange. The search is bounded, and compares only a dead-letter routing key with the bindings of
 * its exchange. Leader only. */
size_t senders_list_dead_sources(const struct state *s,
                                 const struct queue *q,
                                 size_t max,
                                 const struct queue **ret_queues);

/* Returns the number of delayed messages that may reach the queue or exchange q. They wait in the
 * holding queues (queue/topic/holding.h) of q and of the exchanges that lead to it, or have a time to
 * live in another queue that forwards towards q. No message is routed: only a dead-letter routing key
 * is compared with the bindings of its exchange. The search is bounded. Leader only. */
uint64_t senders_count_delayed(const struct state *s, const struct queue *q);

/* Works like senders_count_delayed(), but follows only a few empty delay queues to earlier ones. It is
 * for warnings, which search once for each queue of a host within one turn. */
uint64_t senders_count_delayed_quickly(const struct state *s, const struct queue *q);

/* Works like senders_count_delayed() for the messages that may pass a subscription. `filter` is its
 * filter, or a text with some of its bindings. */
uint64_t senders_count_delayed_through(const struct subscription *sub, struct slice filter);

/* Returns the number of delayed messages that may need the alternate exchange of the exchange q,
 * or the route of the delay queue q. That includes those that may yet reach q. Leader only. */
uint64_t senders_count_delayed_leaving(const struct state *s, const struct queue *q);

/* Returns true if the index agrees with the metadata of q, which must be in a state. */
bool senders_are_current(const struct queue *q);

#endif
