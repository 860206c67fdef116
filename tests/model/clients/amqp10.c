/* The AMQP 1.0 client. It has one session, and writes its frames in the notation of the unit tests.
 *
 * The receiver stays attached. Its credit is the prefetch minus the deliveries that the client
 * holds, including those that the server has revoked. Every other link lasts for one line. */
#include "base/minmax.h"
#include "protocol/amqp/encode.h"
#include "queue/state.h"
#include "tests/model/clients/client.h"
#include "tests/unit/protocol/amqp/notation.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define FRAME_HEADER_BYTES 8
#define PART_BYTES         60000 /* The most bytes of a message in one transfer frame. */
#define WINDOW             "1000000"
#define BROWSED_MAX        200
/* The descriptor of a selector, in hexadecimal. */
#define SELECTOR           "00800000468c00000004"
/* An array of the symbols "shared" and "global". */
#define SHARED_GLOBAL      "[e01002a30673686172656406676c6f62616c]"

enum handle { RECEIVER, SENDER, COORDINATOR, BROWSER, HANDLES };

struct link {
    bool is_attached; /* True from the client's attach until either side has sent a detach. */
    bool is_awaited;  /* True if the line waits for the link's next attach, flow or detach. */
    uint32_t count;   /* The delivery count. */
    uint32_t limit;   /* For a sending link, the delivery count at which its credit ends. */
};

struct amqp10_client {
    struct client client;
    struct connection connection;
    bool has_session;
    struct link links[HANDLES];
    uint32_t frames_received, frames_sent, next_delivery;
    unsigned outcomes;       /* The part of connection.awaited that is for transfers. */
    struct bytes message;    /* The part of a message that has arrived. */
    struct bytes deliveries; /* A struct held for each delivery id of the server. */
    /* The messages of the current line, and the delivery id of the first. */
    struct serials published;
    uint32_t first_delivery;
    struct bytes transaction; /* Its id in the notation, or empty outside a transaction. */
};

static struct amqp10_client *
amqp10_of(struct client *c)
{
    return CONTAINER_OF(c, struct amqp10_client, client);
}

/* --- Frames --- */

static void put_notation(struct bytes *out, const char *format, va_list arguments)
    PRINTF_LIKE(2, 0);
static void put_values(struct bytes *out, const char *format, ...) PRINTF_LIKE(2, 3);
static void send_frame(struct amqp10_client *a, struct slice payload, const char *format, ...)
    PRINTF_LIKE(3, 4);

static void
put_notation(struct bytes *out, const char *format, va_list arguments)
{
    char text[2 * LINE_BYTES];
    (void)vsnprintf(text, sizeof text, format, arguments);
    (void)notation_encode(text, out);
}

static void
put_values(struct bytes *out, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    put_notation(out, format, arguments);
    va_end(arguments);
}

static void
send_frame(struct amqp10_client *a, struct slice payload, const char *format, ...)
{
    struct bytes *out = &a->connection.input;
    size_t begin = out->size;
    va_list arguments;
    bytes_put_u32(out, 0);
    bytes_put(out, strncmp(format, "SASL", 4) == 0 ? "\2\1\0\0" : "\2\0\0\0", 4);
    va_start(arguments, format);
    put_notation(out, format, arguments);
    va_end(arguments);
    bytes_put_slice(out, payload);
    amqp_set_u32(out->data + begin, (uint32_t)(out->size - begin));
}

#define SEND(a, ...) send_frame(a, slice_of(NULL, 0), __VA_ARGS__)

/* Writes the bytes in hexadecimal, followed by a NUL that the size omits. */
static void
put_hex(struct bytes *out, struct slice data)
{
    for (size_t i = 0; i < data.size; i++)
        bytes_printf(out, "%02x", data.data[i]);
    bytes_put_u8(out, 0);
    out->size--;
}

static void
send_credit(struct amqp10_client *a, enum handle handle, uint64_t credit)
{
    SEND(a, "FLOW(%u " WINDOW " %u " WINDOW " %u %u %" PRIu64 " _ %s)", a->frames_received,
         a->frames_sent, handle, a->links[handle].count, credit, handle == BROWSER ? "yes" : "no");
}

static void
renew_credit(struct amqp10_client *a)
{
    if (a->connection.is_open && a->links[RECEIVER].is_attached && !a->client.is_closing)
        send_credit(a, RECEIVER, excess_u64(a->client.consumer.prefetch, a->client.held_count));
}

/* --- From the server --- */

static void
report_error(struct amqp10_client *a, enum result_status status, const struct amqp_value *error)
{
    struct amqp_fields f = amqp_fields_of(error);
    amqp_skip(&f, 1); /* condition */
    (void)client_report(&a->client, status, amqp_next(&f).data);
}

static struct link *
next_link(struct amqp10_client *a, struct amqp_fields *f)
{
    uint32_t handle = amqp_need_uint(f);
    if (handle >= HANDLES)
        fail_run("Protocol", "an AMQP 1.0 client has received an unknown handle");
    return &a->links[handle];
}

static void
end_wait(struct amqp10_client *a, struct link *link)
{
    a->connection.awaited -= link->is_awaited;
    link->is_awaited = false;
}

static void
read_sections(struct slice rest, struct slice *ret_body, struct slice *ret_color)
{
    *ret_body = *ret_color = slice_of(NULL, 0);
    for (struct amqp_value section; amqp_read(&rest, &section);) {
        if (section.descriptor == AMQP_DATA || section.descriptor == AMQP_VALUE)
            *ret_body = section.data;
        if (section.descriptor == AMQP_SEQUENCE) {
            struct amqp_fields items = amqp_fields_of(&section);
            *ret_body = amqp_next(&items).data;
        }
        if (section.descriptor != AMQP_APPLICATION_PROPERTIES)
            continue;
        for (struct amqp_fields f = amqp_fields_of(&section); f.left > 0 && !f.is_bad;) {
            const struct amqp_value name = amqp_next(&f), value = amqp_next(&f);
            if (amqp_is_text(&name, "color"))
                *ret_color = value.data;
        }
    }
}

/* The server repeats the delivery id and the tag in each frame of a message. */
static void
on_transfer(struct amqp10_client *a, struct amqp_fields *f, struct slice payload)
{
    struct link *link = next_link(a, f);
    struct held delivery = {.tag = amqp_need_uint(f)};
    struct slice tag = amqp_next_of(f, AMQP_BINARY).data, body, color;
    amqp_skip(f, 2); /* message-format, settled */
    a->frames_received++;
    bytes_put_slice(&a->message, payload);
    if (amqp_next_bool(f))
        return;
    if (tag.size != UUID_SIZE || delivery.tag * sizeof delivery != a->deliveries.size)
        fail_run("Protocol", "an AMQP 1.0 transfer has a wrong tag or delivery id");
    link->count++;
    read_sections(slice_of_bytes(&a->message), &body, &color);
    if (link == &a->links[RECEIVER]) {
        delivery.id = world_hash_id(tag.data);
        client_receive(&a->client, &delivery, body, color, true);
        if (a->client.consumer.is_presettled)
            renew_credit(a);
    } else if (script_serial_of(body.data, body.size) == 0) {
        fail_run("Faithful", "an AMQP 1.0 browser has received a body that nobody has published");
    }
    bytes_put(&a->deliveries, &delivery, sizeof delivery);
    bytes_clear(&a->message);
}

/* Handles the outcome of one of the client's transfers. */
static void
on_outcome(struct amqp10_client *a, uint32_t id, const struct amqp_value *state)
{
    struct amqp_fields f = amqp_fields_of(state);
    const struct amqp_value first = amqp_next(&f);
    uint64_t serial = (uint64_t)a->published.first + (id - a->first_delivery);
    bool is_rejected = state->descriptor == AMQP_REJECTED;
    struct serials serials = a->published;
    if (a->outcomes == 0)
        return;
    a->outcomes--;
    a->connection.awaited--;
    if (is_rejected)
        report_error(a, serials.first == 0 ? RESULT_FAILED : RESULT_DONE, &first);
    if (state->descriptor == AMQP_DECLARED) {
        bytes_printf(&a->transaction, "[a0%02zx", first.data.size);
        put_hex(&a->transaction, first.data);
        bytes_put(&a->transaction, "]", 2);
    }
    if (serial < serials.end && a->transaction.size > 0)
        return; /* The outcome of the discharge counts. */
    if (serial < serials.end)
        serials = (struct serials){(unsigned)serial, (unsigned)serial + 1};
    if (is_rejected || state->descriptor == AMQP_ACCEPTED)
        serials_set_result(serials, is_rejected ? PUBLISH_REJECTED : PUBLISH_CONFIRMED);
    else if (state->descriptor != AMQP_DECLARED)
        fail_run("Protocol", "an AMQP 1.0 transfer was neither accepted nor rejected");
}

static void
on_disposition(struct amqp10_client *a, struct amqp_fields *f)
{
    const struct held *deliveries = (const void *)a->deliveries.data;
    bool is_receiver = amqp_next_bool(f);
    uint32_t first = amqp_need_uint(f);
    uint32_t last = amqp_next_uint(f, first);
    amqp_skip(f, 1); /* settled */
    const struct amqp_value state = amqp_next(f);
    for (uint32_t id = first; id <= last; id++) {
        if (is_receiver)
            on_outcome(a, id, &state);
        else if (id >= a->deliveries.size / sizeof *deliveries)
            fail_run("Protocol", "an AMQP 1.0 client has received an unknown delivery id");
        else if (state.descriptor == AMQP_ACCEPTED)
            client_confirm_ack(&a->client, &deliveries[id]);
    }
}

static void
on_flow(struct amqp10_client *a, struct amqp_fields *f)
{
    amqp_skip(f, 4); /* The session's ids and windows. */
    uint32_t handle = amqp_next_uint(f, HANDLES);
    uint32_t count = amqp_next_uint(f, 0);
    if (handle >= HANDLES || handle == RECEIVER)
        return;
    a->links[handle].limit = count + amqp_next_uint(f, 0);
    if (a->links[handle].is_attached)
        end_wait(a, &a->links[handle]);
}

/* An attach without a source is a refusal, and a detach follows. */
static void
on_attach(struct amqp10_client *a, struct amqp_fields *f)
{
    amqp_skip(f, 1); /* name */
    struct link *link = next_link(a, f);
    amqp_skip(f, 3); /* role and the settle modes */
    if (link != &a->links[RECEIVER] || amqp_next(f).type == AMQP_NULL)
        return;
    a->client.consumer.is_active = true;
    end_wait(a, link);
}

static void
on_detach(struct amqp10_client *a, struct amqp_fields *f)
{
    struct link *link = next_link(a, f);
    bool is_receiver = link == &a->links[RECEIVER];
    amqp_skip(f, 1); /* closed */
    const struct amqp_value error = amqp_next(f);
    if (link->is_attached) {
        SEND(a, "DETACH(%d %s)", (int)(link - a->links), is_receiver ? "no" : "yes");
        if (is_receiver && a->client.consumer.is_active) {
            client_end(&a->client, LOST_CHANNEL, true);
        } else {
            report_error(a, RESULT_FAILED, &error);
            a->connection.awaited = a->outcomes = 0;
            for (enum handle handle = RECEIVER; handle < HANDLES; handle++)
                a->links[handle].is_awaited = false;
        }
    } else if (link == &a->links[BROWSER] && error.type != AMQP_NULL) {
        report_error(a, RESULT_FAILED, &error);
    }
    link->is_attached = false;
    end_wait(a, link);
}

static void
on_performative(struct amqp10_client *a, const struct amqp_value *p, struct slice payload)
{
    struct amqp_fields f = amqp_fields_of(p);
    if (p->descriptor == AMQP_TRANSFER) {
        on_transfer(a, &f, payload);
    } else if (p->descriptor == AMQP_DISPOSITION) {
        on_disposition(a, &f);
    } else if (p->descriptor == AMQP_FLOW) {
        on_flow(a, &f);
    } else if (p->descriptor == AMQP_ATTACH) {
        on_attach(a, &f);
    } else if (p->descriptor == AMQP_DETACH) {
        on_detach(a, &f);
    } else if (p->descriptor == AMQP_BEGIN) {
        a->has_session = true;
        a->connection.awaited--;
    } else if (p->descriptor == AMQP_SASL_OUTCOME && amqp_next_uint(&f, 0) != 0) {
        (void)client_report(&a->client, RESULT_FAILED, slice_from_text("the login has failed"));
    } else if (p->descriptor == AMQP_CLOSE && a->client.is_closing) {
        a->connection.awaited = 0;
        if (amqp_next(&f).type == AMQP_NULL)
            world_confirms_close(a->connection.stream.number);
    } else if (p->descriptor == AMQP_CLOSE) {
        const struct amqp_value error = amqp_next(&f);
        report_error(a, a->has_session ? RESULT_UNKNOWN : RESULT_FAILED, &error);
    } else if (p->descriptor == AMQP_END) {
        fail_run("Protocol", "the server has ended the session of an AMQP 1.0 client");
    }
}

static size_t
read_cb(struct connection *connection, struct slice output)
{
    struct amqp10_client *a = CONTAINER_OF(connection, struct amqp10_client, connection);
    struct amqp_value performative;
    if (output.size < FRAME_HEADER_BYTES || slice_begins_with(output, "AMQP"))
        return output.size < FRAME_HEADER_BYTES ? 0 : FRAME_HEADER_BYTES;
    size_t size = __builtin_bswap32(get_u32(output.data));
    if (size > output.size)
        return 0;
    struct slice rest = slice_after(slice_of(output.data, size), FRAME_HEADER_BYTES);
    if (amqp_read(&rest, &performative))
        on_performative(a, &performative, rest);
    else if (size != FRAME_HEADER_BYTES)
        fail_run("Protocol", "an AMQP 1.0 client has received a malformed frame");
    return size;
}

static void
closed_cb(struct connection *connection)
{
    struct amqp10_client *a = CONTAINER_OF(connection, struct amqp10_client, connection);
    if (a->has_session)
        client_end(&a->client, LOST_CONNECTION, true);
}

/* --- To the server --- */

static bool
await(struct amqp10_client *a)
{
    return client_await(&a->client, &a->connection);
}

static bool
await_link(struct amqp10_client *a, enum handle handle)
{
    a->links[handle].is_awaited = true;
    a->connection.awaited++;
    return await(a);
}

/* Like a JMS client, the client wants to be the only connection with its container id. */
static void
send_open(struct amqp10_client *a)
{
    struct bytes key = {0}, secret = {0};
    put_hex(&key, slice_from_text(a->client.key));
    put_hex(&secret, slice_from_text(KEY_SECRET));
    bytes_put(&a->connection.input, "AMQP\3\1\0\0", FRAME_HEADER_BYTES);
    SEND(a, "SASL_INIT(#PLAIN# [a0%02zx00%s00%s])", 2 + (key.size + secret.size) / 2, key.data,
         secret.data);
    bytes_put(&a->connection.input, "AMQP\0\1\0\0", FRAME_HEADER_BYTES);
    SEND(a, "OPEN('client%u' _ _ _ _ _ _ _ #sole-connection-for-container#)", a->client.number);
    bytes_fini(&key);
    bytes_fini(&secret);
}

static bool
open_session(struct amqp10_client *a)
{
    static const struct connection_handler handler = {ENDPOINT_AMQP10, read_cb, closed_cb};
    connection_open(&a->connection, &handler);
    memset(a->links, 0, sizeof a->links);
    a->has_session = false;
    a->frames_received = a->frames_sent = a->next_delivery = a->outcomes = 0;
    a->message.size = a->deliveries.size = 0;
    send_open(a);
    SEND(a, "BEGIN(_ 0 " WINDOW " " WINDOW ")");
    a->connection.awaited = 1;
    return await(a);
}

/* Attaches a sending link and waits for its credit. */
static bool
attach_sender(struct amqp10_client *a, enum handle handle, const char *target)
{
    a->links[handle] = (struct link){.is_attached = true};
    SEND(a, "ATTACH('link%u' %u no _ _ SOURCE() %s _ _ 0)", handle, handle, target);
    return await_link(a, handle);
}

/* Ends the links that last for one line. */
static void
detach_others(struct amqp10_client *a)
{
    for (enum handle handle = SENDER; handle < HANDLES; handle++) {
        if (!a->connection.is_open || !a->links[handle].is_attached)
            continue;
        a->links[handle].is_attached = false;
        SEND(a, "DETACH(%u yes)", handle);
        (void)await_link(a, handle);
    }
    a->transaction.size = 0;
}

/* Sends a message, whose outcome the line then awaits. Returns false if the line has failed while
 * it waited for credit. */
static bool
transfer(struct amqp10_client *a, enum handle handle, struct slice message)
{
    struct link *link = &a->links[handle];
    bool is_enlisted = handle == SENDER && a->transaction.size > 0;
    while (link->count == link->limit)
        if (!await_link(a, handle))
            return false;
    while (message.size > 0) {
        size_t size = min_u64(message.size, PART_BYTES);
        send_frame(a, slice_of(message.data, size), "TRANSFER(%u %u <%u> 0 no %s _ %s%s%s)", handle,
                   a->next_delivery, a->next_delivery, size < message.size ? "yes" : "no",
                   is_enlisted ? "TRANSACTIONAL_STATE(" : "",
                   is_enlisted ? (const char *)a->transaction.data : "", is_enlisted ? ")" : "");
        message = slice_after(message, size);
        a->frames_sent++;
    }
    a->next_delivery++;
    link->count++;
    a->outcomes++;
    a->connection.awaited++;
    return true;
}

/* Declares a transaction, or ends the current one. */
static bool
control_transaction(struct amqp10_client *a, bool is_rollback)
{
    struct bytes message = {0};
    if (a->transaction.size == 0)
        put_values(&message, "VALUE DECLARE()");
    else
        put_values(&message, "VALUE DISCHARGE(%s %s)", a->transaction.data,
                   is_rollback ? "yes" : "no");
    bool is_sent = transfer(a, COORDINATOR, slice_of_bytes(&message));
    bytes_fini(&message);
    return is_sent && await(a);
}

/* Returns true if the line has the options of the first line for its subscriber. Others would
 * replace the subscriber. */
static bool
keeps_subscriber(const struct line *l)
{
    static char known[10][LINE_BYTES];
    char options[LINE_BYTES], *first = known[l->words[1][1] - '0'];
    (void)snprintf(options, sizeof options, "%s %s %d", line_text(l, "from"),
                   line_has(l, "color") ? line_text(l, "color") : "", line_has(l, "durable"));
    if (first[0] == '\0')
        memcpy(first, options, sizeof options);
    return strcmp(first, options) == 0;
}

static bool
prepare(struct client *c, const struct line *l)
{
    struct amqp10_client *a = amqp10_of(c);
    const struct state *state = world_committed_state();
    bool is_subscriber = script_is_subscriber(l->words[1]) && line_has(l, "from");
    const char *address = is_subscriber ? line_text(l, "from") : l->words[1];
    struct slice name = slice_from_text(address);
    bool is_topic = script_is_topic(address);
    uint64_t durability = line_number(l, "durability", 2);
    char target[LINE_BYTES];
    if (line_is(l, "credit"))
        return true;
    if (line_is(l, "delete"))
        return script_is_subscriber(l->words[1]) && l->key == NULL
                   ? a->connection.is_open || open_session(a)
                   : client_skip(c, "only a subscriber can be deleted");
    if ((is_topic ? state_topic_by_name(state, name) : state_queue_by_name(state, name)) == NULL)
        return client_skip(c, "the queue or topic does not exist");
    if (is_subscriber ? l->key != NULL || !keeps_subscriber(l)
                      : is_topic && (line_is(l, "consume") || line_is(l, "inspect")))
        return client_skip(c, "the receiver would create a queue that the script cannot name");
    if (durability < 1 || durability > 2 || line_number(l, "priority", 0) > UINT8_MAX ||
        line_number(l, "ttl", 0) > UINT32_MAX / 1000)
        return client_skip(c, "the protocol cannot express an option");
    if (!a->connection.is_open && !open_session(a))
        return false;
    detach_others(a);
    if (!line_is(l, "publish"))
        return true;
    (void)snprintf(target, sizeof target, "TARGET('%s%s')", is_topic ? "topic://" : "",
                   l->words[1]);
    if (attach_sender(a, SENDER, target) &&
        (!line_has(l, "transaction") ||
         (attach_sender(a, COORDINATOR, "COORDINATOR(#amqp:local-transactions#)") &&
          control_transaction(a, false))))
        return true;
    detach_others(a);
    return false;
}

static struct slice
encode_message(const struct script_message *m)
{
    static struct bytes out;
    char ttl[24] = "_", delay[64] = "", dedup[64] = "", color[64] = "", route[64] = "";
    if (m->ttl_ms != NEVER)
        (void)snprintf(ttl, sizeof ttl, "%" PRIu64, m->ttl_ms);
    if (m->delay_ms != NEVER)
        (void)snprintf(delay, sizeof delay, "#x-opt-delivery-delay# [81%016" PRIx64 "]",
                       m->delay_ms);
    if (m->dedup != 0)
        (void)snprintf(dedup, sizeof dedup, "#x-opt-dedup-id# '%u'", m->dedup);
    if (m->color[0] != '\0')
        (void)snprintf(color, sizeof color, "'color' '%s'", m->color);
    if (m->route[0] != '\0')
        (void)snprintf(route, sizeof route, "'topic' '%s'", m->route);
    bytes_clear(&out);
    put_values(&out, "HEADER(%s [50%02x] %s)", m->durability == 2 ? "yes" : "no",
               m->has_priority ? m->priority : 4, ttl);
    if (delay[0] != '\0' || dedup[0] != '\0')
        put_values(&out, "MESSAGE_ANNOTATIONS{%s %s}", delay, dedup);
    if (m->key != '\0')
        put_values(&out, "PROPERTIES(_ _ _ _ _ _ _ _ _ _ '%c')", m->key);
    if (color[0] != '\0' || route[0] != '\0')
        put_values(&out, "APPLICATION_PROPERTIES{%s %s}", color, route);
    amqp_put_descriptor(&out, m->is_sequence ? AMQP_SEQUENCE : AMQP_VALUE);
    if (m->is_sequence) { /* A list of one string, both in their long forms. */
        bytes_put_u8(&out, 0xd0);
        bytes_put_u32be(&out, 9 + m->size);
        bytes_put_u32be(&out, 1);
        bytes_put_u8(&out, 0xb1);
        bytes_put_u32be(&out, m->size);
        bytes_put_slice(&out, body_of(m));
    } else {
        amqp_put_string(&out, body_of(m));
    }
    return slice_of_bytes(&out);
}

/* An outcome is sent unsettled, so that the server confirms it. */
/* An automatic outcome is sent settled, so only a close confirms it. */
static void
settle(struct client *c, const struct settling *s)
{
    static const char *const outcomes[] = {[SETTLE_ACK] = "ACCEPTED()",
                                           [SETTLE_REJECT] = "REJECTED(ERROR(#app:bad# 'text'))",
                                           [SETTLE_FAIL] = "MODIFIED(yes)",
                                           [SETTLE_RELEASE] = "RELEASED()"};
    struct amqp10_client *a = amqp10_of(c);
    for (size_t i = 0; i < s->count; i++)
        SEND(a, "DISPOSITION(yes %" PRIu64 " _ %s %s)", s->deliveries[i].tag,
             s->is_automatic ? "yes" : "no",
             s->is_for_others ? "MODIFIED(yes yes)" : outcomes[s->settlement]);
    renew_credit(a);
    if (!s->is_automatic)
        (void)client_await_broker(c, &a->connection);
}

/* The ack is sent settled, so a rollback returns its message as a failed delivery. */
static void
commit(struct amqp10_client *a, const struct line *l)
{
    struct held acked;
    bool has_ack = client_take_ack(&a->client, l, &acked);
    if (has_ack)
        SEND(a, "DISPOSITION(yes %" PRIu64 " _ yes TRANSACTIONAL_STATE(%s ACCEPTED()))", acked.tag,
             a->transaction.data);
    if (line_has(l, "rollback"))
        serials_set_result(a->published, PUBLISH_REJECTED);
    (void)control_transaction(a, line_has(l, "rollback"));
    if (!has_ack)
        return;
    if (script_message(a->published.first)->result == PUBLISH_CONFIRMED)
        client_confirm_ack(&a->client, &acked);
    renew_credit(a);
    (void)client_await_broker(&a->client, &a->connection);
}

static void
publish(struct client *c, const struct line *l)
{
    struct amqp10_client *a = amqp10_of(c);
    struct held acked;
    bool is_sent = a->links[SENDER].is_attached ||
                   client_report(c, RESULT_FAILED, slice_from_text("the link has ended"));
    a->published = serials_of(l);
    a->first_delivery = a->next_delivery;
    for (unsigned serial = a->published.first; serial < a->published.end && is_sent; serial++) {
        is_sent = transfer(a, SENDER, encode_message(script_message(serial)));
        script_message(serial)->result = is_sent ? PUBLISH_UNKNOWN : PUBLISH_UNSENT;
    }
    if (is_sent && line_has(l, "transaction"))
        commit(a, l);
    else if (is_sent && client_take_ack(c, l, &acked))
        settle(c, &(struct settling){.deliveries = &acked, .count = 1});
    else
        (void)await(a);
    a->published = (struct serials){0, 0};
    detach_others(a);
}

static void
attach_receiver(struct amqp10_client *a, enum handle handle, const struct line *l)
{
    struct bytes filter = {0};
    char selector[2 * NAME_BYTES];
    if (line_has(l, "color")) {
        (void)snprintf(selector, sizeof selector, "color = '%s'", line_text(l, "color"));
        bytes_printf(&filter, "{#selector# [" SELECTOR "a1%02zx", strlen(selector));
        put_hex(&filter, slice_from_text(selector));
        bytes_put(&filter, "]}", 3);
    }
    a->links[handle] = (struct link){.is_attached = true};
    const char *filters = filter.size > 0 ? (const char *)filter.data : "_";
    if (script_is_subscriber(l->words[1]))
        SEND(a,
             "ATTACH('%s' %u yes [500%d] _ SOURCE('topic://%s' %d _ _ _ _ _ %s _ _ " SHARED_GLOBAL
             ") TARGET())",
             l->words[1], handle, line_has(l, "no-ack"), line_text(l, "from"),
             line_has(l, "durable"), filters);
    else
        SEND(a, "ATTACH('link%u' %u yes [500%d] _ SOURCE('%s' _ _ _ _ _ %s %s) TARGET())", handle,
             handle, line_has(l, "no-ack"), l->words[1], handle == BROWSER ? "#copy#" : "_",
             filters);
    bytes_fini(&filter);
}

static void
consume(struct client *c, const struct line *l)
{
    struct amqp10_client *a = amqp10_of(c);
    attach_receiver(a, RECEIVER, l);
    renew_credit(a);
    if (await_link(a, RECEIVER))
        (void)client_await_broker(c, &a->connection);
}

static void
change_credit(struct client *c, const struct line *l)
{
    (void)l;
    renew_credit(amqp10_of(c));
    (void)client_await_broker(c, &amqp10_of(c)->connection);
}

/* A JMS client unsubscribes by closing a link that has no source. */
static void
unsubscribe(struct client *c, const struct line *l)
{
    struct amqp10_client *a = amqp10_of(c);
    a->links[BROWSER] = (struct link){.is_attached = true};
    SEND(a, "ATTACH('%s|global' %u yes _ _ _ TARGET())", l->words[1], BROWSER);
    if (client_await_broker(c, &a->connection))
        detach_others(a);
}

/* Creates a temporary queue and a temporary topic, which end with their links. */
static void
use_temporaries(struct client *c, const struct line *l)
{
    struct amqp10_client *a = amqp10_of(c);
    (void)l;
    a->links[BROWSER] = (struct link){.is_attached = true};
    SEND(a, "ATTACH('temporary' %u yes _ _ SOURCE(_ _ _ _ yes) TARGET())", BROWSER);
    send_credit(a, BROWSER, 1);
    if (await_link(a, BROWSER))
        (void)attach_sender(a, SENDER, "TARGET(_ _ _ _ yes _ #temporary-topic#)");
    detach_others(a);
}

static size_t
ignore_cb(struct connection *connection, struct slice output)
{
    (void)connection;
    return output.size;
}

/* Opens a second connection with the client's container id, which the server has to refuse. */
static void
duplicate(struct client *c, const struct line *l)
{
    static const struct connection_handler handler = {ENDPOINT_AMQP10, ignore_cb, NULL};
    struct amqp10_client twin = {.client = *c};
    (void)l;
    connection_open(&twin.connection, &handler);
    send_open(&twin);
    (void)world_run(world_now_ms() + 2 * LIMIT_CLIENT_ID_WAIT_MS, NULL, NULL);
    if (twin.connection.is_open && amqp10_of(c)->connection.is_open)
        fail_run("Honest", "two connections have the same unique client id");
    connection_drop(&twin.connection);
}

/* Browses with a drain, whose end the server reports with a flow. */
static void
inspect(struct client *c, const struct line *l)
{
    struct amqp10_client *a = amqp10_of(c);
    attach_receiver(a, BROWSER, l);
    /* The server looks for new messages every 100 ms until the drain. */
    SEND(a, "FLOW(%u " WINDOW " %u " WINDOW " %u 0 %u)", a->frames_received, a->frames_sent,
         BROWSER, BROWSED_MAX);
    (void)world_run(world_now_ms() + 150, NULL, NULL);
    if (!a->connection.is_open || !a->links[BROWSER].is_attached)
        return;
    send_credit(a, BROWSER, BROWSED_MAX);
    if (await_link(a, BROWSER))
        (void)snprintf(c->result->text, sizeof c->result->text, "browsed %u",
                       a->links[BROWSER].count);
    detach_others(a);
}

static bool
disconnect(struct client *c, bool is_orderly)
{
    struct amqp10_client *a = amqp10_of(c);
    if (!a->connection.is_open)
        return false;
    client_end(c, LOST_CONNECTION, false);
    if (is_orderly) {
        SEND(a, "CLOSE()");
        a->connection.awaited = 1;
        (void)await(a);
    }
    connection_drop(&a->connection);
    return true;
}

static const struct operation operations[] = {
    {"publish",
     " first count size key route color delay ttl priority durability dedup transaction ack "
     "mixed rollback sequence ",
     publish},
    {"consume", " prefetch auto-ack rejects fails no-ack color from durable ", consume},
    {"credit", " prefetch ", change_credit},
    {"inspect", " color ", inspect},
    {"delete", "", unsubscribe},
    {"duplicate", "", duplicate},
    {"temporary", "", use_temporaries},
    {"ack", "", NULL},
    {"reject", "", NULL},
    {"fail", " elsewhere ", NULL},
    {"release", "", NULL},
    {"close", "", NULL},
    {"drop", "", NULL},
    {NULL, NULL, NULL}};

const struct client_type amqp10_client = {
    sizeof(struct amqp10_client), operations, false, prepare, settle, disconnect};
