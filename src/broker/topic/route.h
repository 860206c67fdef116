/* Finds the queues that receive a message of a routing topic (decision "routing"). Leader only,
 * core thread only.
 *
 * The admission of a publish walks the bindings, breadth first. The walk follows bindings to other
 * topics, and the alternate of each topic in which no binding matches. Its result is the route. The
 * publish then logs the route as a ROUTE record before its one PUBLISH record, so followers never
 * evaluate a binding. For a message with a delay, a delayed exchange leads only to its holding queue
 * (queue/topic/holding.h).
 *
 * A message that names several queues by its routing keys has a route too, but no topic. Each of
 * those queues logs its own PUBLISH record, in the same log entry.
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

/* The copies of route_check_names() leave this much of a log entry to earlier records. */
#define ROUTE_NAMES_SPARE_BYTES (512u << 10)

struct broker;
struct filter_view;
struct leader_queue;
struct message_source;
struct queue;

/* Returns the code of SEND_OVERFLOWED for a copy that q has rejected with `code`. It is
 * FAILURE_LENGTH_LIMIT, which a publisher may ignore, only if the declaration of q has asked for
 * rejections. An operator's length limit gives FAILURE_QUEUE_FULL. */
enum failure route_overflow_code(const struct queue *q, enum failure code);

/* Counts an unroutable message for a queue or topic that does not exist. `name` is its stored name. */
void route_count_missing(struct broker *b, struct slice name);

/* --- For the modules that publish. The functions use the latest route --- */

struct route_destination {
    struct queue *queue;
    union {
        uint32_t delay_ms; /* The delay of the copy in a holding queue, and otherwise 0. */
        uint32_t form;     /* See struct route_entry. */
    };
    enum failure code; /* 0 if the queue gets a copy, or else the reason. */
};

struct route {
    uint32_t first; /* The index of the first destination in the router's array. */
    uint32_t count;
    uint32_t copies;        /* The number of queues that get a copy. */
    enum failure full_code; /* The error code if a queue is left out, or 0. */
    uint64_t steps;         /* The work of the walk. */
    struct queue *failed;   /* The queue that has rejected the whole publish, or NULL. */
};

/* Allocates the broker's state for this module. */
struct router *router_new(struct broker *b);
/* Frees the result of router_new(). */
void router_free(struct router *r);

/* Works like filter_view_init() for a message that is not yet stored. */
void route_view_init(struct filter_view *view, const struct publish_fields *publish);
/* Copies the start of the first routing key of a message to `out`, and returns its size. */
size_t route_copy_key(const struct publish_fields *publish, uint8_t out[UINT8_MAX]);
/* Finds the route of a message, and checks the limits of its queues. Returns 0 or an error code. */
enum failure route_check(const struct broker *b,
                         const struct leader_queue *lq,
                         const struct publish_fields *publish,
                         const struct admission *how);
/* Finds the route that the bindings give to a message of an exchange after any delay. Checks no limit
 * of a queue or publisher, so the result is only for a report. Returns 0 or an error code. */
enum failure route_find(const struct broker *b,
                        const struct queue *exchange,
                        const struct message_source *message);
/* Works like admission_check() for a message whose routing keys (filter/bindings.h) name
 * queues of a virtual host. With allows_replies, they can also be the addresses of direct replies.
 * The caller checks the permissions. Fails with FAILURE_REQUEST_SIZE unless all copies fit in one
 * log entry. */
struct admission_result route_check_names(const struct broker *b,
                                          struct slice host,
                                          bool allows_replies,
                                          const struct publish_fields *publish,
                                          const struct admission *how);
/* Stores or counts a message that has passed route_check_names(), and marks its queues as dirty.
 * The caller keeps its reference to publish->body, and must have pinned or tied the batch. */
void
route_publish_names(struct broker *b, const struct tenant *tenant, struct publish_fields *publish);
/* Returns the result of an admission whose route_check() has succeeded. */
struct admission_result route_result(const struct broker *b);
/* Returns the latest route. */
const struct route *route_latest(const struct broker *b);
/* Returns true if topic_has_revoked_route() is true for a topic that route_check() has just visited. */
bool route_has_revoked_part(const struct broker *b);
/* Replaces the latest route with one that gives a copy to each of these destinations. */
void route_set(struct broker *b, const struct route_destination *destinations, uint32_t count);
/* Sets `failed` of the latest route to NULL. An admission that ends before its walk leaves it so. */
void route_clear_failed(struct broker *b);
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
