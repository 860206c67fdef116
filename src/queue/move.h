/* Move: one message from one place to another, with all that has to know. For src/queue
 * alone: the verbs stand on it. */
#ifndef HF_QUEUE_MOVE_H
#define HF_QUEUE_MOVE_H

#include "queue/index.h"
#include "queue/message_history.h"

/* event: for its trail, or NULL. Into PLACE_NONE: m is gone. */
void message_move(struct state *s,
                  struct message *m,
                  const struct message_spot *to,
                  const struct trail_event *event);

/* The session that holds it, for its trail; 0: none. */
uint64_t message_holder(const struct message *m);

#endif
