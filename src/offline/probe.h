/* Detects an existing cluster before a node is created as the only member of a new one. */
#ifndef HF_OFFLINE_PROBE_H
#define HF_OFFLINE_PROBE_H

#include "config/config.h"
#include "raft/disk/disk.h"

/* If initial-cluster lists only this node, listens on the cluster port for 1.5 seconds. Returns
 * ST_EXISTS, with the text in ret_error, if a node with the same cluster token and a committed
 * membership connects. Returns ST_OK otherwise, also if the port or a certificate is unusable. */
enum status probe_cluster(const struct config *c, struct disk_error *ret_error) MUST_USE;

#endif
