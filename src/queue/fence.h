/* Stores the fence of a queue or topic. A fence stops clients from using a queue that is moving
 * to another cluster. broker/operator/fence.h enforces it.
 *
 *   NONE ──► DRAINING ──► CLOSED ──► COMMITTED ──► MOVED
 *     ▲          │          │
 *     └──────────┴──────────┘ abort
 *
 * The copy in the target cluster may become usable only after the phase COMMITTED is in the log
 * of the source cluster. The queue is therefore never usable in both clusters. */
#ifndef HF_QUEUE_FENCE_H
#define HF_QUEUE_FENCE_H

#include "queue/state.h"

/* Replaces the queue's fence. */
void fence_set(struct state *s, struct queue *q, const struct queue_fence *fence);
/* Returns "none", "draining", "closed", "committed" or "moved". */
const char *fence_phase_name(enum fence_phase phase);

/* --- Internal to src/queue --- */

/* Appends a fence in the encoding that records and snapshots share. */
void fence_encode(struct bytes *out, const struct queue_fence *fence);
/* Decodes the output of fence_encode() without validating it. */
void fence_decode(struct reader *r, struct queue_fence *ret_fence);
/* Returns true if the phase is known, and both ids are zero in the phase FENCE_NONE. */
bool fence_is_valid(const struct queue_fence *fence);
/* Loads a SNAPSHOT_FENCE frame into q. Returns ST_CORRUPT if q is NULL or already has a fence, or
 * if the frame is invalid. */
enum status snapshot_fence_get(struct queue *q, struct reader *r) MUST_USE;

#endif
