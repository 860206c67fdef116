/* Sends the chain of a connection to the broker, and reports the results
 * (decision "publish chain"). The chain consists of the publishes, the commits, and the settlements
 * that follow a pending publish.
 *
 * The publishes of one parse() call leave in requests of up to LIMIT_PLAIN_SENDS, without waiting
 * for earlier replies. Each reply becomes one basic.ack for each run of a channel's messages.
 *
 * A message of a transaction waits in its channel until the commit. If it is for an exchange, a lookup
 * in the chain finds its route meanwhile, so a later unbind cannot take the message from a queue. The
 * commit does not wait for lookups. The client cannot have seen any effect of a message whose lookup is
 * still pending, so that message is routed at the commit.
 *
 * A space check is a lookup with the size of an incomplete large message (decision "space check"). It
 * blocks the connection and is retried like a publish, while the rest of the body stays unread.
 *
 * Invariants:
 * - P1: A publish is kept until it has a final result, so it can be returned or sent again.
 * - P2: A request that follows a pending one has rpc_msg.is_chained. After a failure or a
 *   failover, the leader thus skips all later requests, and they are sent again in order.
 * - P3: The publishes of a channel get their final results in order, so `multiple` is safe.
 * - P4: A publish counts in stream.pending_bytes. While it is sent, its request counts the body.
 *   In an open transaction, it counts in amqp091.parts_bytes instead. */
#include "protocol/amqp091/connection.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "rpc/exchange.h"

#include <stdio.h>

#define REQUEST_BYTES  (256u << 10) /* A request of this size takes no further publish. */
#define PUBLISH_BYTES  (sizeof(struct publish) + STREAM_REQUEST_BYTES)
#define BACKOFF_MIN_MS 20
#define BACKOFF_MAX_MS 640

/* An exchange, or a queue of the default exchange, to which the client may publish. Consecutive
 * publishes share it, which saves mapping the name and checking the permission. */
struct amqp091_destination {
    uint32_t refs;
    bool is_exchange;
    bool is_host; /* If set, the target stands for several queues, and `name` is the first. */
    struct transaction_target target;
    uint8_t name_size;
    char name[]; /* The original name. */
};

/* An element of the chain. It is a message or a lookup if it has a destination, a settlement if it has
 * a link, and otherwise a commit of the channel's uncommitted messages. */
struct publish {
    struct list_node in_list;
    struct amqp091_channel *channel;
    struct amqp091_destination *destination;
    uint64_t tag; /* The number in its confirm, or 0 if it gets none. */
    bool is_mandatory;
    bool is_lookup;
    struct publish *twin; /* Links an uncommitted message and its lookup while both exist. */
    struct blob *route;   /* The result of an uncommitted message's lookup, or NULL. */
    struct publish_fields fields;
    struct amqp091_client *link;
    enum outcome outcome;
    struct uuid id;
};

/* Consecutive messages of one channel that are yet to be confirmed. */
struct run {
    struct amqp091_channel *channel;
    uint64_t last_tag;
    uint32_t count;
};

static struct publish *
publish_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct publish, in_list);
}

static size_t
body_bytes_of(const struct publish *p)
{
    return p->destination != NULL ? p->fields.body->size : 0;
}

static size_t
memory_of(const struct publish *p)
{
    return PUBLISH_BYTES + body_bytes_of(p) + (p->route != NULL ? p->route->size : 0);
}

/* Returns true if the message has already failed its channel, and is sent only to be reported. */
static bool
is_oversized(const struct publish *p)
{
    return p->fields.counted_bytes > LIMIT_MESSAGE_BYTES;
}

static bool
is_unconfirmed(const struct publish *p)
{
    return p->link != NULL ||
           (p->tag == 0 && p->destination != NULL && !p->is_lookup && !is_oversized(p));
}

static bool
is_large(const struct publish *p)
{
    return body_bytes_of(p) > LIMIT_TEXT_MESSAGE_BYTES ||
           (p->is_lookup && p->fields.counted_bytes > 0);
}

static bool
is_commit(const struct publish *p)
{
    return p->destination == NULL && p->link == NULL;
}

static bool
is_requeue(const struct publish *p)
{
    return p->link != NULL && p->outcome == OUTCOME_FAILED;
}

static void
destination_put(struct amqp091_destination *d)
{
    if (d != NULL && --d->refs == 0)
        mem_free(d);
}

static void
publish_free(struct publish *p)
{
    list_remove(&p->in_list);
    if (p->twin != NULL)
        p->twin->twin = NULL;
    destination_put(p->destination);
    blob_put(p->fields.body);
    blob_put(p->route);
    mem_free(p);
}

static void
conclude(struct publish *p)
{
    struct stream *s = p->channel->connection->stream;
    s->pending_bytes -= PUBLISH_BYTES;
    s->unconfirmed -= is_unconfirmed(p);
    s->large_publishes -= is_large(p);
    amqp091_count_replies(p->channel, 1);
    p->channel->chained--;
    if (p->link != NULL)
        p->link->pending_requests--;
    else
        p->channel->chained_publishes--;
    publish_free(p);
}

void
amqp091_publisher_init(struct amqp091_publisher *p)
{
    list_init(&p->sent);
    list_init(&p->failed);
    list_init(&p->unsent);
}

void
amqp091_publisher_forget_access(struct amqp091_publisher *p)
{
    destination_put(p->destination);
    p->destination = NULL;
}

void
amqp091_publisher_fini(struct amqp091_publisher *p)
{
    struct list *lists[] = {&p->sent, &p->failed, &p->unsent};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        LIST_FOREACH_SAFE (node, lists[i])
            publish_free(publish_of(node));
    amqp091_publisher_forget_access(p);
}

/* --- From the client --- */

static void
refuse(struct amqp091_channel *ch, unsigned code, const struct amqp091_destination *d)
{
    amqp091_refuse(ch, code, d->is_exchange ? "exchange" : "queue",
                   slice_of(d->name, d->name_size));
}

/* Returns true if the client may publish to each queue that a further routing key names. Otherwise
 * fails the channel. The queues need not exist, so the result reveals nothing about them. */
static bool
may_copy(struct amqp091_channel *ch, struct amqp091_block keys)
{
    const struct amqp091 *a = ch->connection;
    char buffer[STORED_NAME_BYTES + 1];
    struct access_verdict verdict;
    while (amqp091_block_next_key(&keys)) {
        struct slice stored =
            virtual_host_store_target(slice_from_text(a->host), keys.routing_key, buffer);
        if (!amqp_user_may(&a->user, stored, ACCESS_PUBLISH, &verdict)) {
            amqp091_refuse(ch, FAILURE_DENIED, "queue", keys.routing_key);
            return false;
        }
    }
    return true;
}

/* Returns the borrowed destination of a message. Fails the channel and returns NULL on an error. */
static struct amqp091_destination *
find_destination(struct amqp091_channel *ch, const struct amqp091_block *block)
{
    struct amqp091 *a = ch->connection;
    struct amqp091_destination *d = a->publisher.destination;
    bool is_exchange = block->exchange.size > 0;
    struct slice name = is_exchange ? block->exchange : block->routing_key;
    char buffer[STORED_NAME_BYTES + 1];
    bool is_host = !is_exchange && amqp091_block_has_copies(block);
    if (is_host && !may_copy(ch, *block))
        return NULL;
    if (d != NULL && d->is_exchange == is_exchange && d->is_host == is_host &&
        slice_equal(name, slice_of(d->name, d->name_size)))
        return d;
    amqp091_publisher_forget_access(&a->publisher);
    if ((d = mem_try_calloc(1, sizeof *d + name.size)) == NULL) {
        a->stream->ending = ENDING_NO_MEMORY;
        return NULL;
    }
    struct slice host = slice_from_text(a->host);
    struct slice stored = is_exchange ? virtual_host_store_name(host, name, true, buffer)
                                      : virtual_host_store_target(host, name, buffer);
    d->refs = 1;
    d->is_exchange = is_exchange;
    d->is_host = is_host;
    d->name_size = (uint8_t)name.size;
    memcpy(d->name, name.data, name.size);
    d->target.name_size = (uint16_t)stored.size;
    memcpy(d->target.name, stored.data, stored.size);
    d->target.is_optional = !is_exchange || routing_standard_type(name) != ROUTING_NONE;
    if (!amqp_user_may(&a->user, stored, ACCESS_PUBLISH, &d->target.verdict)) {
        refuse(ch, FAILURE_DENIED, d);
        destination_put(d);
        return NULL;
    }
    /* A topic with this name only has the settings of the default exchange. */
    if (is_exchange && slice_equal_text(name, DEFAULT_EXCHANGE_NAME)) {
        refuse(ch, FAILURE_NO_TOPIC, d);
        destination_put(d);
        return NULL;
    }
    if (is_host) {
        d->target = (struct transaction_target){.is_optional = true};
        d->target.name_size = (uint16_t)snprintf(d->target.name, sizeof d->target.name,
                                                 TRANSACTION_HOST_PREFIX "%s", a->host);
    }
    return a->publisher.destination = d;
}

static struct publish *
publish_new(struct amqp091_channel *ch)
{
    struct publish *p = mem_try_alloc(sizeof *p); /* Unlike calloc(), it needs no lock. */
    if (p == NULL)
        ch->connection->stream->ending = ENDING_NO_MEMORY;
    else
        *p = (struct publish){.channel = ch};
    return p;
}

static void
enqueue(struct publish *p)
{
    struct amqp091 *a = p->channel->connection;
    list_push_back(&a->publisher.unsent, &p->in_list);
    a->stream->pending_bytes += memory_of(p);
    a->stream->unconfirmed += is_unconfirmed(p);
    a->stream->large_publishes += is_large(p);
    p->channel->pending_requests++;
    p->channel->chained++;
    if (p->link != NULL)
        p->link->pending_requests++;
    else if (p->channel->chained_publishes++ == 0 && p->channel->consumers != NULL)
        amqp091_consumers_flush(a); /* The settlements before the publish go first. */
}

void
amqp091_chain_settlement(struct amqp091_client *c, const struct uuid *id, enum outcome outcome)
{
    struct publish *p = publish_new(c->channel);
    if (p == NULL)
        return;
    p->link = c;
    p->id = *id;
    p->outcome = outcome;
    enqueue(p);
}

static void
enqueue_lookup(struct publish *message)
{
    const size_t block_bytes = message->fields.fields.attributes_size;
    const struct blob *body = message->fields.body;
    struct blob *block = blob_try_new(block_bytes);
    struct publish *p = block == NULL ? NULL : publish_new(message->channel);
    if (p == NULL) {
        message->channel->connection->stream->ending = ENDING_NO_MEMORY;
        blob_put(block);
        return;
    }
    memcpy(block->data, body->data + body->size - block_bytes, block_bytes);
    p->destination = message->destination;
    p->destination->refs++;
    p->fields = message->fields;
    p->fields.body = block;
    p->fields.counted_bytes = 0;
    p->fields.fields.durability = 1; /* The reply needs no fsync. */
    p->is_lookup = true;
    p->twin = message;
    message->twin = p;
    enqueue(p);
}

/* Takes ownership of fields->body. Returns NULL if it has failed the channel or the connection. */
static struct publish *
message_new(struct amqp091_channel *ch,
            const struct amqp091_block *block,
            const struct publish_fields *fields)
{
    struct amqp091_destination *d = find_destination(ch, block);
    struct publish *p = d == NULL ? NULL : publish_new(ch);
    if (p == NULL) {
        blob_put(fields->body);
        return NULL;
    }
    d->refs++;
    p->destination = d;
    p->fields = *fields;
    return p;
}

void
amqp091_chain_space_check(struct amqp091_channel *ch,
                          const struct amqp091_block *block,
                          const struct publish_fields *fields)
{
    struct publish *p = message_new(ch, block, fields);
    if (p == NULL)
        return;
    p->is_lookup = true;
    enqueue(p);
}

void
amqp091_publish(struct amqp091_channel *ch,
                const struct amqp091_block *block,
                const struct publish_fields *fields)
{
    struct publish *p = message_new(ch, block, fields);
    if (p == NULL)
        return;
    p->is_mandatory = ch->is_mandatory;
    p->tag = ch->is_confirming ? ++ch->published : 0;
    if (ch->is_transacted && !is_oversized(p)) {
        list_push_back(&ch->uncommitted, &p->in_list);
        ch->connection->parts_bytes += memory_of(p);
        if (p->destination->is_exchange)
            enqueue_lookup(p);
    } else {
        enqueue(p);
    }
}

void
amqp091_on_select(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    bool is_tx = m->id == AMQP091_TX_SELECT;
    if (is_tx ? ch->is_confirming : ch->is_transacted) {
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "cannot switch from %s mode",
                     is_tx ? "confirm to tx" : "tx to confirm");
        return;
    }
    ch->is_transacted = is_tx;
    ch->is_confirming = !is_tx;
    ch->connection->stream->reads_output = true;
    amqp091_send_ok(ch, m, is_tx ? AMQP091_TX_SELECT_OK : AMQP091_CONFIRM_SELECT_OK);
}

void
amqp091_discard_uncommitted(struct amqp091_channel *ch)
{
    LIST_FOREACH_SAFE (node, &ch->uncommitted) {
        ch->connection->parts_bytes -= memory_of(publish_of(node));
        publish_free(publish_of(node));
    }
}

static void
end_transaction(struct amqp091_channel *ch, bool is_committed)
{
    ch->is_suspended = false;
    amqp091_discard_uncommitted(ch);
    if (ch->consumers != NULL)
        amqp091_consumers_conclude(ch, is_committed);
    if (ch->phase == AMQP091_CHANNEL_ACTIVE)
        amqp091_send(ch, &(struct amqp091_method){.id = is_committed ? AMQP091_TX_COMMIT_OK
                                                                     : AMQP091_TX_ROLLBACK_OK});
}

void
amqp091_on_transaction_end(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    struct publish *commit;
    ch->is_suspended = true;
    if (!ch->is_transacted)
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "channel is not transactional");
    else if (m->id == AMQP091_TX_ROLLBACK)
        end_transaction(ch, false);
    else if ((commit = publish_new(ch)) != NULL)
        enqueue(commit);
    amqp091_publisher_flush(ch->connection);
}

/* --- To the broker --- */

static unsigned
add_send(struct transaction *t, const struct publish *p)
{
    (void)blob_get(p->fields.body);
    t->reports_unroutable |= p->is_mandatory;
    t->is_overflow_fatal |= p->tag == 0 && !p->is_lookup;
    unsigned code = transaction_add_send(t, &p->destination->target, &p->fields);
    if (code == 0) {
        t->sends[t->send_count - 1].is_kept = p->fields.fields.durability == 2 && !p->is_mandatory;
        t->sends[t->send_count - 1].is_returned = p->is_mandatory;
    }
    if (code == 0 && p->is_lookup)
        t->has_routes = t->sends[t->send_count - 1].is_lookup = true;
    return code == 0 && p->route != NULL ? transaction_add_route(t, p->route) : code;
}

static unsigned
add_plain(struct transaction *t, const struct publish *p)
{
    if (p->link == NULL)
        return add_send(t, p);
    const struct settle_fields settle = {
        .id = p->id, .has_id = true, .is_unconfirmed = true, .outcome = p->outcome};
    return transaction_add_settlement(t, rpc_client(amqp091_client_id(p->link)), &settle);
}

/* Adds the parts of the channel's transaction to t. Returns false if the commit needs no request,
 * because it is empty or has failed. */
static bool
add_commit(struct transaction *t, struct amqp091_channel *ch)
{
    unsigned code = ch->consumers != NULL ? amqp091_consumers_prepare(ch, t) : 0;
    LIST_FOREACH (node, &ch->uncommitted)
        if (code == 0)
            code = add_send(t, publish_of(node));
    if (code != 0)
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "%s", failure_text(code));
    else if (t->size_bytes == 0)
        end_transaction(ch, true);
    return code == 0 && t->size_bytes > 0;
}

static bool
may_send(const struct amqp091_publisher *publisher)
{
    return !list_is_empty(&publisher->unsent) && list_is_empty(&publisher->failed) &&
           publisher->retry_ms == 0 &&
           (publisher->window == 0 || publisher->sent_count < publisher->window);
}

/* Moves one commit, or other elements up to the next commit, from `unsent` into t. Returns true if t
 * is then to be sent. Requeues share a request only with each other, because the leader dispatches
 * messages between requests. */
static bool
fill_request(struct amqp091 *a, struct transaction *t)
{
    struct amqp091_publisher *publisher = &a->publisher;
    uint32_t old_count = publisher->sent_count;
    bool has_requeues = false;
    t->has_send_results = true;
    do {
        struct publish *p = publish_of(list_first(&publisher->unsent));
        if (t->size_bytes > 0 && (is_commit(p) || is_requeue(p) != has_requeues))
            break;
        has_requeues = is_requeue(p);
        t->is_plain_publish = !is_commit(p);
        a->stream->pending_bytes -= body_bytes_of(p);
        if (p->channel->drops_publishes && !p->is_lookup)
            a->stream->discarded_bytes += body_bytes_of(p);
        if (p->channel->drops_publishes || (is_commit(p) && !add_commit(t, p->channel))) {
            conclude(p);
            continue;
        }
        if (t->is_plain_publish && add_plain(t, p) != 0) {
            a->stream->ending = ENDING_NO_MEMORY;
            return false;
        }
        list_remove(&p->in_list);
        list_push_back(&publisher->sent, &p->in_list);
        publisher->sent_count++;
    } while (t->is_plain_publish && t->send_count < LIMIT_PLAIN_SENDS &&
             t->settlement_count < LIMIT_PLAIN_SENDS && t->size_bytes < REQUEST_BYTES &&
             may_send(publisher));
    return publisher->sent_count > old_count;
}

/* `code` is the error that blocks the connection, or 0 to unblock it. */
static void
set_blocked(struct amqp091 *a, unsigned code)
{
    if (a->publisher.is_blocked == (code != 0))
        return;
    a->publisher.is_blocked = code != 0;
    amqp091_describe(a);
    if (a->wants_blocked)
        amqp091_send_connection(
            a, &(struct amqp091_method){.id = code != 0 ? AMQP091_CONNECTION_BLOCKED
                                                        : AMQP091_CONNECTION_UNBLOCKED,
                                        .reply_text = slice_from_text(failure_text(code))});
}

bool
amqp091_publisher_defer(struct amqp091 *a)
{
    if (a->stream->ops->may_retain(a->stream))
        return false;
    a->publisher.window = 1;
    a->publisher.retry_ms = a->stream->tick->now_ms + BACKOFF_MAX_MS;
    set_blocked(a, FAILURE_NO_MEMORY);
    return true;
}

void
amqp091_publisher_flush(struct amqp091 *a)
{
    struct amqp091_publisher *publisher = &a->publisher;
    if (publisher->retry_ms <= a->stream->tick->now_ms)
        publisher->retry_ms = 0;
    while (publisher->sent_count == 0 && !list_is_empty(&publisher->failed)) {
        struct list_node *last = publisher->failed.head.prev;
        list_remove(last);
        list_push_front(&publisher->unsent, last);
    }
    while (may_send(publisher) && a->stream->ending != ENDING_NO_MEMORY) {
        struct transaction *t = transaction_new();
        bool is_chained = publisher->sent_count > 0;
        if (t == NULL || fill_request(a, t))
            amqp091_submit(a, t, 0, is_chained);
        else
            transaction_free(t);
    }
    if (publisher->sent_count == 0 && list_is_empty(&publisher->unsent) &&
        !(publisher->is_blocked && amqp091_publisher_defer(a))) {
        publisher->window = 0;
        publisher->retry_ms = 0;
        set_blocked(a, 0);
    }
}

/* --- From the broker --- */

/* Keeps p for a retry and returns true if `code`, with which it has failed, is temporary. */
static bool
retry(struct amqp091 *a, struct publish *p, unsigned code)
{
    struct amqp091_publisher *publisher = &a->publisher;
    if (failure_is_shortage(code)) {
        publisher->backoff_ms = (uint32_t)min_u64(
            max_u64(2 * (uint64_t)publisher->backoff_ms, BACKOFF_MIN_MS), BACKOFF_MAX_MS);
        publisher->retry_ms = a->stream->tick->now_ms + publisher->backoff_ms;
        set_blocked(a, code);
    } else if (code != FAILURE_CHAIN_BROKEN) {
        return false;
    }
    if (list_is_empty(&publisher->failed))
        publisher->window = 1;
    list_remove(&p->in_list);
    list_push_back(&publisher->failed, &p->in_list);
    a->stream->pending_bytes += body_bytes_of(p);
    return true;
}

static void
send_confirms(struct run *run)
{
    if (run->count > 0)
        amqp091_send(run->channel, &(struct amqp091_method){.id = AMQP091_BASIC_ACK,
                                                            .delivery_tag = run->last_tag,
                                                            .multiple = run->count > 1});
    run->count = 0;
}

static void
send_return(const struct publish *p)
{
    struct amqp091 *a = p->channel->connection;
    struct slice stored = blob_slice(p->fields.body);
    size_t body_bytes = stored.size - p->fields.fields.attributes_size;
    struct amqp091_block block = amqp091_block_read(slice_after(stored, body_bytes));
    amqp091_send(p->channel, &(struct amqp091_method){.id = AMQP091_BASIC_RETURN,
                                                      .reply_code = AMQP091_NO_ROUTE,
                                                      .reply_text = slice_from_text("NO_ROUTE"),
                                                      .exchange = block.exchange,
                                                      .routing_key = block.routing_key});
    if (body_bytes < STREAM_LONG_BYTES) {
        amqp091_put_content(output_begin(&a->stream->out), p->channel->number, a->frame_max,
                            block.properties, slice_of(stored.data, body_bytes));
        return;
    }
    struct output_body body = output_body_new(p->fields.body, slice_of(stored.data, body_bytes));
    body.is_private = true;
    amqp091_borrow_content(&a->stream->out, p->channel->number, a->frame_max, block.properties,
                           body);
}

static const char *
rejection_text(unsigned code)
{
    return code == FAILURE_QUEUE_FULL
               ? "A queue has reached its max-messages, max-length or max-length-bytes."
               : failure_text(code);
}

/* Discards the error with which the channel is about to close. The caller must report another. */
static void
discard_error(struct amqp091_channel *ch)
{
    ch->has_failed = false;
    bytes_clear(&ch->close_frame);
}

/* Reports a final rejection. It is silent only if the queue's x-overflow has asked for it. */
static void
reject(const struct publish *p, unsigned code)
{
    struct amqp091_channel *ch = p->channel;
    const struct amqp091_destination *d = p->destination;
    enum failure_kind kind = failure_kind(code);
    if (kind == FAILURE_KIND_ABSENT || kind == FAILURE_KIND_LOGIN ||
        code == FAILURE_TOPIC_INTERNAL || failure_is_oversized(code) || code == FAILURE_MOVING) {
        ch->method_id = AMQP091_BASIC_PUBLISH;
        /* The error replaces that of a later method, which has failed without a request. */
        if (!ch->drops_publishes)
            discard_error(ch);
        ch->drops_publishes = true;
        refuse(ch, code, d);
    } else if (p->tag != 0) {
        amqp091_send(ch,
                     &(struct amqp091_method){.id = AMQP091_BASIC_NACK, .delivery_tag = p->tag});
    } else if (code != FAILURE_LENGTH_LIMIT) {
        ch->drops_publishes = true;
        amqp091_close(ch->connection, AMQP091_BASIC_PUBLISH, AMQP091_RESOURCE_ERROR,
                      "a message for '%.*s' was rejected: %s", d->name_size, d->name,
                      rejection_text(code));
        ch->connection->stream->close_detail = rejection_text(code);
    }
}

static void
on_result(struct publish *p, enum send_result result, unsigned code, struct run *run)
{
    struct amqp091 *a = p->channel->connection;
    bool is_returned = result == SEND_UNROUTABLE && p->is_mandatory;
    if (is_oversized(p) && result != SEND_SKIPPED && code != FAILURE_CHAIN_BROKEN) {
        conclude(p);
        return;
    }
    if (run->channel != p->channel || code != 0 || is_returned)
        send_confirms(run);
    if (result >= SEND_FAILED && retry(a, p, result == SEND_SKIPPED ? FAILURE_CHAIN_BROKEN : code))
        return;
    a->publisher.window += a->publisher.window > 0;
    a->publisher.backoff_ms = 0;
    if (is_returned)
        send_return(p);
    if (code != 0 && !p->is_lookup)
        reject(p, code);
    else if (p->tag != 0)
        *run = (struct run){p->channel, p->tag, run->count + 1};
    conclude(p);
}

/* Retries send i, which did not fit in the request's turn or log entry. The next request has as many
 * sends as did fit. */
static void
on_cut_off(struct publish *p, const struct transaction *t, uint32_t i, struct run *run)
{
    struct amqp091_publisher *publisher = &p->channel->connection->publisher;
    on_result(p, SEND_SKIPPED, t->sends[i].code, run);
    if (t->sends[i].result == SEND_FAILED)
        publisher->window = i;
}

static void
on_settlement_result(struct publish *p, unsigned code)
{
    struct amqp091 *a = p->channel->connection;
    struct amqp091_client *link = p->link;
    enum outcome outcome = p->outcome;
    if (retry(a, p, code))
        return;
    a->publisher.window += a->publisher.window > 0;
    conclude(p);
    amqp091_consumers_settled(link, outcome, code);
}

static void
keep_route(struct publish *message, struct blob *route)
{
    struct amqp091 *a = message->channel->connection;
    if (!amqp091_admit_part(message->channel, route->size))
        return;
    message->route = blob_get(route);
    a->parts_bytes += route->size;
}

static void
on_send_result(struct publish *p, const struct request *r, uint32_t i, struct run *run)
{
    const struct transaction *t = r->transaction;
    if (p->twin != NULL && r->reply.code == 0 && t->sends[i].result == SEND_STORED &&
        t->sends[i].route != NULL)
        keep_route(p->twin, t->sends[i].route);
    if (r->reply.code != 0)
        on_result(p, i == 0 ? SEND_FAILED : SEND_SKIPPED, r->reply.code, run);
    else if (i > 0 && t->sends[i].code == FAILURE_TRANSACTION_SIZE)
        on_cut_off(p, t, i, run);
    else
        on_result(p, t->sends[i].result, t->sends[i].code, run);
}

static void
on_commit_result(struct publish *commit, const struct request *r)
{
    struct amqp091_channel *ch = commit->channel;
    unsigned code = r->reply.code;
    uint32_t i = 0;
    if (retry(ch->connection, commit, code))
        return;
    ch->connection->publisher.backoff_ms = 0;
    bool is_complete = code == 0;
    LIST_FOREACH (node, &ch->uncommitted) {
        const struct publish *p = publish_of(node);
        const struct transaction_send *send = &r->transaction->sends[i++];
        if (is_complete && send->result == SEND_OVERFLOWED) {
            /* An earlier error, such as an ack timeout, would hide that the rest has taken effect. */
            discard_error(ch);
            ch->method_id = AMQP091_TX_COMMIT;
            is_complete = false;
        }
        if (code != 0 && r->reply.number == i)
            refuse(ch, code, p->destination);
        else if (code == 0 && send->result == SEND_UNROUTABLE && p->is_mandatory)
            send_return(p);
        else if (code == 0 && send->result == SEND_OVERFLOWED)
            amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "partial tx completion: %s",
                         rejection_text(send->code));
    }
    if (code != 0)
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "%s", failure_text(code));
    end_transaction(ch, code == 0);
    /* An ack timeout may have begun to close the channel. Its client must not repeat this commit. */
    if (is_complete && ch->phase == AMQP091_CHANNEL_CLOSING)
        amqp091_send(ch, &(struct amqp091_method){.id = AMQP091_TX_COMMIT_OK});
    conclude(commit);
}

void
amqp091_publisher_replied(struct amqp091 *a, const struct request *r)
{
    struct amqp091_publisher *publisher = &a->publisher;
    const struct transaction *t = r->transaction;
    uint32_t count = t->is_plain_publish ? t->send_count + t->settlement_count : 1;
    uint32_t sends = 0;
    struct run run = {0};
    assert(count <= publisher->sent_count);
    publisher->sent_count -= count;
    for (uint32_t i = 0; i < count && a->stream->ending == ENDING_NONE; i++) {
        struct publish *p = publish_of(list_first(&publisher->sent));
        if (!t->is_plain_publish)
            on_commit_result(p, r);
        else if (p->link == NULL)
            on_send_result(p, r, sends++, &run);
        else if (r->reply.code != 0)
            on_settlement_result(p, t->send_count > 0 ? FAILURE_CHAIN_BROKEN : r->reply.code);
        else
            on_settlement_result(p, t->settlements[i - sends].code);
    }
    send_confirms(&run);
    if (a->stream->ending == ENDING_NONE)
        amqp091_publisher_flush(a);
}
