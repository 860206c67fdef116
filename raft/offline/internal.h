/* Declares the functions that the files of raft/offline share. */
#ifndef HF_RAFT_OFFLINE_INTERNAL_H
#define HF_RAFT_OFFLINE_INTERNAL_H

#include "raft/disk/internal.h"

/* Creates and opens a directory, and marks it as incomplete until
 * disk_finish_directory(). The caller closes ret_dir_fd. Returns ST_EXISTS if it has
 * contents that are not from an interrupted initialization, ST_FULL or ST_IO. */
enum status disk_begin_directory(const char *dir, int *ret_dir_fd, struct disk_error *e) MUST_USE;

/* Records that a restore is filling the directory that disk_begin_directory() has opened, so
 * that disk_init_blank() rejects it. Returns ST_FULL or ST_IO on failure. */
enum status disk_mark_restoring(const char *dir, int dir_fd, struct disk_error *e) MUST_USE;
/* Creates empty log and snapshots directories. Returns 0, or -1 with errno set. */
int disk_create_dirs(int dir_fd);
/* Durably writes the boot and meta files and marks the directory as complete. Returns
 * ST_FULL or ST_IO on failure. */
enum status disk_finish_directory(const char *dir,
                                  int dir_fd,
                                  const struct disk_meta *meta,
                                  const struct disk_boot *boot,
                                  struct disk_error *e) MUST_USE;

/* Sorts the members of a new cluster. Returns ST_INVALID if they are invalid or node_id
 * is not a voter among them. */
enum status disk_sort_first_members(struct rlog_members *members,
                                    uint64_t node_id,
                                    struct disk_error *e) MUST_USE;

struct disk_finding;

/* Opens a data directory with a shared lock and reads its meta and boot files. If both
 * meta files are corrupt, it describes that in ret_meta_error and continues. Other
 * errors are those of disk_open(). */
enum status disk_open_read_only(struct disk *d,
                                const struct disk_options *o,
                                struct disk_error *ret_meta_error,
                                struct disk_error *e) MUST_USE;
/* Counts the intact records of a loaded segment, and stores their range and any
 * corruption in the report `f`. If intact records follow an invalid one, returns the
 * highest log index among them. Otherwise returns 0. */
uint64_t disk_walk_segment(const struct disk *d,
                           const struct disk_segment *segment,
                           const uint8_t *bytes,
                           struct disk_finding *f);

#endif
