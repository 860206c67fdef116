/* Declares the startup steps and the periodic work of a node's components. src/server
 * calls these functions on the core thread. */
#ifndef HF_NODE_PARTS_H
#define HF_NODE_PARTS_H

#include "node/node.h"

/* Sets n->backup_id if the data directory was restored from a backup. */
void node_read_backup_id(struct node *n);
/* Creates the access key ID:SECRET in text with all permissions. Returns false if this node is not
 * the serving leader or the broker rejects the key. */
bool node_create_admin_key(struct node *n, const char *text);
/* Creates the access key from initial-admin-key if this node leads a cluster that has never
 * had an access key. Call it in every iteration, before the replica submits its
 * records. */
void node_create_initial_key(struct node *n);
/* Logs when the disk becomes full or slow, when it recovers, and when it has evidence of a
 * possible loss. Call it in every iteration. */
void node_watch_disk(struct node *n);

/* Returns the minimum log size in bytes that triggers a snapshot, or 0 for the default.
 * This is snapshot-min-bytes, capped at one eighth of the file system's size. */
uint64_t node_snapshot_bytes(const struct node *n);
/* Returns the default settings of a queue that this node creates. */
void node_queue_settings(const struct node *n, enum queue_tier tier, uint64_t *ret_settings);
/* Computes and logs the memory budgets. Call it at startup before creating threads. */
void node_init_memory(struct node *n);

/* Checks for memory pressure, and notifies the broker and the network threads when it
 * begins or ends. Call it in every iteration. */
void node_watch_memory(struct node *n, uint64_t now_ms);
/* Updates each tenant's usage and rejections of the quota max-connections, several times per
 * second. Call it in every iteration. */
void node_count_connections(struct node *n, uint64_t now_ms);
/* An exceeded quota is displayed for this long after it was last logged. */
#define QUOTA_RECENT_MS 60000
/* Logs the rejected publishes and exceeded quotas, with a rate limit, and updates n->quota_report.
 * Call it in every iteration. */
void node_log_rejections(struct node *n, uint64_t now_ms);
/* Checks that the memory suffices for the next step of loading the state. If it does not,
 * logs the memory that the node needs and exits the process with status 1. ctx is the
 * node. */
void node_check_load_cb(void *ctx, const struct replica_load *load);
/* Reports the progress of reading the log, in segments. ctx is the node. */
void node_scan_progress_cb(void *ctx, uint64_t done, uint64_t total);

/* Reports the progress of loading the snapshot, in bytes. ctx is the node. */
void node_load_progress_cb(void *ctx, uint64_t done, uint64_t total);

/* Starts tracking the progress of log recovery. Call it once the log is open. */
void node_begin_replay(struct node *n);

/* Reports the progress of log recovery and pings the systemd watchdog. Call it in every
 * iteration. */
void node_watch_start(struct node *n, uint64_t now_ms);

#endif
