/* Implements `holdfastctl cluster recover` for a cluster that has permanently lost its
 * quorum. One surviving node becomes the only member and continues with the data that
 * it has. */
#ifndef HF_OFFLINE_RECOVER_H
#define HF_OFFLINE_RECOVER_H

#include "offline/data.h"
#include "queue/history_events.h"

/* Makes a stopped node the only member of its cluster. First prints the node's log
 * position and the possible losses to stderr, and prompts for confirmation.
 *
 * Returns the exit code: 0 if it succeeded or the node is already the only voter, 1 if
 * it failed or is impossible, 2 if it was not confirmed, 4 if there is no data, and 5
 * if a running node has the data directory open. */
int recover(const struct data_options *options);

/* Makes a standby the only member, after its process has closed the node. `point` is what the
 * operator has confirmed. Logs the result, and changes nothing if the log no longer ends there. */
void recover_standby(const struct config *c,
                     const struct recovery_point *point,
                     const struct actor *actor);

#endif
