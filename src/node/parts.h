/* What the parts of a node do at its start and once a turn (src/server calls them). */
#ifndef HF_NODE_PARTS_H
#define HF_NODE_PARTS_H

#include "node/node.h"

/* startup.c: what the data directory was restored from. */
void node_read_backup_id(struct node *n);
/* disk.c: once a turn; the least log size that asks for a snapshot. */
void node_watch_disk(struct node *n);
uint64_t node_snapshot_bytes(const struct node *n);
/* Returns the default settings of a queue that this node creates. */
void
node_queue_settings(const struct node *n, enum queue_tier tier, uint64_t *ret_settings);
/* How many threads serve clients. */
uint32_t node_network_threads(const struct node *n);
/* memory_watch.c: at the start, before there are threads; once a turn. */
void node_find_memory(struct node *n);
void node_watch_memory(struct node *n, uint64_t now_ms);
/* startup.c: how far the start has come; once the log is open, once a turn. */
void node_scan_progress_cb(void *ctx, uint64_t done, uint64_t total);
void node_load_progress_cb(void *ctx, uint64_t done, uint64_t total);
void node_begin_replay(struct node *n);
void node_watch_start(struct node *n, uint64_t now_ms);

#endif
