/* Declares the lifecycle of a node: open, run, stop and close. Core thread only. */
#ifndef HF_SERVER_SERVER_H
#define HF_SERVER_SERVER_H

#include "node/node.h"
#include "server/rejoin.h"

/* Opens the node's components in this order: metrics listener, disk,
 * archive, replica, peer links, client listeners and control socket. config and failure
 * are borrowed until node_close().
 *
 * On failure, logs the error, releases everything and returns the failing component's
 * status. If the Raft log is corrupt or conflicts with the cluster's log, the details
 * are stored in *failure instead of being logged. That also applies later, while the
 * node runs. */
enum status
node_open(struct config *config, struct log_failure *failure, struct node **ret_node) MUST_USE;
/* Runs the event loop until a signal or a fatal error stops the node. Returns the exit
 * code, which is 0 after a clean stop and 1 otherwise. Also returns 0 if the node must
 * start again, and then sets n->bootstrap.restart. */
int node_run(struct node *n);

/* Closes all components and frees the node. Accepts NULL. */
void node_close(struct node *n);
/* Begins a graceful shutdown. The node transfers leadership and drains its clients, and
 * then node_run() returns. */
void node_stop(struct node *n);

/* The following functions are internal to loop.c, server.c and shutdown.c. */

/* Handles signals. SIGTERM and SIGINT stop the node, and SIGHUP reloads the
 * certificates. */
void node_signal_cb(uv_signal_t *handle, int number);
/* Advances a shutdown that node_stop() has begun. Call it in every iteration. */
void node_shutdown_step(struct node *n, uint64_t now_ms);

#endif
