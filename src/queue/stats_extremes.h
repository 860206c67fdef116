/* Keeps the extremes of a queue since its last statistics row, which the leader puts into the next
 * row (decision "history").
 *
 * Every node notes the backlog and the dead letters just before they fall, so a new leader already
 * has their peaks, and the log needs no record. Snapshots contain the peaks. The digest does not,
 * because the leader's include durability-0 and uncommitted messages.
 *
 * Only the leader knows the consumers. It logs a new minimum in a LEDGER_ADD record. */
#ifndef HF_QUEUE_STATS_EXTREMES_H
#define HF_QUEUE_STATS_EXTREMES_H

#include "queue/state.h"

/* The format version from which rows and snapshots have extremes. */
#define STATS_EXTREMES_SINCE 2

/* --- Internal to src/queue --- */

/* Call this before the backlog or the dead letters of q may fall. */
void stats_extremes_note(struct state *s, struct queue *q);

/* Call this before a message moves from q to another queue, which may be the NAME.dlq of q. */
void stats_extremes_note_move(struct state *s, struct queue *q, const struct queue *to);

/* Appends the contents of a SNAPSHOT_EXTREMES frame. Returns false and appends nothing if all
 * extremes are 0, or if the version of `out` has no such frame. */
bool snapshot_extremes_put(struct bytes *out, const struct queue *q);

/* Loads a SNAPSHOT_EXTREMES frame into q, the most recently loaded queue. Returns ST_CORRUPT if q is
 * NULL or the frame is invalid. */
enum status snapshot_extremes_get(struct queue *q, struct reader *r) MUST_USE;

#endif
