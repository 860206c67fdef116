/* Implements publishing with confirmations and retries.
 *
 * A publish waits in `unsent` and then in `sent`. Each reply belongs to the first
 * publishes in `sent`. The connection's thread sends all unsent publishes in batches
 * whenever it runs, so a single publish waits for nothing. Copy mode (broadcast without
 * storage) has no batches, and uses one JSON request for each publish.
 *
 * If the connection is lost, all of `sent` moves to the front of
 * `unsent`, which preserves the order. The producer id and the sequence numbers let the
 * server recognize a publish that it has already stored.
 *
 * The time limit of a publish restarts at every reply, so a message that only waits for its
 * turn does not time out.
 *
 * Application threads only append to `unsent`, and the connection's thread makes all
 * other changes. That thread can therefore release the lock for a callback while it
 * iterates over a list.
 *
 * A closing publisher gets no new users. It stays in the client's list until its thread has
 * ended, and the start of another publisher then frees it. */
#include "client/publisher.h"

#include "base/container/list.h"
#include "base/mem.h"
#include "base/now.h"
#include "client/connection.h"
#include "client/message.h"
#include "client/wsclient.h"
#include "rpc/error.h"

#include <string.h>
#include <sys/param.h>

#define PENDING_MAX_BYTES   (64u << 20)
#define IDLE_PUBLISHERS_MAX 256 /* With this many publishers, a new one replaces an idle one. */

struct publish {
    struct list_node node;
    /* The encoded publish: a batch entry, or a JSON request in copy mode. */
    struct bytes request;
    uint64_t seq; /* The sequence number, or 0 if the message is not durable. */
    bool was_sent;
    bool was_resent;
    bool *is_uncertain; /* If not NULL, says whether the server may have stored the message. */
    /* In the list `sent`: true if this publish is the last one of its batch or JSON
     * request. */
    bool ends_request;
    uint64_t submitted_ms;
    uint32_t timeout_ms; /* It may be HOLDFAST_NO_TIMEOUT. */
    /* NULL if the publish timed out in `sent` and only waits for its reply. */
    holdfast_confirm_cb *confirm_cb;
    void *context;
    struct holdfast_span span;
};

/* A caller that waits for the outcomes of its requests. */
struct waiter {
    struct holdfast *client;
    size_t pending; /* The number of outcomes that are not known yet. */
    /* The error of the failed request that has the lowest index. */
    struct holdfast_error error;
    size_t error_index;
    _Atomic bool has_timed_out; /* The caller reads it without the lock. */
};

/* One request of a waiter. */
struct awaited {
    struct waiter *waiter;
    size_t index;
    struct holdfast_outcome *outcome; /* NULL if the caller does not need it. */
    bool *is_uncertain;               /* Likewise. */
};

struct publisher {
    struct list_node node; /* In client->publishers. */
    struct connection connection;
    struct list unsent;
    struct list sent;
    size_t count; /* The publishes in both lists. */
    size_t sent_count;
    size_t size_bytes;
    size_t unreported;                  /* The publishes whose callbacks have not returned yet. */
    uint64_t deadline_ms;               /* A lower bound on the deadlines of all publishes. */
    struct awaited *login;              /* The request of publisher_log_in(), or NULL. */
    char producer_id[HOLDFAST_ID_SIZE]; /* Empty before the first login. */
    uint64_t last_seq;
    /* The highest sequence number that has received its final reply. The client never
     * resends a publish with this number or a lower one. */
    uint64_t replied_seq;
    uint64_t replied_ms; /* The time of the last reply. */
    size_t users;        /* The calls that use the publisher while the lock is released. */
    uint64_t busy_ms;    /* The last time at which the publisher was not idle. */
    /* True if a connection was lost with publishes in flight. The server can still store them
     * until the next login with the same producer id. */
    bool needs_fencing;
    uint64_t fence_at_ms; /* Before this time, needs_fencing alone causes no login. */
    bool is_closing;
};

static struct publisher *
publisher_of(struct connection *l)
{
    return CONTAINER_OF(l, struct publisher, connection);
}

static struct publish *
publish_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct publish, node);
}

static void
publish_free(struct publish *x)
{
    bytes_fini(&x->request);
    mem_free(x);
}

static uint64_t
deadline_of(const struct publisher *p, const struct publish *x)
{
    if (x->timeout_ms == HOLDFAST_NO_TIMEOUT)
        return CLIENT_NEVER;
    return MAX(x->submitted_ms, p->replied_ms) + x->timeout_ms;
}

/* Fills error for a publish whose time limit has passed. Requires the lock. */
static int
fail_overdue(const struct publisher *p, const struct publish *x, struct holdfast_error *error)
{
    const struct connection *l = &p->connection;
    return client_fail(
        error, HOLDFAST_TIMEOUT, "the publish timed out after %g s, and the message %s: %s",
        (double)x->timeout_ms / 1000, x->was_sent ? "may have been stored" : "was not sent",
        l->is_logged_in || l->reason.code == 0 ? "no reply" : l->reason.reason);
}

/* Stores the outcome of a request. Requires the lock. */
static void
set_outcome(const struct awaited *a,
            const struct holdfast_publish_result *result,
            const struct holdfast_error *error)
{
    struct waiter *w = a->waiter;
    w->pending--;
    if (error != NULL && error->code == HOLDFAST_TIMEOUT)
        w->has_timed_out = true;
    if (a->outcome != NULL)
        *a->outcome = error != NULL ? (struct holdfast_outcome){.error = *error}
                                    : (struct holdfast_outcome){.result = *result};
    if (error != NULL && (w->error.code == 0 || a->index < w->error_index)) {
        w->error = *error;
        w->error_index = a->index;
    }
}

/* Ends the span of a publish. Call it without the lock. */
static void
end_span(const struct holdfast *client,
         struct publish *x,
         const struct holdfast_publish_result *result,
         const struct holdfast_error *error)
{
    const struct holdfast_options *o = &client->options;
    x->span.message_id = result != NULL && result->id[0] != '\0' ? result->id : NULL;
    if (o->end_span != NULL)
        o->end_span(&x->span, error != NULL ? error->reason : NULL, o->context);
}

/* --- On the connection's thread --- */

static void
report(struct publisher *p,
       struct publish *x,
       const struct holdfast_publish_result *result,
       const struct holdfast_error *error)
{
    if (x->confirm_cb == NULL)
        return;
    client_unlock(p->connection.client);
    end_span(p->connection.client, x, result, error);
    x->confirm_cb(result, error, x->context);
    client_lock(p->connection.client);
    x->confirm_cb = NULL;
    x->is_uncertain = NULL;
    x->timeout_ms = HOLDFAST_NO_TIMEOUT;
    p->unreported--;
    connection_announce(&p->connection);
}

static void
report_unconfirmed(struct publisher *p, struct publish *x, int code, const char *reason)
{
    struct holdfast_error error;
    (void)client_fail(&error, code, "%s%s", reason,
                      x->was_sent ? "; the message may have been stored" : "");
    report(p, x, NULL, &error);
}

static void
report_uncertain(struct publisher *p, struct publish *x)
{
    report_unconfirmed(p, x, HOLDFAST_UNCERTAIN, "the server can no longer check a retry");
}

static void
forget(struct publisher *p, struct publish *x)
{
    list_remove(&x->node);
    p->count--;
    p->size_bytes -= x->request.size;
    publish_free(x);
    connection_announce(&p->connection);
}

static void
report_login(struct publisher *p, const struct holdfast_error *error)
{
    if (p->login == NULL)
        return;
    set_outcome(p->login, NULL, error);
    p->login = NULL;
    connection_announce(&p->connection);
}

static void
expire(struct publisher *p, struct list *list, uint64_t now_ms)
{
    LIST_FOREACH_SAFE (node, list) {
        struct publish *x = publish_of(node);
        struct holdfast_error error;
        if (now_ms < deadline_of(p, x)) {
            p->deadline_ms = MIN(p->deadline_ms, deadline_of(p, x));
            continue;
        }
        (void)fail_overdue(p, x, &error);
        report(p, x, NULL, &error);
        if (list == &p->unsent)
            forget(p, x);
    }
}

/* A publish that has timed out in flight keeps the publisher busy. It could otherwise be stored
 * after the publishes of the next publisher, which has another producer id. */
static bool
is_idle(const struct publisher *p)
{
    return p->users == 0 && p->count == 0 && !p->needs_fencing;
}

static uint64_t
idle_timeout_ms(const struct connection *l)
{
    return (uint64_t)CLIENT_IDLE_HEARTBEATS * l->client->options.heartbeat_ms;
}

static uint64_t
tick_cb(struct connection *l, uint64_t now_ms)
{
    struct publisher *p = publisher_of(l);
    if (now_ms >= p->deadline_ms) {
        p->deadline_ms = CLIENT_NEVER;
        expire(p, &p->sent, now_ms);
        expire(p, &p->unsent, now_ms);
    }
    if (l->is_logged_in) {
        report_login(p, NULL);
        p->needs_fencing = false;
    }
    l->is_needed = p->unreported > 0 || p->login != NULL ||
                   (p->needs_fencing && !p->is_closing && now_ms >= p->fence_at_ms);
    if (!is_idle(p))
        p->busy_ms = now_ms;
    uint64_t close_at_ms = p->busy_ms + idle_timeout_ms(l);
    p->is_closing |= now_ms >= close_at_ms;
    if (p->is_closing && !l->is_needed)
        l->is_over = true;
    return MIN(p->deadline_ms, close_at_ms);
}

static void
put_login_cb(struct connection *l, struct json_writer *w)
{
    if (l->client->options.is_copy)
        return;
    json_put_string(w, "producerid", publisher_of(l)->producer_id);
    json_put_bool(w, "confirmstarted", true);
}

/* Stores the producer id of a login reply. If the id is new, the server cannot recognize
 * a retry, so the durable publishes that were already sent fail. */
static void
handle_login_cb(struct connection *l, const struct fields *reply)
{
    struct publisher *p = publisher_of(l);
    char id[sizeof p->producer_id] = "";
    if (!fields_copy(reply, "producerid", id, sizeof id) || strcmp(id, p->producer_id) == 0)
        return;
    memcpy(p->producer_id, id, sizeof id);
    LIST_FOREACH_SAFE (node, &p->unsent) {
        struct publish *x = publish_of(node);
        if (!x->was_sent || x->seq == 0)
            continue;
        report_uncertain(p, x);
        forget(p, x);
    }
}

/* Returns the next publish to send, or NULL if there is none or too many are in flight. */
static struct publish *
next_unsent(struct publisher *p)
{
    if (list_is_empty(&p->unsent) || p->sent_count == LIMIT_PRODUCER_WINDOW)
        return NULL;
    return publish_of(list_first(&p->unsent));
}

static void
mark_sent(struct publisher *p, struct publish *x)
{
    x->was_resent = x->was_sent;
    x->was_sent = true;
    if (x->is_uncertain != NULL)
        *x->is_uncertain = true;
    x->ends_request = true;
    p->sent_count++;
    list_remove(&x->node);
    list_push_back(&p->sent, &x->node);
}

/* Sends a batch that starts with x, which is the first unsent publish. */
static void
send_batch(struct publisher *p, struct publish *x)
{
    struct bytes batch = {0};
    client_batch_begin(&batch, CLIENT_BATCH_PUBLISHES);
    bytes_put_u64(&batch, p->replied_seq);
    for (size_t count = 1; x != NULL; count++) {
        mark_sent(p, x);
        bytes_put(&batch, x->request.data, x->request.size);
        client_batch_set_count(&batch, count);
        struct publish *next = next_unsent(p);
        /* A publish that is larger than a normal batch needs a batch of its own. */
        x->ends_request = next == NULL || count == CLIENT_BATCH_MAX_ENTRIES ||
                          batch.size >= CLIENT_BATCH_BYTES ||
                          next->request.size > CLIENT_BATCH_BYTES;
        x = x->ends_request ? NULL : next;
    }
    connection_request_batch(&p->connection, &batch);
    bytes_fini(&batch);
}

/* Sends about CLIENT_BATCH_BYTES of unsent publishes. The limit lets the connection's
 * thread read the server's replies between calls. */
static void
feed_cb(struct connection *l)
{
    struct publisher *p = publisher_of(l);
    struct publish *x = next_unsent(p);
    if (l->client->options.is_copy) {
        for (size_t fed = 0; x != NULL && fed < CLIENT_BATCH_BYTES; x = next_unsent(p)) {
            mark_sent(p, x);
            connection_request(l, slice_of(x->request.data, x->request.size));
            fed += x->request.size;
        }
    } else if (x != NULL) {
        send_batch(p, x);
    }
    if (next_unsent(p) != NULL)
        connection_wake(l);
}

/* Reports the outcome of the oldest publish in `sent`, which has failed if error->code
 * is not 0. Returns true if that publish was the last one of its request. A rejected
 * publish is never retried, because later publishes have already overtaken it.
 * is_own_result is false if the reply applies to the whole request. */
static bool
finish_oldest(struct publisher *p,
              const struct holdfast_publish_result *result,
              const struct holdfast_error *error,
              bool is_own_result)
{
    /* `sent` is not empty here, because connection.c rejects a reply if no request is
     * pending. */
    struct publish *x = publish_of(list_first(&p->sent));
    bool ends_request = x->ends_request;
    /* A rejection covers an earlier attempt only if the server has checked the sequence number. */
    if (x->is_uncertain != NULL && error->code != FAILURE_OUTCOME_FORGOTTEN)
        *x->is_uncertain = x->was_resent && !(is_own_result && x->seq != 0);
    if (error->code == FAILURE_OUTCOME_FORGOTTEN)
        report_uncertain(p, x);
    else if (error->code != 0)
        report(p, x, NULL, error);
    else
        report(p, x, result, NULL);
    p->replied_seq = MAX(p->replied_seq, x->seq);
    p->sent_count--;
    forget(p, x);
    return ends_request;
}

/* Handles a JSON reply, which is a reply in copy mode or the failure of a whole batch. */
static bool
handle_frame_cb(struct connection *l, const struct fields *frame)
{
    struct holdfast_error error = {.code = 0};
    if (fields_find(frame, "status", JSON_STRING) == NULL)
        return true; /* Ignore unknown frames from newer servers. */
    const struct holdfast_publish_result result = {
        .subscribers = (uint32_t)fields_number(frame, "subscribers")};
    if (connection_read_refusal(frame, &error) == 0 && !l->client->options.is_copy)
        return false;
    publisher_of(l)->replied_ms = now_monotonic_ms();
    while (!finish_oldest(publisher_of(l), &result, &error, false))
        ; /* Bounded by the entries of a batch. */
    return true;
}

static bool
handle_batch_cb(struct connection *l, struct client_batch *batch)
{
    struct holdfast_publish_result result = {.subscribers = 0};
    struct holdfast_error error;
    if (batch->kind != CLIENT_BATCH_CONFIRMS)
        return false;
    publisher_of(l)->replied_ms = now_monotonic_ms();
    for (size_t left = batch->count; left > 0; left--) {
        if (!client_batch_read_confirm(&batch->entries, &result, &error))
            return false;
        if (finish_oldest(publisher_of(l), &result, &error, true))
            return left == 1;
    }
    return false; /* The reply has fewer entries than the request. */
}

static void
refuse_from_size(struct publisher *p, struct list *list, size_t size_bytes)
{
    struct holdfast_error error;
    (void)client_fail(&error, HOLDFAST_TOO_LARGE, "%s", wsclient_close_text(WSCLIENT_TOO_LONG));
    LIST_FOREACH_SAFE (node, list) {
        if (publish_of(node)->request.size < size_bytes)
            continue;
        report(p, publish_of(node), NULL, &error);
        forget(p, publish_of(node));
    }
}

/* Fails the oversized publishes after the server has closed the connection because a
 * frame was too large. The server enforces the size limit of copy mode (broadcast
 * without storage) in this way. It does not identify the frame, but the largest publish
 * in `sent` must have exceeded the limit. All pending publishes of at least that size
 * therefore fail. */
static void
refuse_longest(struct publisher *p)
{
    size_t longest = 0;
    LIST_FOREACH (node, &p->sent)
        longest = MAX(longest, publish_of(node)->request.size);
    refuse_from_size(p, &p->sent, longest);
    refuse_from_size(p, &p->unsent, longest);
}

static void
requeue_sent(struct publisher *p)
{
    struct list_node *first_unsent = p->unsent.head.next;
    p->sent_count = 0;
    LIST_FOREACH_SAFE (node, &p->sent) {
        if (publish_of(node)->confirm_cb == NULL) {
            forget(p, publish_of(node));
            continue;
        }
        list_remove(node);
        list_insert_before(first_unsent, node);
    }
}

static void
lost_cb(struct connection *l, uint16_t close_code)
{
    struct publisher *p = publisher_of(l);
    p->needs_fencing |= p->sent_count > 0 && !l->client->options.is_copy;
    if (close_code == WSCLIENT_TOO_LONG && !list_is_empty(&p->sent))
        refuse_longest(p);
    requeue_sent(p);
}

/* Fails all pending publishes. A later publish makes the connection try again. */
static void
fail_cb(struct connection *l, const struct holdfast_error *reason)
{
    struct publisher *p = publisher_of(l);
    p->needs_fencing &= reason->code == HOLDFAST_TIMEOUT;
    p->fence_at_ms = now_monotonic_ms() + idle_timeout_ms(l);
    requeue_sent(p);
    if (reason->code == HOLDFAST_CLOSED && p->count > 0)
        l->client->has_left_undone = true;
    report_login(p, reason);
    for (size_t left = p->count; left > 0; left--) {
        struct publish *x = publish_of(list_first(&p->unsent));
        report_unconfirmed(p, x, reason->code, reason->reason);
        forget(p, x);
    }
}

/* --- On the application's threads --- */

static struct publisher *
publisher_of_node(struct list_node *node)
{
    return CONTAINER_OF(node, struct publisher, node);
}

static bool
is_same_queue(const char *a, const char *b)
{
    return a != NULL && b != NULL ? strcmp(a, b) == 0 : a == b;
}

/* Joins the thread, as connection_join() does, and frees the publisher. */
static void
publisher_free(struct publisher *p)
{
    connection_join(&p->connection);
    /* These publishes timed out and received no reply. */
    LIST_FOREACH_SAFE (node, &p->sent)
        publish_free(publish_of(node));
    mem_free(p);
}

void
publisher_close_idle(struct holdfast *client, size_t max)
{
    size_t open_count = 0;
    LIST_FOREACH (node, &client->publishers)
        open_count += !publisher_of_node(node)->is_closing;
    LIST_FOREACH_SAFE (node, &client->publishers) {
        struct publisher *p = publisher_of_node(node);
        if (p->is_closing && p->connection.has_ended) {
            list_remove(node);
            publisher_free(p);
        } else if (!p->is_closing && is_idle(p) && open_count > max) {
            open_count--;
            p->is_closing = true;
            connection_wake(&p->connection);
        }
    }
}

/* Finds the publisher for a queue, or starts one. Requires the lock. */
static int
find_or_start(struct holdfast *client,
              const char *queue,
              struct publisher **ret_publisher,
              struct holdfast_error *error)
{
    static const struct connection_role role = {
        .name = "publisher",
        .tick_cb = tick_cb,
        .put_login_cb = put_login_cb,
        .handle_login_cb = handle_login_cb,
        .feed_cb = feed_cb,
        .handle_frame_cb = handle_frame_cb,
        .handle_batch_cb = handle_batch_cb,
        .lost_cb = lost_cb,
        .fail_cb = fail_cb,
    };
    LIST_FOREACH (node, &client->publishers) {
        *ret_publisher = publisher_of_node(node);
        if (!(*ret_publisher)->is_closing &&
            is_same_queue((*ret_publisher)->connection.queue, queue))
            return 0;
    }
    *ret_publisher = NULL;
    publisher_close_idle(client, IDLE_PUBLISHERS_MAX - 1);
    struct publisher *p = mem_calloc(1, sizeof *p);
    p->connection = (struct connection){.client = client, .role = &role};
    list_init(&p->unsent);
    list_init(&p->sent);
    int code = connection_start(&p->connection, queue, error);
    if (code != 0) {
        mem_free(p);
        return code;
    }
    list_push_back(&client->publishers, &p->node);
    *ret_publisher = p;
    return 0;
}

/* Returns a publisher that stays open until put_publisher(). */
static int
get_publisher(struct holdfast *client,
              const char *queue,
              struct publisher **ret_publisher,
              struct holdfast_error *error)
{
    client_lock(client);
    int code = find_or_start(client, queue, ret_publisher, error);
    if (code == 0)
        (*ret_publisher)->users++;
    client_unlock(client);
    return code;
}

static void
put_publisher(struct publisher *p)
{
    struct holdfast *client = p->connection.client;
    client_lock(client);
    p->users--;
    client_unlock(client);
}

/* Returns true if the caller runs on the connection thread of any publisher. Such a
 * thread processes confirmations, so it could deadlock if it waited for a publish.
 * Requires the lock. */
static bool
is_in_callback(struct holdfast *client)
{
    LIST_FOREACH (node, &client->publishers)
        if (pthread_equal(publisher_of_node(node)->connection.thread, pthread_self()) != 0)
            return true;
    return false;
}

static int
check_may_wait(struct holdfast *client, struct holdfast_error *error)
{
    client_lock(client);
    bool is_refused = is_in_callback(client);
    client_unlock(client);
    return is_refused ? client_fail(error, HOLDFAST_INVALID, "a callback cannot wait for a publish")
                      : 0;
}

static bool
has_capacity(const struct publisher *p)
{
    return p->count < p->connection.client->options.max_pending &&
           p->size_bytes < PENDING_MAX_BYTES;
}

static int
append(struct publisher *p, struct publish *x, bool is_durable, struct holdfast_error *error)
{
    while (!has_capacity(p) && !p->connection.is_over && !is_in_callback(p->connection.client)) {
        (void)connection_await(&p->connection, deadline_of(p, x));
        if (now_monotonic_ms() >= deadline_of(p, x))
            return fail_overdue(p, x, error);
    }
    if (p->connection.is_over)
        return client_fail(error, HOLDFAST_CLOSED, "the client was closed");
    if (is_durable) {
        x->seq = ++p->last_seq;
        message_set_sequence(&x->request, x->seq);
    }
    list_push_back(&p->unsent, &x->node);
    p->count++;
    p->unreported++;
    p->size_bytes += x->request.size;
    p->deadline_ms = MIN(p->deadline_ms, deadline_of(p, x));
    connection_wake(&p->connection);
    return 0;
}

/* Begins the span of a publish, and encodes the message with the span's context. */
static int
encode(const struct publisher *p,
       const struct holdfast_publication *message,
       struct publish *x,
       struct holdfast_error *error)
{
    const struct holdfast_options *o = &p->connection.client->options;
    struct holdfast_publication m = *message;
    x->span = (struct holdfast_span){.operation = HOLDFAST_SEND,
                                     .queue = p->connection.queue,
                                     .body_size = message_body(&m).size,
                                     .traceparent = m.traceparent,
                                     .tracestate = m.tracestate};
    if (o->begin_span != NULL)
        o->begin_span(&x->span, o->context);
    m.traceparent = x->span.traceparent;
    m.tracestate = x->span.tracestate;
    /* Remove the span's pointers to the caller's strings, which may be freed before the
     * span ends. */
    if (x->span.traceparent == message->traceparent)
        x->span.traceparent = NULL;
    if (x->span.tracestate == message->tracestate)
        x->span.tracestate = NULL;
    return o->is_copy ? message_make_request(&m, &x->request, error)
                      : message_make_entry(&m, &x->request, error);
}

/* Implements holdfast_publish_async() for a known publisher. timeout_ms applies if the message
 * has none. error must not be NULL. */
static int
submit(struct publisher *p,
       const struct holdfast_publication *message,
       uint32_t timeout_ms,
       holdfast_confirm_cb *confirm,
       void *context,
       bool *is_uncertain,
       struct holdfast_error *error)
{
    struct holdfast *client = p->connection.client;
    struct publish *x = mem_calloc(1, sizeof *x);
    x->confirm_cb = confirm;
    x->context = context;
    x->is_uncertain = is_uncertain;
    x->timeout_ms = message->timeout_ms != 0 ? message->timeout_ms : timeout_ms;
    x->submitted_ms = now_monotonic_ms();
    bool is_durable = !client->options.is_copy && message->durability != HOLDFAST_ZERO;
    int code = encode(p, message, x, error);
    client_lock(client);
    if (code == 0)
        code = append(p, x, is_durable, error);
    client_unlock(client);
    if (code != 0) {
        end_span(client, x, NULL, error);
        publish_free(x);
    }
    return code;
}

int
holdfast_publish_async(struct holdfast *client,
                       const char *queue,
                       const struct holdfast_publication *message,
                       holdfast_confirm_cb *confirm,
                       void *context,
                       struct holdfast_error *error)
{
    struct holdfast_error ignored;
    struct publisher *p = NULL;
    if (confirm == NULL)
        return client_fail(error, HOLDFAST_INVALID, "confirm must not be NULL");
    int code = get_publisher(client, queue, &p, error);
    if (code != 0)
        return code;
    code = submit(p, message, HOLDFAST_NO_TIMEOUT, confirm, context, NULL,
                  error != NULL ? error : &ignored);
    put_publisher(p);
    return code;
}

static void
outcome_cb(const struct holdfast_publish_result *result,
           const struct holdfast_error *error,
           void *context)
{
    const struct awaited *a = context;
    struct holdfast *client = a->waiter->client;
    client_lock(client);
    set_outcome(a, result, error);
    client_unlock(client);
}

/* Submits one message of a waiter, unless an earlier one has timed out. An outage would
 * otherwise last for one timeout for every max_pending messages. */
static int
submit_awaited(struct publisher *p,
               const struct holdfast_publication *message,
               struct awaited *a,
               struct holdfast_error *error)
{
    struct holdfast *client = a->waiter->client;
    if (a->waiter->has_timed_out)
        return client_fail(error, HOLDFAST_TIMEOUT,
                           "the message was not sent, because an earlier one timed out");
    return submit(p, message, client->options.publish_timeout_ms, outcome_cb, a, a->is_uncertain,
                  error);
}

/* Waits for all outcomes, and returns the first error. p may be NULL if w->pending is
 * 0. */
static int
await_outcomes(struct publisher *p, const struct waiter *w, struct holdfast_error *error)
{
    client_lock(w->client);
    while (w->pending > 0)
        (void)connection_await(&p->connection, CLIENT_NEVER);
    client_unlock(w->client);
    return w->error.code != 0 ? client_fail(error, w->error.code, "%s", w->error.reason) : 0;
}

int
publisher_send_many(struct holdfast *client,
                    const char *queue,
                    const struct holdfast_publication *messages,
                    size_t count,
                    struct holdfast_outcome *ret_outcomes,
                    bool *ret_is_uncertain,
                    struct holdfast_error *error)
{
    struct waiter w = {.client = client, .pending = count};
    struct awaited *requests = mem_calloc(count, sizeof *requests);
    struct publisher *p = NULL;
    struct holdfast_error failure;
    bool is_usable =
        check_may_wait(client, &failure) == 0 && get_publisher(client, queue, &p, &failure) == 0;
    for (size_t i = 0; i < count; i++) {
        requests[i] = (struct awaited){&w, i, ret_outcomes != NULL ? &ret_outcomes[i] : NULL,
                                       ret_is_uncertain != NULL ? &ret_is_uncertain[i] : NULL};
        if (ret_is_uncertain != NULL)
            ret_is_uncertain[i] = false;
        if (!is_usable || submit_awaited(p, &messages[i], &requests[i], &failure) != 0)
            outcome_cb(NULL, &failure, &requests[i]);
    }
    int code = await_outcomes(p, &w, error);
    if (is_usable)
        put_publisher(p);
    mem_free(requests);
    return code;
}

int
holdfast_publish_many(struct holdfast *client,
                      const char *queue,
                      const struct holdfast_publication *messages,
                      size_t count,
                      struct holdfast_outcome *ret_outcomes,
                      struct holdfast_error *error)
{
    return publisher_send_many(client, queue, messages, count, ret_outcomes, NULL, error);
}

int
holdfast_publish(struct holdfast *client,
                 const char *queue,
                 const struct holdfast_publication *message,
                 struct holdfast_publish_result *ret_result,
                 struct holdfast_error *error)
{
    struct holdfast_outcome outcome;
    int code = holdfast_publish_many(client, queue, message, 1, &outcome, error);
    if (code == 0 && ret_result != NULL)
        *ret_result = outcome.result;
    return code;
}

/* Returns a publisher that has pending publishes, or NULL. Requires the lock. */
static struct publisher *
find_busy(struct holdfast *client)
{
    LIST_FOREACH (node, &client->publishers)
        if (publisher_of_node(node)->unreported > 0)
            return publisher_of_node(node);
    return NULL;
}

int
holdfast_flush(struct holdfast *client, struct holdfast_error *error)
{
    struct publisher *p;
    int code = check_may_wait(client, error);
    client_lock(client);
    while (code == 0 && (p = find_busy(client)) != NULL) {
        p->users++;
        (void)connection_await(&p->connection, CLIENT_NEVER);
        p->users--;
    }
    client_unlock(client);
    return code;
}

int
publisher_log_in(struct holdfast *client, const char *queue, struct holdfast_error *error)
{
    struct waiter w = {.client = client, .pending = 1};
    struct awaited login = {.waiter = &w};
    struct publisher *p = NULL;
    client_lock(client);
    int code = find_or_start(client, queue, &p, error);
    if (code == 0) {
        p->users++;
        p->login = &login;
    }
    client_unlock(client);
    return code == 0 ? await_outcomes(p, &w, error) : code;
}

void
publisher_close_all(struct holdfast *client)
{
    /* Start the close timeout now. All consumers have ended, so publishes do not need
     * to wait for the rest of the handlers' grace period. */
    uint64_t deadline_ms = now_monotonic_ms() + client->options.close_timeout_ms;
    client_lock(client);
    if (deadline_ms < client->close_by_ms)
        client->close_by_ms = deadline_ms;
    LIST_FOREACH (node, &client->publishers)
        connection_wake(&publisher_of_node(node)->connection);
    client_unlock(client);
    /* A callback can publish to any queue, so all publishers must be idle before the
     * first one ends. The client's close_by_ms limits this wait. */
    (void)holdfast_flush(client, NULL);
    for (;;) { /* Bounded by the number of publishers. */
        client_lock(client);
        struct list_node *first = list_pop_front(&client->publishers);
        struct publisher *p = first != NULL ? publisher_of_node(first) : NULL;
        if (p != NULL) {
            p->is_closing = true;
            connection_wake(&p->connection);
        }
        client_unlock(client);
        if (p == NULL)
            return;
        publisher_free(p);
    }
}
