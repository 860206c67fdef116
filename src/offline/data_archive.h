/* Verifies the archive files of a stopped node against the manifests in its snapshot.
 * Data that is newer than the snapshot is not checked, because the node rewrites it
 * from the log at startup. */
#ifndef HF_OFFLINE_DATA_ARCHIVE_H
#define HF_OFFLINE_DATA_ARCHIVE_H

#include "raft/offline/check.h"

/* Calls found_cb for each corrupt archive file, and then once with a summary. Returns
 * the number of corrupt files. Does nothing if there is no snapshot or no archive
 * directory.
 *
 * This function loads the snapshot, so it needs as much memory as a running node. */
uint32_t data_check_archives(const char *dir,
                             uint64_t snapshot_index,
                             void (*found_cb)(void *ctx,
                                              const struct disk_finding *finding),
                             void *ctx);

#endif
