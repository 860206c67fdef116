/* Stores the metadata of queues and topics (queue/metadata_fields.h) in the replicated state.
 *
 * A map is an immutable blob, and a METADATA_SET record replaces it as a whole. Its size is
 * charged to the account of the queue's owner until the queue is freed. Internal to src/queue.
 * Core thread only. */
#ifndef HF_QUEUE_METADATA_H
#define HF_QUEUE_METADATA_H

#include "queue/metadata_fields.h"
#include "queue/state.h"

/* Returns true if `map` is a well-formed encoded map within the limits. */
bool metadata_is_valid(struct slice map);

/* Replaces the queue's metadata with a copy of a valid map. If an attribute changes, now_ms
 * becomes the time of the queue's last change. */
void metadata_set(struct state *s, struct queue *q, struct slice map, uint64_t now_ms);

/* Makes `map` the queue's metadata without an undo record, and updates the accounts. Takes
 * ownership of the reference `map`, and returns the reference to the previous map, which the
 * caller must release. NULL is the empty map. */
struct blob *metadata_swap(struct state *s, struct queue *q, struct blob *map) MUST_USE;

/* Loads a SNAPSHOT_METADATA frame into q, which is the most recently loaded queue or NULL.
 * Returns ST_CORRUPT if the frame is invalid or out of place. */
enum status snapshot_metadata_get(struct state *s, struct queue *q, struct reader *r) MUST_USE;

#endif
