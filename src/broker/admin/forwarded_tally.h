/* Counts forwarded dead letters (broker/delivery/forwarded.h) for lists, notes and problems.
 *
 * No counter exists for them, and a report cannot wait for the disk. A tally therefore examines the
 * newest resident messages of each destination once, and marks a count that is only a minimum. No
 * command may choose its messages by these figures. Leader only, core thread only. */
#ifndef HF_BROKER_FORWARDED_TALLY_H
#define HF_BROKER_FORWARDED_TALLY_H

#include "base/container/map.h"
#include "queue/state.h"

#define FORWARDED_HOLDERS_MAX 16

/* The counts of the destinations that were examined. The state must not change during its life. */
struct forwarded_tally {
    const struct state *state;
    uint64_t end_step; /* Nothing more is examined once state->work_steps has reached this. */
    struct map counts;
};

struct forwarded_holder {
    const struct queue *queue;
    uint64_t count;
    bool is_exact; /* False if some messages were not examined, so that `count` is a minimum. */
};

struct forwarded_holders {
    unsigned count;
    struct forwarded_holder all[FORWARDED_HOLDERS_MAX];
};

/* Initializes a tally that may do about `steps` of work (queue/work_steps.h). */
void forwarded_tally_init(struct forwarded_tally *t, const struct state *s, uint64_t steps);
/* Frees the counts. */
void forwarded_tally_fini(struct forwarded_tally *t);

/* Returns the number of q's dead letters in the fullest holder, because the others can have copies.
 * Omits retry queues. The result names no queue. */
struct forwarded_holder forwarded_tally_count(struct forwarded_tally *t, const struct queue *q);

/* Returns the destinations of q's dead-letter exchange in which dead letters of q were counted,
 * followed by those that were too large to examine completely. */
struct forwarded_holders forwarded_find_holders(const struct state *s, const struct queue *q);

/* Returns true if q seems to hold a message for which forwarded_is_failure(). */
bool forwarded_is_holder(const struct state *s, const struct queue *q);

#endif
