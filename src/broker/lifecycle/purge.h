/* Purges a queue for an API request, in steps. Core thread of the leader only. */
#ifndef HF_BROKER_PURGE_H
#define HF_BROKER_PURGE_H

#include "rpc/error.h"

#include <stdbool.h>
#include <stdint.h>

struct api_request;
struct broker;
struct leader_queue;
struct purge;

/* The purges of one queue. */
struct purge_queue {
    struct purge *running; /* The purge in progress, or NULL. */
    uint64_t begun_ms;     /* When the last purge began, or 0. */
};

/* Starts a purge and replies when it is complete. Rejects the request with
 * FAILURE_PURGED if a purge is running or started within the last minute. With
 * API_SPARES_IN_FLIGHT, the request instead waits for a running purge. */
void api_purge(struct broker *b, struct leader_queue *lq, struct api_request *request);

/* Runs the next step of the queue's purge when TIMER_PURGE fires. */
void purge_step(struct broker *b, struct leader_queue *lq);
/* Ends the queue's purge, if one is running, and rejects its request with an error
 * code. */
void purge_refuse(struct broker *b, struct leader_queue *lq, enum failure code);

/* Stops the queue's purge and rejects the purge request, if the credential of that
 * request no longer permits a purge. */
void purge_enforce(struct broker *b, struct leader_queue *lq);

/* Ends the queue's purge, if one is running, without replying. */
void purge_queue_fini(struct leader_queue *lq);

/* Returns true if no purge of the queue is running. */
bool purge_queue_is_idle(const struct leader_queue *lq);

#endif
