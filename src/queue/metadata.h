/* Stores the metadata of queues and topics (queue/metadata_fields.h) in the replicated state.
 *
 * A map is an immutable blob, and a METADATA_SET record replaces it as a whole. Its size is
 * charged to the account of the queue's owner until the queue is freed. Core thread only. */
#ifndef HF_QUEUE_METADATA_H
#define HF_QUEUE_METADATA_H

#include "queue/metadata_fields.h"
#include "queue/state.h"

/* The size of an encoded entry without its name and value. */
#define METADATA_ENTRY_HEADER_BYTES 9
#define TRANSIENT_EXPIRES_MAX_MS    3600000 /* See metadata_is_transient(). */

/* Replaces or inserts an entry. If is_removal is true, removes the entry with that name instead.
 * The entry may borrow from the map. */
void metadata_edit(struct bytes *map, const struct metadata_entry *entry, bool is_removal);

/* Returns the value of a decimal attribute, or 0 if it is absent. */
uint64_t metadata_number(struct slice map, const char *name);

/* Computes queue.is_transient. A queue that can be unused for over an hour can hold a backlog, so
 * it needs metrics and audit events like a permanent one. */
bool metadata_is_transient(struct slice map, struct slice stored_name);

/* --- Internal to src/queue --- */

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
