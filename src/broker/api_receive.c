/* Handles RECEIVE requests, which lease messages, and PEEK requests, which do not.
 *
 * A request that finds no message may become a long poll. The poll stays in its queue's
 * list until a message is ready, the poll times out, or its connection closes. While
 * deliveries to the client's node are paused (broker_pause_origin()), the poll waits in
 * a second list that dispatch ignores. */
#include "broker/api.h"

#include "base/mem.h"
#include "broker/expiry.h"
#include "broker/internal.h"
#include "broker/lease.h"
#include "broker/message_history.h"
#include "broker/timer.h"
#include "queue/waiting.h"

#include <assert.h>
#include <string.h>

/* How long a receive request without a wait time still waits if messages are ready but
 * deliveries to the client's node are paused. This happens when an unresponsive node
 * comes back, because its first requests arrive before the pause ends. Without this
 * wait, the client would see an empty queue. */
#define PAUSED_WAIT_SECS 1

struct poll {
    /* Links the poll into the hash map broker.polls, which is keyed by the client's
     * gateway and connection. */
    struct map_node in_polls;
    struct list_node in_leader_queue;
    struct leader_queue *lq;
    struct api_request *request;
    struct timer timer;
};

static void
describe(const struct broker *b, const struct message *m, struct api_message *out)
{
    const struct queue *origin = m->delivery.source_queue == 0
                                     ? NULL
                                     : state_queue(b->state, m->delivery.source_queue);
    *out = (struct api_message){
        .handle = {m->id, m->delivery.lease},
        .body = blob_get(m->body),
        .fields = m->fields,
        .deliveries = m->deliveries,
        .sequence = uuid7_sequence(&m->id),
        .first_ms = m->delivery.first_ms,
        .until_ms = m->state == MESSAGE_LEASED ? m->until_ms : 0,
        .dead_letter = message_dead_letter_info(m),
    };
    if (origin != NULL)
        memcpy(out->source_queue, origin->name, strlen(origin->name));
}

static uint64_t
lease_secs(const struct queue *q, const struct api_request *request)
{
    return request->has_lease ? request->lease_secs : q->settings[SETTING_LEASE_SECS];
}

/* Returns true if the reply to a RECEIVE or PEEK request can include another message.
 * The reply's size is limited because a protocol encodes the entire reply at once, and
 * escaping can make it six times as long. */
static bool
has_reply_space(const struct api_request *request)
{
    return request->message_count < request->entries &&
           api_request_received_bytes(request) < LIMIT_RECEIVE_BYTES;
}

static uint64_t
lease_messages(struct broker *b, const struct queue *q, struct api_request *request)
{
    uint64_t secs = lease_secs(q, request);
    uint64_t required_batch = BATCH_NONE;
    struct message *m = NULL;
    while (has_reply_space(request)) {
        m = expiry_next_ready(b, leader_queue_of(q), m);
        if (m == NULL)
            break;
        uint64_t batch = lease_begin(b, m, secs);
        required_batch = batch > required_batch ? batch : required_batch;
        describe(b, m, &request->messages[request->message_count++]);
    }
    return required_batch;
}

static uint64_t
peek_messages(struct broker *b, const struct queue *q, struct api_request *request)
{
    const struct message *m = NULL;
    unsigned left = LIMIT_BULK_MESSAGES;
    while (has_reply_space(request) && left-- > 0 &&
           (m = waiting_due(q, m, b->clock.time_ms)) != NULL)
        if (!message_is_expired(m, b->clock.time_ms))
            describe(b, m, &request->messages[request->message_count++]);
    return batch_barrier(b);
}

/* Serves a RECEIVE request from a client that may only inspect the queue, by returning
 * messages without leasing them. SQS has neither a peek nor pagination, so each such
 * request continues after the last message of the previous one, and wraps around at the
 * end of the queue. */
static uint64_t
browse(struct broker *b, const struct queue *q, struct api_request *request)
{
    struct uuid *last = &leader_queue_of(q)->browsed;
    struct tree_node *node = message_ids_lower(&q->messages, last, true);
    if (node == NULL)
        node = tree_first(&q->messages);
    for (unsigned left = LIMIT_BULK_MESSAGES;
         node != NULL && has_reply_space(request) && left > 0;
         left--, node = tree_next(node)) {
        const struct message *m = CONTAINER_OF(node, struct message, in_ids);
        *last = m->id;
        if (message_is_expired(m, b->clock.time_ms))
            continue;
        describe(b, m, &request->messages[request->message_count]);
        request->messages[request->message_count++].handle.lease = 0;
    }
    return batch_barrier(b);
}

/* Replies with as many ready messages as the request allows. */
static void
serve(struct broker *b, const struct queue *q, struct api_request *request)
{
    request->messages = mem_try_calloc(request->entries, sizeof *request->messages);
    if (request->messages == NULL) {
        api_refuse(b, request, FAILURE_NO_MEMORY);
        return;
    }
    if ((request->flags & API_BROWSES) != 0)
        api_reply(b, request, browse(b, q, request));
    else
        api_reply(b, request,
                  request->operation == API_PEEK ? peek_messages(b, q, request)
                                                 : lease_messages(b, q, request));
}

/* --- Long polls --- */

static struct poll *
poll_of(struct map_node *node)
{
    return CONTAINER_OF(node, struct poll, in_polls);
}

static bool
is_of_conn(const void *key, const struct map_node *node)
{
    const struct rpc_msg *own =
        &CONTAINER_OF(node, struct poll, in_polls)->request->rpc;
    const struct rpc_msg *other = key;
    return own->conn == other->conn && own->origin == other->origin;
}

static void
poll_begin(struct broker *b,
           struct leader_queue *lq,
           struct api_request *request,
           uint64_t secs)
{
    struct poll *poll = mem_calloc(1, sizeof *poll);
    poll->request = request;
    poll->lq = lq;
    poll->timer.kind = TIMER_POLL;
    poll->timer.owner = poll;
    map_insert(&b->polls, &poll->in_polls, map_hash_u64(request->rpc.conn));
    list_push_back(origin_is_paused(b, request->rpc.origin) ? &lq->paused_polls
                                                            : &lq->polls,
                   &poll->in_leader_queue);
    lq->poll_count++;
    uint64_t wait_ms = (b->clock.is_slowed ? 500 : 1000) * secs;
    timer_set(b, &poll->timer, b->clock.time_ms + wait_ms);
}

/* Frees the poll and returns its request, which the caller then owns. */
static struct api_request *
poll_take(struct broker *b, struct poll *poll)
{
    struct api_request *request = poll->request;
    timer_cancel(b, &poll->timer);
    list_remove(&poll->in_leader_queue);
    poll->lq->poll_count--;
    map_remove(&b->polls, &poll->in_polls);
    mem_free(poll);
    return request;
}

/* Returns the queue's first long poll, or NULL if it has none. A poll whose gateway is
 * paused is returned only if there is no other poll. */
static struct poll *
first_poll(const struct leader_queue *lq)
{
    struct list_node *node = list_first(&lq->polls);
    if (node == NULL)
        node = list_first(&lq->paused_polls);
    return node == NULL ? NULL : CONTAINER_OF(node, struct poll, in_leader_queue);
}

void
polls_serve(struct broker *b, struct leader_queue *lq)
{
    struct api_request *request = poll_take(b, first_poll(lq));
    struct current_request outer = reply_log_begin(b, &request->rpc, false);
    serve(b, lq->queue, request);
    reply_log_end(b, outer);
}

void
poll_end(struct broker *b, struct poll *poll)
{
    api_reply(b, poll_take(b, poll), batch_required_for_read(b));
}

void
poll_forget(struct broker *b, const struct rpc_msg *closed)
{
    struct map_node *node;
    while ((node = map_find(&b->polls, map_hash_u64(closed->conn), closed,
                            is_of_conn)) != NULL)
        rpc_free(&poll_take(b, poll_of(node))->rpc);
}

/* Resumed polls go to the front of the queue's poll list, because they were skipped
 * while they were paused. */
void
polls_pause_origin(struct leader_queue *lq, uint16_t origin, bool is_paused)
{
    struct list *from = is_paused ? &lq->polls : &lq->paused_polls;
    struct list_node *before = is_paused ? &lq->paused_polls.head : lq->polls.head.next;
    LIST_FOREACH_SAFE (node, from) {
        if (CONTAINER_OF(node, struct poll, in_leader_queue)->request->rpc.origin !=
            origin)
            continue;
        list_remove(node);
        list_insert_before(before, node);
    }
}

void
polls_forget_origin(struct broker *b, struct leader_queue *lq, uint16_t origin)
{
    polls_pause_origin(lq, origin, true);
    LIST_FOREACH_SAFE (node, &lq->paused_polls) {
        struct poll *poll = CONTAINER_OF(node, struct poll, in_leader_queue);
        if (poll->request->rpc.origin == origin)
            rpc_free(&poll_take(b, poll)->rpc);
    }
}

void
polls_refuse(struct broker *b, struct leader_queue *lq, unsigned code)
{
    struct poll *poll;
    while ((poll = first_poll(lq)) != NULL)
        api_refuse(b, poll_take(b, poll), code);
}

void
polls_drop(struct broker *b, struct leader_queue *lq)
{
    struct poll *poll;
    while ((poll = first_poll(lq)) != NULL)
        rpc_free(&poll_take(b, poll)->rpc);
}

/* Returns true if the request would return a message. Unlike a receive, a peek also
 * finds messages that must wait for other messages with the same message key. */
static bool
has_any(struct broker *b, const struct queue *q, const struct api_request *request)
{
    uint64_t now_ms = b->clock.time_ms;
    if ((request->flags & API_BROWSES) != 0)
        return q->messages.count > 0;
    return (request->operation == API_PEEK
                ? waiting_due(q, NULL, now_ms)
                : expiry_next_ready(b, leader_queue_of(q), NULL)) != NULL;
}

void
api_receive(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    const struct queue *q = lq->queue;
    uint64_t wait_secs =
        request->has_wait ? request->wait_secs : q->settings[SETTING_WAIT_SECS];
    if (wait_secs > LIMIT_WAIT_SECS)
        wait_secs = LIMIT_WAIT_SECS;
    api_catch_up(b, lq);
    bool has_messages = !expiry_is_due(b, lq) && has_any(b, q, request);
    if (has_messages && !origin_is_paused(b, request->rpc.origin))
        serve(b, q, request);
    else if (has_messages && wait_secs == 0)
        poll_begin(b, lq, request, PAUSED_WAIT_SECS);
    else if (wait_secs == 0)
        api_reply(b, request, batch_required_for_read(b));
    else
        poll_begin(b, lq, request, wait_secs);
}
