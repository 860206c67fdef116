/* Starts a new connection, or makes it wait while the node has no leader. All functions
 * run on the worker's thread. */
#ifndef HF_NET_ROUTE_H
#define HF_NET_ROUTE_H

#include "net/worker.h"

/* Starts serving the newly accepted connection `a`, or makes it wait until the node can
 * reach a leader. Takes ownership of `a`. */
void route_arrival(struct arrival *a);
/* Sets whether new connections are served. If is_serving is true, starts all waiting
 * connections. */
void route_set_serving(struct worker *w, bool is_serving);
/* Closes all connections that wait for a leader. */
void route_close_waiting(struct worker *w);

#endif
