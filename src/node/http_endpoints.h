/* Implements the pages of the metrics listener. src/metrics/http.h provides the
 * server.
 *
 *   /metrics   Prometheus text format 0.0.4
 *   /livez     200 if the core event loop is running or the node is loading
 *   /startupz  200 once the state is loaded
 *   /readyz    200 if the node is ready for clients, otherwise 503 with the reason
 *   /status    the node's status as JSON
 *
 * All pages except /livez and /startupz need a snapshot from the core thread. They
 * return 503 if the snapshot does not arrive in time.
 *
 * The functions below are for the core thread. All that take p do nothing if p is
 * NULL. */
#ifndef HF_NODE_HTTP_ENDPOINTS_H
#define HF_NODE_HTTP_ENDPOINTS_H

#include "base/status.h"
#include "queue/state.h"

#include <stdint.h>

struct node;
struct endpoints;

/* Starts the metrics listener. Call it before opening the rest of the node, so that
 * health checks work during loading.
 *
 * If metrics-listen is not set, returns ST_OK and leaves *ret_endpoints unchanged.
 * Otherwise returns the status of metrics_http_open(). */
enum status endpoints_open(struct node *n, struct endpoints **ret_endpoints) MUST_USE;

/* Stops the metrics listener and frees p. */
void endpoints_close(struct endpoints *p);
/* Records the progress of a startup stage (node/progress.h) for the health pages. stage
 * must be a static string. */
void endpoints_progress(struct endpoints *p, const char *stage, uint64_t done, uint64_t total);
/* Marks startup as complete. */
void endpoints_started(struct endpoints *p);
/* Records that the event loop is alive, and collects a metrics snapshot if one was
 * requested. Call it in every iteration.
 * Returns true if the next iteration should follow at once. */
bool endpoints_tick(struct endpoints *p, uint64_t now_ms);

/* Passes on a call of state.queue_cb, for the totals of the metrics. */
void endpoints_queue_changed(struct endpoints *p, const struct queue *q, enum queue_change change);
/* Restarts those totals after a snapshot has replaced the state. */
void endpoints_state_replaced(struct endpoints *p);

#endif
