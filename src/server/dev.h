/* Implements `holdfastd --dev`, which runs a cluster of one node without a configuration
 * file.
 *
 * dev_open() creates the directory, certificates and access key, and builds an ordinary
 * configuration. The caller starts a node with that configuration and passes the node to
 * dev_attach(). When the node serves clients, this module prints its endpoints or runs the
 * user's command. dev_close() removes a temporary directory. Core thread only. */
#ifndef HF_SERVER_DEV_H
#define HF_SERVER_DEV_H

#include "node/node.h"

struct dev;

/* Parses the arguments, where argv[0] is "--dev", and prepares the node's files. The
 * configuration in *ret_config belongs to *ret_dev. Blocks the signals that stop a node until
 * dev_attach(), so that an early Ctrl-C cannot leave a temporary directory behind.
 *
 * Returns EXIT_DONE, or prints an error and returns the exit code. After --help, returns
 * EXIT_DONE and sets *ret_dev to NULL. */
int dev_open(int argc, char **argv, struct dev **ret_dev, struct config **ret_config) MUST_USE;

/* Replaces the stop signal handlers of the opened node n with those of --dev, and
 * starts to poll for the node's readiness. Call it before node_run(). */
void dev_attach(struct dev *d, struct node *n);

/* Blocks the stop signals again, as dev_open() did, and terminates the user's command
 * if it is still running. Call it after node_run() and before node_close(). */
void dev_detach(struct dev *d);

/* Removes the directory if it is temporary, and frees d. node_code is the node's exit code.
 * Returns the exit code for the process. */
int dev_close(struct dev *d, int node_code);

#endif
