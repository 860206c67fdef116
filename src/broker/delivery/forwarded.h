/* States where the dead letters can be that a dead-letter exchange has already forwarded, and which
 * of them a redrive returns. They are ordinary messages of another queue, their holder, and name
 * their origin (queue/message/origin.h).
 *
 * The results depend only on the configuration and on the message itself, and never on paging or on
 * earlier deliveries. Leader only, core thread only. */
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

/* Returns true if m's origin exists, and the credential may manage it or publish to it. An expired
 * message can be work that a delay queue has passed on, so its reason must also be in the mask
 * `reasons` (see struct bulk). */
bool forwarded_may_return(struct broker *b,
                          struct credential credential,
                          uint8_t reasons,
                          const struct message *m);

#endif
