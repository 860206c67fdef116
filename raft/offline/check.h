/* Checks the data directory of a stopped node, and repairs it if no other node can
 * restore the data. This is the storage side of `holdfastctl data check` and `data
 * repair`. */
#ifndef HF_RAFT_OFFLINE_CHECK_H
#define HF_RAFT_OFFLINE_CHECK_H

#include "raft/disk/disk.h"

enum disk_file_kind {
    DISK_FILE_META,
    DISK_FILE_BOOT,
    DISK_FILE_SEGMENT,
    DISK_FILE_SNAPSHOT,
    DISK_FILE_QUARANTINE, /* A quarantine directory, whose contents are not checked. */
    DISK_FILE_ARCHIVE,    /* An archive file, which the caller checks. */
    DISK_FILE_BACKLOG,    /* A backlog file, which the caller checks. */
};

struct disk_finding {
    enum disk_file_kind kind;
    char file[64]; /* The path relative to the data directory. */
    bool is_damaged;
    char detail[400]; /* A description for the operator. */
    uint64_t size_bytes;
    /* For a segment: the number of consecutive intact records from its start. */
    uint64_t records;
    /* For a segment: the log index of the first of the intact records that `records`
     * counts, or 0 if there are none. */
    uint64_t first_index;
    /* For a segment: the log index of the last of the intact records that `records`
     * counts. For a snapshot: the last index that it covers. */
    uint64_t last_index;
    /* The term of the entry at last_index. For a meta file, it is the node's stored
     * current term. */
    uint64_t term;
    bool has_offset;
    /* If has_offset is set, the file offset at which the corruption or an incomplete
     * write begins. */
    uint64_t offset;
};

/* The overall result of checking a data directory: whether the node would start, and
 * the state that it has stored. */
struct disk_verdict {
    enum status status; /* ST_OK if the node would start. */
    struct disk_error error;
    uint64_t node_id; /* The node id, or 0 if it is unknown. */
    uint64_t term;
    uint64_t vote;
    /* The newest configuration in the log or snapshot. Its count is 0 if it is
     * unknown. */
    struct rlog_members members;
    /* The first index of the log, or 0 if the log is empty or corrupt. */
    uint64_t first_index;
    uint64_t last_index;
    /* The term of the last entry, or of the snapshot if there is no entry. */
    uint64_t last_term;
    uint64_t snapshot_index; /* The index of the newest intact snapshot. */
    /* The number of entries that are accepted despite corrupt message bodies. */
    uint32_t damaged_bodies;
    /* True if the log ends with an incomplete write, which the node would truncate when
     * it starts. */
    bool is_torn;
    /* True if the node may have lost entries in a crash, and would therefore start in
     * the recovering state, in which it does not vote. */
    bool is_crashed;
    bool is_rejoining;
    struct history_id history;
    /* The number of corrupt files, including files that a start does not need. */
    uint32_t damaged_files;
};

/* Checks all files without changing them, and calls found_cb once for each. Uses dir,
 * boot_id and salvage_cb from options.
 *
 * Returns ST_OK if the check ran, even if it found corruption. Returns ST_NOTFOUND if
 * there is no data, ST_EXISTS if a process has the directory open, ST_IO or ST_NOMEM.
 * ret_verdict->error then has the details. */
enum status disk_check(const struct disk_options *options,
                       void (*found_cb)(void *ctx, const struct disk_finding *finding),
                       void *ctx,
                       struct disk_verdict *ret_verdict) MUST_USE;

/* A repair plan. If is_possible is set and no action is selected, no repair is
 * needed. */
struct disk_repair {
    bool is_possible;
    /* True if the other members can restore the data, so the node only needs to be
     * started. */
    bool by_others;
    /* True if both meta files are corrupt and will be recreated with a new term. */
    bool is_meta;
    uint64_t term;
    /* True if the corrupt snapshots above keep_snapshot will be deleted. */
    bool drops_snapshots;
    /* The index of the snapshot from which the node will start, or 0 if it will start
     * from the log alone. */
    uint64_t keep_snapshot;
    uint64_t drop_below; /* Segments below this number will be deleted. 0 means none. */
    /* The segment to truncate at truncate_offset, or 0 for none. An offset of 0 deletes
     * it. */
    uint64_t truncate_segment;
    uint64_t truncate_offset;
    /* True if the log itself is valid, and the only fault is that the boot file expects
     * more records from the last clean stop. The repair then just rewrites the boot
     * file. */
    bool is_boot;
    /* The index of the first entry that the repair will lose, or 0 if it loses none. */
    uint64_t lost_first;
    /* The index of the last entry that the repair is known to lose. */
    uint64_t lost_last;
    char reason[320]; /* The fault, or the reason why a repair is impossible. */
};

/* Computes a repair plan without changing any file. It uses the fields dir, boot_id and
 * salvage_cb of `options`. If the meta files must be recreated, it also uses node_id
 * and cluster_id. Returns the same errors as disk_check(). */
enum status disk_repair_plan(const struct disk_options *options,
                             struct disk_repair *ret_repair,
                             struct disk_error *ret_error) MUST_USE;
/* Preserves the current files in a quarantine directory, whose name ret_quarantine
 * receives, and then executes the plan. After a failure, a new plan can be computed and
 * applied. */
enum status disk_repair_apply(const struct disk_options *options,
                              const struct disk_repair *repair,
                              char ret_quarantine[DISK_QUARANTINE_NAME_BYTES],
                              struct disk_error *ret_error) MUST_USE;

#endif
