/* Handles a node whose log is corrupt or conflicts with the cluster's log.
 *
 * If the other members form a quorum, the node quarantines its data and restarts as an
 * empty node. It then takes no part in elections until it has caught up. Otherwise the
 * node exits and logs the command that the operator should run. Both outcomes are
 * logged, and no data is deleted. */
#ifndef HF_SERVER_REJOIN_H
#define HF_SERVER_REJOIN_H

#include "config/config.h"
#include "raft/disk/disk.h"

/* A failure of the Raft log that stopped the node or prevented its start. */
struct log_failure {
    /* ST_CORRUPT, ST_CONFLICT, or ST_OK if there was no such failure. */
    enum status status;
    struct disk_error error;
};

/* Logs the failure and tries to quarantine the data. The node must be closed.
 *
 * Returns ST_OK if the data was quarantined, and the caller should then open the node
 * again. Returns ST_DENIED if rejoining is unsafe, or the error of disk_quarantine().
 * In those cases the process must exit. */
enum status rejoin_try(const struct config *c, const struct log_failure *failure) MUST_USE;

#endif
