/* Seed: a data directory that begins with a snapshot (restore).
 *
 * A directory that was made so has a file "origin": a digest of what it was made from.
 * Nodes that were not made from the same must not form a cluster; whoever connects them
 * compares it. */
#ifndef HF_RAFT_OFFLINE_RESTORE_H
#define HF_RAFT_OFFLINE_RESTORE_H

#include "raft/disk/disk.h"

#define DISK_ORIGIN_BYTES 16

struct disk_seed;

struct disk_seed_options {
    const char *dir;
    uint64_t node_id;
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    struct rlog_members members; /* all voters, node_id among them */
    uint64_t index;              /* of the snapshot, as are term and chain */
    uint64_t term;
    uint64_t chain;
};

/* As disk_init(): ST_EXISTS: dir holds something; ST_INVALID: the members are not
 * right; ST_FULL, ST_IO. Until disk_seed_finish() the directory counts as none, and
 * making it can be repeated. */
enum status disk_seed_begin(const struct disk_seed_options *options,
                            struct disk_seed **ret_seed,
                            struct disk_error *ret_error) MUST_USE;
/* The image in order; pieces of exactly LIMIT_SNAPSHOT_CHUNK but for the last. */
enum status disk_seed_write(struct disk_seed *s,
                            struct slice piece,
                            struct disk_error *ret_error) MUST_USE;
/* All of it is durable, and the directory is one. s is freed in every case. */
enum status disk_seed_finish(struct disk_seed *s,
                             const uint8_t origin[DISK_ORIGIN_BYTES],
                             struct disk_error *ret_error) MUST_USE;
void disk_seed_abandon(struct disk_seed *s); /* NULL is fine */

/* ST_NOTFOUND: it was not made from a snapshot. ST_CORRUPT, ST_IO. */
enum status disk_read_origin(const char *dir,
                             uint8_t ret_origin[DISK_ORIGIN_BYTES]) MUST_USE;

#endif
