/* The AMQP 0-9-1 client. It has one connection, and opens each channel when a line needs it. An
 * error closes only one channel, so a failed declaration spares the consumer. A publish uses the
 * consumer's channel if that is open and has the right mode. */
#include "protocol/amqp091/codec.h"
#include "tests/model/clients/client.h"

#include <stdio.h>
#include <stdlib.h>

#define FRAME_MAX           131072
#define ACCESS_REFUSED      403
#define NOT_FOUND           404
#define PRECONDITION_FAILED 406
#define CONSUMER_TAG        "only"

/* Appends a method, for example as SEND(a, CHANNEL_MAIN, BASIC_ACK, .delivery_tag = 1). */
#define SEND(a, channel, ...)                                                                      \
    amqp091_put_method(&(a)->connection.input, channel,                                            \
                       &(struct amqp091_method){.id = AMQP091_##__VA_ARGS__})
/* Works like SEND() for a method that has a reply. */
#define REQUEST(a, channel, ...) (expect(a, channel), SEND(a, channel, __VA_ARGS__))

enum {
    CHANNEL_ZERO,
    CHANNEL_MAIN, /* Has the consumer and the gets, and either confirms or transactions. */
    CHANNEL_CONFIRMED,
    CHANNEL_TRANSACTED,
    CHANNEL_UNCONFIRMED, /* Lasts for one line. The reply to its close confirms the messages. */
    CHANNEL_MANAGEMENT,
    CHANNELS
};

struct amqp091_client {
    struct client client;
    struct connection connection;
    bool is_open[CHANNELS], is_transacted[CHANNELS];
    bool is_partial; /* The last commit has taken effect except in a queue at its length limit. */
    uint16_t awaited_channel;
    /* The messages of the current line, the confirm number of the first, and that of the next. */
    struct serials published;
    uint64_t first_number, next_number[CHANNELS];
    /* The delivery whose frames are arriving. */
    struct held delivery;
    bool is_pushed;
    uint64_t body_size;
    struct bytes color, body;
};

static struct amqp091_client *
amqp091_of(struct client *c)
{
    return CONTAINER_OF(c, struct amqp091_client, client);
}

/* --- From the server --- */

static void
on_confirm(struct amqp091_client *a, uint16_t channel, const struct amqp091_method *m)
{
    bool is_ack = m->id == AMQP091_BASIC_ACK;
    if (channel != a->awaited_channel || m->delivery_tag < a->first_number ||
        m->delivery_tag >= a->next_number[channel])
        fail_run("Protocol", "an AMQP 0-9-1 client has received a confirm without a publish");
    unsigned last = a->published.first + (unsigned)(m->delivery_tag - a->first_number);
    if (!m->multiple && script_message(last)->result != PUBLISH_UNKNOWN)
        fail_run("Protocol", "an AMQP 0-9-1 client has received two confirms for one message");
    for (unsigned serial = m->multiple ? a->published.first : last; serial <= last; serial++) {
        a->connection.awaited -= script_message(serial)->result == PUBLISH_UNKNOWN;
        serials_set_result((struct serials){serial, serial + 1},
                           is_ack ? PUBLISH_CONFIRMED : PUBLISH_REJECTED);
    }
    if (!is_ack)
        (void)client_report(&a->client, RESULT_DONE, slice_from_text("basic.nack"));
}

static void
on_channel_close(struct amqp091_client *a, uint16_t channel, const struct amqp091_method *m)
{
    SEND(a, channel, CHANNEL_CLOSE_OK);
    a->is_open[channel] = false;
    if (channel == CHANNEL_MAIN)
        client_end(&a->client, LOST_CHANNEL, true);
    if (channel != a->awaited_channel || a->connection.awaited == 0)
        return;
    (void)client_report(&a->client, RESULT_FAILED, m->reply_text);
    a->connection.awaited = 0;
    a->is_partial = memmem(m->reply_text.data, m->reply_text.size, "partial tx", 10) != NULL;
    /* After any other error, some of the messages may have been stored. */
    if (m->reply_code == ACCESS_REFUSED || m->reply_code == NOT_FOUND ||
        (m->reply_code == PRECONDITION_FAILED && a->is_transacted[channel] && !a->is_partial))
        serials_set_result(a->published, PUBLISH_REJECTED);
}

static void
on_method(struct amqp091_client *a, uint16_t channel, const struct amqp091_method *m)
{
    struct client *c = &a->client;
    if (m->id == AMQP091_BASIC_DELIVER || m->id == AMQP091_BASIC_GET_OK) {
        a->is_pushed = m->id == AMQP091_BASIC_DELIVER;
        a->delivery.tag = m->delivery_tag;
        (void)snprintf(a->delivery.route, NAME_BYTES, "%.*s", (int)m->routing_key.size,
                       (const char *)m->routing_key.data);
        a->delivery.id = connection_take_delivery_id(&a->connection);
    } else if (m->id == AMQP091_BASIC_ACK || m->id == AMQP091_BASIC_NACK) {
        on_confirm(a, channel, m);
    } else if (m->id == AMQP091_BASIC_CANCEL) {
        client_end(c, LOST_CONSUMER, true);
    } else if (m->id == AMQP091_CHANNEL_CLOSE) {
        on_channel_close(a, channel, m);
    } else if (m->id == AMQP091_CONNECTION_CLOSE) {
        bool is_reply = m->failed_class != 0 || !a->is_open[CHANNEL_ZERO];
        (void)client_report(c, is_reply ? RESULT_FAILED : RESULT_UNKNOWN, m->reply_text);
        SEND(a, CHANNEL_ZERO, CONNECTION_CLOSE_OK);
    } else if (m->id == AMQP091_CONNECTION_BLOCKED) {
        (void)client_report(c, RESULT_DONE, m->reply_text);
    } else if (m->id == AMQP091_CHANNEL_CLOSE_OK && !a->is_open[channel]) {
        return; /* Both sides have closed the channel at once. */
    } else if (m->id != AMQP091_CONNECTION_UNBLOCKED) {
        if (a->connection.awaited-- == 0)
            fail_run("Protocol", "an AMQP 0-9-1 client has received an unexpected %s",
                     amqp091_method_info(m->id)->name);
        a->is_open[channel] |=
            m->id == AMQP091_CHANNEL_OPEN_OK || m->id == AMQP091_CONNECTION_OPEN_OK;
        c->consumer.is_active |= m->id == AMQP091_BASIC_CONSUME_OK;
        if (m->id == AMQP091_CONNECTION_CLOSE_OK)
            world_confirms_close(a->connection.stream.number);
        if (m->id == AMQP091_QUEUE_PURGE_OK)
            c->result->count = m->message_count;
    }
}

static void
on_content(struct amqp091_client *a, const struct amqp091_frame *f)
{
    struct amqp091_header header;
    struct amqp091_field color;
    if (f->type == AMQP091_FRAME_BODY) {
        bytes_put_slice(&a->body, f->payload);
    } else if (f->type == AMQP091_FRAME_HEADER && amqp091_header_read(f->payload, &header)) {
        a->body_size = header.body_size;
        a->body.size = a->color.size = 0;
        if (amqp091_table_find(header.properties.values[AMQP091_PROPERTY_HEADERS],
                               slice_from_text("BCC"), &color))
            fail_run("Protocol", "an AMQP 0-9-1 client has received the header BCC");
        if (amqp091_table_find(header.properties.values[AMQP091_PROPERTY_HEADERS],
                               slice_from_text("color"), &color))
            bytes_put_slice(&a->color, color.data);
    } else {
        fail_run("Protocol", "an AMQP 0-9-1 client has received a malformed frame");
    }
    if (a->body.size < a->body_size)
        return;
    struct held delivery = a->delivery;
    client_receive(&a->client, &delivery, slice_of_bytes(&a->body), slice_of_bytes(&a->color),
                   a->is_pushed);
    if (!a->is_pushed) {
        a->connection.awaited--;
        a->client.result->count++;
    }
}

static size_t
read_cb(struct connection *connection, struct slice output)
{
    struct amqp091_client *a = CONTAINER_OF(connection, struct amqp091_client, connection);
    struct amqp091_frame f;
    struct amqp091_method m;
    if (amqp091_frame_read(output, UINT32_MAX / 2, &f) != AMQP091_FRAME_COMPLETE)
        return 0;
    if (f.type == AMQP091_FRAME_METHOD && f.channel < CHANNELS &&
        amqp091_method_read(f.payload, &m))
        on_method(a, f.channel, &m);
    else if (f.type != AMQP091_FRAME_HEARTBEAT)
        on_content(a, &f);
    return f.size;
}

static void
closed_cb(struct connection *connection)
{
    struct amqp091_client *a = CONTAINER_OF(connection, struct amqp091_client, connection);
    if (a->is_open[CHANNEL_ZERO])
        client_end(&a->client, LOST_CONNECTION, true);
}

/* --- To the server --- */

static void
expect(struct amqp091_client *a, uint16_t channel)
{
    a->awaited_channel = channel;
    a->connection.awaited++;
}

static bool
await(struct amqp091_client *a)
{
    return client_await(&a->client, &a->connection);
}

static bool
open_connection(struct amqp091_client *a)
{
    static const struct connection_handler handler = {ENDPOINT_AMQP091, read_cb, closed_cb};
    struct bytes properties = {0}, response = {0};
    size_t begin = amqp091_begin_table(&properties, "capabilities");
    amqp091_put_bool(&properties, "connection.blocked", true);
    amqp091_put_bool(&properties, "consumer_cancel_notify", true);
    amqp091_put_bool(&properties, "authentication_failure_close", true);
    amqp091_end_nested(&properties, begin);
    bytes_printf(&response, "%c%s%c" KEY_SECRET, 0, a->client.key, 0);
    memset(a->is_open, 0, sizeof a->is_open);
    connection_open(&a->connection, &handler);
    bytes_put(&a->connection.input, "AMQP\0\0\11\1", 8);
    expect(a, CHANNEL_ZERO);
    REQUEST(a, CHANNEL_ZERO, CONNECTION_START_OK, .arguments = slice_of_bytes(&properties),
            .mechanism = slice_from_text("PLAIN"), .response = slice_of_bytes(&response));
    SEND(a, CHANNEL_ZERO, CONNECTION_TUNE_OK, .frame_max = FRAME_MAX);
    REQUEST(a, CHANNEL_ZERO, CONNECTION_OPEN, .virtual_host = slice_from_text("/"));
    bytes_fini(&properties);
    bytes_fini(&response);
    return await(a);
}

static uint16_t
channel_for(const struct amqp091_client *a, const struct line *l)
{
    bool is_transaction = line_has(l, "transaction");
    if (line_is(l, "consume") || line_is(l, "receive") || line_is(l, "credit") ||
        line_is(l, "cancel") || line_has(l, "ack"))
        return CHANNEL_MAIN;
    if (!line_is(l, "publish"))
        return CHANNEL_MANAGEMENT;
    if (line_has(l, "unconfirmed"))
        return CHANNEL_UNCONFIRMED;
    if (a->is_open[CHANNEL_MAIN] && a->is_transacted[CHANNEL_MAIN] == is_transaction)
        return CHANNEL_MAIN;
    return is_transaction ? CHANNEL_TRANSACTED : CHANNEL_CONFIRMED;
}

/* Returns true if an option does not exist for this kind of object, or has too large a range. */
static bool
is_inexpressible(const struct line *l)
{
    uint64_t durability = line_number(l, "durability", 2);
    if (durability < 1 || durability > 2 || line_number(l, "priority", 0) > UINT8_MAX ||
        line_number(l, "prefetch", 0) > UINT16_MAX)
        return true;
    if (line_has(l, "transaction")
            ? line_has(l, "unconfirmed") || line_has(l, "auto-ack") || line_has(l, "rejects") ||
                  line_has(l, "fails")
            : line_has(l, "rollback") || (line_has(l, "unconfirmed") && line_has(l, "ack")))
        return true;
    if (script_is_topic(l->words[1]))
        return line_has(l, "exclusive") || line_has(l, "if-empty");
    return line_has(l, "type") || line_has(l, "internal") ||
           (line_is(l, "publish") && line_has(l, "route"));
}

static bool
prepare(struct client *c, const struct line *l)
{
    struct amqp091_client *a = amqp091_of(c);
    bool is_transaction = line_has(l, "transaction");
    if (is_inexpressible(l))
        return client_skip(c, "the protocol cannot express an option");
    if (!a->connection.is_open && !open_connection(a))
        return false;
    uint16_t channel = channel_for(a, l);
    if (!a->is_open[channel]) {
        REQUEST(a, channel, CHANNEL_OPEN);
        a->is_transacted[channel] = is_transaction;
        a->next_number[channel] = 1;
        if (is_transaction)
            REQUEST(a, channel, TX_SELECT);
        else if (channel == CHANNEL_MAIN || channel == CHANNEL_CONFIRMED)
            REQUEST(a, channel, CONFIRM_SELECT);
    } else if ((line_has(l, "ack") || line_is(l, "consume")) &&
               a->is_transacted[channel] != is_transaction) {
        return client_skip(c, "the channel has the other mode");
    }
    if (line_is(l, "consume"))
        REQUEST(a, channel, BASIC_QOS, .prefetch_count = (uint16_t)line_number(l, "prefetch", 1));
    return await(a);
}

static void
put_key(struct bytes *headers, const char *name, const char *key)
{
    if (key[0] == '\0')
        return;
    size_t begin = amqp091_begin_array(headers, name);
    amqp091_put_string(headers, NULL, slice_from_text(key));
    amqp091_end_nested(headers, begin);
}

/* Writes the headers with which RabbitMQ says that `queue` has dead-lettered the message. */
static void
put_forged_death(struct bytes *headers, const char *queue)
{
    size_t deaths = amqp091_begin_array(headers, "x-death");
    size_t table = amqp091_begin_table(headers, NULL);
    amqp091_put_string(headers, "queue", slice_from_text(queue));
    amqp091_put_string(headers, "reason", slice_from_text("rejected"));
    amqp091_put_string(headers, "exchange", slice_from_text(""));
    put_key(headers, "routing-keys", "forged");
    amqp091_end_nested(headers, table);
    amqp091_end_nested(headers, deaths);
}

static void
send_message(struct amqp091_client *a, const struct line *l, const struct script_message *m)
{
    static struct bytes headers, encoded;
    const uint8_t mode = (uint8_t)m->durability, priority = (uint8_t)m->priority;
    struct amqp091_properties p = {.values[AMQP091_PROPERTY_DELIVERY_MODE] = {&mode, 1}};
    bool is_exchange = script_is_topic(l->words[1]);
    headers.size = encoded.size = 0;
    if (m->color[0] != '\0')
        amqp091_put_string(&headers, "color", slice_from_text(m->color));
    put_key(&headers, "CC", m->cc);
    put_key(&headers, "BCC", m->bcc);
    if (line_has(l, "x-death"))
        put_forged_death(&headers, line_text(l, "x-death"));
    if (m->delay_ms != NEVER)
        amqp091_put_integer(&headers, "x-delay", (int64_t)m->delay_ms);
    if (m->has_priority)
        p.values[AMQP091_PROPERTY_PRIORITY] = slice_of(&priority, 1);
    if (m->expiration_ms != NEVER)
        p.values[AMQP091_PROPERTY_EXPIRATION] = slice_from_text(line_text(l, "expiration"));
    amqp091_properties_put(&encoded, &p, slice_of_bytes(&headers));
    SEND(a, channel_for(a, l), BASIC_PUBLISH,
         .exchange = slice_from_text(is_exchange ? l->words[1] : ""),
         .routing_key = slice_from_text(is_exchange ? m->route : l->words[1]));
    amqp091_put_content(&a->connection.input, channel_for(a, l), FRAME_MAX,
                        slice_of_bytes(&encoded), body_of(m));
}

/* Waits for the settlements that were sent, and for the end of the channel if one has failed. */
static void
await_settlements(struct amqp091_client *a)
{
    if (!client_await_broker(&a->client, &a->connection))
        return;
    if (a->is_open[CHANNEL_MAIN]) {
        REQUEST(a, CHANNEL_MAIN, CHANNEL_FLOW, .active = true);
        (void)await(a);
    } else {
        (void)client_report(&a->client, RESULT_FAILED, slice_from_text("the channel has ended"));
    }
}

/* Commits or rolls back the line's messages and its ack, which may be NULL. */
static void
end_transaction(struct amqp091_client *a, const struct line *l, const struct held *acked)
{
    bool is_rollback = line_has(l, "rollback");
    a->is_partial = false;
    if (is_rollback)
        REQUEST(a, channel_for(a, l), TX_ROLLBACK);
    else
        REQUEST(a, channel_for(a, l), TX_COMMIT);
    bool is_done = await(a);
    if (is_done)
        serials_set_result(a->published, is_rollback ? PUBLISH_REJECTED : PUBLISH_CONFIRMED);
    if (acked != NULL && is_rollback && is_done)
        client_hold(&a->client, acked);
    else if (acked != NULL && (is_done || a->is_partial))
        client_confirm_ack(&a->client, acked);
}

static void
publish(struct client *c, const struct line *l)
{
    struct amqp091_client *a = amqp091_of(c);
    uint16_t channel = channel_for(a, l);
    struct held acked;
    a->published = serials_of(l);
    serials_set_result(a->published, PUBLISH_UNKNOWN);
    for (unsigned serial = a->published.first; serial < a->published.end; serial++)
        send_message(a, l, script_message(serial));
    bool has_ack = client_take_ack(c, l, &acked);
    if (has_ack)
        SEND(a, CHANNEL_MAIN, BASIC_ACK, .delivery_tag = acked.tag);
    if (a->is_transacted[channel]) {
        end_transaction(a, l, has_ack ? &acked : NULL);
    } else if (channel == CHANNEL_UNCONFIRMED) {
        REQUEST(a, channel, CHANNEL_CLOSE, .reply_code = 200);
        if (await(a))
            serials_set_result(a->published, PUBLISH_CONFIRMED);
        a->is_open[channel] = false;
    } else {
        a->awaited_channel = channel;
        a->connection.awaited = a->published.end - a->published.first;
        a->first_number = a->next_number[channel];
        a->next_number[channel] += a->connection.awaited;
        if (await(a) && has_ack)
            await_settlements(a);
    }
    a->published = (struct serials){0, 0};
    a->first_number = NEVER;
}

static void
consume(struct client *c, const struct line *l)
{
    struct amqp091_client *a = amqp091_of(c);
    REQUEST(a, CHANNEL_MAIN, BASIC_CONSUME, .queue = slice_from_text(l->words[1]),
            .consumer_tag = slice_from_text(CONSUMER_TAG), .no_ack = c->consumer.is_presettled);
    if (await(a))
        (void)client_await_broker(c, &a->connection);
}

static void
change_prefetch(struct client *c, const struct line *l)
{
    struct amqp091_client *a = amqp091_of(c);
    (void)l;
    REQUEST(a, CHANNEL_MAIN, BASIC_QOS, .prefetch_count = (uint16_t)c->consumer.prefetch);
    if (await(a))
        (void)client_await_broker(c, &a->connection);
}

static void
cancel(struct client *c, const struct line *l)
{
    struct amqp091_client *a = amqp091_of(c);
    (void)l;
    client_end(c, LOST_CONSUMER, false);
    c->is_closing = false; /* The channel stays open. */
    REQUEST(a, CHANNEL_MAIN, BASIC_CANCEL, .consumer_tag = slice_from_text(CONSUMER_TAG));
    if (await(a))
        (void)client_await_broker(c, &a->connection);
}

static void
receive(struct client *c, const struct line *l)
{
    struct amqp091_client *a = amqp091_of(c);
    uint64_t sent = 0;
    (void)snprintf(a->delivery.queue, sizeof a->delivery.queue, "%s", l->words[1]);
    c->result->count = 0;
    do
        REQUEST(a, CHANNEL_MAIN, BASIC_GET, .queue = slice_from_text(l->words[1]));
    while (await(a) && c->result->count == ++sent && sent < line_number(l, "count", 1));
}

static void
put_arguments(const struct line *l, struct bytes *table)
{
    for (unsigned i = 2; i < l->count; i++) {
        char name[LINE_BYTES], *end;
        const char *value = option_split(l->words[i], name);
        long long number = strtoll(value, &end, 10);
        if (strncmp(name, "x-", 2) != 0 && strcmp(name, "alternate-exchange") != 0)
            continue;
        if (strcmp(value, "true") == 0 || strcmp(value, "false") == 0)
            amqp091_put_bool(table, name, value[0] == 't');
        else if (end > value && *end == '\0' && strstr(name, "routing-key") == NULL)
            amqp091_put_integer(table, name, number);
        else
            amqp091_put_string(table, name, slice_from_text(value));
    }
}

/* Sends a method on the management channel, and waits for its reply. */
static void
manage(struct client *c, const struct amqp091_method *m)
{
    struct amqp091_client *a = amqp091_of(c);
    expect(a, CHANNEL_MANAGEMENT);
    amqp091_put_method(&a->connection.input, CHANNEL_MANAGEMENT, m);
    (void)await(a);
}

/* Runs `create` and `inspect`. */
static void
declare(struct client *c, const struct line *l)
{
    struct bytes table = {0};
    put_arguments(l, &table);
    struct amqp091_method m = {.id = AMQP091_QUEUE_DECLARE,
                               .queue = slice_from_text(l->words[1]),
                               .arguments = slice_of_bytes(&table),
                               .passive = line_is(l, "inspect"),
                               .durable = true,
                               .exclusive = line_has(l, "exclusive"),
                               .auto_delete = line_has(l, "auto-delete"),
                               .internal = line_has(l, "internal")};
    if (script_is_topic(l->words[1])) {
        m.id = AMQP091_EXCHANGE_DECLARE;
        m.exchange = slice_from_text(l->words[1]);
        m.type = slice_from_text(line_has(l, "type") ? line_text(l, "type") : "direct");
    }
    manage(c, &m);
    bytes_fini(&table);
}

static void
change_binding(struct client *c, const struct line *l)
{
    static const enum amqp091_method_id methods[2][2] = {
        {AMQP091_QUEUE_UNBIND, AMQP091_QUEUE_BIND},
        {AMQP091_EXCHANGE_UNBIND, AMQP091_EXCHANGE_BIND}};
    struct bytes table = {0};
    if (line_has(l, "color"))
        amqp091_put_string(&table, "color", slice_from_text(line_text(l, "color")));
    manage(c, &(struct amqp091_method){
                  .id = methods[script_is_topic(l->words[1])][line_is(l, "bind")],
                  .destination = slice_from_text(l->words[1]),
                  .exchange = slice_from_text(line_text(l, "from")),
                  .routing_key = slice_from_text(line_has(l, "route") ? line_text(l, "route") : ""),
                  .arguments = slice_of_bytes(&table)});
    bytes_fini(&table);
}

/* Runs `delete` and `purge`. */
static void
destroy(struct client *c, const struct line *l)
{
    enum amqp091_method_id deletion =
        script_is_topic(l->words[1]) ? AMQP091_EXCHANGE_DELETE : AMQP091_QUEUE_DELETE;
    manage(c, &(struct amqp091_method){.id = line_is(l, "purge") ? AMQP091_QUEUE_PURGE : deletion,
                                       .queue = slice_from_text(l->words[1]),
                                       .exchange = slice_from_text(l->words[1]),
                                       .if_unused = line_has(l, "if-unused"),
                                       .if_empty = line_has(l, "if-empty")});
}

static void
settle(struct client *c, const struct settling *s)
{
    struct amqp091_client *a = amqp091_of(c);
    uint64_t last_tag = 0;
    for (size_t i = 0; i < s->count; i++)
        last_tag = max_u64(last_tag, s->deliveries[i].tag);
    for (size_t i = 0; i < s->count; i++) {
        uint64_t tag = s->deliveries[i].tag;
        if (s->is_multiple && tag != last_tag)
            continue;
        if (s->settlement == SETTLE_ACK)
            SEND(a, CHANNEL_MAIN, BASIC_ACK, .delivery_tag = tag, .multiple = s->is_multiple);
        else if (s->settlement == SETTLE_REJECT && !s->is_multiple)
            SEND(a, CHANNEL_MAIN, BASIC_REJECT, .delivery_tag = tag);
        else
            SEND(a, CHANNEL_MAIN, BASIC_NACK, .delivery_tag = tag, .multiple = s->is_multiple,
                 .requeue = s->settlement == SETTLE_FAIL);
    }
    bool is_transacted = a->is_transacted[CHANNEL_MAIN];
    if (is_transacted) {
        REQUEST(a, CHANNEL_MAIN, TX_COMMIT);
        (void)await(a);
    } else if (s->is_automatic) {
        return;
    } else {
        await_settlements(a);
    }
    /* An ack that the server cannot apply closes the channel. Only a commit confirms it. */
    if (s->settlement != SETTLE_ACK || c->result->status != RESULT_DONE)
        return;
    for (size_t i = 0; i < s->count; i++)
        (is_transacted ? client_confirm_ack : client_report_ack)(c, &s->deliveries[i]);
}

static bool
disconnect(struct client *c, bool is_orderly)
{
    struct amqp091_client *a = amqp091_of(c);
    if (!a->connection.is_open)
        return false;
    client_end(c, LOST_CONNECTION, false);
    if (is_orderly) {
        REQUEST(a, CHANNEL_ZERO, CONNECTION_CLOSE, .reply_code = 200);
        (void)await(a);
    }
    connection_drop(&a->connection);
    return true;
}

static const struct operation operations[] = {
    {"publish",
     " first count size route color x-delay expiration priority durability transaction ack"
     " mixed rollback unconfirmed cc bcc x-death moved ",
     publish},
    {"consume", " prefetch auto-ack rejects fails no-ack transaction ", consume},
    {"credit", " prefetch ", change_prefetch},
    {"cancel", "", cancel},
    {"receive", " count transaction ", receive},
    {"create",
     " type auto-delete exclusive internal alternate-exchange x-delayed-type x-queue-type x-expires"
     " x-message-ttl x-max-length x-max-length-bytes x-overflow x-max-priority x-delivery-limit"
     " x-single-active-consumer x-dead-letter-exchange x-dead-letter-routing-key"
     " x-consumer-timeout ",
     declare},
    {"inspect", "", declare},
    {"bind", " from route color ", change_binding},
    {"unbind", " from route color ", change_binding},
    {"delete", " if-unused if-empty ", destroy},
    {"purge", "", destroy},
    {"ack", " multiple ", NULL},
    {"reject", " multiple ", NULL},
    {"fail", " multiple ", NULL},
    {"close", "", NULL},
    {"drop", "", NULL},
    {NULL, NULL, NULL}};

const struct client_type amqp091_client = {
    sizeof(struct amqp091_client), operations, false, prepare, settle, disconnect};
