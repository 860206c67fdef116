/* Decides when a snapshot is due, encodes snapshots while the state keeps changing, and
 * loads snapshots into new states.
 *
 * Each snapshot also yields the digest of the state at its index. If only the digest is needed, a
 * dry run encodes a snapshot and discards the output (decision "snapshots"). Core thread only. */
#ifndef HF_REPLICA_SNAPSHOT_H
#define HF_REPLICA_SNAPSHOT_H

#include "queue/record/format_version.h"
#include "queue/snapshot/snapshot_write.h"
#include "raft/rlog.h"

struct snapshotter {
    struct snapshot *snapshot; /* The snapshot being encoded, or NULL. */
    uint64_t min_bytes;        /* The minimum log growth between snapshots, before jitter. */
    uint64_t max_entries;      /* The number of log entries that ends a postponement. */
    uint64_t budget_entries;   /* The number of log entries that the memory budget allows. */
    uint64_t seed;             /* The random seed for the jitter of snapshotter_is_due(). */
    uint64_t index;            /* The log index of the snapshot. */
    uint64_t bytes;            /* The size of the current snapshot so far, or of the last one. */
    uint64_t snapshots_total;  /* Snapshots that were completely encoded. */
    /* True if a snapshot is due but must wait until the leader's changes are all
     * committed. */
    bool is_wanted;

    struct snapshot *dry_run; /* The dry run in progress, or NULL. */
    bool is_dry_run_wanted;
    /* If has_digest is set, the result of the newest snapshot or dry run that was completed. */
    bool has_digest;
    uint64_t digest;
    uint64_t digest_index;
    uint64_t steps_total; /* The steps of all snapshots and dry runs. */

    struct snapshot_loader *loader; /* The snapshot being loaded, or NULL. */
    uint64_t load_index;
    uint64_t load_offset;
    /* After a load has failed with ST_VERSION, the error text that names the required
     * format version. */
    char needs[FORMAT_VERSION_TEXT_BYTES];
};

/* Returns configured_bytes, or the default if that is 0, but at most an eighth of the file system.
 * capacity_bytes is 0 if the size of the file system is unknown. */
uint64_t snapshotter_min_bytes(uint64_t configured_bytes, uint64_t capacity_bytes);
/* Initializes the snapshotter. A min_bytes of 0 selects the default of 64 MiB. budget_bytes is the
 * node's memory budget, or 0 for none. Each node needs a different seed. */
void
snapshotter_init(struct snapshotter *m, uint64_t min_bytes, uint64_t budget_bytes, uint64_t seed);
/* Returns the log growth after which the next snapshot is due. It is at least m->min_bytes and the
 * size of the last snapshot. A large snapshot is postponed further, so that it adds at most a fifth
 * to the writes. That requires enough free disk space, fewer than m->max_entries entries since the
 * last snapshot, and at least the default min_bytes. state_bytes is the memory of the state.
 * A snapshot of many queues counts as large, because of its CPU time. */
uint64_t snapshotter_due_bytes(const struct snapshotter *m,
                               uint64_t state_bytes,
                               uint64_t queue_count,
                               uint64_t entries,
                               uint64_t free_bytes);
/* Returns true if no snapshot is being written, and either m->is_wanted is set or the log has grown
 * by snapshotter_due_bytes(). A postponement also ends when a voter that has been silent for 10 s
 * has missed as much log as the last snapshot's size and m->min_bytes.
 *
 * Each snapshot is due earlier by a random part of up to a ninth, so that the nodes do not write
 * their snapshots and delete their logs at the same time. */
bool
snapshotter_is_due(const struct snapshotter *m, const struct rlog *rlog, const struct state *state);
/* Begins a snapshot. state must be at the log's last applied entry. Returns false if
 * the log cannot start a snapshot now. The snapshot replaces a dry run. */
bool snapshotter_begin(struct snapshotter *m, struct rlog *rlog, struct state *state);
/* Begins a dry run. state must be at the log's last applied entry, and have no snapshot in
 * progress. */
void snapshotter_begin_dry_run(struct snapshotter *m, struct state *state);
/* Encodes a bounded part of the dry run, or of the snapshot, which it passes to the log. The
 * snapshot is completed only if may_finish is true. Returns true if this call completed it. */
bool snapshotter_step(struct snapshotter *m, struct rlog *rlog, bool may_finish);

/* Cancels the snapshot that is being encoded and the dry run, if they exist. */
void snapshotter_cancel(struct snapshotter *m, struct rlog *rlog);
/* Starts loading the log's newest snapshot, which is at index, into a new state.
 * Cancels any load in progress. */
void snapshotter_begin_load(struct snapshotter *m, struct rlog *rlog, uint64_t index);

/* Loads one chunk, and returns ST_AGAIN until the load has ended. Returns ST_OK with a
 * new state that the caller owns, ST_VERSION if the format is unsupported, ST_CORRUPT,
 * or a read error. */
enum status
snapshotter_load_step(struct snapshotter *m, struct rlog *rlog, struct state **ret_state) MUST_USE;

/* Cancels the load in progress, if there is one. */
void snapshotter_cancel_load(struct snapshotter *m);

#endif
