/* Handles the broker's messages for a link, and writes its deliveries.
 *
 * A delivery waits at its link as an RPC message that shares the body with the queue. It gets its
 * tag and its frames at the end of an event loop iteration, as far as the output space and the
 * shared prefetch limit allow. The broker's limit on unsent bytes bounds the waiting deliveries.
 *
 * A long body is sent from the stored message, so a busy worker that does not read holds no copy. */
#include "protocol/amqp091/consumer.h"

#include "base/minmax.h"
#include "protocol/amqp091/message.h"
#include "rpc/client_batch.h"

/* --- To the client --- */

static bool
is_at_shared_limit(const struct amqp091_consumers *cs)
{
    return cs->shared_prefetch != 0 && cs->prefetched >= cs->shared_prefetch;
}

/* Gives the link the last turn among those with waiting deliveries, if it has any. */
static void
queue_turn(struct amqp091_link *link)
{
    if (list_is_linked(&link->in_ready))
        list_remove(&link->in_ready);
    if (!list_is_empty(&link->waiting))
        list_push_back(&link->client.channel->consumers->ready, &link->in_ready);
}

static void
schedule(struct amqp091_link *link)
{
    queue_turn(link);
    amqp091_schedule(link->client.channel);
}

void
amqp091_release_held(struct amqp091_channel *ch)
{
    if (is_at_shared_limit(ch->consumers))
        return;
    LIST_FOREACH_SAFE (node, &ch->consumers->held)
        schedule(CONTAINER_OF(node, struct amqp091_link, in_ready));
}

/* Only the link may keep a released message in memory, so it is charged to the connection. */
static void
set_released_bytes(struct amqp091_link *link, size_t size_bytes)
{
    link->client.channel->connection->accounted_bytes += size_bytes - link->released_bytes;
    link->released_bytes = size_bytes;
}

void
amqp091_link_drop_first(struct amqp091_link *link)
{
    struct delivery *d = CONTAINER_OF(link->waiting.head.next, struct delivery, rpc.in_queue);
    link->waiting_bytes -= d->charge_bytes;
    if (link->released_bytes > 0)
        set_released_bytes(link, excess_u64(link->released_bytes, d->charge_bytes));
    list_remove(&d->rpc.in_queue);
    rpc_free(&d->rpc);
}

static void
requeue_waiting(struct amqp091_link *link)
{
    for (struct list_node *node; (node = list_first(&link->waiting)) != NULL;) {
        struct delivery *d = CONTAINER_OF(node, struct delivery, rpc.in_queue);
        amqp091_link_settle(link, &d->id, OUTCOME_UNSEEN);
        amqp091_link_drop_first(link);
    }
    amqp091_link_flush(link);
    queue_turn(link);
}

static void
put_delivery(struct bytes *out, const struct amqp091_link *link, const struct delivery *d)
{
    const struct amqp091_channel *ch = link->client.channel;
    struct amqp091_message message;
    struct bytes headers = {0};
    if (d->shows_count)
        amqp091_put_integer(&headers, "x-delivery-count", d->deliveries - 1);
    amqp091_message_init(&message, d, link->queue, slice_of(headers.data, headers.size));
    const struct amqp091_method method = {
        .id = link->is_for_gets ? AMQP091_BASIC_GET_OK : AMQP091_BASIC_DELIVER,
        .consumer_tag = link->tag,
        .delivery_tag = ch->consumers->last_tag,
        .redelivered = d->was_acquired,
        .exchange = message.block.exchange,
        .routing_key = message.block.routing_key,
        .message_count = link->ready_count,
    };
    amqp091_put_method(out, ch->number, &method);
    if (message.body.size < STREAM_LONG_BYTES)
        amqp091_put_content(out, ch->number, ch->connection->frame_max, message.block.properties,
                            message.body);
    else
        amqp091_borrow_content(&ch->connection->stream->out, ch->number, ch->connection->frame_max,
                               message.block.properties, output_body_new(d->body, message.body));
    amqp091_message_fini(&message);
    bytes_fini(&headers);
}

/* Writes the link's first waiting delivery. Returns false if output space or memory is short. */
static bool
send_first(struct amqp091_link *link)
{
    struct amqp091_channel *ch = link->client.channel;
    struct stream *s = ch->connection->stream;
    struct delivery *d = CONTAINER_OF(link->waiting.head.next, struct delivery, rpc.in_queue);
    bool is_converted = !body_is_raw(d->fields.type) || d->fields.form == FORM_SNS;
    if (amqp091_is_output_full(ch->connection) ||
        (d->body->size >= STREAM_LONG_BYTES && is_converted && !s->ops->may_copy(s)))
        return false;
    ch->consumers->last_tag++;
    struct bytes *out = output_begin_delivery(&s->out);
    if (out == NULL || (!link->is_presettled && !amqp091_unsettled_add(link, d))) {
        s->ending = ENDING_NO_MEMORY;
        return false;
    }
    put_delivery(out, link, d);
    output_end_delivery(&s->out, link->client.login, d->charge_bytes);
    amqp091_link_drop_first(link);
    queue_turn(link);
    if (link->is_for_gets) {
        link->phase = AMQP091_LINK_IDLE;
        ch->is_suspended = false;
    }
    return true;
}

bool
amqp091_consumers_send(struct amqp091_channel *ch)
{
    struct amqp091_consumers *cs = ch->consumers;
    for (struct list_node *node; (node = list_first(&cs->ready)) != NULL;) {
        struct amqp091_link *link = CONTAINER_OF(node, struct amqp091_link, in_ready);
        if (!is_at_shared_limit(cs) || link->is_presettled || link->is_for_gets) {
            if (!send_first(link))
                return false;
        } else if (link->phase == AMQP091_LINK_CANCELLED) {
            requeue_waiting(link);
        } else {
            list_remove(node);
            list_push_back(&cs->held, node);
        }
        amqp091_link_update(link);
    }
    return true;
}

/* --- From the broker --- */

static void
on_login(struct amqp091_link *link, const struct request *r)
{
    struct amqp091_channel *ch = link->client.channel;
    if (r->reply.code == FAILURE_EXCLUSIVE_CONSUMER) {
        amqp091_fail(ch, AMQP091_ACCESS_REFUSED, "queue '%.*s' in vhost '%s' in exclusive use",
                     AMQP091_TEXT(link->queue), amqp091_host_text(ch->connection));
        return;
    }
    if (r->reply.code != 0) {
        amqp091_refuse(ch, r->reply.code, "queue", link->queue);
        return;
    }
    const struct node_fields *node = &r->login->node;
    struct slice name = virtual_host_split(slice_of(node->address, node->address_size)).name;
    if (slice_skip_prefix(&name, TEMPORARY_QUEUE_PREFIX)) {
        struct bytes *address = &ch->consumers->reply_address;
        address->size = 0;
        bytes_put_text(address, DIRECT_REPLY_NAME ".");
        bytes_put_slice(address, name);
    }
    link->capacity = r->login->settings.max_capacity;
    ch->is_suspended = link->is_for_gets;
    if (!link->is_for_gets && !link->no_wait)
        amqp091_send(ch, &(struct amqp091_method){.id = AMQP091_BASIC_CONSUME_OK,
                                                  .consumer_tag = link->tag});
}

static void
on_drained(struct amqp091_link *link, const struct drained *drained)
{
    struct amqp091_channel *ch = link->client.channel;
    if (!list_is_empty(&link->waiting)) {
        link->phase = AMQP091_LINK_GOT;
        link->ready_count = (uint32_t)min_u64(drained->ready_count, UINT32_MAX);
        schedule(link);
    } else if (drained->code != 0) {
        amqp091_refuse(ch, drained->code, "queue", link->queue);
    } else {
        amqp091_send(ch, &(struct amqp091_method){.id = AMQP091_BASIC_GET_EMPTY});
        link->phase = AMQP091_LINK_IDLE;
        ch->is_suspended = false;
    }
}

/* Ends the link on an active channel. Its delivery tags stay valid. */
static void
end_link(struct amqp091_link *link, enum end_reason reason)
{
    struct amqp091_channel *ch = link->client.channel;
    amqp091_link_set_revoked(link, UINT32_MAX);
    set_released_bytes(link, link->waiting_bytes);
    while (!link->is_presettled && !link->is_for_gets && !list_is_empty(&link->waiting))
        amqp091_link_drop_first(link);
    if (list_is_linked(&link->in_ready))
        queue_turn(link);
    if (reason == END_REVOKED && (link->phase != AMQP091_LINK_IDLE || link->unsettled > 0)) {
        amqp091_refuse(ch, FAILURE_DENIED, "queue", link->queue);
    } else if (link->phase == AMQP091_LINK_CONSUMING) {
        struct stream *s = ch->connection->stream;
        s->ops->cut_off(s, link->client.login, cutoff_of_end(reason), NULL);
        link->phase = AMQP091_LINK_DROPPED;
    } else if (link->phase == AMQP091_LINK_GETTING && !list_is_empty(&link->waiting)) {
        on_drained(link, &(struct drained){.ready_count = 0});
    } else if (link->phase == AMQP091_LINK_GETTING && ch->skipped == NULL) {
        amqp091_link_replace(link, NULL); /* Another queue may have the name by now. */
    }
}

static void
time_out(const struct amqp091_link *link)
{
    struct amqp091_channel *ch = link->client.channel;
    amqp091_cut_off(&link->client, CUTOFF_ACK_TIMEOUT,
                    "delivery acknowledgement on channel %u timed out: it exceeded "
                    "ack-timeout-secs (x-consumer-timeout) of queue '%.*s' in vhost '%s'",
                    ch->number, AMQP091_TEXT(link->queue), amqp091_host_text(ch->connection));
}

/* Maps the reason for which the cluster has ended a link. Even a closing channel must not confirm its
 * close if the cluster has lost the link, because its last acks may have been lost too. */
static void
on_close(struct amqp091_link *link, enum end_reason reason)
{
    struct amqp091_channel *ch = link->client.channel;
    switch (reason) {
    case END_LOST:
    case END_TAKEN_OVER:
    case END_REASON_COUNT:
        amqp091_drop(ch->connection, AMQP_LOST_TEXT);
        return;
    case END_MOVING:
        amqp091_close_for_node(ch->connection, failure_text(FAILURE_MOVING));
        return;
    case END_TIMED_OUT:
        time_out(link);
        return;
    case END_DELETED:
    case END_OPERATOR:
    case END_REVOKED:
        break;
    }
    link->has_ended = true;
    link->is_deleted = reason == END_DELETED;
    if (ch->phase != AMQP091_CHANNEL_ACTIVE)
        return;
    end_link(link, reason);
    amqp091_link_update(link);
}

/* The messages of an ended link are deleted or requeued. Only the second case matters. */
void
amqp091_link_refuse(struct amqp091_link *link, enum outcome outcome)
{
    struct amqp091_channel *ch = link->client.channel;
    if (link->is_deleted || (outcome != OUTCOME_ACK && outcome != OUTCOME_REJECT))
        return;
    ch->method_id = outcome == OUTCOME_ACK ? AMQP091_BASIC_ACK : AMQP091_BASIC_REJECT;
    amqp091_fail(ch, AMQP091_PRECONDITION_FAILED,
                 "a settled message of queue '%.*s' in vhost '%s' was already requeued, because "
                 "an operator has ended its consumer",
                 AMQP091_TEXT(link->queue), amqp091_host_text(ch->connection));
}

/* The broker rejects a settlement only if the link has ended. */
void
amqp091_consumers_settled(struct amqp091_client *c, enum outcome outcome, unsigned code)
{
    struct amqp091_link *link = CONTAINER_OF(c, struct amqp091_link, client);
    if (code != 0)
        amqp091_link_refuse(link, outcome);
    amqp091_link_update(link);
}

/* Rejected credit needs no action, because its link has ended. */
static void
on_event(struct amqp091_link *link, const struct rpc_msg *rpc)
{
    const void *complete = rpc;
    if (rpc->kind == RPC_LOGIN) {
        on_login(link, complete);
    } else if (rpc->kind == RPC_CAPACITY && ((const struct request *)complete)->credit.cancels) {
        link->phase = AMQP091_LINK_CANCELLED;
        schedule(link);
    } else if (rpc->kind == RPC_DRAINED && link->phase == AMQP091_LINK_GETTING) {
        on_drained(link, complete);
    } else if (rpc->kind == RPC_REVOCATION &&
               ((const struct revocation *)complete)->cause == REVOKED_TIMED_OUT) {
        time_out(link);
    } else if (rpc->kind == RPC_REVOCATION) {
        amqp091_link_set_revoked(link, link->revoked + 1);
        set_released_bytes(link, link->waiting_bytes);
    }
    amqp091_link_update(link);
}

void
amqp091_consumers_deliver(struct amqp091_client *c, struct rpc_msg *rpc)
{
    struct amqp091_link *link = CONTAINER_OF(c, struct amqp091_link, client);
    /* A closing channel may still retry a commit, which must not skip the ack of such a delivery. */
    if (rpc->kind == RPC_REVOCATION)
        link->has_lost_delivery |=
            CONTAINER_OF(rpc, struct revocation, rpc)->cause != REVOKED_DELETED;
    if (rpc->kind == RPC_CLOSE) {
        on_close(link, rpc->end_reason);
        rpc_free(rpc);
    } else if (rpc->kind == RPC_BATCH) {
        const struct request *r = CONTAINER_OF(rpc, struct request, rpc);
        amqp091_consumers_settled(c, r->batch->outcome, r->reply.code);
        rpc_free(rpc);
    } else if (c->channel->phase != AMQP091_CHANNEL_ACTIVE) {
        rpc_free(rpc);
    } else if (rpc->kind == RPC_DELIVERY) {
        rpc->seq = (uint32_t)++link->received;
        link->waiting_bytes += CONTAINER_OF(rpc, struct delivery, rpc)->charge_bytes;
        list_push_back(&link->waiting, &rpc->in_queue);
        if (!link->is_for_gets && !list_is_linked(&link->in_ready))
            schedule(link);
    } else {
        on_event(link, rpc);
        rpc_free(rpc);
    }
}
