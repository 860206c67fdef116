/* Picture: a snapshot as a thing of its own, read from a data directory while its node
 * runs (backup). */
#ifndef HF_RAFT_DISK_SNAPSHOT_READ_H
#define HF_RAFT_DISK_SNAPSHOT_READ_H

#include "raft/disk/disk.h"

struct disk_picture;

/* The snapshot of that index. It stays readable when the node has newer ones and
 * removes it. ST_NOTFOUND, ST_CORRUPT, ST_IO. */
enum status disk_picture_open(const char *dir,
                              uint64_t index,
                              struct disk_picture **ret_picture) MUST_USE;
void disk_picture_close(struct disk_picture *p); /* NULL is fine */
/* Borrowed. */
const struct rlog_snapshot_meta *disk_picture_meta(const struct disk_picture *p);
/* The next piece of the image, checked, borrowed until the next call; empty at its end:
 * then the whole was checked, too. Any thread, one at a time. ST_CORRUPT, ST_IO. */
enum status disk_picture_next(struct disk_picture *p, struct slice *ret_piece) MUST_USE;

#endif
