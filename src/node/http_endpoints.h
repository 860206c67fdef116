/* Pages: what the ops HTTP endpoint of a node says (transport: src/metrics/http.h).
 *
 *   /metrics   Prometheus text format 0.0.4
 *   /livez     200: the process runs and its core loop turns, or the node is loading
 *   /startupz  200: the state is loaded
 *   /readyz    200: clients may come here; 503 and one line: why not
 *   /status    JSON
 *
 * All but /livez and /startupz are answered out of a snapshot that the core thread
 * takes; when it gives none in time they say so, with 503. */
#ifndef HF_NODE_HTTP_ENDPOINTS_H
#define HF_NODE_HTTP_ENDPOINTS_H

#include "base/status.h"

#include <stdint.h>

struct node;
struct endpoints;

/* First of all that a node opens, so that health is told while it loads. Without
 * metrics-listen there are none: *ret_endpoints is NULL. */
enum status endpoints_open(struct node *n, struct endpoints **ret_endpoints) MUST_USE;
void endpoints_close(struct endpoints *p); /* NULL is fine, here and below */
/* Loading: how far a stage of it (node/progress.h) has come. */
void endpoints_progress(struct endpoints *p,
                        const char *stage,
                        uint64_t done,
                        uint64_t total);
/* Everything is open. */
void endpoints_started(struct endpoints *p);
/* Once a turn of the core loop: says that it turns, and answers who asked. */
void endpoints_tick(struct endpoints *p, uint64_t now_ms);

#endif
