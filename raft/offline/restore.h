/* Creates a data directory from a snapshot, to restore a backup.
 *
 * The file "origin" in such a directory contains the backup id, which is a digest of
 * the backup. Nodes that were restored from different backups must not form a cluster,
 * so the peer links compare that id. */
#ifndef HF_RAFT_OFFLINE_RESTORE_H
#define HF_RAFT_OFFLINE_RESTORE_H

#include "raft/disk/disk.h"

#define DISK_BACKUP_ID_BYTES 16

struct disk_restore;

struct disk_restore_options {
    const char *dir;
    uint64_t node_id;
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    /* The voters of the restored cluster. They must include the node node_id. */
    struct rlog_members members;
    /* The log index, term and applied hash (raft/rlog.h) of the last entry that the
     * backup's snapshot covers. */
    uint64_t index;
    uint64_t term;
    uint64_t applied_hash;
};

/* Starts to create the directory. Until disk_restore_finish(), it counts as having no
 * data and the restore can be repeated. Returns ST_EXISTS if dir is not empty,
 * ST_INVALID if the members are invalid, ST_FULL or ST_IO. */
enum status disk_restore_begin(const struct disk_restore_options *options,
                               struct disk_restore **ret_restore,
                               struct disk_error *ret_error) MUST_USE;
/* Appends a chunk of the snapshot. Every chunk except the last must have exactly
 * LIMIT_SNAPSHOT_CHUNK bytes. Returns ST_FULL or ST_IO on failure. */
enum status disk_restore_write(struct disk_restore *s,
                               struct slice chunk,
                               struct disk_error *ret_error) MUST_USE;
/* Makes the directory durable and marks it as complete. Frees s, also when it fails
 * with ST_FULL or ST_IO. */
enum status disk_restore_finish(struct disk_restore *s,
                                const uint8_t backup_id[DISK_BACKUP_ID_BYTES],
                                struct disk_error *ret_error) MUST_USE;

/* Frees s, which may be NULL, without completing the directory. */
void disk_restore_abandon(struct disk_restore *s);

/* Reads a data directory's backup id and that backup's log index. Returns ST_NOTFOUND if it was not restored
 * from a backup, ST_CORRUPT or ST_IO. */
enum status disk_read_backup_id(const char *dir,
                                uint8_t ret_backup_id[DISK_BACKUP_ID_BYTES],
                                uint64_t *ret_index) MUST_USE;

#endif
