/* Finds the bin for a removal. Internal to src/queue/trash. */
#ifndef HF_QUEUE_BINS_H
#define HF_QUEUE_BINS_H

#include "queue/state.h"

/* What the messages of one bin have in common. See struct bin. */
struct bin_key {
    uint64_t source;
    struct slice source_name; /* A lookup reads it only if `source` is 0. */
    enum trash_cause cause;
    bool is_dead;
    uint32_t orderer;
};

/* Returns the bin that receives the messages with this key at now_ms, or NULL if they need a new
 * one. */
struct queue *bins_find_open(const struct state *s, const struct bin_key *key, uint64_t now_ms);

/* Returns the bin for a removal from q that trash_accepts(), and creates it if necessary. Returns NULL
 * if there are too many bins. */
struct queue *
bins_open_for(struct state *s, const struct queue *q, enum trash_cause cause, bool is_dead);

/* Returns the bin of the waiting messages that the deletion or end of the queue with this number has
 * left, or NULL. */
struct queue *bins_find_deletion(const struct state *s, uint64_t source);

/* Creates the bin of trash_sequel_bin(), unless there are too many bins. */
void bins_create_sequel(struct state *s, const struct queue *deletion);

#endif
