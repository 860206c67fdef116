/* Implements `holdfastctl cluster recover` for a cluster that has permanently lost its
 * quorum. One surviving node becomes the only member and continues with the data that
 * it has. */
#ifndef HF_OFFLINE_RECOVER_H
#define HF_OFFLINE_RECOVER_H

#include "offline/data.h"

/* Makes a stopped node the only member of its cluster. First prints the node's log
 * position and the possible losses to stderr, and prompts for confirmation.
 *
 * Returns the exit code: 0 if it succeeded or the node is already the only voter, 1 if
 * it failed or is impossible, 2 if it was not confirmed, 4 if there is no data, and 5
 * if a running node has the data directory open. */
int recover(const struct data_options *options);

#endif
