/* Defines the storage interface of the replicated log, with its operations and
 * completions.
 *
 * raft/disk/disk.h and the simulator implement it. The log calls the operations on the
 * core thread. The disk delivers completions through the rlog_on_*() functions, also on
 * the core thread, but never from inside an operation or another rlog function.
 *
 * The stored log is one stream of records, and append() adds records at its end. A
 * record whose index already exists replaces that entry and all later entries. A stream
 * position is the number of records appended since the disk was opened. All existing
 * records are fsynced at that time and have position 0.
 *
 *   rlog_on_written(p)   the first p records survive a process crash
 *   rlog_on_synced(p)    the first p records survive a power failure
 *
 * Completions may skip positions or arrive out of order. A synced position is also
 * written, even if that was not reported.
 *
 * A failed write or fsync is reported once through rlog_on_failed(). It is not retried,
 * and no completion follows. */
#ifndef HF_RAFT_RLOG_DISK_H
#define HF_RAFT_RLOG_DISK_H

#include "raft/rlog.h"

/* The metadata of a snapshot. */
struct rlog_snapshot_meta {
    uint64_t index; /* The last entry that it covers, or 0 if there is no snapshot. */
    uint64_t term;
    /* The running checksum of all entries up to `index` (the applied hash, see
     * raft/rlog.h). */
    uint64_t applied_hash;
    /* The log index of the entry that contains the configuration in `members`. */
    uint64_t members_index;
    /* The last committed configuration at or below index. */
    struct rlog_members members;
    /* The size of the data. It is 0 until the snapshot is finished. */
    uint64_t size_bytes;
    uint32_t crc; /* The CRC-32C of the data. It is 0 until the snapshot is finished. */
};

/* The result of a disk health check. */
struct rlog_disk_health {
    /* True if the disk is full or nearly full. Writes are then using the space that is
     * reserved for this case, will soon need it, or are waiting for space. */
    bool is_full;
    /* The duration of the longest file operation that is still running or has ended
     * since the last check. */
    uint64_t busy_ms;
    uint64_t free_bytes; /* The free space of the file system at its last measurement. */
};

/* An entry that was found at startup, without its payload. */
struct rlog_found_entry {
    uint64_t term;
    uint32_t size;
    uint8_t type; /* An enum rlog_type. */
    bool is_sync;
};

/* The state that the disk found at startup. The log in it always contains the
 * snapshot's last entry or starts directly after it, because the disk discards any
 * other log (rule R9 in docs/internals/raft.md). */
struct rlog_found {
    uint64_t term;
    uint64_t vote;
    /* An index that was committed before an earlier stop, or 0. The log uses it only to detect a
     * leader that lacks committed entries (rule STOPPED in docs/internals/raft.md). */
    uint64_t commit;
    struct history_id history;
    struct rlog_snapshot_meta snapshot;
    /* The index of entries[0], or snapshot.index + 1 if there are no entries. */
    uint64_t first_index;
    uint64_t count;
    /* Owned by the disk, which may free it in found_done(). */
    struct rlog_found_entry *entries;
};

struct rlog_disk_ops {
    /* Writes the term and vote, which are durable when it returns. Any error is
     * fatal. */
    enum status (*write_term)(void *ctx, uint64_t term, uint64_t vote);
    /* Writes the history id like write_term. If must_rejoin is true, the same write records that the
     * next start needs rlog_options.is_rejoining. */
    enum status (*write_history)(void *ctx, struct history_id id, bool must_rejoin);

    /* Appends `count` entries with consecutive indexes. The first index must not leave
     * a gap after the log's last entry. Takes its own reference to each blob. Returns
     * the new stream position, which is the number of records appended since the disk
     * was opened. rlog_on_written() or rlog_on_synced() follows asynchronously. */
    uint64_t (*append)(void *ctx, const struct rlog_entry *entries, uint32_t count);
    /* Requests an fsync of all appended records. rlog_on_synced() follows with at least
     * the current position. It may be called while another fsync is running. */
    void (*sync)(void *ctx);
    /* Synchronously reads and verifies an entry whose record is written. The caller
     * owns a reference to ret_entry->blob. Returns ST_CORRUPT or ST_IO on failure,
     * which is fatal. */
    enum status (*read)(void *ctx, uint64_t index, struct rlog_entry *ret_entry);
    /* Allows the disk to delete the entries below keep_first. The disk chooses when to
     * delete them, so the next start may still find some. */
    void (*trim)(void *ctx, uint64_t keep_first);

    /* These operations write one local snapshot at a time, possibly in parallel with an
     * incoming snapshot. snapshot_write takes ownership of chunk. snapshot_finish
     * results in RLOG_SNAPSHOT_STORED or RLOG_SNAPSHOT_FAILED. No completion follows
     * snapshot_cancel. */
    void (*snapshot_begin)(void *ctx, const struct rlog_snapshot_meta *meta);
    void (*snapshot_write)(void *ctx, struct blob *chunk);
    void (*snapshot_finish)(void *ctx);
    void (*snapshot_cancel)(void *ctx);
    /* Returns the number of snapshot bytes that are not yet written. */
    uint64_t (*snapshot_backlog)(void *ctx);

    /* These operations store a snapshot from the leader.
     *
     * incoming_write appends the range [offset, offset + size) of blob, takes its own
     * reference, and results in RLOG_SNAPSHOT_CHUNK. incoming_finish verifies the size
     * and checksum against meta and fsyncs the snapshot without activating it. It
     * results in RLOG_SNAPSHOT_COMPLETE or RLOG_SNAPSHOT_REFUSED. incoming_cancel may
     * be called at any time before the installation, even without a snapshot, and no
     * completion follows it. */
    void (*incoming_begin)(void *ctx, const struct rlog_snapshot_meta *meta);
    void (*incoming_write)(void *ctx, struct blob *blob, uint32_t offset, uint32_t size);
    void (*incoming_finish)(void *ctx);
    void (*incoming_cancel)(void *ctx);
    /* Atomically activates the complete incoming snapshot and discards the entire log,
     * including all records appended so far. It results in RLOG_SNAPSHOT_INSTALLED, and
     * the next append is at meta.index + 1. Any local snapshot must have been
     * cancelled. */
    void (*incoming_install)(void *ctx);

    /* Reads and verifies at most `max` bytes at `offset` from the snapshot with the
     * given index. `max` must not exceed LIMIT_SNAPSHOT_CHUNK. The caller owns
     * ret_chunk, which is empty at the end of the snapshot. Returns ST_NOTFOUND if the
     * snapshot was deleted, which never happens to the newest snapshot or to one that
     * snapshot_hold() protects. */
    enum status (*snapshot_read)(
        void *ctx, uint64_t index, uint64_t offset, size_t max, struct blob **ret_chunk);
    /* These operations acquire and release a counted reference that prevents the
     * deletion of a snapshot. */
    void (*snapshot_hold)(void *ctx, uint64_t index);
    void (*snapshot_release)(void *ctx, uint64_t index);

    /* Reports that the log no longer needs found.entries. */
    void (*found_done)(void *ctx);
    /* Reports that the node has left the recovering state, in which it did not vote
     * because it might have lost entries. Until this call, the disk must remember
     * across restarts that the node is recovering (rlog_options.is_crashed and
     * is_rejoining). This operation may be NULL. */
    void (*recovery_done)(void *ctx);
    /* Reports a vote that only the end of the grace period has allowed. It may elect a leader that lacks committed entries. This operation may be NULL. */
    void (*voted_after_grace)(void *ctx);
    /* Returns the disk's health, and is called frequently. If it is NULL, the disk
     * always counts as healthy. */
    void (*health)(void *ctx, struct rlog_disk_health *ret_health);
};

struct rlog_disk {
    const struct rlog_disk_ops *ops;
    void *ctx;
    struct rlog_found found;
};

enum rlog_snapshot_event {
    RLOG_SNAPSHOT_STORED, /* The local snapshot is durable and is now the newest. */
    /* The local snapshot was discarded because the disk is full. */
    RLOG_SNAPSHOT_FAILED,
    /* More of the snapshot from the leader has been written. The `bytes` argument of
     * rlog_on_snapshot() gives the total so far. */
    RLOG_SNAPSHOT_CHUNK,
    /* The incoming snapshot is complete, verified and durable. */
    RLOG_SNAPSHOT_COMPLETE,
    /* The incoming snapshot was discarded for a wrong size or checksum, or a full
     * disk. */
    RLOG_SNAPSHOT_REFUSED,
    /* The incoming snapshot is active, and the log after it is empty. */
    RLOG_SNAPSHOT_INSTALLED,
};

/* Reports that the first `position` records appended since the disk was opened are
 * written. */
void rlog_on_written(struct rlog *r, uint64_t position, uint64_t now_ms);

/* Reports that the first `position` records appended since the disk was opened are
 * written and fsynced. */
void rlog_on_synced(struct rlog *r, uint64_t position, uint64_t now_ms);
/* Reports a snapshot event. meta describes that snapshot, and includes its size and
 * checksum for STORED, COMPLETE and INSTALLED. bytes applies only to
 * RLOG_SNAPSHOT_CHUNK. */
void rlog_on_snapshot(struct rlog *r,
                      enum rlog_snapshot_event event,
                      const struct rlog_snapshot_meta *meta,
                      uint64_t bytes,
                      uint64_t now_ms);
/* Reports a disk failure, which is passed to fatal_cb. No completion may follow. */
void rlog_on_failed(struct rlog *r, enum status reason, const char *what);

#endif
