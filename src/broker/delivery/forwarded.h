/* Finds the dead letters that a dead-letter exchange has already forwarded. They are ordinary
 * messages of another queue, their holder, and name their origin (queue/message/origin.h).
 *
 * No counter exists for them. The functions instead follow the bindings and examine a bounded
 * number of resident messages. Leader only, core thread only. */
#ifndef HF_BROKER_FORWARDED_H
#define HF_BROKER_FORWARDED_H

#include "queue/state.h"

#define FORWARDED_HOLDERS_MAX 16

struct broker;

struct forwarded_holder {
    const struct queue *queue;
    uint64_t count;
    bool is_exact; /* False if some messages were not examined, so that `count` is a minimum. */
};

struct forwarded_holders {
    bool has_delayed; /* True if messages were left out because they seem to be merely delayed. */
    unsigned count;
    struct forwarded_holder all[FORWARDED_HOLDERS_MAX];
};

/* Returns the destinations of q's dead-letter exchange in which failed messages of q were found,
 * followed by those that were too large to examine completely. */
struct forwarded_holders forwarded_find_holders(const struct state *s, const struct queue *q);

/* Returns true if q has a dead-letter exchange, and has passed on a message. O(1). */
bool forwarded_may_exist(const struct queue *q);

/* Returns the number of q's dead letters in the fullest holder, because the others can have copies.
 * Omits delay queues, in which a message only waits for its retry. The result names no queue. */
struct forwarded_holder forwarded_count(const struct state *s, const struct queue *q);

/* Returns true if m has an origin, and has not merely passed through a delay queue. */
bool forwarded_is_failure(const struct message *m);

/* Returns true if q seems to hold a message for which forwarded_is_failure(). */
bool forwarded_is_holder(const struct state *s, const struct queue *q);

/* Returns true if m's origin exists, and the credential may manage it or publish to it. */
bool forwarded_may_return(struct broker *b, struct credential credential, const struct message *m);

#endif
