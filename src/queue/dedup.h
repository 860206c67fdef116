/* Dedupids: what was published lately under an id of the client's own, so that the same
 * publish again is known, also when the message is long gone.
 *
 * A queue keeps each for its dedup-window-secs, and the last DEDUPS_MAX at most. They
 * go by records alone (the oldest so many), so that all nodes have the same ones; one
 * that is past the window and still here is not found. */
#ifndef HF_QUEUE_DEDUP_H
#define HF_QUEUE_DEDUP_H

#include "queue/state.h"

#define DEDUPS_MAX       1000000 /* of a queue */
#define DEDUP_COST_BYTES 256     /* in memory, at most */

struct dedup {
    struct map_node in_dedups;
    struct tree_node in_order; /* by id of the message: the oldest first */
    struct uuid id;
    uint64_t received_ms;
    uint32_t snapshot_generation; /* as in struct message */
    uint8_t size;
    uint8_t bytes[];
};

/* What all queues keep in memory: messages and dedupids. */
static inline uint64_t
state_stored_bytes(const struct state *s)
{
    return s->messages_bytes + s->shared_bytes + s->dedups * DEDUP_COST_BYTES;
}

void dedups_init(struct queue *q);
/* Frees all: the queue goes. */
void dedups_fini(struct queue *q);

/* The one of that id, whatever its age; or NULL. */
const struct dedup *dedup_lookup(const struct queue *q, struct slice id);
/* The same, but only within the window. */
const struct dedup *dedup_find(const struct queue *q, struct slice id, uint64_t now_ms);
/* How many of the oldest are past the window, counting to most. */
uint32_t dedups_over(const struct queue *q, uint64_t now_ms, uint32_t max);
/* How many there are up to the message of that id, counting to most. */
uint32_t dedups_until(const struct queue *q, const struct uuid *id, uint32_t max);
/* The newest, or NULL. */
const struct dedup *dedup_last(const struct queue *q);

/* --- Verbs --- */

/* Of a publish that has one. */
void dedup_add(struct state *s, struct queue *q, const struct record_publish *publish);
/* The oldest so many go. */
void dedups_forget(struct state *s, struct queue *q, uint32_t count);

/* --- For src/queue alone: no journal, no image --- */

struct dedup *
dedup_new(struct slice dedup, const struct uuid *id, uint64_t received_ms);
void dedup_insert(struct state *s, struct queue *q, struct dedup *d);
void dedup_remove(struct state *s, struct queue *q, struct dedup *d);
/* The first one after that id; NULL id: the first of all. */
struct dedup *dedup_next(const struct queue *q, const struct uuid *after);
uint64_t digest_dedup(const struct queue *q, const struct dedup *d);
void
snapshot_dedup_put(struct bytes *out, const struct queue *q, const struct dedup *d);
/* Into its queue, and adds its digest. */
enum status
snapshot_dedup_get(struct state *s, struct reader *r, uint64_t *digest) MUST_USE;

#endif
