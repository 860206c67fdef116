/* Applies the file of the configuration key `definitions` once at startup (decision "definitions").
 *
 * When the node could first serve clients, it runs `holdfastctl definitions apply` on its own control
 * socket, and logs what the command skips. It reports that it is ready only after that. If it has
 * started without data, its clients wait too, because they could publish to an exchange that has no
 * bindings yet. A failure stops the node only if the cluster has no queue or topic, so a wrong file
 * cannot take down a cluster that is in use. Core thread only. */
#ifndef HF_SERVER_DEFINITIONS_H
#define HF_SERVER_DEFINITIONS_H

#include "node/node.h"

/* Initializes n->definitions. Call it before node_run(). */
void definitions_begin(struct node *n);

/* Starts the command or collects its result. Call it once per event loop iteration. */
void definitions_tick(struct node *n);

/* Ends the command if it is still running. Call it after node_run(). Returns false if a failure
 * has stopped the node. */
bool definitions_end(struct node *n) MUST_USE;

#endif
