/* Routes API requests to their handlers. */
#include "broker/stateless/api.h"

#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/api_authorize.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/purge.h"
#include "broker/operator/fence.h"
#include "queue/message/leased.h"

/* Returns the queue or topic that the request names, or NULL. An operation that manages
 * queues never finds a topic. An operation on messages, such as SEND, finds a topic by
 * its stored name, "topics/NAME". It also accepts the plain NAME, unless a queue has
 * that name or the topic was created through SNS. */
static const struct queue *
api_target(const struct broker *b, const struct api_request *request)
{
    struct slice name = api_queue_name(request);
    if (api_is_declaration(request))
        return state_queue_by_name(b->state, name);
    if (request->operation >= API_QUEUE_CREATE)
        return name_is_topic(name) == (request->operation >= API_TOPIC_CREATE)
                   ? state_queue_by_name(b->state, name)
                   : NULL;
    const struct queue *q = state_queue_or_topic(b->state, name);
    if (q != NULL && q->topic != NULL && !name_is_topic(name) &&
        metadata_attribute(metadata_slice(q->metadata), METADATA_CREATED_BY).size > 0)
        return NULL;
    return q;
}

/* Returns true if the request must be rejected because it involves a frozen queue,
 * which is closed to clients during a move or import. The request involves q, and any
 * queue that it names as a dead-letter queue or as the target of a move task. A request
 * that lists queues or topics is exempt. */
static bool
is_frozen(const struct broker *b, const struct queue *q, const struct api_request *request)
{
    enum api_operation operation = request->operation;
    if (operation == API_QUEUE_LIST || operation == API_TOPIC_LIST)
        return false;
    bool has_target =
        operation == API_QUEUE_CREATE || operation == API_QUEUE_SET || operation == API_MOVE_START;
    return (q != NULL && queue_is_frozen(q)) ||
           (has_target &&
            fence_blocks_name(b->state, slice_of(request->target, request->target_size)));
}

/* Handles a request that concerns the messages of q. */
static void
handle_messages(struct broker *b, const struct queue *q, struct api_request *request)
{
    struct leader_queue *lq = leader_queue_use(q);
    enum api_operation operation = request->operation;
    lq->used_ms = b->clock.time_ms;
    if (operation == API_SEND)
        contention_record(&b->contention, q->number, b->work.turn.account, true, b->clock.mono_ms);
    else if (operation == API_DELETE)
        broker_record_consumer(b, q, b->work.turn.account);
    if (operation == API_SEND)
        api_send(b, lq, request);
    else if (operation == API_RECEIVE || operation == API_PEEK)
        api_receive(b, lq, request);
    else if (operation == API_DELETE || operation == API_EXTEND)
        api_settle(b, lq, request);
    else if (operation == API_PURGE)
        api_purge(b, lq, request);
    else if (operation >= API_MOVE_START && operation <= API_MOVE_CANCEL)
        api_move(b, lq, request);
    else
        api_refuse(b, request, FAILURE_COMMAND);
}

void
api_handle(struct broker *b, struct api_request *request)
{
    const struct queue *q = api_target(b, request);
    enum failure code =
        connection_skips(b, &request->rpc) ? FAILURE_CHAIN_BROKEN : api_authorize(b, q, request);
    request->rpc.is_chained = false; /* A parked request does not depend on later publishes. */
    if (code == FAILURE_NONE && is_frozen(b, q, request))
        code = FAILURE_MOVING;
    if (code != FAILURE_NONE)
        api_refuse(b, request, code);
    else if (request->operation >= API_QUEUE_CREATE && request->operation <= API_QUEUE_SOURCES)
        api_queue(b, q, request);
    else if (api_is_declaration(request))
        api_declare(b, request);
    else if (request->operation >= API_SUBSCRIPTION_CREATE)
        api_subscription(b, q, request);
    else if (request->operation >= API_TOPIC_CREATE)
        api_topic(b, q, request);
    else if (q == NULL || (q->topic != NULL && request->operation != API_SEND))
        api_refuse(b, request, q == NULL ? FAILURE_NO_QUEUE : FAILURE_IS_TOPIC);
    else
        handle_messages(b, q, request);
}
