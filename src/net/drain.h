/* Closes a thread's connections gradually, so that the clients do not all reconnect to
 * the other nodes at once. */
#ifndef HF_NET_DRAIN_H
#define HF_NET_DRAIN_H

#include "net/worker.h"

/* Stops accepting, and closes all connections evenly over the next drain_ms. If
 * drain_ms is 0, closes them all now. Runs on the thread of w. */
void drain_begin(struct worker *w, uint64_t drain_ms);
/* Implements net_set_standby(). Runs on the thread of w. */
void drain_set_standby(struct worker *w, bool is_standby, uint64_t drain_ms);

#endif
