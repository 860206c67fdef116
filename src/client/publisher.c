/* Implements publishing with confirmations and retries.
 *
 * A publish waits in `unsent` and then in `sent`. Each reply belongs to the first
 * publish in `sent`. If the connection is lost, all of `sent` moves to the front of
 * `unsent`, which preserves the order. The producer id and the sequence numbers let the
 * server recognize a publish that it has already stored.
 *
 * Application threads only append to `unsent`, and the connection's thread makes all
 * other changes. That thread can therefore release the lock for a callback while it
 * iterates over a list. */
#include "client/publisher.h"

#include "base/list.h"
#include "base/mem.h"
#include "base/now.h"
#include "client/connection.h"
#include "client/message.h"
#include "client/wsclient.h"
#include "rpc/error.h"

#include <string.h>
#include <sys/param.h>

#define PENDING_MAX_BYTES (64u << 20)
/* One feed_cb() call stops sending publishes after this many bytes. */
#define FEED_BYTES        (64u << 10)
#define FITS_BYTES        1024 /* The lowest value of max-ws-msg-len. */

struct publish {
    struct list_node node;
    struct bytes request;
    uint64_t seq; /* The sequence number, or 0 if the message is not durable. */
    bool was_sent;
    uint64_t deadline_ms;
    /* NULL if the publish timed out in `sent` and only waits for its reply. */
    holdfast_confirm_cb *confirm_cb;
    void *context;
};

/* The result for a caller that blocks. */
struct outcome {
    struct holdfast *client;
    bool is_known;
    int code;
    struct holdfast_publish_result *result;
    struct holdfast_error *error;
};

struct publisher {
    struct connection connection;
    struct list unsent;
    struct list sent;
    size_t count; /* The publishes in both lists. */
    size_t sent_count;
    size_t size_bytes;
    size_t unreported;     /* The publishes whose callbacks have not returned yet. */
    uint64_t deadline_ms;  /* A lower bound on the deadlines of all publishes. */
    struct outcome *login; /* The caller that waits in publisher_log_in(), or NULL. */
    size_t fits_bytes; /* The largest request size that the queue is known to accept. */
    char producer_id[HOLDFAST_ID_SIZE]; /* Empty before the first login. */
    uint64_t last_seq;
    /* The highest sequence number that has received its final reply. The client never
     * resends a publish with this number or a lower one. */
    uint64_t replied_seq;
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

static void
set_outcome(struct outcome *o, const struct holdfast_error *error)
{
    o->is_known = true;
    if (error != NULL)
        o->code = client_fail(o->error, error->code, "%s", error->reason);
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
    x->confirm_cb(result, error, x->context);
    client_lock(p->connection.client);
    x->confirm_cb = NULL;
    x->deadline_ms = CLIENT_NEVER;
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
    report_unconfirmed(p, x, HOLDFAST_UNCERTAIN,
                       "the server can no longer check a retry");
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
    set_outcome(p->login, error);
    p->login = NULL;
    connection_announce(&p->connection);
}

static void
expire(struct publisher *p, struct list *list, uint64_t now_ms)
{
    LIST_FOREACH_SAFE (node, list) {
        struct publish *x = publish_of(node);
        if (now_ms < x->deadline_ms) {
            p->deadline_ms = MIN(p->deadline_ms, x->deadline_ms);
            continue;
        }
        report_unconfirmed(p, x, HOLDFAST_TIMEOUT, "not confirmed in time");
        if (list == &p->unsent)
            forget(p, x);
    }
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
    if (l->is_logged_in)
        report_login(p, NULL);
    l->is_needed = p->unreported > 0 || p->login != NULL;
    if (p->is_closing && !l->is_needed)
        l->is_over = true;
    return p->deadline_ms;
}

static void
put_login_cb(struct connection *l, struct json_writer *w)
{
    if (!l->client->options.is_copy)
        json_put_string(w, "producerid", publisher_of(l)->producer_id);
}

/* Stores the producer id of a login reply. If the id is new, the server cannot recognize
 * a retry, so the durable publishes that were already sent fail. */
static void
handle_login_cb(struct connection *l, const struct fields *reply)
{
    struct publisher *p = publisher_of(l);
    char id[sizeof p->producer_id] = "";
    if (!fields_copy(reply, "producerid", id, sizeof id) ||
        strcmp(id, p->producer_id) == 0)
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

/* Returns true if the last publish that was sent has no reply yet and is larger than
 * any that the queue has accepted. Nothing is sent after such a publish. If the server
 * then closes the connection, that size is known to be too large. A series of oversized
 * messages therefore does not need one reconnection each. */
static bool
is_trying_size(const struct publisher *p)
{
    return !list_is_empty(&p->sent) &&
           publish_of(p->sent.head.prev)->request.size > p->fits_bytes;
}

static void
feed_cb(struct connection *l)
{
    struct publisher *p = publisher_of(l);
    for (size_t fed_bytes = 0; !list_is_empty(&p->unsent) && !is_trying_size(p);) {
        struct publish *x = publish_of(list_first(&p->unsent));
        if (p->sent_count == LIMIT_PRODUCER_WINDOW)
            return;
        if (fed_bytes >= FEED_BYTES) {
            connection_wake(l);
            return;
        }
        x->was_sent = true;
        p->sent_count++;
        list_remove(&x->node);
        list_push_back(&p->sent, &x->node);
        connection_request(l, slice_of(x->request.data, x->request.size));
        fed_bytes += x->request.size;
    }
}

/* Handles a reply. A rejected publish is never retried, because later publishes have
 * already overtaken it. */
static bool
take_cb(struct connection *l, const struct fields *frame)
{
    struct publisher *p = publisher_of(l);
    struct holdfast_error error;
    if (fields_find(frame, "status", JSON_STRING) == NULL)
        return true; /* Ignore unknown frames from newer servers. */
    /* `sent` is not empty here, because connection.c rejects a reply if no request is
     * pending. */
    struct publish *x = publish_of(list_first(&p->sent));
    struct holdfast_publish_result result = {
        .subscribers = (uint32_t)fields_number(frame, "subscribers")};
    int code = connection_read_refusal(frame, &error);
    if (code == FAILURE_OUTCOME_FORGOTTEN)
        report_uncertain(p, x);
    else if (code != 0)
        report(p, x, NULL, &error);
    else if (l->client->options.is_copy ||
             fields_copy(frame, "id", result.id, sizeof result.id))
        report(p, x, &result, NULL);
    else
        return false;
    p->fits_bytes = MAX(p->fits_bytes, x->request.size);
    p->replied_seq = MAX(p->replied_seq, x->seq);
    p->sent_count--;
    forget(p, x);
    return true;
}

static void
refuse_from_size(struct publisher *p, struct list *list, size_t size_bytes)
{
    struct holdfast_error error;
    (void)message_fail_too_large(&error);
    LIST_FOREACH_SAFE (node, list) {
        if (publish_of(node)->request.size < size_bytes)
            continue;
        report(p, publish_of(node), NULL, &error);
        forget(p, publish_of(node));
    }
}

/* Handles a close for an oversized message. Fails all pending publishes that are at
 * least as large as the largest unconfirmed publish that was sent. The server does not
 * identify the oversized publish or reply to the earlier ones, but the largest must
 * have exceeded the queue's size limit. */
static void
refuse_longest(struct publisher *p)
{
    size_t longest = FITS_BYTES + 1;
    LIST_FOREACH (node, &p->sent)
        longest = MAX(longest, publish_of(node)->request.size);
    refuse_from_size(p, &p->sent, longest);
    refuse_from_size(p, &p->unsent, longest);
    /* The queue accepted this size before, so its size limit has been lowered. */
    if (p->fits_bytes >= longest)
        p->fits_bytes = FITS_BYTES;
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
    if (close_code == WSCLIENT_TOO_LONG && !list_is_empty(&publisher_of(l)->sent))
        refuse_longest(publisher_of(l));
    requeue_sent(publisher_of(l));
}

/* Fails all pending publishes. A later publish makes the connection try again. */
static void
fail_cb(struct connection *l, const struct holdfast_error *reason)
{
    struct publisher *p = publisher_of(l);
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

static int
start(struct holdfast *client, struct holdfast_error *error)
{
    static const struct connection_role role = {
        .name = "publisher",
        .tick_cb = tick_cb,
        .put_login_cb = put_login_cb,
        .handle_login_cb = handle_login_cb,
        .feed_cb = feed_cb,
        .handle_frame_cb = take_cb,
        .lost_cb = lost_cb,
        .fail_cb = fail_cb,
    };
    if (client->publisher != NULL)
        return 0;
    struct publisher *p = mem_calloc(1, sizeof *p);
    p->connection = (struct connection){
        .client = client, .role = &role, .login = &client->publisher_login};
    p->fits_bytes = FITS_BYTES;
    list_init(&p->unsent);
    list_init(&p->sent);
    int code = connection_start(&p->connection, error);
    if (code == 0)
        client->publisher = p;
    else
        mem_free(p);
    return code;
}

/* Returns true on the connection's thread, which would deadlock if it waited for a
 * publish. */
static bool
is_in_callback(const struct publisher *p)
{
    return p != NULL && pthread_equal(p->connection.thread, pthread_self()) != 0;
}

static int
check_may_wait(struct holdfast *client, struct holdfast_error *error)
{
    client_lock(client);
    bool is_refused = is_in_callback(client->publisher);
    client_unlock(client);
    return is_refused ? client_fail(error, HOLDFAST_INVALID,
                                    "a callback cannot wait for a publish")
                      : 0;
}

static bool
has_capacity(const struct publisher *p)
{
    return p->count < p->connection.client->options.max_pending &&
           p->size_bytes < PENDING_MAX_BYTES;
}

static int
append(struct publisher *p,
       struct publish *x,
       bool is_durable,
       struct holdfast_error *error)
{
    while (!has_capacity(p) && !p->connection.is_over && !is_in_callback(p))
        if (!connection_await(&p->connection, x->deadline_ms))
            return client_fail(error, HOLDFAST_TIMEOUT,
                               "not sent in time: too many publishes are pending");
    if (p->connection.is_over)
        return client_fail(error, HOLDFAST_CLOSED, "the client was closed");
    if (is_durable) {
        x->seq = ++p->last_seq;
        message_add_sequence(&x->request, x->seq, p->replied_seq);
    }
    list_push_back(&p->unsent, &x->node);
    p->count++;
    p->unreported++;
    p->size_bytes += x->request.size;
    p->deadline_ms = MIN(p->deadline_ms, x->deadline_ms);
    connection_wake(&p->connection);
    return 0;
}

int
holdfast_publish_async(struct holdfast *client,
                       const struct holdfast_publication *message,
                       holdfast_confirm_cb *confirm,
                       void *context,
                       struct holdfast_error *error)
{
    if (confirm == NULL)
        return client_fail(error, HOLDFAST_INVALID, "confirm must not be NULL");
    struct publish *x = mem_calloc(1, sizeof *x);
    x->confirm_cb = confirm;
    x->context = context;
    x->deadline_ms = message->timeout_ms != 0 ? now_monotonic_ms() + message->timeout_ms
                                              : CLIENT_NEVER;
    bool is_durable = !client->options.is_copy && message->durability != HOLDFAST_ZERO;
    int code = message_make_request(message, &x->request, error);
    client_lock(client);
    if (code == 0)
        code = start(client, error);
    if (code == 0)
        code = append(client->publisher, x, is_durable, error);
    client_unlock(client);
    if (code != 0)
        publish_free(x);
    return code;
}

static void
outcome_cb(const struct holdfast_publish_result *result,
           const struct holdfast_error *error,
           void *context)
{
    struct outcome *o = context;
    client_lock(o->client);
    if (result != NULL && o->result != NULL)
        *o->result = *result;
    set_outcome(o, error);
    client_unlock(o->client);
}

static int
await_outcome(const struct outcome *o)
{
    client_lock(o->client);
    while (!o->is_known)
        (void)connection_await(&o->client->publisher->connection, CLIENT_NEVER);
    client_unlock(o->client);
    return o->code;
}

int
holdfast_publish(struct holdfast *client,
                 const struct holdfast_publication *message,
                 struct holdfast_publish_result *ret_result,
                 struct holdfast_error *error)
{
    struct outcome o = {.client = client, .result = ret_result, .error = error};
    int code = check_may_wait(client, error);
    if (code == 0)
        code = holdfast_publish_async(client, message, outcome_cb, &o, error);
    return code == 0 ? await_outcome(&o) : code;
}

int
holdfast_flush(struct holdfast *client, struct holdfast_error *error)
{
    int code = check_may_wait(client, error);
    client_lock(client);
    while (code == 0 && client->publisher != NULL && client->publisher->unreported > 0)
        (void)connection_await(&client->publisher->connection, CLIENT_NEVER);
    client_unlock(client);
    return code;
}

int
publisher_log_in(struct holdfast *client, struct holdfast_error *error)
{
    struct outcome o = {.client = client, .error = error};
    client_lock(client);
    int code = start(client, error);
    if (code == 0)
        client->publisher->login = &o;
    client_unlock(client);
    return code == 0 ? await_outcome(&o) : code;
}

void
publisher_close(struct publisher *p)
{
    if (p == NULL)
        return;
    client_lock(p->connection.client);
    p->is_closing = true;
    connection_wake(&p->connection);
    client_unlock(p->connection.client);
    connection_join(&p->connection);
    /* These publishes timed out and received no reply. */
    LIST_FOREACH_SAFE (node, &p->sent)
        publish_free(publish_of(node));
    mem_free(p);
}
