/* Finds dead letters for admin commands. An ordinary queue stores its own dead letters.
 * The dead letters of a subscription are the messages of its NAME.dlq. Only messages
 * that cannot move there, such as those with corrupt bodies, remain in the
 * subscription. */
#ifndef HF_BROKER_DEAD_LETTERS_H
#define HF_BROKER_DEAD_LETTERS_H

#include "queue/state.h"

/* Returns the subscription's NAME.dlq, or NULL if q is not a subscription. */
struct queue *dead_letters_queue(const struct state *s, const struct queue *q);

/* Returns the number of dead letters of q, including those in its NAME.dlq. */
uint64_t dead_letters_count(const struct state *s, const struct queue *q);
/* Returns the resident dead letter with this id from q or its NAME.dlq, or NULL.
 * scan_find() also finds one that is paged out. */
struct message *
dead_letters_find(const struct state *s, const struct queue *q, const struct uuid *id);

#endif
