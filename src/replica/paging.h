/* Supplies the backlog store (replica/storage.h) with the committed appends and removals that
 * result from paging (queue/backlog/backlog.h).
 *
 * Unlike the archive store, the backlog store never counts the peers' copies as a
 * substitute for its own. A snapshot finishes only when all earlier appends are synced,
 * so a node that cannot append keeps its log. Such a node counts as having a full disk,
 * and so does a node whose free space is low (store/space.c).
 *
 * A PAGE_OUT entry for messages of durability 1 commits without an fsync. A snapshot that covers it
 * also waits for the commit of a later entry that needs one, which the leader adds if necessary.
 * Otherwise a lagging node could install that snapshot while a machine crash leaves only a minority
 * with the append (rule TRIM_MAJORITY in docs/internals/raft.md).
 *
 * The module is inactive until a backlog segment or file exists. Private to src/replica.
 * Core thread only. */
#ifndef HF_REPLICA_PAGING_H
#define HF_REPLICA_PAGING_H

#include <stdint.h>

struct replica;

struct paging {
    uint64_t append_index;   /* The last applied entry that appends to a segment. */
    uint64_t synced_index;   /* The last applied entry that a majority had to sync. */
    uint64_t barrier_index;  /* The value of append_index when this node last added a barrier. */
    uint64_t snapshot_index; /* The value of append_index when the last snapshot began. */
};

/* Connects the replica's new, empty state to the store. */
void paging_open(struct replica *r);

/* Connects a state that was loaded from a snapshot to the store, and sends the store its
 * manifest. */
void paging_restored(struct replica *r);

/* Collects the store's finished jobs, polls its status, tells the log whether the disk is full, and
 * advances the wait for a snapshot (catch_up.h). Call it before broker_tick(), and only while the
 * store is active. */
void paging_begin_iteration(struct replica *r);

#endif
