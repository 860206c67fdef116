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

#define RESUME_MS       5000 /* of refusals, then the session is given up */
#define RETRY_MOST_SECS 300

struct consumer {
    struct link link;
    struct holdfast_consume_options options;
    struct holding holding;
    uint64_t handled;
    uint64_t judged;  /* those of them that were not kept */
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

static struct consumer *
consumer_of(struct link *l)
{
    return CONTAINER_OF(l, struct consumer, link);
}

static bool
is_copy(const struct consumer *c)
{
    return c->link.client->options.is_copy;
}

static bool
has_work(const struct consumer *c)
{
    const size_t *count = c->holding.count;
    return count[HELD_WAITING] + count[HELD_HANDLING] + count[HELD_JUDGED] > 0;
}

static bool
is_all_confirmed(const struct consumer *c)
{
    return !has_work(c) && c->holding.count[HELD_SENT] == 0;
}

static void
begin_finishing(struct consumer *c)
{
    if (!c->is_finishing)
        c->capacity = 0;
    c->is_finishing = true;
}

/* What waits goes back to the queue with the logout. */
static void
take_no_more(struct consumer *c)
{
    c->is_finishing = c->takes_no_more = true;
    c->link.is_full = false;
    holding_forget_all(&c->holding, HELD_WAITING);
}

/* Less as the end nears: a message that is taken and not handled goes back to the end
 * of the line. A session has room for one at least. */
static uint64_t
wanted_capacity(const struct consumer *c)
{
    if (c->is_finishing)
        return 1;
    if (c->options.max_messages == 0)
        return c->options.capacity;
    return MIN(c->options.capacity, c->options.max_messages - c->judged);
}

/* --- The session --- */

static void
put_login_cb(struct link *l, struct json_writer *w)
{
    struct consumer *c = consumer_of(l);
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
send_capacity(struct consumer *c)
{
    char text[64];
    c->capacity = wanted_capacity(c);
    (void)snprintf(text, sizeof text, "{\"capacity\":%llu,\"context\":\"capacity\"}",
                   (unsigned long long)c->capacity);
    link_request(&c->link, slice_from_text(text));
}

static void
send_logout(struct consumer *c)
{
    take_no_more(c);
    c->has_logged_out = true;
    link_request(&c->link, slice_from_text("{\"logout\":true,\"context\":\"logout\"}"));
}

/* The refusal passes if the server only took the old connection for open. It stays if
 * the session is over, or if an earlier resume was done and its answer, with the new
 * id, was lost. A session that never brought a message was most likely not saved. */
static void
take_refused_resume(struct consumer *c)
{
    struct holdfast_error why;
    uint64_t now = now_monotonic_ms();
    if (c->refused_ms == 0)
        c->refused_ms = now;
    if (c->has_received && now < c->refused_ms + RESUME_MS)
        return;
    c->session[0] = '\0';
    if (!c->has_received)
        return;
    c->has_received = false;
    holding_forget_all(&c->holding, HELD_WAITING);
    (void)client_fail(
        &why, FAILURE_SESSION,
        "the session cannot be resumed: what it held comes later, or to others");
    link_tell(&c->link, HOLDFAST_SESSION_LOST, &why);
}

static void
take_login_cb(struct link *l, const struct fields *answer)
{
    struct consumer *c = consumer_of(l);
    uint64_t code = fields_number(answer, "code");
    if (code == FAILURE_SESSION)
        take_refused_resume(c);
    if (code != 0)
        return;
    (void)fields_copy(answer, "sessionid", c->session, sizeof c->session);
    c->refused_ms = 0;
    c->busy_ms = now_monotonic_ms();
    c->is_catching_up = c->holding.count[HELD_JUDGED] > 0;
    if (c->is_catching_up)
        send_capacity(c); /* its answer comes after the messages */
}

static void
lost_cb(struct link *l, uint16_t close_code)
{
    struct consumer *c = consumer_of(l);
    (void)close_code;
    holding_take_back(&c->holding);
    c->has_logged_out = false;
}

static void
give_up_cb(struct link *l, const struct holdfast_error *why)
{
    struct consumer *c = consumer_of(l);
    if (why->code != HOLDFAST_CLOSED) {
        c->error = *why;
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
tick_cb(struct link *l, uint64_t now_ms)
{
    struct consumer *c = consumer_of(l);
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
retry_secs(const struct consumer *c, const struct held *x)
{
    uint64_t first = (uint64_t)MAX(c->options.retry_delay_secs, 0);
    uint64_t doubled = first << MIN(x->deliveries - 1, 16);
    return MIN(doubled, MAX(first, RETRY_MOST_SECS));
}

static void
send_verdict(struct consumer *c, struct held *x)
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
    link_request(&c->link, slice_of(text.data, text.size));
    bytes_fini(&text);
    holding_move(&c->holding, x, HELD_SENT);
}

static void
feed_cb(struct link *l)
{
    struct consumer *c = consumer_of(l);
    if (is_copy(c) || c->is_catching_up || c->has_logged_out)
        return;
    if (c->capacity != wanted_capacity(c))
        send_capacity(c);
    while (c->holding.count[HELD_JUDGED] > 0)
        send_verdict(c, holding_first(&c->holding, HELD_JUDGED));
    if (c->is_finishing && !has_work(c))
        send_logout(c);
}

static bool
take_answer(struct consumer *c, const struct fields *answer)
{
    struct holdfast_error error;
    const struct slice *context = fields_find(answer, "context", JSON_STRING);
    if (context != NULL) {
        c->is_catching_up = false;
        if (slice_equal(*context, slice_from_text("logout")))
            c->link.is_over = true;
        return true;
    }
    int code = link_read_refusal(answer, &error);
    if (c->holding.count[HELD_SENT] == 0 || link_may_pass(code))
        return false;
    holding_take_answer(&c->holding, code);
    c->busy_ms = now_monotonic_ms();
    /* No such message: an earlier verdict has counted, or it was taken away. */
    if (code != 0 && code != FAILURE_NO_MESSAGE && code != FAILURE_NACK) {
        c->error = error;
        take_no_more(c);
    }
    return true;
}

static bool
take_message(struct consumer *c, const struct fields *frame)
{
    c->has_received = true;
    if (is_copy(c) && c->is_finishing)
        return true;
    holding_add(&c->holding, frame);
    size_t waiting = c->holding.count[HELD_WAITING];
    /* A copy queue knows no capacity: it is slowed by not being read. */
    c->link.is_full = is_copy(c) && waiting >= c->options.capacity;
    return is_copy(c) || waiting <= 2 * LIMIT_CAPACITY;
}

static bool
take_cb(struct link *l, const struct fields *frame)
{
    struct consumer *c = consumer_of(l);
    char id[HOLDFAST_ID_SIZE];
    bool is_good = true;
    bool is_notice = fields_find(frame, "deleted", JSON_TRUE) != NULL ||
                     fields_find(frame, "movedtodlq", JSON_TRUE) != NULL;
    if (fields_find(frame, "status", JSON_STRING) != NULL)
        is_good = take_answer(c, frame);
    else if (fields_find(frame, "body", JSON_STRING) != NULL)
        is_good = take_message(c, frame);
    else if (is_notice && fields_copy(frame, "id", id, sizeof id))
        holding_withdraw(&c->holding, id);
    if (c->takes_no_more)
        take_no_more(c);
    if (c->holding.count[HELD_WAITING] > 0)
        link_announce(l);
    return is_good;
}

/* --- On the caller's thread --- */

static void
handle(struct consumer *c, struct held *x, holdfast_handler_cb *handler, void *context)
{
    struct delivery d;
    holding_move(&c->holding, x, HELD_HANDLING);
    client_unlock(c->link.client);
    enum holdfast_verdict verdict =
        delivery_init(&d, x->json)
            ? handler(&d.message, context)
            : holdfast_reject(&d.message, "the body is no base64");
    (void)snprintf(x->reason, sizeof x->reason, "%s", d.reason);
    delivery_fini(&d);
    client_lock(c->link.client);
    /* Such as -1, which is how much C says that it failed. */
    x->verdict = (unsigned)verdict <= HOLDFAST_KEEP ? verdict : HOLDFAST_RETRY;
    if (is_copy(c))
        holding_forget(&c->holding, x);
    else
        holding_move(&c->holding, x,
                     verdict == HOLDFAST_KEEP ? HELD_KEPT : HELD_JUDGED);
    c->judged += verdict != HOLDFAST_KEEP;
    if (++c->handled == c->options.max_messages)
        take_no_more(c);
    /* Now, so that no more comes for the verdict of a handler that has stopped. */
    if (client_is_stopping(c->link.client))
        begin_finishing(c);
    c->busy_ms = now_monotonic_ms();
    c->link.is_full = false;
    link_wake(&c->link);
}

int
holdfast_consume(struct holdfast *client,
                 const struct holdfast_consume_options *options,
                 holdfast_handler_cb *handler,
                 void *context,
                 struct holdfast_error *error)
{
    static const struct link_role role = {
        .name = "subscriber",
        .tick_cb = tick_cb,
        .put_login_cb = put_login_cb,
        .take_login_cb = take_login_cb,
        .feed_cb = feed_cb,
        .take_cb = take_cb,
        .lost_cb = lost_cb,
        .give_up_cb = give_up_cb,
    };
    struct consumer c = {.link = {.client = client,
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
        c.options.retry_delay_secs > LIMIT_LATER_SECS)
        return client_fail(error, HOLDFAST_INVALID,
                           "retry_delay_secs is from 1 to %d, or HOLDFAST_ZERO",
                           LIMIT_LATER_SECS);
    holding_init(&c.holding);
    client_lock(client);
    int code = link_start(&c.link, error);
    while (code == 0 && !c.link.is_over) { /* the event loop */
        struct held *x = holding_first(&c.holding, HELD_WAITING);
        if (x != NULL)
            handle(&c, x, handler, context);
        else
            (void)link_await(&c.link, CLIENT_NEVER);
    }
    client_unlock(client);
    if (code != 0)
        return code;
    link_join(&c.link);
    holding_fini(&c.holding);
    return c.error.code != 0 ? client_fail(error, c.error.code, "%s", c.error.reason)
                             : 0;
}
