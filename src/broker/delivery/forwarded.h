/* States where the dead letters can be that a dead-letter exchange has already forwarded, and which
 * of them a redrive returns. They are ordinary messages of another queue, their holder, and name
 * their origin (queue/message/origin.h).
 *
 * The results depend on the configuration, the ledger and the message itself, and never on paging.
 * Leader only, core thread only. */
#ifndef HF_BROKER_FORWARDED_H
#define HF_BROKER_FORWARDED_H

#include "queue/state.h"

#define FORWARDED_REACH_MAX 256

struct broker;

struct forwarded_destinations {
    bool is_partial; /* True if there were too many queues, topics or bindings to follow. */
    uint32_t count;
    const struct queue *all[FORWARDED_REACH_MAX];
};

/* Finds the other queues to which the dead-letter exchange of q can lead. Omits empty queues. */
void forwarded_find_destinations(const struct state *s,
                                 const struct queue *q,
                                 struct forwarded_destinations *ret);

/* Returns true if dead-letter exchanges lead to q and end there, and no queue has q as its
 * dead-letter-queue. */
bool forwarded_is_last_stop(const struct state *s, const struct queue *q);

/* Returns true if q forwards all its messages after a time to live, as in a retry loop. */
bool forwarded_is_retry_queue(const struct queue *q);

/* Returns true if q has had an ack or has a dead-letter exchange, unlike a plain dead-letter queue. */
bool forwarded_is_work_queue(const struct queue *q);

/* Returns true if m is a forwarded dead letter. A message that has expired into a work queue is
 * instead due work, which a delay queue has passed on. */
bool forwarded_is_failure(const struct message *m);

/* Returns true if m's origin exists, and the credential may manage it or publish to it. Due work
 * returns only if the mask `reasons` (see struct bulk) also includes DEAD_EXPIRED. */
bool forwarded_may_return(struct broker *b,
                          struct credential credential,
                          uint8_t reasons,
                          const struct message *m);

#endif
