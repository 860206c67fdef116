/* Examines the backlog files of a stopped node.
 *
 * The node needs the file of each segment that its snapshot lists and its log does not remove.
 * Bytes that are newer than the snapshot are not checked, because the node rewrites them from the
 * log at startup. */
#ifndef HF_OFFLINE_DATA_BACKLOG_H
#define HF_OFFLINE_DATA_BACKLOG_H

#include "raft/offline/check.h"

struct backlog_check {
    const char *dir;
    uint64_t snapshot_index;
    /* The node's log, or NULL. The caller must have verified that every record can be
     * applied (offline/log_trial.h). Without the log, the check does not report missing
     * files, because a log record may have removed their segments. */
    struct disk_entries *entries;
    void (*found_cb)(void *ctx, const struct disk_finding *finding);
    void *ctx;
};

/* Calls found_cb for each missing or corrupt file, and then once with a summary. Returns the
 * number of those files. Does nothing if the snapshot lists no backlog segments.
 *
 * This function loads the snapshot, so it needs as much memory as a running node. */
uint32_t data_check_backlog(const struct backlog_check *check);

/* Creates a hard link to each backlog file in the subdirectory backlog/ of a quarantine directory,
 * so that the quarantined log and snapshots keep their segments. Prints an error and returns false
 * on failure. */
bool data_preserve_backlog(const char *dir, const char *quarantine) MUST_USE;

#endif
