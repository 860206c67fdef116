/* Changes a message's state, queue or other mutable fields (struct message_position),
 * and updates the snapshot in progress, the message's history and the undo log. All
 * message operations build on this. Internal to src/queue. */
#ifndef HF_QUEUE_MOVE_H
#define HF_QUEUE_MOVE_H

#include "queue/index.h"
#include "queue/message/message_history.h"

/* Sets the message's state and other mutable fields to those in `to`. Adds `event` to
 * its history unless it is NULL. After a move to MESSAGE_NONE, the caller must not
 * access m. */
void message_move(struct state *s,
                  struct message *m,
                  const struct message_position *to,
                  const struct msg_history_event *event);

/* Frees a resident message that its queue continues to hold in another form. The ledger does
 * not change. */
void message_unload(struct state *s, struct message *m);

struct undo_record;

/* Reverts what message_move() has counted in ledgers. Call it before the message moves back. */
void message_uncount(const struct undo_record *undo);

/* Returns the number of the session that the message is delivered to, or 0. */
uint64_t message_consumer(const struct message *m);

#endif
