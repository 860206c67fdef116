/* Records the depth, the number of dead letters and the oldest age of every queue for the
 * last hour.
 *
 * Every node samples its own copy of the replicated state once per second, whether it
 * leads or follows. A new leader therefore already has the history, and nothing is added
 * to the log. The history is divided into steps of 15 seconds, and each step stores the
 * highest values of its samples. A step without a sample is reported as not measured.
 * The history is lost at a restart.
 *
 * A queue needs about 4 KiB while it has had a message within the last hour, and no memory
 * otherwise. Core thread only. */
#ifndef HF_DIAGNOSTICS_DEPTHS_H
#define HF_DIAGNOSTICS_DEPTHS_H

#include "base/json/json.h"
#include "queue/state.h"

#define DEPTHS_STEP_MS 15000
#define DEPTHS_STEPS   240

struct broker;

struct depths {
    struct tree queues; /* The queues that have a history, ordered by queue number. */
    /* The number of the step that each position of the ring buffers currently holds.
     * Steps are time intervals that are numbered from 1970, and a step's position is
     * its number modulo DEPTHS_STEPS. */
    uint64_t steps[DEPTHS_STEPS];
    uint64_t next_queue; /* The number at which an unfinished sample continues, or 0. */
    uint64_t step;       /* The step in which the latest sample began. */
};

/* Initializes an empty history. */
void depths_init(struct depths *d);

/* Frees the history of all queues. */
void depths_fini(struct depths *d);

/* Starts or continues a sample of all queues at the cluster time now_ms. Sets d->next_queue if the
 * current turn of the work budget (broker/work.h) ends first.
 *
 * Frees the history of queues that were deleted or have been empty for an hour. If memory is short,
 * a queue's history starts at a later sample. */
void
depths_sample(struct depths *d, const struct state *s, const struct broker *b, uint64_t now_ms);

/* Writes the JSON member "depth_history" for the given number of steps (at most
 * DEPTHS_STEPS), ending with the step that contains the cluster time now_ms. */
void depths_put_history(struct json_writer *w,
                        const struct depths *d,
                        const struct queue *q,
                        uint32_t step_count,
                        uint64_t now_ms);

#endif
