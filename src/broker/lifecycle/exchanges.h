/* Adds and removes the bindings of exchanges (decision "exchanges"). Leader only, core thread only.
 *
 * An exchange is a topic with a routing type (queue/topic/routing_fields.h), and is declared like a
 * queue. All bindings from one exchange to one destination are one subscription, whose filter lists
 * them (filter/bindings.h). An ordinary topic accepts bindings to queues, which match as patterns. */
#ifndef HF_BROKER_EXCHANGES_H
#define HF_BROKER_EXCHANGES_H

#include "queue/topic/topic.h"
#include "rpc/error.h"

struct api_request;
struct binding_spec;
struct broker;

/* Adds a binding for the current actor, whose permissions the caller must have checked. If the
 * binding exists, only calls grants_repeat_binding(). Returns 0, an error of broker_bind(), or:
 * - FAILURE_NO_TOPIC for a missing source, and FAILURE_NO_QUEUE for a missing destination.
 * - FAILURE_BOUND if the two have a subscription of another kind.
 * - FAILURE_DENIED if the destination is a dedicated queue or its dead-letter queue.
 * - FAILURE_NOT_EXCHANGE, FAILURE_BINDING, FAILURE_BINDINGS or FAILURE_MOVING. */
enum failure exchange_bind(struct broker *b, const struct binding_spec *spec) MUST_USE;
/* Removes a binding if it exists, which can delete the source. Returns 0 or FAILURE_MOVING. */
enum failure exchange_unbind(struct broker *b, const struct binding_spec *spec) MUST_USE;
/* Stores the standard exchange with this original name, unless it is stored. Returns 0 or an error
 * code. */
enum failure
exchange_store_standard(struct broker *b, struct slice host, struct slice name) MUST_USE;
/* Returns true if the binding exists. Checks no permission. */
bool exchange_has_binding(struct broker *b, const struct binding_spec *spec);
/* Checks the permissions of an API_BIND or API_UNBIND request and executes it. Returns 0 or an error
 * code. */
enum failure exchange_execute(struct broker *b, const struct api_request *request) MUST_USE;

/* Creates the holding queue (queue/topic/holding.h) of q for the current actor, if q is a delayed
 * exchange that has none and is not frozen. Checks no quota. Returns false if the queue is still
 * missing, because the disk is full or the cluster has too many queues. */
bool exchange_ensure_holding(struct broker *b, const struct queue *q);

/* Returns 0 if `topic` can have a subscription with these options to the queue or topic `to`, which
 * may be NULL. Otherwise returns FAILURE_IS_EXCHANGE, FAILURE_NOT_EXCHANGE or FAILURE_TOPIC_FILTER. */
enum failure exchange_check_subscription(const struct queue *topic,
                                         const struct queue *to,
                                         const struct subscription_options *options) MUST_USE;

#endif
