/* Records the depth, the number of dead letters and the oldest age of every queue for the
 * last hour.
 *
 * Every node samples its own copy of the replicated state once per second, whether it
 * leads or follows. A new leader therefore already has the history, and nothing is added
 * to the log. The history is divided into steps of 15 seconds, and each step stores the
 * highest values of its samples. A step without a sample is reported as not measured.
 * The history is lost at a restart.
 *
 * A queue needs 48 bytes for each step in which it has changed, and needs no samples while it does
 * not change. If all histories together have reached DEPTHS_CHANGES_MAX, a queue's new change
 * replaces its oldest one, and its history becomes shorter. Core thread only. */
#ifndef HF_DIAGNOSTICS_DEPTHS_H
#define HF_DIAGNOSTICS_DEPTHS_H

#include "base/json/json.h"
#include "queue/state.h"

#define DEPTHS_STEP_MS     15000
#define DEPTHS_STEPS       240
#define DEPTHS_CHANGES_MAX (1u << 20)

/* The part of the history that all queues share. A zeroed struct is empty. */
struct depths {
    /* The time of the last sample in each step. Steps are numbered from 1970, and a step's position
     * is its number modulo DEPTHS_STEPS. */
    uint64_t sampled_ms[DEPTHS_STEPS];
    uint64_t now_ms;      /* The time of the current sample. */
    uint64_t previous_ms; /* The time of the previous sample, or 0 if it was not valid. */
    bool is_valid;
    uint64_t change_count; /* The sum over all queues. */
};

/* The history of one queue. A zeroed struct is empty. */
struct queue_depths {
    struct depth_change *changes; /* Oldest first. */
    uint32_t count;
    bool is_truncated; /* True if the steps before the first change are unknown. */
};

/* Begins a sample at the cluster time now_ms. is_valid is false if the state may be out of date. */
void depths_begin(struct depths *d, uint64_t now_ms, bool is_valid);

/* Adds q to the current sample. A queue that is not added keeps its values, and its messages age.
 * Frees the history h if the queue has been empty for an hour. */
void
depths_add(struct depths *d, struct queue_depths *h, const struct state *s, const struct queue *q);

/* Frees the history of one queue and leaves it empty. */
void depths_forget(struct depths *d, struct queue_depths *h);

/* Writes the JSON member "depth_history" for the given number of steps (at most
 * DEPTHS_STEPS), ending with the step that contains the cluster time now_ms. */
void depths_put_history(struct json_writer *w,
                        const struct depths *d,
                        const struct queue_depths *h,
                        uint32_t step_count,
                        uint64_t now_ms);

#endif
