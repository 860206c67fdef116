/* Keeps one sender from filling a bin of unroutable messages for all others.
 *
 * An access key may use seven times the space that is still free in the bin, and each of its routing
 * keys three times. A single flood thus ends at three quarters of the bin, and each further one at three
 * quarters of the rest. A new leader counts from zero, and still leaves a part of the rest free.
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_PUBLISH_TRASH_BIN_SHARES_H
#define HF_BROKER_PUBLISH_TRASH_BIN_SHARES_H

#include "queue/state.h"

/* Returns true if the bin may take a message of this account and routing key, and then counts it. */
bool
bin_shares_admit(const struct queue *bin, uint64_t account, struct slice key, uint64_t cost_bytes);

#endif
