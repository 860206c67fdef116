/* Creates new data directories. */
#ifndef HF_RAFT_OFFLINE_INIT_H
#define HF_RAFT_OFFLINE_INIT_H

#include "raft/disk/disk.h"

/* Creates the data directory of a founding member of a cluster. It contains term 1 and
 * entry 1, which lists the members in id order and is identical on every node.
 *
 * Returns ST_EXISTS if dir is not empty, ST_INVALID if the members are invalid or
 * node_id is not a voter among them, ST_FULL or ST_IO. A failed attempt can be
 * repeated. */
enum status disk_init(const char *dir,
                      uint64_t node_id,
                      const uint8_t cluster_id[DISK_CLUSTER_ID_BYTES],
                      const struct rlog_members *members,
                      struct disk_error *ret_error) MUST_USE;

/* Creates a data directory with an empty log for a node that will join an existing
 * cluster (disk_is_joining). Returns ST_EXISTS, ST_FULL or ST_IO like disk_init(). */
enum status disk_join(const char *dir,
                      uint64_t node_id,
                      const uint8_t cluster_id[DISK_CLUSTER_ID_BYTES],
                      struct disk_error *ret_error) MUST_USE;

/* Creates the data directory of a blank node (raft/bootstrap.h), which has an empty log
 * and the term 0. Returns ST_EXISTS, ST_FULL or ST_IO like disk_init().
 * Also returns ST_EXISTS if a restore into dir has not finished. */
enum status disk_init_blank(const char *dir,
                            uint64_t node_id,
                            const uint8_t cluster_id[DISK_CLUSTER_ID_BYTES],
                            struct disk_error *ret_error) MUST_USE;

/* Works like disk_init(), but replaces the data directory of a blank node
 * (raft/bootstrap.h). The directory must not be open. After a crash, the directory is
 * unchanged, marked as uninitialized, or fully initialized. Returns ST_EXISTS if the
 * directory is in use or the node is not blank. */
enum status disk_init_from_blank(const char *dir,
                                 uint64_t node_id,
                                 const uint8_t cluster_id[DISK_CLUSTER_ID_BYTES],
                                 const struct rlog_members *members,
                                 struct disk_error *ret_error) MUST_USE;

/* Returns ST_OK if dir is absent, empty or left over from an interrupted
 * initialization. Otherwise returns ST_EXISTS, or ST_IO if it cannot be read. */
enum status disk_check_unused(const char *dir, struct disk_error *ret_error) MUST_USE;

#endif
