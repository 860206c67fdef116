/* Parts: the leader's part of a queue, from the begin of a term (or the queue's
 * creation) to its end. */
#ifndef HF_BROKER_LEADER_QUEUE_H
#define HF_BROKER_LEADER_QUEUE_H

#include "queue/state.h"

struct broker;
struct leader_queue;

/* Makes the part of a queue, with seats for its sessions, all of which are saved. */
struct leader_queue *leader_queue_new(struct broker *b, struct queue *q);
/* Its connections must be gone. Frees the seats too, and clears the leader pointers. */
void leader_queue_free(struct broker *b, struct leader_queue *lq);

/* The queue of that name, on the leader: ST_NOTLEADER, ST_NOTFOUND. */
enum status leader_queue_find(const struct broker *b,
                              struct slice name,
                              struct queue **ret_queue) MUST_USE;

#endif
