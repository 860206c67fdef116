/* Consumer: one call of holdfast_consume(). The caller's thread runs the handler; the
 * link's thread keeps the session (holdfast-protocol(7), "Sessions") and sends the
 * verdicts. unacked.h has the messages in between.
 *
 * To finish, it lowers its capacity to 1, so that nothing more comes, handles what it
 * has, and sends the logout right after the last verdict. */
#include "base/now.h"
#include "client/connection.h"
#include "client/message.h"
#include "client/unacked.h"
#include "rpc/error.h"

#include <stdio.h>
#include <sys/param.h>

#define RESUME_MS      5000 /* of refusals, then the session is given up */
#define RETRY_MAX_SECS 300

struct client_consumer {
    struct connection connection;
    struct holdfast_consume_options options;
    struct unacked_set unacked_set;
    uint64_t handled;
    uint64_t settled; /* those of them that were not kept */
    uint64_t busy_ms; /* when it last had something to do, or logged in */
    bool is_finishing;
    bool takes_no_more; /* not even what has come already */
    struct holdfast_error error;

    /* Of the session. */
    char session[HOLDFAST_ID_SIZE]; /* empty: none */
    bool has_received;
    uint64_t refused_ms; /* since when resuming is; 0: it is not */

    /* Of the connection. */
    uint64_t capacity;   /* as the server was told; 0: tell it again */
    bool is_catching_up; /* verdicts wait until what the session holds has come again */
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

/* What waits goes back to the queue with the logout. */
static void
take_no_more(struct client_consumer *c)
{
    c->is_finishing = c->takes_no_more = true;
    c->connection.is_full = false;
    unacked_set_forget_all(&c->unacked_set, UNACKED_WAITING);
}

/* Less as the end nears: a message that is taken and not handled goes back to the end
 * of the line. A session has room for one at least. */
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

/* Requests that are no verdicts have a context, by which their answers are known. */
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
    take_no_more(c);
    c->has_logged_out = true;
    connection_request(&c->connection,
                       slice_from_text("{\"logout\":true,\"context\":\"logout\"}"));
}

/* The refusal passes if the server only took the old connection for open. It stays if
 * the session is over, or if an earlier resume was done and its answer, with the new
 * id, was lost. A session that never brought a message was most likely not saved. */
static void
take_refused_resume(struct client_consumer *c)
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
    (void)client_fail(
        &reason, FAILURE_SESSION,
        "the session cannot be resumed: what it held comes later, or to others");
    connection_notify(&c->connection, HOLDFAST_SESSION_LOST, &reason);
}

static void
handle_login_cb(struct connection *l, const struct fields *reply)
{
    struct client_consumer *c = consumer_of(l);
    uint64_t code = fields_number(reply, "code");
    if (code == FAILURE_SESSION)
        take_refused_resume(c);
    if (code != 0)
        return;
    (void)fields_copy(reply, "sessionid", c->session, sizeof c->session);
    c->refused_ms = 0;
    c->busy_ms = now_monotonic_ms();
    c->is_catching_up = c->unacked_set.count[UNACKED_SETTLED] > 0;
    if (c->is_catching_up)
        send_capacity(c); /* its answer comes after the messages */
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
                          "the time to close ran out: messages without a confirmed ack "
                          "will come again");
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
    /* No connection is made for the logout alone. */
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
take_reply(struct client_consumer *c, const struct fields *reply)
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
    unacked_set_take_reply(&c->unacked_set, code);
    c->busy_ms = now_monotonic_ms();
    /* No such message: an earlier verdict has counted, or it was taken away. */
    if (code != 0 && code != FAILURE_NO_MESSAGE && code != FAILURE_NACK) {
        c->error = error;
        take_no_more(c);
    }
    return true;
}

static bool
take_message(struct client_consumer *c, const struct fields *frame)
{
    c->has_received = true;
    if (is_copy(c) && c->is_finishing)
        return true;
    unacked_set_add(&c->unacked_set, frame);
    size_t waiting = c->unacked_set.count[UNACKED_WAITING];
    /* A copy queue knows no capacity: it is slowed by not being read. */
    c->connection.is_full = is_copy(c) && waiting >= c->options.capacity;
    return is_copy(c) || waiting <= 2 * LIMIT_CAPACITY;
}

static bool
take_cb(struct connection *l, const struct fields *frame)
{
    struct client_consumer *c = consumer_of(l);
    char id[HOLDFAST_ID_SIZE];
    bool is_valid = true;
    bool is_notice = fields_find(frame, "deleted", JSON_TRUE) != NULL ||
                     fields_find(frame, "movedtodlq", JSON_TRUE) != NULL;
    if (fields_find(frame, "status", JSON_STRING) != NULL)
        is_valid = take_reply(c, frame);
    else if (fields_find(frame, "body", JSON_STRING) != NULL)
        is_valid = take_message(c, frame);
    else if (is_notice && fields_copy(frame, "id", id, sizeof id))
        unacked_set_withdraw(&c->unacked_set, id);
    if (c->takes_no_more)
        take_no_more(c);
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
            : holdfast_reject(&d.message, "the body is no base64");
    (void)snprintf(x->reason, sizeof x->reason, "%s", d.reason);
    delivery_fini(&d);
    client_lock(c->connection.client);
    /* Such as -1, which is how much C says that it failed. */
    x->verdict = (unsigned)verdict <= HOLDFAST_KEEP ? verdict : HOLDFAST_RETRY;
    if (is_copy(c))
        unacked_set_forget(&c->unacked_set, x);
    else
        unacked_set_move(&c->unacked_set, x,
                         verdict == HOLDFAST_KEEP ? UNACKED_KEPT : UNACKED_SETTLED);
    c->settled += verdict != HOLDFAST_KEEP;
    if (++c->handled == c->options.max_messages)
        take_no_more(c);
    /* Now, so that no more comes for the verdict of a handler that has stopped. */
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
        .take_cb = take_cb,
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
        return client_fail(error, HOLDFAST_INVALID, "a handler is needed");
    if (c.options.retry_delay_secs < HOLDFAST_ZERO ||
        c.options.retry_delay_secs > LIMIT_RETRY_DELAY_SECS)
        return client_fail(error, HOLDFAST_INVALID,
                           "retry_delay_secs is from 1 to %d, or HOLDFAST_ZERO",
                           LIMIT_RETRY_DELAY_SECS);
    unacked_set_init(&c.unacked_set);
    client_lock(client);
    int code = connection_start(&c.connection, error);
    while (code == 0 && !c.connection.is_over) { /* the event loop */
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
