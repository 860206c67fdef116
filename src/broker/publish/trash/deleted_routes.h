/* Finds the deleted queues that would have received an unroutable message. A queue counts while its bin
 * awaits a restore (queue/trash/definition.h).
 *
 * Only unroutable messages get here. They can be frequent, so an index of the names in the definitions
 * spares them a visit to every bin. Leader only, and core thread only. */
#ifndef HF_BROKER_PUBLISH_TRASH_DELETED_ROUTES_H
#define HF_BROKER_PUBLISH_TRASH_DELETED_ROUTES_H

#include "queue/state.h"

/* The most deleted queues for which one message is kept. The latest deletions have precedence. */
#define DELETED_ROUTE_QUEUES 100

struct broker;
struct filter_view;

/* The broker's state for this module. */
struct deleted_routes {
    struct bytes entries;
    uint64_t epoch_ms; /* The state's epoch_floor_ms, within which a bin number is never reused. */
    uint64_t next_bin; /* The bins with lower numbers are indexed. */
    size_t rebuild_bytes; /* The size of `entries` at which those of vanished bins are removed. */
};

/* The bins with the definitions of the queues. No two of them have the same source name. */
struct deleted_route {
    uint32_t count;
    const struct queue *bins[DELETED_ROUTE_QUEUES];
    uint8_t forms[DELETED_ROUTE_QUEUES]; /* The enum delivery_form of each queue's subscription. */
};

/* Returns false if no deleted queue can be found. */
bool deleted_routes_exist(struct broker *b);

/* Adds the deleted queue with this stored name to the route, if there is one. */
void deleted_route_add_name(struct broker *b, struct slice name, struct deleted_route *route);

/* Adds the deleted queues to the route whose bindings to the exchange, or to an exchange that it passes
 * the message on to, would have matched. */
void deleted_route_add_bound(struct broker *b,
                             const struct queue *exchange,
                             struct filter_view *view,
                             struct deleted_route *route);

/* Adds the deleted queues to the route whose subscriptions to a topic that is no exchange would have
 * matched. Such a subscription is either in the definition, or has outlived its queue. */
void deleted_route_add_subscribed(struct broker *b,
                                  const struct queue *topic,
                                  struct filter_view *view,
                                  struct deleted_route *route);

/* Frees the index. */
void deleted_routes_fini(struct deleted_routes *routes);

#endif
