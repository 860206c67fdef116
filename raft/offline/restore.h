/* Seed: a data directory that begins with a snapshot (restore).
 *
 * A directory that was made so has a file "origin": a digest of what it was made from.
 * Nodes that were not made from the same must not form a cluster; whoever connects them
 * compares it. */
#ifndef HF_RAFT_OFFLINE_RESTORE_H
#define HF_RAFT_OFFLINE_RESTORE_H

#include "raft/disk/disk.h"

#define DISK_BACKUP_ID_BYTES 16

struct disk_restore;

struct disk_restore_options {
    const char *dir;
    uint64_t node_id;
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    struct rlog_members members; /* all voters, node_id among them */
    uint64_t index;              /* of the snapshot, as are term and chain */
    uint64_t term;
    uint64_t applied_hash;
};

/* As disk_init(): ST_EXISTS: dir holds something; ST_INVALID: the members are not
 * right; ST_FULL, ST_IO. Until disk_restore_finish() the directory counts as none, and
 * making it can be repeated. */
enum status disk_restore_begin(const struct disk_restore_options *options,
                               struct disk_restore **ret_restore,
                               struct disk_error *ret_error) MUST_USE;
/* The image in order; pieces of exactly LIMIT_SNAPSHOT_CHUNK but for the last. */
enum status disk_restore_write(struct disk_restore *s,
                               struct slice chunk,
                               struct disk_error *ret_error) MUST_USE;
/* All of it is durable, and the directory is one. s is freed in every case. */
enum status disk_restore_finish(struct disk_restore *s,
                                const uint8_t backup_id[DISK_BACKUP_ID_BYTES],
                                struct disk_error *ret_error) MUST_USE;
void disk_restore_abandon(struct disk_restore *s); /* NULL is fine */

/* ST_NOTFOUND: it was not made from a snapshot. ST_CORRUPT, ST_IO. */
enum status disk_read_backup_id(const char *dir,
                                uint8_t ret_backup_id[DISK_BACKUP_ID_BYTES]) MUST_USE;

#endif
