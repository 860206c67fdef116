/* Holds back a snapshot from the leader until this node has synced the backlog segments
 * that can contain messages from its own log (rule KEEP_COPY in
 * docs/internals/raft.md).
 *
 * Installing a snapshot discards the node's log and state. A snapshot contains no paged-out
 * messages, so the node could otherwise give up a copy that a commit has relied on.
 *
 *             snapshot complete               all segments settled             synced
 *   IDLE ---------------------------> FETCHING --------------------> SYNCING ---------> install
 *
 * The node requires each segment of the snapshot whose oldest message is not newer than the
 * node's last log entry, unless its own manifest already lists that segment with the same
 * contents. It fetches the other segments after the installation.
 *
 * The sender retains removed files only for a short time (backlog_pins.h). If the cluster has
 * deleted a required segment, a majority has committed that removal without this node, and the
 * segment is no longer needed. The set of required segments therefore only shrinks.
 *
 * The node stores nothing about the wait. After a crash or a change of leader, the node
 * starts again with the next snapshot and reuses the files that it has already fetched.
 *
 * The node installs the snapshot without some required segments, and logs snapshot.incomplete, in
 * two cases:
 * - All peers report that they lack those segments.
 * - It has been connected to a leader for the grace period (rlog_options.grace_ms) without making
 *   progress. The cluster may have no quorum until this node has caught up.
 *
 * Private to src/replica. Core thread only. */
#ifndef HF_REPLICA_CATCH_UP_H
#define HF_REPLICA_CATCH_UP_H

#include "queue/snapshot/snapshot_scan.h"
#include "store/job.h"

struct replica;

enum catch_up_step {
    CATCH_UP_IDLE,
    CATCH_UP_FETCHING,
    CATCH_UP_SYNCING,
};

struct catch_up {
    enum catch_up_step step;
    uint64_t grace_ms; /* 0 means that the node never stops waiting. */
    struct snapshot_scanner scanner;
    /* The backlog segments of the snapshot that is arriving, with the times of their oldest
     * messages in last_ms. An array of struct listed_segment. */
    struct bytes offered;
    /* The log index of the snapshot whose segments the backlog store must fetch and
     * keep, or 0. */
    uint64_t index;
    uint64_t jobs;    /* The number of STORE_JOB_REQUIRE jobs that were posted. */
    uint64_t lacking; /* The number of required segments that no node has. */
    /* The number of the first status poll (storage_has_polled()) that reports the
     * progress of the latest STORE_JOB_REQUIRE. */
    uint64_t first_poll;
    uint64_t progress_bytes; /* The highest store_status.required_bytes so far. */
    uint64_t stalled_ms;     /* The time spent with a leader since the last progress. */
    uint64_t checked_ms;
    /* The index of the last snapshot that this process has installed, or 0. */
    uint64_t installed_index;
};

/* Collects the backlog segments of an arriving snapshot, as rlog_callbacks.incoming_cb. */
void catch_up_incoming_cb(void *ctx, uint64_t offset, struct slice bytes);

/* Decides whether a complete snapshot must wait and starts the wait, as
 * rlog_callbacks.hold_cb. */
bool catch_up_hold_cb(void *ctx, uint64_t index);

/* Processes a STORE_JOB_REQUIRE that the store has returned. */
void catch_up_on_required(struct replica *r, const struct store_job *job);

/* Installs the held snapshot if the wait is over. Call it in each iteration in which the backlog
 * store is active. */
void catch_up_watch(struct replica *r);

/* Frees the module's memory. */
void catch_up_close(struct replica *r);

#endif
