/* Sends a channel's methods and errors to the client, and its requests to the broker.
 *
 * An error never frees anything at once. A failed channel is closed in tick(), when the broker has
 * replied to its requests, so the client first gets the confirms of its earlier publishes. */
#include "protocol/amqp091/connection.h"

#include "rpc/api_request.h"

#include <stdarg.h>
#include <stdio.h>

#define CALL_BYTES 4096 /* The approximate memory of an API request without its arguments. */

void
amqp091_send(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    struct stream *s = ch->connection->stream;
    if (s->ending == ENDING_NONE)
        amqp091_put_method(output_begin(&s->out), ch->number, m);
}

void
amqp091_send_ok(struct amqp091_channel *ch,
                const struct amqp091_method *m,
                enum amqp091_method_id id)
{
    if (!m->no_wait)
        amqp091_send(ch, &(struct amqp091_method){.id = id});
}

void
amqp091_send_connection(struct amqp091 *a, const struct amqp091_method *m)
{
    if (a->stream->ending == ENDING_NONE)
        amqp091_put_method(output_begin(&a->stream->out), 0, m);
}

void
amqp091_schedule(struct amqp091_channel *ch)
{
    if (!list_is_linked(&ch->in_due))
        list_push_back(&ch->connection->due, &ch->in_due);
    ch->connection->is_due = true;
}

void
amqp091_describe(const struct amqp091 *a)
{
    struct connection_details details = {.protocol = a->stream->protocol->name,
                                         .channels = (uint32_t)a->channels.count,
                                         .is_blocked = a->publisher.is_blocked};
    IDENTITY_SET(details.host, slice_from_text(amqp091_host_text(a)));
    memcpy(details.name, a->user.name, sizeof details.name);
    memcpy(details.library, a->user.library, sizeof details.library);
    a->stream->ops->describe(a->stream, &details);
}

/* --- Errors --- */

static const char *
code_name(enum amqp091_code code)
{
#define CASE(name, number)                                                                         \
    case number:                                                                                   \
        return #name;
    switch (code) {
        AMQP091_CODES(CASE)
    }
#undef CASE
    return "";
}

struct error_text {
    char text[AMQP091_SHORT_BYTES + 1];
};

/* The text is made valid UTF-8, because clients fail to decode the frame otherwise. */
static PRINTF_LIKE(2, 0) struct error_text
    format_error(enum amqp091_code code, const char *format, va_list arguments)
{
    char text[2 * AMQP091_SHORT_BYTES];
    struct error_text shown;
    size_t size = (size_t)snprintf(text, sizeof text, "%s - ", code_name(code));
    (void)vsnprintf(text + size, sizeof text - size, format, arguments);
    IDENTITY_SET(shown.text, slice_from_text(text));
    return shown;
}

/* Appends connection.close if channel is 0, and otherwise channel.close. */
static void
put_close(struct bytes *out,
          uint16_t channel,
          enum amqp091_method_id method,
          enum amqp091_code code,
          const char *text)
{
    const struct amqp091_method m = {
        .id = channel == 0 ? AMQP091_CONNECTION_CLOSE : AMQP091_CHANNEL_CLOSE,
        .reply_code = (uint16_t)code,
        .reply_text = slice_from_text(text),
        .failed_class = amqp091_method_info(method)->class_id,
        .failed_method = amqp091_method_info(method)->method_id,
    };
    amqp091_put_method(out, channel, &m);
}

/* The connection does not wait for the client's close-ok. */
static PRINTF_LIKE(4, 0) void close_connection(struct amqp091 *a,
                                               enum amqp091_method_id method,
                                               enum amqp091_code code,
                                               const char *format,
                                               va_list arguments)
{
    struct stream *s = a->stream;
    if (s->ending != ENDING_NONE)
        return;
    struct error_text error = format_error(code, format, arguments);
    put_close(output_begin(&s->out), 0, method, code, error.text);
    s->ending = code >= AMQP091_FRAME_ERROR && code <= AMQP091_UNEXPECTED_FRAME ? ENDING_MALFORMED
                                                                                : ENDING_REFUSED;
    s->close_detail = strchr(format, '%') == NULL ? format : code_name(code);
}

void
amqp091_close(struct amqp091 *a,
              enum amqp091_method_id method,
              enum amqp091_code code,
              const char *format,
              ...)
{
    va_list arguments;
    va_start(arguments, format);
    close_connection(a, method, code, format, arguments);
    va_end(arguments);
}

void
amqp091_drop(struct amqp091 *a, const char *reason)
{
    for (struct tree_node *n = tree_first(&a->clients); n != NULL; n = tree_next(n)) {
        struct login *login = CONTAINER_OF(n, struct amqp091_client, in_connection.node)->login;
        if (login != NULL)
            login->account.is_node_loss = true;
    }
    a->stream->ending = ENDING_SILENT;
    a->stream->cutoff = CUTOFF_NODE;
    a->stream->close_detail = reason;
}

void
amqp091_close_for_node(struct amqp091 *a, const char *text)
{
    amqp091_close(a, AMQP091_NO_METHOD, AMQP091_CONNECTION_FORCED, "%s", text);
    amqp091_drop(a, NULL);
}

static PRINTF_LIKE(5, 0) void close_channel(struct amqp091_channel *ch,
                                            const struct login *login,
                                            enum cutoff cutoff,
                                            enum amqp091_code code,
                                            const char *format,
                                            va_list arguments)
{
    struct stream *s = ch->connection->stream;
    if (ch->has_failed || s->ending != ENDING_NONE)
        return;
    struct error_text error = format_error(code, format, arguments);
    put_close(&ch->close_frame, ch->number, ch->method_id, code, error.text);
    ch->phase = AMQP091_CHANNEL_CLOSING;
    ch->has_failed = true;
    amqp091_schedule(ch);
    const struct login *consumer = amqp091_consumers_set_cutoff(ch, cutoff);
    /* Frameworks provoke this error on a spare channel to learn whether a queue exists. */
    if (code != AMQP091_NOT_FOUND || ch->method_id == AMQP091_BASIC_PUBLISH || consumer != NULL)
        s->ops->cut_off(s, login != NULL ? login : consumer, cutoff, error.text);
}

void
amqp091_fail(struct amqp091_channel *ch, enum amqp091_code code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (code / 100 != 4)
        close_connection(ch->connection, ch->method_id, code, format, arguments);
    else
        close_channel(ch, NULL, CUTOFF_REFUSED, code, format, arguments);
    va_end(arguments);
}

void
amqp091_cut_off(const struct amqp091_client *c, enum cutoff cutoff, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    c->channel->method_id = AMQP091_NO_METHOD;
    close_channel(c->channel, c->login, cutoff, AMQP091_PRECONDITION_FAILED, format, arguments);
    va_end(arguments);
}

static enum amqp091_code
code_of(unsigned failure)
{
    static const enum amqp091_code by_kind[] = {
        [FAILURE_KIND_REQUEST] = AMQP091_PRECONDITION_FAILED,
        [FAILURE_KIND_LOGIN] = AMQP091_ACCESS_REFUSED,
        [FAILURE_KIND_ABSENT] = AMQP091_NOT_FOUND,
        [FAILURE_KIND_CONFLICT] = AMQP091_PRECONDITION_FAILED,
        [FAILURE_KIND_FULL] = AMQP091_RESOURCE_ERROR,
        [FAILURE_KIND_SERVER] = AMQP091_RESOURCE_ERROR,
        [FAILURE_KIND_DONE] = AMQP091_INTERNAL_ERROR,
    };
    switch (failure) {
    case FAILURE_TOPIC_INTERNAL:
    case FAILURE_EXCLUSIVE_CONSUMER:
        return AMQP091_ACCESS_REFUSED;
    case FAILURE_EXCLUSIVE_QUEUE:
        return AMQP091_RESOURCE_LOCKED;
    case FAILURE_QUOTA_QUEUES: /* As for the queue limit of a virtual host in RabbitMQ. */
        return AMQP091_PRECONDITION_FAILED;
    default:
        return by_kind[failure_kind(failure)];
    }
}

void
amqp091_refuse(struct amqp091_channel *ch, unsigned failure, const char *kind, struct slice name)
{
    struct amqp091 *a = ch->connection;
    const char *host = amqp091_host_text(a);
    enum amqp091_code code = code_of(failure);
    if (failure == FAILURE_MOVING)
        amqp091_close_for_node(a, failure_text(failure));
    else if (code == AMQP091_NOT_FOUND)
        amqp091_fail(ch, code, "no %s '%.*s' in vhost '%s'", kind, AMQP091_TEXT(name), host);
    else if (failure == FAILURE_DENIED)
        amqp091_fail(ch, code, "access to %s '%.*s' in vhost '%s' refused for user '%.*s'", kind,
                     AMQP091_TEXT(name), host, AMQP091_TEXT(amqp091_user_name(a)));
    else
        amqp091_fail(ch, code, "%s '%.*s' in vhost '%s': %s", kind, AMQP091_TEXT(name), host,
                     failure_text(failure));
}

bool
amqp091_resolve_queue(struct amqp091_channel *ch, struct slice *name)
{
    if (name->size == 0)
        *name = slice_of(ch->last_queue, ch->last_queue_size);
    if (name->size == 0)
        amqp091_fail(ch, AMQP091_NOT_FOUND, "no previously declared queue");
    return name->size > 0;
}

/* --- Requests of a channel --- */

void
amqp091_count_replies(struct amqp091_channel *ch, uint32_t count)
{
    assert(ch->pending_requests >= count);
    ch->pending_requests -= count;
    if (ch->phase == AMQP091_CHANNEL_CLOSING)
        amqp091_schedule(ch);
}

/* Keeps the current method for reply_cb. Outside a method's handler, there is none to keep. */
static void
begin_call(struct amqp091_channel *ch, amqp091_reply_cb *reply_cb)
{
    struct amqp091 *a = ch->connection;
    if (ch->method.size == 0)
        bytes_put_slice(&ch->method, a->payload);
    ch->reply_cb = reply_cb;
    ch->is_suspended = true;
    ch->pending_requests++;
    a->stream->pending_bytes += CALL_BYTES + 2 * ch->method.size;
}

void
amqp091_call(struct amqp091_channel *ch, struct api_request *r, amqp091_reply_cb *reply_cb)
{
    struct amqp091 *a = ch->connection;
    if (r == NULL) {
        a->stream->ending = ENDING_NO_MEMORY;
        return;
    }
    assert(r->rpc.conn == amqp091_channel_id(ch));
    r->rpc.is_chained = ch->chained > 0;
    r->key = a->user.credential.key;
    r->generation = a->user.credential.generation;
    amqp_user_get_actor(&a->user, &r->actor);
    mail_list_add(&a->stream->tick->to_core, &r->rpc.mail);
    begin_call(ch, reply_cb);
}

void
amqp091_submit(struct amqp091 *a, struct transaction *t, uint32_t index, bool is_chained)
{
    struct stream *s = a->stream;
    struct request *r =
        t == NULL ? NULL
                  : transaction_request_new(t, rpc_client_id(s->number, index), slice_of(NULL, 0));
    if (r == NULL) {
        s->ending = ENDING_NO_MEMORY;
        return;
    }
    r->rpc.is_chained = is_chained;
    t->credential = a->user.credential;
    if (index == 0)
        stream_send_transaction(s, r, AMQP091_REPLY_BYTES);
    else
        stream_send_request(s, r, 0, AMQP091_REPLY_BYTES);
}

void
amqp091_send_barrier(struct amqp091 *a, uint16_t index, bool is_chained)
{
    amqp091_submit(a, transaction_new_barrier(), index, is_chained);
}

void
amqp091_sync(struct amqp091_channel *ch)
{
    amqp091_send_barrier(ch->connection, ch->number, false);
    begin_call(ch, NULL);
}

void
amqp091_follow_chain(struct amqp091_channel *ch,
                     const struct amqp091_method *m,
                     amqp091_reply_cb *reply_cb)
{
    if (ch->chained == 0) {
        reply_cb(ch, m, NULL);
        return;
    }
    amqp091_send_barrier(ch->connection, ch->number, true);
    begin_call(ch, reply_cb);
}

void
amqp091_call_replied(struct amqp091_channel *ch, const struct rpc_msg *reply)
{
    struct amqp091 *a = ch->connection;
    struct bytes method = ch->method;
    struct amqp091_method m;
    amqp091_reply_cb *reply_cb = ch->reply_cb;
    ch->method = (struct bytes){0};
    ch->reply_cb = NULL;
    a->pending_binds -= ch->is_binding;
    ch->is_binding = ch->is_suspended = false;
    a->stream->pending_bytes -= CALL_BYTES + 2 * method.size;
    amqp091_count_replies(ch, 1);
    a->payload = slice_of(method.data, method.size);
    if (method.size == 0 || !amqp091_method_read(a->payload, &m))
        m = (struct amqp091_method){.id = ch->method_id};
    if (reply_cb != NULL && ch->phase == AMQP091_CHANNEL_ACTIVE)
        reply_cb(ch, &m, reply);
    a->payload = slice_of(NULL, 0);
    bytes_fini(&method);
}

void
amqp091_repeat(struct amqp091_channel *ch)
{
    struct amqp091 *a = ch->connection;
    struct rpc_msg *rpc = ch->skipped;
    struct amqp_entry *link = amqp_index_find(&a->clients, rpc_client(rpc->conn));
    bool is_active = ch->phase == AMQP091_CHANNEL_ACTIVE;
    ch->skipped = NULL;
    amqp091_schedule(ch);
    if (is_active && rpc->kind == RPC_API_REQUEST) {
        rpc->is_chained = false;
        CONTAINER_OF(rpc, struct api_request, rpc)->code = 0;
        rpc_clear_reply(rpc);
        mail_list_add(&a->stream->tick->to_core, &rpc->mail);
        return;
    }
    if (rpc->conn == amqp091_channel_id(ch))
        amqp091_call_replied(ch, rpc);
    else if (is_active && link != NULL)
        amqp091_consumers_repeat(CONTAINER_OF(link, struct amqp091_client, in_connection),
                                 CONTAINER_OF(rpc, struct request, rpc));
    rpc_free(rpc);
}

/* --- Requests of a link --- */

/* An index is reused only after half a million links, long after the last RPC message for its
 * previous link. */
static uint32_t
next_client(struct amqp091 *a)
{
    do { /* At most LIMIT_AMQP_LINKS indexes are in use. */
        if (++a->last_client <= AMQP091_CHANNEL_MAX || a->last_client == AMQP091_REGISTRATION)
            a->last_client = AMQP091_CHANNEL_MAX + 1;
    } while (amqp_index_find(&a->clients, a->last_client) != NULL);
    return a->last_client;
}

uint64_t
amqp091_client_id(const struct amqp091_client *c)
{
    return rpc_client_id(c->channel->connection->stream->number, (uint32_t)c->in_connection.number);
}

struct login_fields *
amqp091_client_init(struct amqp091_client *c, struct amqp091_channel *ch)
{
    struct amqp091 *a = ch->connection;
    if (a->clients.count >= LIMIT_AMQP_LINKS) {
        amqp091_fail(ch, AMQP091_NOT_ALLOWED, "a connection can have at most %u consumers",
                     LIMIT_AMQP_LINKS);
        return NULL;
    }
    a->stream->reads_output = true;
    c->channel = ch;
    c->in_connection.number = next_client(a);
    struct request *r = request_new(RPC_LOGIN, amqp091_client_id(c), slice_of(NULL, 0));
    if (r == NULL || (c->login = a->stream->ops->log_in(a->stream, r)) == NULL) {
        a->stream->ending = ENDING_NO_MEMORY;
        return NULL;
    }
    r->rpc.is_chained = ch->chained > 0;
    tree_insert(&a->clients, &c->in_connection.node);
    c->pending_requests++;
    ch->pending_requests++;
    amqp_user_fill_login(&a->user, r->login);
    return r->login;
}

void
amqp091_client_send(struct amqp091_client *c, struct request *r, size_t size_bytes)
{
    r->ticket.queue = c->queue;
    c->pending_requests++;
    c->channel->pending_requests++;
    stream_send_request(c->channel->connection->stream, r, size_bytes, AMQP091_REPLY_BYTES);
}

struct request *
amqp091_client_request(struct amqp091_client *c, enum rpc_kind kind)
{
    struct request *r = request_new(kind, amqp091_client_id(c), slice_of(NULL, 0));
    if (r != NULL)
        amqp091_client_send(c, r, 0);
    else
        c->channel->connection->stream->ending = ENDING_NO_MEMORY;
    return r;
}

void
amqp091_client_log_out(struct amqp091_client *c)
{
    struct stream *s = c->channel->connection->stream;
    /* If the connection is ending, src/net logs out once it knows which deliveries were sent. */
    if (c->login != NULL && s->ending == ENDING_NONE) {
        c->login->account.is_orderly = true;
        s->ops->log_out(s, c->login);
    }
    c->login = NULL;
}

void
amqp091_client_fini(struct amqp091_client *c)
{
    amqp091_client_log_out(c);
    tree_remove(&c->channel->connection->clients, &c->in_connection.node);
    if (c->pending_requests > 0)
        amqp091_count_replies(c->channel, c->pending_requests);
}
