/* Internal declarations of the simulated disk. */
#ifndef HF_SIM_DISK_H
#define HF_SIM_DISK_H

#include "tests/sim/sim.h"

#define SIM_SNAPSHOTS 8

struct sim_record {
    struct rlog_entry entry; /* Holds a reference to the entry's payload. */
};

struct sim_snapshot {
    struct rlog_snapshot_meta meta; /* meta.index is 0 if there is no snapshot. */
    struct bytes data;
    uint32_t holds;
};

struct sim_disk {
    struct sim *sim;
    uint32_t node;
    struct rlog_disk rlog_disk;
    uint64_t term, vote; /* The durable term and vote. */
    struct history_id history;
    /* With BROKEN_VOTE, the term and vote that are not durable yet. */
    uint64_t late_term, late_vote;
    struct sim_record *records; /* The append-only record stream. */
    uint64_t count;             /* The number of records in the stream. */
    uint64_t capacity;
    /* The number of records when the disk was opened. The positions that are reported
     * to the Raft log count from there. */
    uint64_t base;
    uint64_t written; /* The number of written records. */
    uint64_t synced;  /* The number of fsynced records. */
    /* The first record that a failed fsync lost. Used by the mutant BROKEN_R10, which
     * continues after such a failure. */
    uint64_t lost_from;
    uint64_t keep_first; /* Entries below this index were trimmed. */
    uint64_t min_first;  /* Entries below this index cannot reappear at a restart. */
    /* Maps each log index to its record. view[index - view_first] is the record
     * number. */
    uint64_t *view;
    uint64_t view_first, view_count, view_capacity;
    /* The current snapshot, followed by older ones that are still in use. */
    struct sim_snapshot snapshots[SIM_SNAPSHOTS];
    uint32_t snapshot_count;
    struct sim_snapshot local; /* The node's own snapshot while it is being written. */
    struct sim_snapshot incoming;
    uint64_t local_generation, incoming_generation;
    /* True if the node's own snapshot is completely written, so it may survive a
     * crash. */
    bool is_local_finished;
    /* True while the incoming snapshot is being installed. It may then survive a crash,
     * with or without the old log. */
    bool is_installing;
    uint64_t busy_until_us;
    uint64_t written_us; /* When the write of the last append completes. */
    uint64_t stall_until_us;
    uint64_t frozen_until_us, throttled_until_us, throttled_ms;
    uint64_t slow_until_us, slow_ms; /* Until slow_until_us, an fsync takes slow_ms. */
    /* If set, writes wait for a slow fsync instead of running concurrently with it. */
    bool has_writes_waiting;
    uint64_t slow_sync_ends_us;
    uint64_t full_until_us;
    uint64_t backlog_failed_us; /* When an fsync of the backlog last failed, or 0. */
    uint64_t full_resumed_us;   /* When the last pause after a full disk ends, or 0. */
    uint64_t reserve_left;      /* The number of records that a full disk still accepts. */
    uint64_t sync_began_us;
    uint64_t claimed; /* The last index that sim_disk_claim() has verified. */
    /* The end of the record stream at the last snapshot install, which discarded all
     * earlier records. */
    uint64_t install_position;
    bool is_syncing;
    bool wants_sync;
};

/* disk.c */
void sim_disk_push(
    struct sim_disk *d, enum sim_event_type type, uint64_t at_us, uint64_t number, void *object);
/* Returns the completion time of an operation that takes min_us to max_us and starts
 * after all earlier ones. */
uint64_t sim_disk_done_at(struct sim_disk *d, uint64_t min_us, uint64_t max_us);
/* Returns the number of the record that contains the entry at `index`, which must be in
 * the current log. */
uint64_t sim_disk_record(const struct sim_disk *d, uint64_t index);
/* Discards the log. `first` is the index of the next entry. */
void sim_disk_discard(struct sim_disk *d, uint64_t first);

/* disk_faults.c */
/* Returns the time until which FAULT_FREEZE or FAULT_THROTTLE blocks a thread that starts
 * `operations` consecutive operations now. The time is not in the future without these faults. */
uint64_t sim_disk_blocked_until_us(const struct sim_disk *d, uint32_t operations);
/* Records that the node is suspended from now until until_us, and cannot notice free space. */
void sim_disk_note_pause(struct sim_disk *d, uint64_t until_us);

/* disk_snapshot.c: operations of struct rlog_disk_ops. */
void sim_snapshot_begin(void *ctx, const struct rlog_snapshot_meta *meta);
void sim_snapshot_write(void *ctx, struct blob *chunk);
void sim_snapshot_finish(void *ctx);
void sim_snapshot_cancel(void *ctx);
uint64_t sim_snapshot_backlog(void *ctx);
void sim_incoming_begin(void *ctx, const struct rlog_snapshot_meta *meta);
void sim_incoming_write(void *ctx, struct blob *blob, uint32_t offset, uint32_t size);
void sim_incoming_finish(void *ctx);
void sim_incoming_cancel(void *ctx);
void sim_incoming_install(void *ctx);
enum status
sim_snapshot_read(void *ctx, uint64_t index, uint64_t offset, size_t max, struct blob **ret_chunk);
void sim_snapshot_hold(void *ctx, uint64_t index);
void sim_snapshot_release(void *ctx, uint64_t index);
void sim_snapshot_event(struct sim_disk *d,
                        const struct sim_snapshot_event *e,
                        struct rlog *rlog,
                        uint64_t now_ms);
/* Handles a process exit. Each pending snapshot is either lost or completed, and all
 * snapshots are released. */
void sim_snapshots_stop(struct sim_disk *d);
void sim_snapshots_drop(struct sim_disk *d); /* Deletes all snapshots. */

#endif
