/* Reads the log of a stopped node entry by entry, and replaces payloads in place.
 *
 * This is the storage side of `holdfastctl data check` and `data skip-record`. The
 * payloads are opaque here. All functions are for one thread. */
#ifndef HF_RAFT_OFFLINE_ENTRIES_H
#define HF_RAFT_OFFLINE_ENTRIES_H

#include "raft/disk/disk.h"

struct disk_entries;

/* The log that the node would find at its next start. */
struct disk_entries_info {
    uint64_t snapshot_index; /* The snapshot's index, or 0 if there is no snapshot. */
    uint64_t snapshot_term;
    /* The index of the log's first entry. It can be at or below snapshot_index, because
     * the log retains some entries that the snapshot covers. */
    uint64_t first_index;
    uint64_t last_index;   /* The last index, or first_index - 1 if the log is empty. */
    uint64_t commit_index; /* See rlog_found.commit. */
    /* The newest configuration in the log or the snapshot. */
    struct rlog_members members;
    struct history_id history;
    uint64_t node_id; /* The owner of the directory. */
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
};

/* Locks the data directory and scans its log without changing it.
 *
 * If is_writable is true, the lock is exclusive and the directory must belong to
 * options->node_id and options->cluster_id. The caller closes ret_entries. Returns the
 * same errors as disk_open(), with their text in ret_error. */
enum status disk_entries_open(const struct disk_options *options,
                              bool is_writable,
                              struct disk_entries **ret_entries,
                              struct disk_error *ret_error) MUST_USE;
/* Unlocks the data directory and frees the given handle, which may be NULL. */
void disk_entries_close(struct disk_entries *entries);
/* Returns the index range and the cluster configuration of the log. The pointer is
 * valid until disk_entries_close(). */
const struct disk_entries_info *disk_entries_info(const struct disk_entries *entries);

/* Reads the entry at index, which is from first_index to last_index.
 *
 * The caller owns ret_entry->blob and may modify its bytes. Returns ST_CORRUPT or ST_IO
 * if the entry cannot be read. */
enum status disk_entries_read(struct disk_entries *entries,
                              uint64_t index,
                              struct rlog_entry *ret_entry) MUST_USE;

/* Replaces the payloads of `count` log entries with payloads of the same size. The
 * array `replacements` must be in ascending index order, and the log must have been
 * opened with is_writable.
 *
 * The affected segment files are first copied to a new quarantine directory, together
 * with the text `reason`. ret_quarantine receives the name of that directory.
 *
 * Each segment is then replaced atomically, the newest first. After a crash, the entry
 * with the lowest index is therefore replaced only if all the others are.
 *
 * Returns ST_RANGE if there are too many quarantine directories, ST_FULL or ST_IO. */
enum status disk_entries_replace(struct disk_entries *entries,
                                 const struct rlog_entry *replacements,
                                 size_t count,
                                 const char *reason,
                                 char ret_quarantine[DISK_QUARANTINE_NAME_BYTES],
                                 struct disk_error *ret_error) MUST_USE;

#endif
