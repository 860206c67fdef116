/* Consumes the queues of a RabbitMQ virtual host for the copy loop, one queue at a time.
 *
 * A consumer's prefetch is twice the size of a batch, so the broker sends the next batch while the
 * target stores the current one. It is lower if fewer messages are wanted, or if they are large.
 *
 * A quorum queue drops a message that has returned 20 times. The source therefore takes every message
 * that the broker has sent, even after it has cancelled its consumer. A refused message stays
 * unacknowledged until the end. */
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "ctl/cli/answer.h"
#include "ctl/commands/migrate/rabbit_link.h"
#include "ctl/commands/migrate/rabbit_lists.h"
#include "ctl/commands/migrate/rabbit_recount.h"
#include "ctl/commands/migrate/rabbit_side.h"
#include "encoding/amqp091_block.h"

#include <string.h>

#define FIRST_PREFETCH 16   /* It applies until the size of a queue's messages is known. */
#define SILENCE_MS     2000 /* A queue that sends nothing for this long counts as empty. */
#define LINGER_MS      200  /* The same for messages beyond those that are wanted. */
#define OVERSIZE_BYTES (2 * MIGRATE_BATCH_BYTES) /* Bounds a batch if its messages grow suddenly. */
#define STALE_MS       10000 /* The age that the counts of the management API can have. */

/* The source_data of a queue. */
struct source_queue {
    uint64_t message_bytes; /* The size of its largest recent message, or 0. */
    uint64_t last_ready;
    /* What the management API has last reported: */
    uint64_t unacked;
    uint64_t unacked_since_ms; /* Since when `unacked` cannot be this tool's, or 0. */
    bool is_declared;
    bool is_quorum;
    bool refuses_get; /* True for a quorum queue with a single active consumer. */
};

enum consumer_state {
    CONSUMER_NONE,
    CONSUMER_STARTING,
    CONSUMER_ACTIVE,
    CONSUMER_CANCELLED, /* Deliveries can arrive until the broker confirms it. */
};

struct rabbit_source {
    struct migrate_source source;
    struct rabbit_link link;
    struct migrate_queue *queue; /* The queue of the consumer. */
    enum consumer_state state;
    uint64_t consumer_number;
    char consumer_tag[32];
    uint64_t prefetch;
    uint64_t unacked; /* The consumer's deliveries that count against its prefetch. */
    uint64_t refused; /* Those of them that will never be acknowledged. */
    uint64_t last_tag;
    uint64_t tag_before; /* The last delivery before the consumer. */
    bool holds_messages; /* True if the channel has a delivery that must not be acknowledged. */
    struct migrate_batch early; /* The deliveries that have arrived while the target waited. */
    struct bytes body;
    struct bytes headers;
    struct bytes properties;
};

/* --- Lists and counts --- */

static struct source_queue *
data_of(struct migrate_queue *q)
{
    if (q->source_data == NULL)
        q->source_data = mem_calloc(1, sizeof(struct source_queue));
    return q->source_data;
}

static void
queue_row_cb(void *ctx, const char *name, const struct json_object *row)
{
    struct migrate_queue *q = migrate_queues_get(ctx, name);
    struct source_queue *data = data_of(q);
    const bool is_stream = slice_equal_text(reply_text(row, "type"), "stream");
    const bool is_temporary = reply_bool(row, "exclusive") || reply_bool(row, "auto_delete");
    q->rule = is_stream ? RULE_STREAM : is_temporary ? RULE_TEMPORARY : RULE_COPY;
    q->ready = q->rule == RULE_COPY ? 0 : reply_u64(row, "messages");
    q->has_dead_letter_exchange |= rabbit_row_has_setting(row, "dead-letter-exchange");
    q->has_ttl |= rabbit_row_has_setting(row, "message-ttl");
    /* Only its own connection may declare an exclusive queue. */
    data->is_declared = !reply_bool(row, "exclusive");
    data->is_quorum = slice_equal_text(reply_text(row, "type"), "quorum");
    data->refuses_get =
        data->is_quorum &&
        slice_equal_text(rabbit_row_find(row, "arguments", "x-single-active-consumer"), "true");
    data->unacked = reply_u64(row, "messages_unacknowledged");
    data->unacked_since_ms = data->unacked == 0 ? 0 : data->unacked_since_ms ?: now_monotonic_ms();
}

static void
exchange_row_cb(void *ctx, const char *name, const struct json_object *row)
{
    char label[FOREIGN_TEXT_BYTES];
    if (!slice_equal_text(reply_text(row, "type"), "x-delayed-message"))
        return;
    (void)snprintf(label, sizeof label, MOVED_EXCHANGE_PREFIX "%.240s", name);
    struct migrate_queue *q = migrate_queues_get(ctx, label);
    q->rule = RULE_EXCHANGE;
    q->pending = reply_u64(row, "messages_delayed");
}

static enum ctl_exit
list_cb(struct migrate_source *source, struct migrate_queues *queues)
{
    const struct rabbit_link *l = &((struct rabbit_source *)source)->link;
    for (size_t i = 0; i < queues->count; i++) {
        queues->items[i]->ready = queues->items[i]->pending = 0;
        queues->items[i]->has_ttl = queues->items[i]->has_dead_letter_exchange = false;
        data_of(queues->items[i])->is_declared = false;
    }
    const enum ctl_exit code = rabbit_queues_read(l->o, l->broker, queue_row_cb, queues);
    return code != CTL_DONE
               ? code
               : rabbit_list_read(l->o, l->broker, RABBIT_EXCHANGES, exchange_row_cb, queues);
}

/* A quorum queue counts a cancelled consumer for as long as that has unacknowledged messages. */
static void
store_count_cb(struct migrate_queue *q, struct rabbit_count count)
{
    struct source_queue *data = data_of(q);
    if (q->rule == RULE_STREAM || q->rule == RULE_TEMPORARY) {
        q->ready = q->rule == RULE_STREAM ? max_u64(q->ready, count.ready) : count.ready;
        return;
    }
    const uint64_t held = q->refused + q->unsent;
    const bool is_consumed = count.consumers > 0 && held == 0;
    const bool is_foreign =
        data->unacked_since_ms != 0 && now_monotonic_ms() > data->unacked_since_ms + 2 * STALE_MS;
    q->rule = count.state == RABBIT_EXCLUSIVE ? RULE_TEMPORARY
              : is_consumed                   ? RULE_CONSUMED
                                              : RULE_COPY;
    /* The first message is examined again only if it has left, because that uses up a delivery. */
    q->has_expiring_message &= count.ready > 0 && count.ready >= data->last_ready;
    data->last_ready = q->ready = count.ready;
    q->pending = is_consumed || is_foreign ? excess_u64(data->unacked, held) : 0;
}

static bool
is_declared(const struct migrate_queue *q)
{
    const struct source_queue *data = q->source_data;
    return data != NULL && data->is_declared;
}

static enum ctl_exit
count_cb(struct migrate_source *source, struct migrate_queues *queues)
{
    struct migrate_queues declared = migrate_queues_select(queues, is_declared);
    const enum ctl_exit code =
        rabbit_link_count(&((struct rabbit_source *)source)->link, &declared, store_count_cb);
    mem_free(declared.items);
    return code;
}

static void
connection_row_cb(void *ctx, const char *name, const struct json_object *row)
{
    const struct slice user = reply_text(row, "user");
    if (!slice_equal_text(rabbit_row_find(row, "client_properties", "connection_name"),
                          RABBIT_CONNECTION_NAME))
        bytes_printf(ctx, "%.*s at %.*s\n", (int)user.size, (const char *)user.data,
                     (int)strcspn(name, " \n"), name);
}

static void
put_clients_cb(struct migrate_source *source, struct bytes *out)
{
    const struct rabbit_link *l = &((struct rabbit_source *)source)->link;
    if (rabbit_list_read(l->o, l->broker, RABBIT_CONNECTIONS, connection_row_cb, out) != CTL_DONE)
        bytes_put_text(out, "unknown, because the broker does not list its connections\n");
}

/* --- Deliveries --- */

/* Returns the properties without x-delivery-count, which the broker has added to a redelivery. */
static struct slice
without_delivery_count(struct rabbit_source *s, struct slice encoded)
{
    struct amqp091_properties p;
    struct amqp091_field header;
    struct slice *headers = &p.values[AMQP091_PROPERTY_HEADERS];
    const struct slice name = slice_from_text("x-delivery-count");
    if (!amqp091_properties_read(encoded, &p) || !amqp091_table_find(*headers, name, &header))
        return encoded;
    bytes_clear(&s->headers);
    bytes_put(&s->headers, headers->data, (size_t)(header.encoded.data - headers->data));
    bytes_put(&s->headers, slice_end(header.encoded),
              (size_t)(slice_end(*headers) - slice_end(header.encoded)));
    *headers =
        s->headers.size > 0 ? slice_of(s->headers.data, s->headers.size) : slice_from_text("");
    bytes_clear(&s->properties);
    amqp091_properties_put(&s->properties, &p, (struct slice){});
    return slice_of(s->properties.data, s->properties.size);
}

/* Reads the frames of a body into s->body, or discards them if no cluster could store it. */
static enum ctl_exit
read_body(struct rabbit_source *s, uint64_t size_bytes)
{
    amqp_frame_t frame;
    bytes_clear(&s->body);
    for (uint64_t at = 0; at < size_bytes; at += frame.payload.body_fragment.len) {
        const enum ctl_exit code = rabbit_link_expect(&s->link, &frame);
        if (code != CTL_DONE)
            return code;
        if (frame.frame_type != AMQP_FRAME_BODY)
            return rabbit_link_check(&s->link, AMQP_STATUS_UNEXPECTED_STATE);
        if (size_bytes <= LIMIT_MESSAGE_BYTES)
            bytes_put_slice(&s->body, rabbit_slice(frame.payload.body_fragment));
        rabbit_link_release(&s->link);
    }
    return CTL_DONE;
}

/* Reads the content of a delivery, and adds it to the batch. */
static enum ctl_exit
add_delivery(struct rabbit_source *s, amqp_basic_deliver_t d, struct migrate_batch *batch)
{
    char exchange[AMQP091_SHORT_BYTES], key[AMQP091_SHORT_BYTES];
    amqp_frame_t frame;
    enum ctl_exit code = rabbit_link_expect(&s->link, &frame);
    if (code != CTL_DONE)
        return code;
    if (frame.frame_type != AMQP_FRAME_HEADER || batch->count == MIGRATE_UNACKED_MAX)
        return rabbit_link_check(&s->link, AMQP_STATUS_UNEXPECTED_STATE);
    const uint64_t size_bytes = frame.payload.properties.body_size;
    const struct slice raw = rabbit_slice(frame.payload.properties.raw);
    struct moved_message m = {
        .kind = MOVED_AMQP,
        .exchange = slice_of(memcpy(exchange, d.exchange.bytes, d.exchange.len), d.exchange.len),
        .routing_key =
            slice_of(memcpy(key, d.routing_key.bytes, d.routing_key.len), d.routing_key.len),
        .properties = d.redelivered ? without_delivery_count(s, raw) : raw};
    if (m.properties.data == raw.data) { /* read_body() frees the frames. */
        bytes_clear(&s->properties);
        bytes_put_slice(&s->properties, raw);
        m.properties.data = s->properties.data;
    }
    if ((code = read_body(s, size_bytes)) != CTL_DONE)
        return code;
    m.body = slice_of(s->body.data, s->body.size);
    struct migrate_item *item = migrate_batch_add(batch, s->queue, &m);
    item->tag = s->last_tag = d.delivery_tag;
    item->is_redelivered = d.redelivered;
    item->body_bytes = size_bytes;
    if (size_bytes > LIMIT_MESSAGE_BYTES)
        migrate_batch_refuse(s->link.o, batch, batch->count - 1,
                             "no queue accepts more than 16 MiB");
    struct source_queue *data = data_of(s->queue);
    data->message_bytes =
        max_u64(data->message_bytes - data->message_bytes / 256, size_bytes + raw.size);
    data->unacked_since_ms = 0;
    return CTL_DONE;
}

/* Handles the next frame. Returns CTL_TIMEOUT if none arrives in time. */
static enum ctl_exit
step(struct rabbit_source *s, uint64_t timeout_ms, struct migrate_batch *batch)
{
    amqp_frame_t frame;
    rabbit_link_release(&s->link);
    const enum ctl_exit code = rabbit_link_read(&s->link, timeout_ms, &frame);
    const amqp_method_number_t id = code == CTL_DONE ? rabbit_method_of(&frame) : 0;
    if (id == AMQP_BASIC_CONSUME_OK_METHOD && s->state == CONSUMER_STARTING)
        s->state = CONSUMER_ACTIVE;
    else if (id == AMQP_BASIC_CANCEL_OK_METHOD)
        s->state = CONSUMER_NONE;
    if (id != AMQP_BASIC_DELIVER_METHOD || s->queue == NULL)
        return code;
    s->unacked++;
    return add_delivery(s, *(amqp_basic_deliver_t *)frame.payload.method.decoded, batch);
}

/* --- The consumer --- */

/* Returns the prefetch at which the messages on their way fit into one batch. */
static uint64_t
window_of(struct migrate_queue *q)
{
    const uint64_t message_bytes = data_of(q)->message_bytes;
    return message_bytes == 0
               ? FIRST_PREFETCH
               : clamp_u64(MIGRATE_BATCH_BYTES / message_bytes, 1, MIGRATE_UNACKED_MAX);
}

static enum ctl_exit
start(struct rabbit_source *s, uint64_t prefetch)
{
    (void)snprintf(s->consumer_tag, sizeof s->consumer_tag, "migrate-%llu",
                   (unsigned long long)++s->consumer_number);
    amqp_basic_qos_t qos = {.prefetch_count = (uint16_t)prefetch};
    amqp_basic_consume_t consume = {.queue = amqp_cstring_bytes(s->queue->name),
                                    .consumer_tag = amqp_cstring_bytes(s->consumer_tag)};
    s->state = CONSUMER_STARTING;
    s->prefetch = prefetch;
    s->unacked = s->refused = 0;
    s->tag_before = s->last_tag;
    const enum ctl_exit code = rabbit_link_send(&s->link, AMQP_BASIC_QOS_METHOD, &qos);
    return code != CTL_DONE ? code
                            : rabbit_link_send(&s->link, AMQP_BASIC_CONSUME_METHOD, &consume);
}

static enum ctl_exit
cancel(struct rabbit_source *s)
{
    amqp_basic_cancel_t method = {.consumer_tag = amqp_cstring_bytes(s->consumer_tag)};
    s->state = CONSUMER_CANCELLED;
    return rabbit_link_send(&s->link, AMQP_BASIC_CANCEL_METHOD, &method);
}

/* Adds the first message of the queue to the batch, if there is one. */
static enum ctl_exit
get_first(struct rabbit_source *s, struct migrate_batch *batch)
{
    amqp_basic_get_t get = {.queue = amqp_cstring_bytes(s->queue->name)};
    amqp_frame_t frame = {};
    enum ctl_exit code = rabbit_link_send(&s->link, AMQP_BASIC_GET_METHOD, &get);
    while (code == CTL_DONE && rabbit_method_of(&frame) != AMQP_BASIC_GET_OK_METHOD) {
        if (rabbit_method_of(&frame) == AMQP_BASIC_GET_EMPTY_METHOD)
            return CTL_DONE;
        code = rabbit_link_expect(&s->link, &frame);
    }
    if (code != CTL_DONE)
        return code;
    const amqp_basic_get_ok_t ok = *(amqp_basic_get_ok_t *)frame.payload.method.decoded;
    return add_delivery(
        s, (amqp_basic_deliver_t){{}, ok.delivery_tag, ok.redelivered, ok.exchange, ok.routing_key},
        batch);
}

static enum ctl_exit
verify_cb(struct migrate_source *source, struct migrate_queues *queues)
{
    struct rabbit_source *s = (struct rabbit_source *)source;
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; code == CTL_DONE && i < queues->count; i++) {
        struct migrate_queue *q = queues->items[i];
        struct rabbit_count count;
        if (is_declared(q) && data_of(q)->is_quorum && q->rule == RULE_COPY &&
            q->ready + q->pending + q->refused + q->unsent == 0 &&
            (code = rabbit_recount(&s->link, q->name, &count)) == CTL_DONE)
            store_count_cb(q, count);
    }
    return code;
}

/* Takes the first message of a queue that may be a delay queue. If it has a time to live, it returns to
 * its queue, and has_expiring_message is set. */
static enum ctl_exit
probe(struct rabbit_source *s, struct migrate_batch *batch)
{
    const size_t first = batch->count;
    struct amqp091_properties p;
    const enum ctl_exit code = get_first(s, batch);
    if (code != CTL_DONE || batch->count == first ||
        !amqp091_properties_read(migrate_batch_message(batch, first).properties, &p) ||
        p.values[AMQP091_PROPERTY_EXPIRATION].data == NULL)
        return code;
    batch->data.size = batch->items[--batch->count].offset;
    s->queue->has_expiring_message = true;
    data_of(s->queue)->last_ready--; /* The next count may be earlier than its return. */
    return rabbit_link_send(&s->link, AMQP_BASIC_REJECT_METHOD,
                            &(amqp_basic_reject_t){s->last_tag, .requeue = 1});
}

static bool
is_ready_to_send(const struct migrate_batch *batch)
{
    return batch->count >= MIGRATE_BATCH_MESSAGES || migrate_batch_is_full(batch);
}

/* Returns true if the consumer must end before the batch is acknowledged. Each ack lets the broker send
 * another message, so it could otherwise send more than is wanted or than the window allows. A new
 * consumer also gets back the prefetch that refused messages use. */
static bool
must_cancel(const struct rabbit_source *s, uint64_t left)
{
    const uint64_t window = window_of(s->queue);
    return left < s->prefetch || s->refused > 0 || window > 2 * s->prefetch ||
           2 * window < s->prefetch;
}

/* Takes deliveries until the broker cannot or does not send more, and then ends the consumer. A quorum
 * queue would count a delivery that crosses the cancellation as returned. */
static enum ctl_exit
finish_consumer(struct rabbit_source *s, size_t end, struct migrate_batch *batch)
{
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && s->unacked < s->prefetch && batch->data.size < OVERSIZE_BYTES)
        code = step(s, batch->count < end ? SILENCE_MS : LINGER_MS, batch);
    return code == CTL_DONE || code == CTL_TIMEOUT ? cancel(s) : code;
}

/* Adds deliveries until the batch should be sent or the consumer has ended. */
static enum ctl_exit
collect(struct rabbit_source *s, size_t end, struct migrate_batch *batch, bool *ret_is_empty)
{
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && s->state != CONSUMER_NONE) {
        const bool is_active = s->state == CONSUMER_ACTIVE;
        const bool must_pause = is_ready_to_send(batch) || (is_active && s->unacked >= s->prefetch);
        if (is_active &&
            (batch->count >= end || (must_pause && must_cancel(s, end - batch->count)))) {
            code = finish_consumer(s, end, batch);
        } else if (must_pause && s->state != CONSUMER_STARTING) {
            break;
        } else if ((code = step(s, is_active ? SILENCE_MS : RABBIT_TIMEOUT_MS, batch)) ==
                   CTL_TIMEOUT) {
            *ret_is_empty = true;
            code = is_active ? cancel(s) : rabbit_link_check(&s->link, AMQP_STATUS_TIMEOUT);
        }
    }
    return code;
}

static enum ctl_exit
receive_cb(struct migrate_source *source,
           struct migrate_queue *q,
           uint64_t wanted,
           struct migrate_batch *batch,
           bool *ret_has_more)
{
    struct rabbit_source *s = (struct rabbit_source *)source;
    const size_t end = batch->count + wanted;
    const bool is_new = s->state == CONSUMER_NONE && s->early.count == 0;
    enum ctl_exit code = CTL_DONE;
    bool is_empty = false;
    s->queue = q;
    migrate_batch_take(batch, &s->early);
    if (is_new && wanted > 0 && migrate_queue_may_delay(q) && !data_of(q)->refuses_get)
        code = probe(s, batch);
    is_empty = q->has_expiring_message && migrate_queue_may_delay(q);
    if (code == CTL_DONE && is_new && !is_empty && batch->count < end)
        code = start(s, min_u64(min_u64(end, MIGRATE_UNACKED_MAX) - batch->count, window_of(q)));
    if (code == CTL_DONE)
        code = collect(s, end, batch, &is_empty);
    *ret_has_more = s->state != CONSUMER_NONE || (!is_empty && batch->count < end);
    return code;
}

static enum ctl_exit
settle_cb(struct migrate_source *source, const struct migrate_batch *batch)
{
    struct rabbit_source *s = (struct rabbit_source *)source;
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; i < batch->count; i++) {
        s->holds_messages |= batch->items[i].outcome != ITEM_STORED;
        s->refused += batch->items[i].outcome != ITEM_STORED && batch->items[i].tag > s->tag_before;
    }
    for (size_t i = 0; code == CTL_DONE && i < batch->count; i++) {
        const struct migrate_item *item = &batch->items[i];
        if (item->outcome == ITEM_STORED && (s->holds_messages || i == batch->count - 1))
            code = rabbit_link_send(&s->link, AMQP_BASIC_ACK_METHOD,
                                    &(amqp_basic_ack_t){item->tag, .multiple = !s->holds_messages});
    }
    s->unacked = s->early.count + s->refused;
    return code;
}

/* RabbitMQ closes a connection to which it cannot write for 30 seconds, so the deliveries are read. */
static enum ctl_exit
keep_alive_cb(struct migrate_source *source, const struct migrate_batch *)
{
    struct rabbit_source *s = (struct rabbit_source *)source;
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && s->early.count < MIGRATE_UNACKED_MAX &&
           s->early.data.size < OVERSIZE_BYTES)
        code = step(s, 1, &s->early);
    if (code == CTL_DONE)
        code = rabbit_link_check(
            &s->link, amqp_send_frame(s->link.connection,
                                      &(amqp_frame_t){.frame_type = AMQP_FRAME_HEARTBEAT}));
    return code == CTL_TIMEOUT ? CTL_DONE : code;
}

static enum ctl_exit
reset_cb(struct migrate_source *source)
{
    struct rabbit_source *s = (struct rabbit_source *)source;
    s->queue = NULL;
    s->state = CONSUMER_NONE;
    s->holds_messages = false;
    s->last_tag = 0;
    migrate_batch_clear(&s->early);
    return rabbit_link_open(&s->link);
}

static void
close_cb(struct migrate_source *source)
{
    struct rabbit_source *s = (struct rabbit_source *)source;
    rabbit_link_close(&s->link);
    bytes_fini(&s->early.data);
    bytes_fini(&s->body);
    bytes_fini(&s->headers);
    bytes_fini(&s->properties);
    mem_free(s);
}

enum ctl_exit
rabbit_source_open(const struct options *o,
                   const struct foreign_broker *b,
                   struct migrate_source **ret_source)
{
    struct rabbit_source *s = mem_calloc(1, sizeof *s);
    s->link = (struct rabbit_link){.o = o, .broker = b};
    s->source = (struct migrate_source){.list_cb = list_cb,
                                        .count_cb = count_cb,
                                        .verify_cb = verify_cb,
                                        .receive_cb = receive_cb,
                                        .settle_cb = settle_cb,
                                        .keep_alive_cb = keep_alive_cb,
                                        .reset_cb = reset_cb,
                                        .put_clients_cb = put_clients_cb,
                                        .close_cb = close_cb,
                                        .has_exact_counts = true};
    const enum ctl_exit code = rabbit_link_open(&s->link);
    if (code == CTL_DONE)
        *ret_source = &s->source;
    else
        mem_free(s);
    return code;
}
