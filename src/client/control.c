/* Implements the login check of holdfast_connect(), the declarations and holdfast_promote().
 *
 * A call takes an idle control connection or opens one, and sends one request. After the reply,
 * the connection waits in client->controls for the next call, and ends if its socket closes. All
 * commands are idempotent, so one is repeated after a lost connection or a temporary error. */
#include "client/control.h"

#include "base/mem.h"
#include "base/now.h"
#include "base/text/text.h"
#include "client/connection.h"

#include <string.h>

#define SPACES         " \t\n"
#define NUMBER_DIGITS  18    /* A longer value might not fit in 64 bits. */
#define SETTING_BYTES  64    /* The size limit of a setting's name, with its NUL. */
#define REQUEST_BYTES  16384 /* The server closes a control connection at a longer message. */
/* This exceeds the longest backoff of a login that waits for the quota max-connections. */
#define QUOTA_PAUSE_MS 5000

/* One call. It lives on the stack of the application's thread. */
struct control {
    struct slice request; /* Empty if the login is the only request. */
    bool is_sent;
    /* The settings in which an existing object differs from the declaration, as a JSON
     * object. Empty if the reply reports none. */
    struct bytes differences;
    struct bytes *result; /* Receives the result of the request, unless it is NULL. */
    struct holdfast_error error;
};

struct control_connection {
    struct connection connection;
    struct list_node in_idle;
    struct control *call; /* NULL while the connection is idle. */
    uint64_t deadline_ms; /* The end of the call's timeout, or else of the idle timeout. */
};

static struct control_connection *
control_of(struct connection *l)
{
    return CONTAINER_OF(l, struct control_connection, connection);
}

static void
fail_cb(struct connection *l, const struct holdfast_error *reason)
{
    if (control_of(l)->call != NULL)
        control_of(l)->call->error = *reason;
    l->is_over = true;
}

/* Ends the connection if its deadline passes while the socket is open. While there is no
 * socket, connection.c enforces the timeout instead, because its error can state why
 * connecting has failed. */
static uint64_t
tick_cb(struct connection *l, uint64_t now_ms)
{
    const struct control_connection *k = control_of(l);
    if (l->is_logged_in && k->call != NULL && k->call->request.size == 0)
        l->is_over = true;
    if (l->is_over || l->ws == NULL)
        return CLIENT_NEVER;
    if (now_ms >= k->deadline_ms) {
        struct holdfast_error reason;
        (void)client_fail(&reason, HOLDFAST_TIMEOUT, "no reply for %g s",
                          (double)l->client->options.connect_timeout_ms / 1000);
        fail_cb(l, &reason);
    }
    return k->deadline_ms;
}

static void
feed_cb(struct connection *l)
{
    struct control *c = control_of(l)->call;
    if (c == NULL || c->is_sent)
        return;
    connection_request(l, c->request);
    c->is_sent = true;
}

static bool
handle_frame_cb(struct connection *l, const struct fields *frame)
{
    struct control_connection *k = control_of(l);
    struct control *c = k->call;
    struct holdfast_error error;
    struct fields result;
    if (fields_find(frame, "status", JSON_STRING) == NULL)
        return true;
    int code = connection_read_refusal(frame, &error);
    if (connection_is_retryable(code))
        return false;
    if (code != 0)
        c->error = error;
    const struct slice *raw = fields_find(frame, "result", JSON_OBJECT);
    if (raw != NULL && c->result != NULL)
        bytes_put_slice(c->result, *raw);
    if (raw != NULL && fields_parse(&result, *raw))
        raw = fields_find(&result, "differences", JSON_OBJECT);
    if (raw != NULL && fields_parse(&result, *raw) && result.count > 0)
        bytes_put_slice(&c->differences, *raw);
    k->call = NULL;
    k->deadline_ms =
        now_monotonic_ms() + (uint64_t)CLIENT_IDLE_HEARTBEATS * l->client->options.heartbeat_ms;
    l->is_needed = false;
    connection_announce(l);
    return true;
}

static void
lost_cb(struct connection *l, uint16_t close_code)
{
    (void)close_code;
    control_of(l)->call->is_sent = false;
    l->fail_at_ms = control_of(l)->deadline_ms;
}

/* Ends and frees a connection. Releases the lock meanwhile. */
static void
free_connection(struct control_connection *k)
{
    struct holdfast *client = k->connection.client;
    k->connection.is_over = true;
    connection_wake(&k->connection);
    client_unlock(client);
    connection_join(&k->connection);
    mem_free(k);
    client_lock(client);
}

/* Returns the most recently used connection that is still open, or NULL. */
static struct control_connection *
take_idle(struct holdfast *client)
{
    struct list_node *node;
    while ((node = list_pop_front(&client->controls)) != NULL) {
        struct control_connection *k = CONTAINER_OF(node, struct control_connection, in_idle);
        if (!k->connection.is_over)
            return k;
        free_connection(k);
    }
    return NULL;
}

void
control_close_idle(struct holdfast *client)
{
    client->keeps_controls_from_ms = now_monotonic_ms() + QUOTA_PAUSE_MS;
    LIST_FOREACH (node, &client->controls) {
        struct control_connection *k = CONTAINER_OF(node, struct control_connection, in_idle);
        k->connection.is_over = true;
        connection_wake(&k->connection);
    }
}

void
control_close_all(struct holdfast *client)
{
    struct control_connection *k;
    client_lock(client);
    while ((k = take_idle(client)) != NULL)
        free_connection(k);
    client_unlock(client);
}

/* Sends c->request on an idle or new control connection and waits for the reply. Returns 0 or an
 * error code. The caller frees c->differences. */
static int
execute(struct holdfast *client, struct control *c)
{
    static const struct connection_role role = {
        .tick_cb = tick_cb,
        .feed_cb = feed_cb,
        .handle_frame_cb = handle_frame_cb,
        .lost_cb = lost_cb,
        .fail_cb = fail_cb,
    };
    if (c->request.size > REQUEST_BYTES)
        return client_fail(&c->error, HOLDFAST_TOO_LARGE,
                           "the request has %zu bytes, but the limit is %d", c->request.size,
                           REQUEST_BYTES);
    client_lock(client);
    struct control_connection *k = take_idle(client);
    if (k == NULL) {
        k = mem_calloc(1, sizeof *k);
        k->connection = (struct connection){.client = client, .role = &role};
        if (connection_start(&k->connection, NULL, &c->error) != 0) {
            client_unlock(client);
            mem_free(k);
            return c->error.code;
        }
    }
    k->call = c;
    k->deadline_ms = now_monotonic_ms() + client->options.connect_timeout_ms;
    k->connection.is_needed = true;
    connection_wake(&k->connection);
    while (k->call != NULL && !k->connection.has_ended)
        (void)connection_await(&k->connection, CLIENT_NEVER);
    if (k->connection.is_over || now_monotonic_ms() < client->keeps_controls_from_ms)
        free_connection(k);
    else
        list_push_front(&client->controls, &k->in_idle);
    client_unlock(client);
    return c->error.code;
}

int
control_check_login(struct holdfast *client, struct holdfast_error *error)
{
    struct control c = {.is_sent = false};
    int code = execute(client, &c);
    if (code == HOLDFAST_WRONG_LOGIN)
        return client_fail(error, code,
                           "the cluster rejected the access key %s: the key is "
                           "unknown or has expired, or its secret is wrong",
                           client->login.username);
    return code != 0 ? client_fail(error, code, "%s", c.error.reason) : 0;
}

int
control_run_command(struct holdfast *client,
                    struct slice request,
                    struct bytes *result,
                    struct holdfast_error *error)
{
    struct control c = {.request = request, .result = result};
    int code = execute(client, &c);
    bytes_fini(&c.differences);
    return code != 0 ? client_fail(error, code, "%s", c.error.reason) : 0;
}

/* Writes a setting as a JSON member. text has `size` bytes and the form "NAME=VALUE". A
 * value that consists of digits becomes a number. Returns false if the text has another
 * form. */
static bool
put_setting(struct json_writer *w, const char *text, size_t size)
{
    char name[SETTING_BYTES] = "";
    size_t name_size = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-");
    if (name_size == 0 || name_size >= sizeof name || text[name_size] != '=')
        return false;
    memcpy(name, text, name_size);
    const char *digits = text + name_size + 1;
    struct slice value = slice_of(digits, size - name_size - 1);
    if (!utf8_is_valid(value))
        return false;
    if (value.size > 0 && value.size <= NUMBER_DIGITS &&
        strspn(digits, "0123456789") == value.size && (digits[0] != '0' || value.size == 1))
        json_put_raw(w, name, value);
    else
        json_put_text(w, name, value);
    return true;
}

static int
put_settings(struct json_writer *w, const char *settings, struct holdfast_error *error)
{
    const char *at = settings;
    json_object_begin(w, "settings");
    /* Bounded by the length of the settings. */
    for (at += strspn(at, SPACES); *at != '\0'; at += strspn(at, SPACES)) {
        size_t size = strcspn(at, SPACES);
        if (!put_setting(w, at, size))
            return client_fail(error, HOLDFAST_INVALID,
                               "the setting '%.*s' must have the form NAME=VALUE", (int)size, at);
        at += size;
    }
    json_object_end(w);
    return 0;
}

static int
make_declaration(const char *noun,
                 const char *verb,
                 const char *name,
                 const struct holdfast_subscription *s,
                 struct bytes *out,
                 struct holdfast_error *error)
{
    const struct holdfast_attribute members[] = {
        {"name", name},        {"topic", s->topic},   {"kinds", s->kinds},
        {"prefix", s->prefix}, {"policy", s->policy}, {"policy-scope", s->policy_scope},
        {"form", s->form}};
    struct json_writer w;
    struct bytes cmd = {0};
    bytes_printf(&cmd, "%s %s", noun, verb);
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_text(&w, "cmd", slice_of(cmd.data, cmd.size));
    bytes_fini(&cmd);
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        if (members[i].value == NULL)
            continue;
        if (!utf8_is_valid(slice_from_text(members[i].value)))
            return client_fail(error, HOLDFAST_INVALID, "%s must be UTF-8 text", members[i].name);
        json_put_string(&w, members[i].name, members[i].value);
    }
    int code = s->settings != NULL ? put_settings(&w, s->settings, error) : 0;
    json_object_end(&w);
    return code;
}

/* Declares a queue, a topic or a subscription by sending the admin command that `noun`
 * and `verb` form, such as "queue declare". For a queue or a topic, the caller sets
 * only s->settings. */
static int
declare(struct holdfast *client,
        const char *noun,
        const char *verb,
        const char *name,
        const struct holdfast_subscription *s,
        struct holdfast_error *error)
{
    struct bytes request = {0};
    struct control c = {.is_sent = false};
    int code = client_check_queue(name != NULL ? name : "", error);
    if (code == 0)
        code = CLIENT_CHECK_RESERVED(holdfast_subscription, s, error);
    if (code == 0)
        code = make_declaration(noun, verb, name, s, &request, error);
    c.request = slice_of(request.data, request.size);
    if (code == 0 && execute(client, &c) != 0)
        code = client_fail(error, c.error.code, "cannot %s the %s %s: %s", verb, noun, name,
                           c.error.reason);
    if (code == 0) {
        client_lock(client);
        client_note_declared(client, name);
        client_unlock(client);
    }
    if (c.differences.size > 0)
        client_log(client, HOLDFAST_WARNING,
                   "the %s %s already exists and was not changed. These settings differ "
                   "from the declaration: %.*s",
                   noun, name, (int)c.differences.size, (const char *)c.differences.data);
    bytes_fini(&c.differences);
    bytes_fini(&request);
    return code;
}

int
holdfast_declare_queue(struct holdfast *client,
                       const char *name,
                       const char *settings,
                       struct holdfast_error *error)
{
    const struct holdfast_subscription s = {.settings = settings};
    return declare(client, "queue", "declare", name, &s, error);
}

int
holdfast_declare_topic(struct holdfast *client,
                       const char *name,
                       const char *settings,
                       struct holdfast_error *error)
{
    const struct holdfast_subscription s = {.settings = settings};
    return declare(client, "topic", "declare", name, &s, error);
}

int
holdfast_declare_subscription(struct holdfast *client,
                              const char *name,
                              const struct holdfast_subscription *subscription,
                              struct holdfast_error *error)
{
    if (subscription == NULL || subscription->topic == NULL)
        return client_fail(error, HOLDFAST_INVALID, "a subscription requires a topic");
    return declare(client, "subscription", "declare", name, subscription, error);
}

int
holdfast_bind(struct holdfast *client,
              const char *queue,
              const struct holdfast_subscription *subscription,
              struct holdfast_error *error)
{
    if (subscription == NULL || subscription->topic == NULL)
        return client_fail(error, HOLDFAST_INVALID, "a subscription requires a topic");
    if (subscription->settings != NULL)
        return client_fail(error, HOLDFAST_INVALID,
                           "holdfast_bind() accepts no settings: pass them to "
                           "holdfast_declare_queue()");
    return declare(client, "subscription", "bind", queue, subscription, error);
}

int
holdfast_promote(struct holdfast *client,
                 const char *queue,
                 const char *id,
                 struct holdfast_error *error)
{
    struct bytes request = {0};
    struct json_writer w;
    int code = client_check_queue(queue != NULL ? queue : "", error);
    if (code != 0)
        return code;
    if (id == NULL || !utf8_is_valid(slice_from_text(id)))
        return client_fail(error, HOLDFAST_INVALID, "the message id must be UTF-8 text");
    json_write_begin(&w, &request);
    json_object_begin(&w, NULL);
    json_put_string(&w, "cmd", "msg promote");
    json_put_string(&w, "queue", queue);
    json_put_string(&w, "id", id);
    json_object_end(&w);
    struct control c = {.request = slice_of(request.data, request.size)};
    if (execute(client, &c) != 0)
        code = client_fail(error, c.error.code, "cannot promote the message %s: %s", id,
                           c.error.reason);
    bytes_fini(&c.differences);
    bytes_fini(&request);
    return code;
}
