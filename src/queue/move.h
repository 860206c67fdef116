/* Move: one message from one place to another, with all that has to know. For src/queue
 * alone: the verbs stand on it. */
#ifndef HF_QUEUE_MOVE_H
#define HF_QUEUE_MOVE_H

#include "queue/index.h"
#include "queue/message_history.h"

/* event: for its trail, or NULL. Into MESSAGE_NONE: m is gone. */
void message_move(struct state *s,
                  struct message *m,
                  const struct message_position *to,
                  const struct msg_history_event *event);

/* The session that holds it, for its trail; 0: none. */
uint64_t message_consumer(const struct message *m);

#endif
