/* Verifies the archive files of a stopped node against the manifests in its snapshot.
 * Data that is newer than the snapshot is not checked, because the node rewrites it
 * from the log at startup. */
#ifndef HF_OFFLINE_DATA_ARCHIVE_H
#define HF_OFFLINE_DATA_ARCHIVE_H

#include "raft/offline/check.h"
#include "store/job.h"

/* Returns a static description of the defect in a segment's file, or NULL if the file is
 * intact. */
const char *data_segment_fault(const struct store_files *files, const struct listed_segment *s);

/* Returns true if the node has none of the bytes that the snapshot lists for a
 * segment. Either the file is missing, or those bytes are all zeros.
 *
 * The zeros occur if the segment was dropped after the snapshot and the node then
 * restarted. Log recovery appends the messages that are newer than the snapshot again,
 * which recreates the deleted file with a hole in place of the older messages. That
 * file exists until log recovery reaches the record that dropped the segment. */
bool data_segment_is_absent(const struct store_files *files, const struct listed_segment *s);

/* Calls found_cb for each corrupt archive file, and then once with a summary. Returns
 * the number of corrupt files. Does nothing if there is no snapshot or no archive
 * directory.
 *
 * This function loads the snapshot, so it needs as much memory as a running node. */
uint32_t data_check_archives(const char *dir,
                             uint64_t snapshot_index,
                             void (*found_cb)(void *ctx, const struct disk_finding *finding),
                             void *ctx);

#endif
