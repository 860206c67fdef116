/* Supplies the archive store (replica/storage.h) with the committed entries and the committed
 * manifest, which is the list of archive segments.
 *
 * A node with a stalled archive store relies on its peers, provided that a majority of the
 * voters has intact archives. It then finishes snapshots without waiting for the store. As a
 * follower, it also stops queueing entries while STORAGE_BUSY_BYTES are waiting, and the
 * store later fetches the missing data from the peers.
 *
 * The module is inactive until a topic or an archive file exists. Private to src/replica. Core
 * thread only. */
#ifndef HF_REPLICA_ARCHIVING_H
#define HF_REPLICA_ARCHIVING_H

#include "replica/storage.h"

struct archiving {
    bool relies_on_peers;
    /* The time at which this node's current shortage of disk space began, or 0 if there
     * is none. A shortage means that writes fail or that less than the margin
     * (store/space.c) is free. */
    uint64_t short_since_ms;
    /* The values of broker_trimmed_bytes() when trims were last logged, and when the
     * last copy of the manifest for the archive store was begun. */
    uint64_t logged_trimmed_bytes;
    uint64_t listed_trimmed_bytes;
    /* A job that will pass the archive store a copy of the manifest (the list of
     * archive segments), or NULL. A leader's manifest includes uncommitted changes, so
     * the job is held here until the batch with the number `batch` commits. */
    struct store_job *listing;
    uint64_t lead_count;
    uint64_t batch;
    /* The topics in the last copy of the manifest that was sent to the store. */
    struct listed_topic *reported;
    size_t reported_count;
    uint64_t reported_next_queue;
    /* True if state->changed_topics names all changes since that copy. */
    bool is_reported_current;
    bool has_reported_pins; /* True if that copy made the store keep dropped segments. */
};

/* Frees the module's memory. */
void archiving_close(struct replica *r);

/* Queues a committed entry for the store. Call it after the entry is applied to the state.
 * Blocks while more than STORAGE_MAX_BYTES are waiting. */
void archiving_applied(struct replica *r, const struct rlog_entry *entry);

/* Sends the new manifest to the store after a snapshot was loaded. */
void archiving_restored(struct replica *r);

/* Collects the store's finished jobs. If the store is stalled and a majority of the
 * voters has intact archives, lets the node continue without waiting for the store (see
 * the top of this file). Call it before broker_tick(), and only while the store is
 * active. */
void archiving_begin_iteration(struct replica *r);

/* Returns which files the archive store may evict now. */
enum store_eviction archiving_eviction(const struct replica *r);

/* Does the periodic archive work: sends the manifest to the store, logs trims, and polls the
 * store's status. Call it after broker_tick(), and only while
 * the store is active. */
void archiving_watch(struct replica *r);

/* Returns true if the archived messages are durable without the log, so that the
 * running snapshot may finish and the log may be trimmed. That is the case if the fsync
 * from storage_sync() is complete. It is also the case if the local store is stalled
 * and a majority of the voters has intact archives. */
bool archiving_is_safe(const struct replica *r);

#endif
