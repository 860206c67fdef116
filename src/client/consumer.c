/* Implements holdfast_consume(). The caller's thread runs the application's handler,
 * which returns a verdict (ack, retry, reject or keep) for each message. The
 * connection's thread maintains the session (holdfast-protocol(7), "Sessions") and
 * sends the verdicts. The threads exchange messages through the set in unacked.h.
 *
 * To finish, the consumer lowers its capacity (its limit of in-flight messages) to 1 to
 * stop further deliveries. It handles the messages that it has received, and sends the
 * logout immediately after the last verdict. */
#include "base/now.h"
#include "client/connection.h"
#include "client/message.h"
#include "client/unacked.h"
#include "rpc/error.h"

#include <stdio.h>
#include <sys/param.h>

/* The session is abandoned if resuming is rejected for this long. */
#define RESUME_MS      5000
#define RETRY_MAX_SECS 300

struct client_consumer {
    struct connection connection;
    struct holdfast_consume_options options;
    struct unacked_set unacked_set;
    uint64_t handled;
    /* The number of handled messages whose verdict was not HOLDFAST_KEEP. */
    uint64_t settled;
    uint64_t busy_ms; /* The time of the last activity or login. */
    bool is_finishing;
    /* If true, even messages that have already arrived are not handled. */
    bool is_handling_stopped;
    struct holdfast_error error;

    /* The state of the session. */
    char session[HOLDFAST_ID_SIZE]; /* The session id, or empty. */
    bool has_received;
    uint64_t refused_ms; /* The time of the first rejected resume, or 0. */

    /* The state of the current socket. */
    uint64_t capacity; /* The capacity last sent to the server. 0 forces an update. */
    /* If true, verdicts wait until the session's messages have been redelivered. */
    bool is_catching_up;
    bool has_logged_out;
};

static struct client_consumer *
consumer_of(struct connection *l)
{
    return CONTAINER_OF(l, struct client_consumer, connection);
}

static bool
is_copy(const struct client_consumer *c)
{
    return c->connection.client->options.is_copy;
}

static bool
has_work(const struct client_consumer *c)
{
    const size_t *count = c->unacked_set.count;
    return count[UNACKED_WAITING] + count[UNACKED_HANDLING] + count[UNACKED_SETTLED] >
           0;
}

static bool
is_all_confirmed(const struct client_consumer *c)
{
    return !has_work(c) && c->unacked_set.count[UNACKED_SENT] == 0;
}

static void
begin_finishing(struct client_consumer *c)
{
    if (!c->is_finishing)
        c->capacity = 0;
    c->is_finishing = true;
}

/* Stops handling messages. The logout requeues the messages that were not handled. */
static void
stop_handling(struct client_consumer *c)
{
    c->is_finishing = c->is_handling_stopped = true;
    c->connection.is_full = false;
    unacked_set_forget_all(&c->unacked_set, UNACKED_WAITING);
}

/* Returns the capacity to request, which is at least 1. It shrinks as max_messages
 * approaches, because a message that is received but not handled moves to the back of
 * the queue. */
static uint64_t
wanted_capacity(const struct client_consumer *c)
{
    if (c->is_finishing)
        return 1;
    if (c->options.max_messages == 0)
        return c->options.capacity;
    return MIN(c->options.capacity, c->options.max_messages - c->settled);
}

/* --- The session --- */

static void
put_login_cb(struct connection *l, struct json_writer *w)
{
    struct client_consumer *c = consumer_of(l);
    if (is_copy(c))
        return;
    c->capacity = wanted_capacity(c);
    json_put_u64(w, "capacity", c->capacity);
    if (c->session[0] != '\0') {
        json_put_string(w, "sessionid", c->session);
        json_put_bool(w, "replay", true);
    }
}

/* Sends the desired capacity, which is the limit of in-flight messages. The request has
 * a "context" member, which the server echoes. That distinguishes its reply from the
 * replies to acks and other verdicts. */
static void
send_capacity(struct client_consumer *c)
{
    char text[64];
    c->capacity = wanted_capacity(c);
    (void)snprintf(text, sizeof text, "{\"capacity\":%llu,\"context\":\"capacity\"}",
                   (unsigned long long)c->capacity);
    connection_request(&c->connection, slice_from_text(text));
}

static void
send_logout(struct client_consumer *c)
{
    stop_handling(c);
    c->has_logged_out = true;
    connection_request(&c->connection,
                       slice_from_text("{\"logout\":true,\"context\":\"logout\"}"));
}

/* Handles a rejected resume. The rejection is temporary if the server still considers
 * the old connection open. It is permanent if the session has expired, or if the reply
 * to an earlier resume was lost along with the new session id. A session that never
 * received a message was probably not saved, so it is abandoned immediately. */
static void
handle_rejected_resume(struct client_consumer *c)
{
    struct holdfast_error reason;
    uint64_t now = now_monotonic_ms();
    if (c->refused_ms == 0)
        c->refused_ms = now;
    if (c->has_received && now < c->refused_ms + RESUME_MS)
        return;
    c->session[0] = '\0';
    if (!c->has_received)
        return;
    c->has_received = false;
    unacked_set_forget_all(&c->unacked_set, UNACKED_WAITING);
    (void)client_fail(&reason, FAILURE_SESSION,
                      "the session cannot be resumed: its in-flight messages will be "
                      "redelivered, possibly to other consumers");
    connection_notify(&c->connection, HOLDFAST_SESSION_LOST, &reason);
}

static void
handle_login_cb(struct connection *l, const struct fields *reply)
{
    struct client_consumer *c = consumer_of(l);
    uint64_t code = fields_number(reply, "code");
    if (code == FAILURE_SESSION)
        handle_rejected_resume(c);
    if (code != 0)
        return;
    (void)fields_copy(reply, "sessionid", c->session, sizeof c->session);
    c->refused_ms = 0;
    c->busy_ms = now_monotonic_ms();
    c->is_catching_up = c->unacked_set.count[UNACKED_SETTLED] > 0;
    if (c->is_catching_up)
        /* The reply to this request arrives after the redelivered messages, and so
         * marks their end. */
        send_capacity(c);
}

static void
lost_cb(struct connection *l, uint16_t close_code)
{
    struct client_consumer *c = consumer_of(l);
    (void)close_code;
    unacked_set_requeue_sent(&c->unacked_set);
    c->has_logged_out = false;
}

static void
fail_cb(struct connection *l, const struct holdfast_error *reason)
{
    struct client_consumer *c = consumer_of(l);
    if (reason->code != HOLDFAST_CLOSED) {
        c->error = *reason;
    } else if (!is_all_confirmed(c)) {
        l->client->has_left_undone = true;
        (void)client_fail(&c->error, HOLDFAST_TIMEOUT,
                          "the close timeout expired: messages without a confirmed ack "
                          "will be redelivered");
    }
    if (l->is_logged_in && !c->has_logged_out && !is_copy(c))
        send_logout(c);
    l->is_over = true;
}

static uint64_t
tick_cb(struct connection *l, uint64_t now_ms)
{
    struct client_consumer *c = consumer_of(l);
    uint64_t idle_at_ms = CLIENT_NEVER;
    if (c->options.idle_timeout_ms != 0 && l->is_logged_in && is_all_confirmed(c))
        idle_at_ms = c->busy_ms + c->options.idle_timeout_ms;
    if (client_is_stopping(l->client) || now_ms >= idle_at_ms)
        begin_finishing(c);
    /* Do not reconnect only to log out. */
    if (c->is_finishing && is_all_confirmed(c) && (l->ws == NULL || is_copy(c)))
        l->is_over = true;
    return c->is_finishing ? CLIENT_NEVER : idle_at_ms;
}

/* --- Messages and verdicts --- */

static uint64_t
retry_secs(const struct client_consumer *c, const struct unacked *x)
{
    uint64_t first = (uint64_t)MAX(c->options.retry_delay_secs, 0);
    uint64_t doubled = first << MIN(x->deliveries - 1, 16);
    return MIN(doubled, MAX(first, RETRY_MAX_SECS));
}

static void
send_verdict(struct client_consumer *c, struct unacked *x)
{
    struct bytes text = {0};
    struct json_writer w;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    json_put_string(&w, "id", x->id);
    json_put_u64(&w, "ack", x->verdict == HOLDFAST_ACK);
    if (x->verdict == HOLDFAST_RETRY)
        json_put_u64(&w, "retry", retry_secs(c, x));
    if (x->verdict != HOLDFAST_ACK && x->reason[0] != '\0')
        json_put_string(&w, "reason", x->reason);
    json_object_end(&w);
    connection_request(&c->connection, slice_of(text.data, text.size));
    bytes_fini(&text);
    unacked_set_move(&c->unacked_set, x, UNACKED_SENT);
}

static void
feed_cb(struct connection *l)
{
    struct client_consumer *c = consumer_of(l);
    if (is_copy(c) || c->is_catching_up || c->has_logged_out)
        return;
    if (c->capacity != wanted_capacity(c))
        send_capacity(c);
    while (c->unacked_set.count[UNACKED_SETTLED] > 0)
        send_verdict(c, unacked_set_first(&c->unacked_set, UNACKED_SETTLED));
    if (c->is_finishing && !has_work(c))
        send_logout(c);
}

static bool
handle_reply(struct client_consumer *c, const struct fields *reply)
{
    struct holdfast_error error;
    const struct slice *context = fields_find(reply, "context", JSON_STRING);
    if (context != NULL) {
        c->is_catching_up = false;
        if (slice_equal(*context, slice_from_text("logout")))
            c->connection.is_over = true;
        return true;
    }
    int code = connection_read_refusal(reply, &error);
    if (c->unacked_set.count[UNACKED_SENT] == 0 || connection_is_retryable(code))
        return false;
    unacked_set_handle_reply(&c->unacked_set, code);
    c->busy_ms = now_monotonic_ms();
    /* FAILURE_NO_MESSAGE is not an error here. It means that an earlier ack or other
     * verdict for the message succeeded, or that the message was removed. */
    if (code != 0 && code != FAILURE_NO_MESSAGE && code != FAILURE_NACK) {
        c->error = error;
        stop_handling(c);
    }
    return true;
}

static bool
handle_delivery(struct client_consumer *c, const struct fields *frame)
{
    c->has_received = true;
    if (is_copy(c) && c->is_finishing)
        return true;
    unacked_set_add(&c->unacked_set, frame);
    size_t waiting = c->unacked_set.count[UNACKED_WAITING];
    /* Copy mode has no capacity, so pause reading for flow control. */
    c->connection.is_full = is_copy(c) && waiting >= c->options.capacity;
    return is_copy(c) || waiting <= 2 * LIMIT_CAPACITY;
}

static bool
take_cb(struct connection *l, const struct fields *frame)
{
    struct client_consumer *c = consumer_of(l);
    char id[HOLDFAST_ID_SIZE];
    bool is_valid = true;
    bool is_revocation = fields_find(frame, "deleted", JSON_TRUE) != NULL ||
                         fields_find(frame, "movedtodlq", JSON_TRUE) != NULL;
    if (fields_find(frame, "status", JSON_STRING) != NULL)
        is_valid = handle_reply(c, frame);
    else if (fields_find(frame, "body", JSON_STRING) != NULL)
        is_valid = handle_delivery(c, frame);
    else if (is_revocation && fields_copy(frame, "id", id, sizeof id))
        unacked_set_withdraw(&c->unacked_set, id);
    if (c->is_handling_stopped)
        stop_handling(c);
    if (c->unacked_set.count[UNACKED_WAITING] > 0)
        connection_announce(l);
    return is_valid;
}

/* --- On the caller's thread --- */

static void
handle(struct client_consumer *c,
       struct unacked *x,
       holdfast_handler_cb *handler,
       void *context)
{
    struct client_delivery d;
    unacked_set_move(&c->unacked_set, x, UNACKED_HANDLING);
    client_unlock(c->connection.client);
    enum holdfast_verdict verdict =
        delivery_init(&d, x->json)
            ? handler(&d.message, context)
            : holdfast_reject(&d.message, "the body is not valid base64");
    (void)snprintf(x->reason, sizeof x->reason, "%s", d.reason);
    delivery_fini(&d);
    client_lock(c->connection.client);
    /* Treat an unknown verdict, such as the conventional -1, as a retry. */
    x->verdict = (unsigned)verdict <= HOLDFAST_KEEP ? verdict : HOLDFAST_RETRY;
    if (is_copy(c))
        unacked_set_forget(&c->unacked_set, x);
    else
        unacked_set_move(&c->unacked_set, x,
                         verdict == HOLDFAST_KEEP ? UNACKED_KEPT : UNACKED_SETTLED);
    c->settled += verdict != HOLDFAST_KEEP;
    if (++c->handled == c->options.max_messages)
        stop_handling(c);
    /* If the handler has called holdfast_stop(), lower the capacity now. Otherwise
     * acknowledging this message could trigger another delivery. */
    if (client_is_stopping(c->connection.client))
        begin_finishing(c);
    c->busy_ms = now_monotonic_ms();
    c->connection.is_full = false;
    connection_wake(&c->connection);
}

int
holdfast_consume(struct holdfast *client,
                 const struct holdfast_consume_options *options,
                 holdfast_handler_cb *handler,
                 void *context,
                 struct holdfast_error *error)
{
    static const struct connection_role role = {
        .name = "subscriber",
        .tick_cb = tick_cb,
        .put_login_cb = put_login_cb,
        .handle_login_cb = handle_login_cb,
        .feed_cb = feed_cb,
        .handle_frame_cb = take_cb,
        .lost_cb = lost_cb,
        .fail_cb = fail_cb,
    };
    struct client_consumer c = {.connection = {.client = client,
                                               .role = &role,
                                               .login = &client->subscriber_login,
                                               .is_needed = true}};
    if (options != NULL)
        c.options = *options;
    if (c.options.capacity == 0)
        c.options.capacity = 1;
    if (c.options.retry_delay_secs == 0)
        c.options.retry_delay_secs = 1;
    if (handler == NULL)
        return client_fail(error, HOLDFAST_INVALID, "handler must not be NULL");
    if (c.options.retry_delay_secs < HOLDFAST_ZERO ||
        c.options.retry_delay_secs > LIMIT_RETRY_DELAY_SECS)
        return client_fail(error, HOLDFAST_INVALID,
                           "retry_delay_secs must be from 1 to %d, or HOLDFAST_ZERO",
                           LIMIT_RETRY_DELAY_SECS);
    unacked_set_init(&c.unacked_set);
    client_lock(client);
    int code = connection_start(&c.connection, error);
    while (code == 0 && !c.connection.is_over) { /* The event loop. */
        struct unacked *x = unacked_set_first(&c.unacked_set, UNACKED_WAITING);
        if (x != NULL)
            handle(&c, x, handler, context);
        else
            (void)connection_await(&c.connection, CLIENT_NEVER);
    }
    client_unlock(client);
    if (code != 0)
        return code;
    connection_join(&c.connection);
    unacked_set_fini(&c.unacked_set);
    return c.error.code != 0 ? client_fail(error, c.error.code, "%s", c.error.reason)
                             : 0;
}
