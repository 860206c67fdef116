/* Detects an existing cluster before a node becomes the only member of another one. */
#ifndef HF_OFFLINE_PROBE_H
#define HF_OFFLINE_PROBE_H

#include "config/config.h"
#include "raft/disk/disk.h"

/* Listens on the cluster port for 1.5 seconds. Returns the id of the first node with the same
 * cluster token and a committed membership that connects. Returns 0 if there is none, or if the
 * port or a certificate is unusable. */
uint64_t probe_find_member(const struct config *c);

/* Returns ST_EXISTS, with the text in ret_error, if initial-cluster lists only this node and
 * probe_find_member() finds another. Returns ST_OK otherwise. */
enum status probe_cluster(const struct config *c, struct disk_error *ret_error) MUST_USE;

#endif
