/* Dead letters, as administrators see them. A queue has its own. Those of a subscription
 * are the messages of its NAME.dlq; only what cannot go there, as a message with a damaged
 * body, stays with the subscription itself. */
#ifndef HF_BROKER_DEAD_LETTERS_H
#define HF_BROKER_DEAD_LETTERS_H

#include "queue/state.h"

/* NAME.dlq; NULL: q is no subscription. */
struct queue *dead_letters_queue(const struct state *s, const struct queue *q);
uint64_t dead_letters_count(const struct state *s, const struct queue *q);
/* NULL: there is none. */
struct message *
dead_letters_find(const struct state *s, const struct queue *q, const struct uuid *id);

#endif
