/* Decides whether a standby (a member without a vote) is complete, and keeps its last complete copy.
 *
 * A node is complete as of the cluster time T if its synced log has every entry up to T, and it has
 * every archive and backlog file that this state lists, apart from those of bins and statistics,
 * and those that no node has.
 * Applying an entry keeps a node complete, because the entry contains all bytes that it adds to a
 * file. A snapshot from the leader does not, so the standby first copies its data directory:
 *
 *              snapshot held            KEEP, UNMARK, install
 *   complete ----------------> keeping -----------------------> fetching
 *      ^                                                           | all files are intact
 *      +---------------------- MARK, DELETE <---- syncing <--------+
 *
 * This implements the rules KEPT_DELETED and STANDBY_FILES in docs/internals/raft.md.
 *
 * Invariants:
 *  S1 The mark exists only while the data directory is complete. A restarted node needs it, because
 *     its snapshot lists files that later entries have deleted, and only a leader can commit those.
 *  S2 The mark is removed for a snapshot only after the copy is kept, and the kept copy is deleted only
 *     while the mark exists. Further snapshots therefore leave the kept copy alone. The exception is a
 *     disk that cannot hold both copies while a leader is connected.
 *
 * Core thread only. */
#ifndef HF_REPLICA_STANDBY_H
#define HF_REPLICA_STANDBY_H

#include "store/copy_worker.h"

struct replica;

struct standby_copy {
    bool is_complete; /* True if the current state is complete. It is false on a voter. */
    /* The cluster time of the newest complete copy, which is the current state or else the kept copy.
     * It is 0 if there is none. */
    uint64_t as_of_ms;
    /* The cluster time of the kept copy, or 0 if there is none. complete_dir_name() gives its name. */
    uint64_t kept_ms;
};

/* Returns the complete copies of this node. */
struct standby_copy standby_own_copy(const struct replica *r);

/* --- Private to src/replica --- */

struct standby {
    struct copy_worker copy_worker;
    enum copy_step running; /* The step that is in progress. */
    uint64_t running_ms;    /* The argument of that step. */
    uint64_t retry_ms;      /* The earliest time for a step after one has failed. */
    bool is_complete;
    bool is_marked;
    bool is_syncing;
    bool lacks_space_to_keep; /* True if the latest COPY_STEP_KEEP has failed for lack of space. */
    uint64_t kept_ms;
    uint64_t kept_index; /* The log's last index when this process kept the copy, or 0. */
    uint64_t min_index;  /* A state before this index is about to be replaced. */
    uint64_t opened_ms;  /* The time of the log's last entry, if the node has started complete. */
    uint64_t short_ms;   /* The time since which the kept copy has been in the way, or 0. */
    /* The first poll of each store that covers the latest snapshot from the leader. */
    uint64_t polls[STORE_KINDS];
};

/* Returns true if the newest configuration gives this node no vote. */
bool standby_is_self(const struct replica *r);

/* Initializes the standby from the files that the worker has found. Call it when the log is open. */
void standby_open(struct replica *r, const struct copy_worker *copy_worker);

/* Notes that a snapshot from the leader has replaced the state. */
void standby_restored(struct replica *r);

/* Returns true if a snapshot from the leader must wait for standby_prepare_install(). */
bool standby_must_prepare(const struct replica *r);

/* Advances the preparation for the held snapshot. Returns true if it may be installed now. */
bool standby_prepare_install(struct replica *r);

/* Updates the completeness, and starts the next step of the copy. Call it in each iteration. */
void standby_watch(struct replica *r);

#endif
