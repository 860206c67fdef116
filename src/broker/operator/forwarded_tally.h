/* Counts forwarded dead letters (broker/delivery/forwarded.h), and those in a shared dead-letter
 * queue (broker/core/dead_letters.h), for lists and reports.
 *
 * No counter exists for them, and a report cannot wait for the disk. A tally therefore examines the
 * newest resident messages of each holder once, and marks a count that is only a minimum. No
 * decision depends on these figures. Leader only, core thread only. */
#ifndef HF_BROKER_FORWARDED_TALLY_H
#define HF_BROKER_FORWARDED_TALLY_H

#include "base/container/map.h"
#include "queue/state.h"

/* The counts of the holders that were examined. The state must not change during its life. */
struct forwarded_tally {
    const struct state *state;
    uint64_t end_step; /* Nothing more is examined once state->work_steps has reached this. */
    struct map counts;
};

struct forwarded_holder {
    const struct queue *queue; /* NULL if there is none, or the tally had no steps left. */
    uint64_t count;
    bool is_exact; /* False if some messages were not examined, so that `count` is a minimum. */
};

/* Initializes a tally that may do about `steps` of work (queue/work_steps.h). */
void forwarded_tally_init(struct forwarded_tally *t, const struct state *s, uint64_t steps);
/* Frees the counts. */
void forwarded_tally_fini(struct forwarded_tally *t);

/* Returns q's shared dead-letter queue, or else the result of forwarded_find_holder(), with the
 * number of q's dead letters in it. */
struct forwarded_holder forwarded_tally_count(struct forwarded_tally *t, const struct queue *q);

#endif
