/* Reads a snapshot file for a backup, independently of the running node that owns the
 * data directory. */
#ifndef HF_RAFT_DISK_SNAPSHOT_READ_H
#define HF_RAFT_DISK_SNAPSHOT_READ_H

#include "raft/disk/disk.h"

struct disk_snapshot_reader;

/* Opens the snapshot with this index. It remains readable if the node deletes it. The
 * caller closes the reader. Returns ST_NOTFOUND, ST_CORRUPT, ST_VERSION or ST_IO on
 * failure. */
enum status disk_snapshot_reader_open(const char *dir,
                                      uint64_t index,
                                      struct disk_snapshot_reader **ret_snapshot_reader) MUST_USE;

/* Closes and frees p, which may be NULL. */
void disk_snapshot_reader_close(struct disk_snapshot_reader *p);
/* Returns the snapshot's metadata, which is valid until the reader is closed. */
const struct rlog_snapshot_meta *disk_snapshot_reader_meta(const struct disk_snapshot_reader *p);
/* Returns the next verified chunk, which is valid until the next read. An empty chunk
 * marks the end and means that the overall checksum is correct. Any thread may call
 * this function, but not concurrently. Returns ST_CORRUPT or ST_IO on failure. */
enum status disk_snapshot_reader_next(struct disk_snapshot_reader *p,
                                      struct slice *ret_chunk) MUST_USE;

/* Makes the next read start at the beginning of the snapshot. */
void disk_snapshot_reader_rewind(struct disk_snapshot_reader *p);

#endif
