/* Holds back a snapshot from the leader until the appends in this node's own log are in synced
 * backlog files (rule KEEP_COPY in docs/internals/raft.md).
 *
 * Installing a snapshot discards the node's log and state. A snapshot contains no paged-out
 * messages, so the node could otherwise give up a copy that a commit has relied on.
 *
 *        snapshot complete             found            applied           synced
 *   IDLE -----------------> SEARCHING ------> APPLYING --------> SYNCING -------> KEEPING --> install
 *
 * In KEEPING, a complete standby copies its data directory (replica/standby.h). Other nodes do nothing.
 *
 * The node may not know which of its entries are committed, and the leader's log no longer reaches
 * back to them. The node therefore searches its unapplied entries for the last PAGE_OUT record
 * whose bytes the snapshot lists. Only one entry ever appends at a given offset of a segment
 * (invariant P4 in queue/backlog/backlog.h), so that entry and all earlier ones are committed.
 * Applying them writes the files in the usual way.
 *
 * The wait needs no peer, and its length depends on the node's log and not on the backlog. The
 * store fetches all other bytes after the installation. The node stores nothing about the wait.
 * After a crash, it still has its log and starts again with the next snapshot.
 *
 * If the node's disk does not complete the sync although the node has been connected to a leader
 * for the grace period (rlog_options.grace_ms), the node logs snapshot.incomplete and installs the
 * snapshot. The cluster may have no quorum until this node has caught up.
 *
 * Private to src/replica. Core thread only. */
#ifndef HF_REPLICA_CATCH_UP_H
#define HF_REPLICA_CATCH_UP_H

#include "queue/snapshot/snapshot_scan.h"
#include "store/job.h"

struct replica;

enum catch_up_step {
    CATCH_UP_IDLE,
    CATCH_UP_SEARCHING,
    CATCH_UP_APPLYING,
    CATCH_UP_SYNCING,
    CATCH_UP_KEEPING,
};

struct catch_up {
    enum catch_up_step step;
    uint64_t grace_ms; /* 0 means that the node never stops waiting. */
    struct snapshot_scanner scanner;
    /* The backlog segments of the snapshot that is arriving. An array of struct listed_segment. */
    struct bytes offered;
    uint64_t index; /* The log index of the held snapshot. */
    /* No entry after this index has an append that the snapshot lists. The search lowers it. */
    uint64_t needed_index;
    /* The time spent in SYNCING with a leader since a sync last completed or was given up. It
     * carries over when another snapshot replaces the held one. */
    uint64_t stalled_ms;
    uint64_t checked_ms;
};

/* Collects the backlog segments of an arriving snapshot, as rlog_callbacks.incoming_cb. */
void catch_up_incoming_cb(void *ctx, uint64_t offset, struct slice bytes);

/* Decides whether a complete snapshot must wait and starts the wait, as
 * rlog_callbacks.hold_cb. */
bool catch_up_hold_cb(void *ctx, uint64_t index);

/* Installs the held snapshot if the wait is over. Call it in each iteration in which the backlog
 * store is active. */
void catch_up_watch(struct replica *r);

/* Frees the module's memory. */
void catch_up_close(struct replica *r);

#endif
