/* Passes RPC messages from the core to the connections of a network thread. All
 * functions run on the thread of w. */
#ifndef HF_NET_DELIVER_H
#define HF_NET_DELIVER_H

#include "net/worker.h"

/* Initializes the worker's wait list and timer for message conversions. */
void deliver_init(struct worker *w);
/* Delivers the RPC messages that are linked by mail.next, in order, and takes ownership
 * of them. Messages for closing or closed connections go to deliver_discard(). */
void deliver_rpcs(struct worker *w, struct mail *mail);
/* Delivers the waiting RPC messages (the backlog) of each connection whose socket
 * accepts output again (worker.drained). Stops when the output limit of this event loop
 * iteration is reached. */
void deliver_backlogs(struct worker *w);
/* Returns true if this iteration has reached its limit on written or converted
 * bytes. */
bool deliver_is_over_budget(const struct worker *w);
/* Frees an RPC message whose connection closed before any of it was written. If it is a
 * reply that carries leased queue messages, asks the core to release those messages,
 * because no client will receive them. Takes ownership of rpc. */
void deliver_discard(struct worker *w, struct rpc_msg *rpc);

/* Returns the connection of a client, or NULL if it is closing or closed. */
struct conn *deliver_find_conn(struct worker *w, uint64_t client);

#endif
