/* Gives admin commands access to this node's client connections. Core thread only. */
#ifndef HF_NODE_CONNECTIONS_H
#define HF_NODE_CONNECTIONS_H

#include "node/node.h"

/* Copies the connection with the lowest id above `after`. Returns false if there is none. */
bool node_next_connection(struct node *n, uint64_t after, struct net_connection *ret_connection);

/* Closes the client connections that have this address, and returns their number. */
uint64_t node_close_connections(struct node *n, struct slice address);

#endif
