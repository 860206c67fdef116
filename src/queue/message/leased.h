/* Orders the leased messages of a queue by the end of their lease. Leases that end in
 * the same millisecond are sorted by the message's order number (message.order). Only
 * this module depends on that ordering. */
#ifndef HF_QUEUE_LEASED_H
#define HF_QUEUE_LEASED_H

#include "queue/state.h"

/* Initializes an empty lease tree. Only index.c calls this and the next two
 * functions. */
void leased_init(struct tree *leased);

/* Inserts a message into the queue's lease tree. */
void leased_add(struct queue *q, struct message *m);

/* Removes a message from the queue's lease tree. */
void leased_remove(struct queue *q, struct message *m);
/* Returns true if a leased message already has this lease end and order number, which
 * together must be unique in the queue. */
bool leased_is_taken(const struct queue *q, uint64_t until_ms, uint64_t order);

/* Returns the message whose lease ends first, or NULL if there is none. */
struct message *leased_first(const struct queue *q);

/* Returns the first leased message at or after the position (until_ms, order), or NULL.
 * Leased messages are sorted by the expiry time of the lease and then by order
 * number. */
struct message *leased_from(const struct queue *q, uint64_t until_ms, uint64_t order);

/* Returns the message whose lease ends next after that of m, or NULL. */
struct message *leased_next(const struct message *m);

/* Returns the first lease number for the message that has this order number in q.
 *
 * The copies that a topic or a restore makes of a message share its id, and can follow each other
 * into one queue. Each message therefore starts at one of 2^30 numbers, chosen by a hash, so that
 * its receipt handles do not match another copy. */
uint32_t lease_number_first(const struct queue *q, uint64_t order);

/* Returns the lease number that follows `number`. Numbers wrap around and skip 0, which means
 * that a message was never leased. */
static inline uint32_t
lease_number_after(uint32_t number)
{
    return number == UINT32_MAX ? 1 : number + 1;
}

#endif
