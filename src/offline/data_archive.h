/* Data: the archive files of a stopped node, compared with the catalogue in its snapshot.
 * What is newer than that is not looked at: a start writes it again out of the log. */
#ifndef HF_OFFLINE_DATA_ARCHIVE_H
#define HF_OFFLINE_DATA_ARCHIVE_H

#include "raft/offline/check.h"

/* Tells each file that is damaged, then the rest as one finding; nothing when there is no
 * snapshot or no folder of archives. Gives the number of damaged ones. It takes the memory
 * that the node takes. */
uint32_t data_check_archives(const char *dir,
                             uint64_t snapshot_index,
                             void (*found_cb)(void *ctx,
                                              const struct disk_finding *finding),
                             void *ctx);

#endif
