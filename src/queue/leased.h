/* Leased: which leases of a queue end first. Nobody else knows how they are ordered.
 *
 * By the time at which they end, and of those of one ms in the order in which the
 * messages waited. */
#ifndef HF_QUEUE_LEASED_H
#define HF_QUEUE_LEASED_H

#include "queue/state.h"

/* Of a queue's own: src/queue/index*.c. */
void leased_init(struct tree *leased);
void leased_add(struct queue *q, struct message *m);
void leased_remove(struct queue *q, struct message *m);
/* Another one stands where a message with this order and end would. */
bool leased_is_taken(const struct queue *q, uint64_t until_ms, uint64_t order);

/* In the order in which their leases end; NULL: no more. */
struct message *leased_first(const struct queue *q);
struct message *leased_next(const struct message *m);

#endif
