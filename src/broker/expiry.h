/* Expiry: what a queue keeps for a time only, and the leader takes out. */
#ifndef HF_BROKER_EXPIRY_H
#define HF_BROKER_EXPIRY_H

#include <stdbool.h>

struct broker;
struct message;
struct leader_queue;
struct uuid;

/* Now and then, as long as the queue is there. */
void expiry_schedule(struct broker *b, struct leader_queue *lq);
void expiry_step(struct broker *b, struct leader_queue *lq);
/* There are expired messages that are not swept yet: until then nothing is given. */
bool expiry_is_due(const struct broker *b, const struct leader_queue *lq);
/* The next step comes at once, and what waits is handed out after it. */
void expiry_hurry(struct broker *b, struct leader_queue *lq);
/* Its time is over (message_is_expired()): it goes. */
void expiry_remove(struct broker *b, struct leader_queue *lq, struct message *m);
/* As waiting_ready_beside(), but those go whose time is over. NULL also when
 * these are more than a turn's share; the queue dispatches again then. */
struct message *expiry_next_ready(struct broker *b,
                                  struct leader_queue *lq,
                                  const struct message *last);
/* Deletes the queue if its delete-unused-secs are over: then the part is gone. */
bool expiry_delete_unused(struct broker *b, struct leader_queue *lq);
/* Forgets dedupids up to the one of that message; false: there are more. */
bool expiry_forget(struct broker *b, struct leader_queue *lq, const struct uuid *last);

#endif
