/* Picture: a snapshot as a thing of its own, read from a data directory while its node
 * runs (backup). */
#ifndef HF_RAFT_DISK_SNAPSHOT_READ_H
#define HF_RAFT_DISK_SNAPSHOT_READ_H

#include "raft/disk/disk.h"

struct disk_snapshot_reader;

/* The snapshot of that index. It stays readable when the node has newer ones and
 * removes it. ST_NOTFOUND, ST_CORRUPT, ST_IO. */
enum status
disk_snapshot_reader_open(const char *dir,
                          uint64_t index,
                          struct disk_snapshot_reader **ret_snapshot_reader) MUST_USE;
void disk_snapshot_reader_close(struct disk_snapshot_reader *p); /* NULL is fine */
/* Borrowed. */
const struct rlog_snapshot_meta *
disk_snapshot_reader_meta(const struct disk_snapshot_reader *p);
/* The next piece of the image, checked, borrowed until the next call; empty at its end:
 * then the whole was checked, too. Any thread, one at a time. ST_CORRUPT, ST_IO. */
enum status disk_snapshot_reader_next(struct disk_snapshot_reader *p,
                                      struct slice *ret_chunk) MUST_USE;

#endif
