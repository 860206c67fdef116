/* Synchronizes the network threads' cache of queue names and limits with the replicated
 * state. Core thread only. */
#ifndef HF_NODE_QUEUE_CACHE_H
#define HF_NODE_QUEUE_CACHE_H

#include "node/node.h"

/* Sends created, changed and deleted queues to the network threads. Visits all queues only
 * after a snapshot has replaced the state.
 *
 * Call it in every iteration, before sending RPC messages. A setting then takes effect
 * on all threads before the reply that confirms it. */
void node_sync_queue_cache(struct node *n);
/* Adds the clients' network traffic to the usage counters of their queues. Call it in
 * every iteration. It runs once per second. */
void node_count_traffic(struct node *n, uint64_t now_ms);

#endif
