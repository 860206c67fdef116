/* Directory: keeps the network threads' picture of the queues (names, limits) equal to
 * the state. Core thread. */
#ifndef HF_NODE_QUEUE_CACHE_H
#define HF_NODE_QUEUE_CACHE_H

#include "node/node.h"

/* Once a turn, before parcels leave: so that a setting is in force everywhere before
 * the reply that confirms it. Costs nothing while state->queue_cache_version stands
 * still. */
void node_sync_queue_cache(struct node *n);
/* Once a second: bytes on the clients' sockets go into the queues' usage. */
void node_count_traffic(struct node *n, uint64_t now_ms);

#endif
