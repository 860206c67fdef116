/* Connects the listeners of the LISTENERS table (config/config.h) to their protocols. */
#ifndef HF_SERVER_LISTENERS_H
#define HF_SERVER_LISTENERS_H

#include "node/node.h"

/* Opens n->net with the listeners that the node's configuration enables. options
 * supplies all other settings. Returns the status of net_open(). Core thread only. */
enum status listeners_open(struct node *n, struct net_options options) MUST_USE;

#endif
