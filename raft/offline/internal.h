/* Between the files of raft/offline. */
#ifndef HF_RAFT_OFFLINE_INTERNAL_H
#define HF_RAFT_OFFLINE_INTERNAL_H

#include "raft/disk/internal.h"

/* init.c: from here on the directory is there and counts as none... ST_EXISTS: it holds
 * something that no broken attempt left. ret_dir_fd is the caller's. */
enum status
disk_begin_directory(const char *dir, int *ret_dir_fd, struct disk_error *e) MUST_USE;
/* Log and snapshots, both empty. -1 with errno. */
int disk_make_dirs(int dir_fd);
/* ...until here, when all of it is durable. */
enum status disk_finish_directory(const char *dir,
                                  int dir_fd,
                                  const struct disk_meta *meta,
                                  const struct disk_boot *boot,
                                  struct disk_error *e) MUST_USE;

/* Sorts the members of a new cluster. ST_INVALID: they are not right, or node_id is no
 * voter among them. */
enum status disk_sort_first_members(struct rlog_members *members,
                                    uint64_t node_id,
                                    struct disk_error *e) MUST_USE;

/* check.c */
struct disk_finding;
enum status disk_open_read_only(struct disk *d,
                                const struct disk_options *o,
                                struct disk_error *ret_meta_error,
                                struct disk_error *e) MUST_USE;
/* The index of the last whole record after the first place that has none; 0. */
uint64_t disk_walk_segment(const struct disk *d,
                           const struct disk_segment *segment,
                           const uint8_t *bytes,
                           struct disk_finding *f);

#endif
