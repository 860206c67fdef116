/* Tracks the progress of a node that started without data, until the node has all of
 * the cluster's data. Such a node asks its peers whether a cluster exists, and
 * raft/bootstrap.h decides whether it creates a cluster or rejoins one. This module
 * logs those decisions, and keeps the node from reporting that it is ready. Core thread
 * only. */
#ifndef HF_NODE_BOOTSTRAP_H
#define HF_NODE_BOOTSTRAP_H

#include "node/node.h"

/* Returns true if the node must drop a peer's frame. Only a node that has nothing but its initial
 * data does so, to withhold its vote or to keep its backup (decision "empty nodes"). */
bool node_ignores_frame(const struct node *n, uint64_t peer, uint8_t kind);

/* Sets n->bootstrap. Call it once the log is open. */
void node_begin_bootstrap(struct node *n);

/* Logs the progress. If the node must create a new cluster, sets
 * n->bootstrap.restart and stops the event loop. Call it in every iteration. */
void node_watch_bootstrap(struct node *n, uint64_t now_ms);

/* Returns what the node is waiting for. ret_peer receives the member that the result
 * refers to, or 0. */
enum node_wait node_bootstrap_wait(const struct node *n, uint64_t *ret_peer);

/* Writes what a node that started without data is waiting for, truncated to `size`
 * bytes. Writes the empty string if the node is not waiting. */
void node_describe_bootstrap(const struct node *n, char *out, size_t size);

#endif
