/* Finds the queues that receive a message of a routing topic (decision 215). Leader only, core
 * thread only.
 *
 * The admission of a publish walks the bindings, breadth first. The walk follows bindings to other
 * topics, and the alternate of each topic in which no binding matches. Its result is the route. The
 * publish then logs the route as a ROUTE record before its one PUBLISH record, so followers never
 * evaluate a binding.
 *
 * Invariants:
 *
 *   R1 A walk visits each topic once, and gives each queue at most one copy.
 *   R2 A walk changes no replicated state. FILTER_STEPS_MAX and LIMIT_ROUTE_QUEUES bound it.
 *   R3 Only a queue's own limits can keep a message from some queues but not from others. After any
 *      other rejection, a retry therefore creates no duplicate. */
#ifndef HF_BROKER_ROUTE_H
#define HF_BROKER_ROUTE_H

#include "broker/publish/admission.h"

struct broker;
struct leader_queue;
struct queue;

/* Returns the code of SEND_OVERFLOWED for a copy that q has rejected with `code`. It is
 * FAILURE_LENGTH_LIMIT, which a publisher may ignore, only if the declaration of q has asked for
 * rejections. An operator's length limit gives FAILURE_QUEUE_FULL. */
unsigned route_overflow_code(const struct queue *q, unsigned code);

/* Counts an unroutable message for a queue or topic that does not exist. `name` is its stored name. */
void route_count_missing(struct broker *b, struct slice name);

/* --- For the modules that publish. The functions use the latest route --- */

struct route_destination {
    struct queue *queue;
    uint32_t delay_ms; /* The delay that a topic on the way has added. */
    unsigned code;     /* 0 if the queue gets a copy, or else the reason. */
};

struct route {
    uint32_t first; /* The index of the first destination in the router's array. */
    uint32_t count;
    uint32_t copies;    /* The number of queues that get a copy. */
    unsigned full_code; /* The error code if a queue is left out, or 0. */
    uint64_t steps;     /* The work of the walk. */
};

/* Allocates the broker's state for this module. */
struct router *router_new(struct broker *b);
/* Frees the result of router_new(). */
void router_free(struct router *r);

/* Applies the delay that a message requests from a delayed topic (bindings_delay_ms()). */
void route_apply_delay(const struct broker *b, struct publish_fields *publish);
/* Finds the route of a message, and checks the limits of its queues. Returns 0 or an error code. */
unsigned route_check(const struct broker *b,
                     const struct leader_queue *lq,
                     const struct publish_fields *publish,
                     const struct admission *how);
/* Returns the result of an admission whose route_check() has succeeded. */
struct admission_result route_result(const struct broker *b);
/* Returns the latest route. */
const struct route *route_latest(const struct broker *b);
/* Returns destination i, also if its queue gets no copy. */
const struct route_destination *route_destination(const struct broker *b, uint32_t i);
/* Returns the queue of destination i if that gets a copy, or else NULL. */
struct queue *route_queue(const struct broker *b, uint32_t i);
/* Counts the message as unroutable or rejected where that applies. Returns true if it must be
 * stored. */
bool route_count(struct broker *b, struct queue *topic);
/* Applies and adds the ROUTE record, after batch_begin(). Returns the message's position in the
 * delivery order, which follows all earlier messages of its queues. */
uint64_t route_log(struct broker *b, struct leader_queue *lq);

/* Returns the latest route, and keeps it valid until route_release(). */
struct route route_keep(struct broker *b);
/* Makes a result of route_keep() the latest route again. */
void route_restore(struct broker *b, const struct route *route);
/* Frees the kept routes. */
void route_release(struct broker *b);

#endif
