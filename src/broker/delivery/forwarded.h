/* States where the dead letters can be that a dead-letter exchange has already forwarded, and which
 * of them a redrive returns. They are ordinary messages of another queue, their holder, and name
 * their origin (queue/message/origin.h).
 *
 * In the ordinary case, the dead-letter exchange of the origin leads to one queue, which forwards
 * nowhere. Only there does a redrive work without the names of both queues. Elsewhere, the holder can
 * have a copy of a message that is being retried, or that has succeeded since.
 *
 * The results depend only on the configuration and on the message itself. Leader only, core thread
 * only. */
#ifndef HF_BROKER_FORWARDED_H
#define HF_BROKER_FORWARDED_H

#include "queue/state.h"

#define FORWARDED_REACH_MAX 32
/* The reasons for which a forwarded message counts as dead, as a mask for struct bulk. A message that
 * has expired or was dropped can instead be due work, which a delay queue has passed on. */
#define FORWARDED_FAILURES  (1u << DEAD_NACK | 1u << DEAD_ATTEMPTS)

struct broker;

struct forwarded_destinations {
    /* True if there can be further queues, because each message's routing key names one, or because
     * there were too many queues, topics or bindings to follow. */
    bool is_partial;
    uint32_t count;
    const struct queue *all[FORWARDED_REACH_MAX];
};

/* Returns the queues to which the dead-letter exchange of q can lead, which may include q. */
struct forwarded_destinations forwarded_find_destinations(const struct queue *q);

/* Returns the holder of q's forwarded dead letters in the ordinary case, and otherwise NULL. */
const struct queue *forwarded_find_holder(const struct queue *q);

/* Returns true if dead-letter exchanges lead to q and end there, and no queue has q as its
 * dead-letter-queue. */
bool forwarded_is_last_stop(const struct queue *q);

/* Returns true if m was forwarded for one of FORWARDED_FAILURES, to a queue that forwards nowhere. */
bool forwarded_is_failure(const struct message *m);

/* Returns true if m's origin exists, and the credential may manage it or publish to it. Unless the
 * command has named the origin, m must also be in the holder of the ordinary case. */
bool forwarded_may_return(struct broker *b,
                          struct credential credential,
                          bool names_origin,
                          const struct message *m);

#endif
