/* Stores the deduplication ids of recent publishes, so that a repeated publish is
 * recognized even after its message has been deleted.
 *
 * A queue retains each id for dedup-window-secs, and retains at most the newest
 * DEDUPS_MAX ids. Only log records remove ids, oldest first, so all nodes have the same
 * set. dedup_find() ignores an id that has expired but is not yet removed. */
#ifndef HF_QUEUE_DEDUP_H
#define HF_QUEUE_DEDUP_H

#include "queue/state.h"

/* The maximum number of deduplication ids per queue. */
#define DEDUPS_MAX       1000000
#define DEDUP_COST_BYTES 256 /* The maximum memory use of one deduplication id. */

struct dedup {
    struct map_node in_dedups;
    /* The node in q->dedup_order, which is ordered by message id, oldest first. */
    struct tree_node in_order;
    struct uuid id;
    uint64_t received_ms;
    uint64_t account; /* The publisher's account (queue/tenant/account.h). */
    /* The generation number of the last snapshot that has written this entry or must
     * skip it. */
    uint32_t snapshot_generation;
    uint8_t size;
    uint8_t bytes[];
};

/* Returns the memory that the messages, deduplication ids, job ids, producers, metadata and
 * subscriptions of all queues use. */
static inline uint64_t
state_stored_bytes(const struct state *s)
{
    return s->messages_bytes + s->shared_bytes + s->dedups * DEDUP_COST_BYTES + s->producers_bytes +
           s->jobs_bytes + s->metadata_bytes + s->subscriptions_bytes;
}

/* Returns the size of the queue's messages and deduplication ids, which
 * max-messages-memory limits. */
static inline uint64_t
queue_memory_bytes(const struct queue *q)
{
    return q->counts.memory_bytes + q->dedups.count * DEDUP_COST_BYTES;
}

/* Initializes the queue's empty set of deduplication ids. */
void dedups_init(struct queue *q);
/* Frees all deduplication ids of a queue that is being freed. */
void dedups_fini(struct queue *q);

/* Returns the entry for a deduplication id even if it has expired, or NULL if there is
 * none. */
const struct dedup *dedup_lookup(const struct queue *q, struct slice id);
/* Returns the entry for a deduplication id, or NULL if it is missing or expired. */
const struct dedup *dedup_find(const struct queue *q, struct slice id, uint64_t now_ms);
/* The size of a deduplication id that is combined with a message key. */
#define DEDUP_SCOPED_BYTES 17

/* Returns the id under which q remembers a message that has this deduplication id and message key.
 * With dedup-scope=queue, or if `id` is empty, the result is `id`. With dedup-scope=key, it is a
 * hash of both, stored in `buffer`.
 *
 * If the queue remembers ids when the setting changes, the old scope stays in force for a minute.
 * Otherwise a retry of a message that was sent just before the change would not be recognized. */
struct slice dedup_scoped_id(const struct queue *q,
                             struct slice id,
                             struct slice key,
                             uint64_t now_ms,
                             uint8_t buffer[DEDUP_SCOPED_BYTES]);
/* Counts the expired ids, starting at the oldest and stopping at max or at the first
 * unexpired id. */
uint32_t dedups_count_expired(const struct queue *q, uint64_t now_ms, uint32_t max);
/* Counts the deduplication entries whose message id is at most *id, stopping at
 * `max`. */
uint32_t dedups_until(const struct queue *q, const struct uuid *id, uint32_t max);
/* Returns the queue's newest deduplication entry, or NULL if there is none. */
const struct dedup *dedup_last(const struct queue *q);

/* --- State operations --- */

/* Stores the deduplication id of a durable publish. Replaces an equal id, or evicts the
 * oldest id if the queue has DEDUPS_MAX. */
void dedup_add(struct state *s, struct queue *q, const struct record_publish *publish);
/* Removes the oldest count ids. The queue must have at least that many. */
void dedups_forget(struct state *s, struct queue *q, uint32_t count);

/* --- Internal to src/queue. These do not update the undo log or a snapshot in progress
 * --- */

/* Adds an entry to the queue, which takes ownership of it. */
void dedup_insert(struct state *s, struct queue *q, struct dedup *d);

/* Removes an entry from the queue and passes its ownership to the caller. */
void dedup_remove(struct state *s, struct queue *q, struct dedup *d);
/* Returns the first deduplication entry whose message id is above *after, or NULL if
 * there is none. If `after` is NULL, returns the oldest entry. */
struct dedup *dedup_next(const struct queue *q, const struct uuid *after);

/* Returns the entry's contribution to the state digest. */
uint64_t digest_dedup(const struct queue *q, const struct dedup *d);

/* Appends the contents of the entry's snapshot frame. */
void snapshot_dedup_put(struct bytes *out, const struct queue *q, const struct dedup *d);
/* Loads an entry from a snapshot frame into its queue and adds its digest to *digest.
 * Returns ST_CORRUPT if the entry is invalid or a duplicate. */
enum status snapshot_dedup_get(struct state *s, struct reader *r, uint64_t *digest) MUST_USE;

#endif
