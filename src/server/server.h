/* Life of a node: it is opened, runs, stops and is closed. */
#ifndef HF_SERVER_SERVER_H
#define HF_SERVER_SERVER_H

#include "node/node.h"
#include "server/rejoin.h"

/* Opens everything in the order disk, log, cluster, net, control; logs what failed and
 * leaves nothing behind. Here and later, until node_close(): a log that is damaged or
 * contradicts the cluster's is told in *trouble and not logged. */
enum status node_open(struct config *config,
                      struct log_failure *failure,
                      struct node **ret_node) MUST_USE;
/* Runs until it is stopped by a signal or by a failure. 0 or 1 for exit(). */
int node_run(struct node *n);
void node_close(struct node *n);
/* Begins an orderly stop: hands leadership over, drains, then node_run returns. */
void node_stop(struct node *n);

/* Between loop.c, server.c and shutdown.c. */

/* TERM and INT stop the node, HUP reads the certificates again. */
void node_signal_cb(uv_signal_t *handle, int number);
/* shutdown.c: once a turn. */
void node_shutdown_step(struct node *n, uint64_t now_ms);

#endif
