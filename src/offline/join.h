/* Implements `holdfastctl cluster join`, which creates the data directory of a node
 * that joins an existing cluster. */
#ifndef HF_OFFLINE_JOIN_H
#define HF_OFFLINE_JOIN_H

#include "config/config.h"

/* Creates the data directory of a joining node. Never overwrites a file.
 *
 * invite is the path of a file from `cluster invite`. The configuration must match the
 * invitation, and missing cluster certificates are written from it. If invite is NULL,
 * the configuration and the certificates must already be complete.
 *
 * Prints the result to stdout or an error to stderr. Returns the exit code: 0 for
 * success, 1 for a failure, and 5 if the data directory is not empty. */
int join_cluster(const struct config *c, const char *invite, bool is_json);

#endif
