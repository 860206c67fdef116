/* The libholdfast driver for scenarios.json. It publishes or consumes, and prints each
 * event as a line of JSON. ../README.md specifies its interface.
 *
 * Usage: driver publish|consume NAME=VALUE... */
#include "base/json.h"
#include "client/holdfast.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_US 20000

static char **arguments;
static struct holdfast *_Atomic client;
static _Atomic bool is_stopped;
static _Atomic uint32_t pending;

static char *
option(const char *name)
{
    size_t size = strlen(name);
    for (char **a = arguments; *a != NULL; a++)
        if (strncmp(*a, name, size) == 0 && (*a)[size] == '=')
            return *a + size + 1;
    return NULL;
}

static uint32_t
number(const char *name)
{
    const char *text = option(name);
    return text != NULL ? (uint32_t)strtoul(text, NULL, 10) : 0;
}

static int
number_or_zero(const char *name)
{
    return option(name) != NULL && number(name) == 0 ? HOLDFAST_ZERO
                                                     : (int)number(name);
}

/* --- Events --- */

struct event {
    struct bytes text;
    struct json_writer w;
};

static void
event_begin(struct event *e, const char *name, const struct holdfast_error *error)
{
    e->text = (struct bytes){0};
    json_write_begin(&e->w, &e->text);
    json_object_begin(&e->w, NULL);
    json_put_string(&e->w, "event", name);
    if (error != NULL) {
        json_put_i64(&e->w, "code", error->code);
        json_put_string(&e->w, "reason", error->reason);
    }
}

static void
event_put(struct event *e, const char *key, const char *text)
{
    if (text != NULL)
        json_put_string(&e->w, key, text);
}

static void
event_print(struct event *e)
{
    json_object_end(&e->w);
    (void)printf("%.*s\n", (int)e->text.size, (const char *)e->text.data);
    (void)fflush(stdout);
    bytes_fini(&e->text);
}

static void
emit(const char *name, const struct holdfast_error *error)
{
    struct event e;
    event_begin(&e, name, error);
    event_print(&e);
}

static void
listener_cb(enum holdfast_event event,
            const struct holdfast_error *reason,
            void *context)
{
    static const char *const names[] = {
        [HOLDFAST_CONNECTED] = "connected",
        [HOLDFAST_DISCONNECTED] = "disconnected",
        [HOLDFAST_SESSION_LOST] = "session-lost",
    };
    (void)context;
    emit(names[event], reason);
}

/* --- Publishing --- */

static void
confirm_cb(const struct holdfast_publish_result *result,
           const struct holdfast_error *error,
           void *n)
{
    struct event e;
    event_begin(&e, error == NULL ? "published" : "failed", error);
    json_put_u64(&e.w, "n", (uintptr_t)n);
    event_put(&e, "id", result != NULL ? result->id : NULL);
    event_print(&e);
    pending--;
}

/* Decodes hexadecimal text in place and returns the new size. */
static size_t
unhex(char *text, size_t size)
{
    for (size_t i = 0; i < size / 2; i++)
        text[i] = (char)strtoul((char[]){text[2 * i], text[2 * i + 1], 0}, NULL, 16);
    return size / 2;
}

static void
publish_one(const struct holdfast_publication *m, uintptr_t n)
{
    struct holdfast_error error;
    struct event e;
    /* In scenarios.json, a publish timeout starts when libholdfast accepts the message.
     * libholdfast itself starts the timeout at the call, even if too many publishes are
     * pending. The driver therefore waits for a free slot before the call. */
    while (m->timeout_ms != 0 && pending > 0 && pending == number("max-pending"))
        (void)usleep(POLL_US);
    pending++;
    if (holdfast_publish_async(client, m, confirm_cb, (void *)n, &error) != 0) {
        confirm_cb(NULL, &error, (void *)n);
        return;
    }
    event_begin(&e, "accepted", NULL);
    json_put_u64(&e.w, "n", n);
    event_print(&e);
}

static int
publish(struct holdfast_error *error)
{
    char *value = option("attribute");
    const char *name = strsep(&value, ":");
    struct holdfast_publication m = {
        .is_binary = number("hex") != 0,
        .key = option("key"),
        .durability = number_or_zero("durability"),
        .delay_secs = number("delay"),
        .ttl_secs = number("ttl"),
        .priority = number("priority"),
        .dedupid = option("dedupid"),
        .kind = option("kind"),
        .topic = option("topic"),
        .traceparent = option("traceparent"),
        .attributes = &(struct holdfast_attribute){name, value},
        .attribute_count = name != NULL,
        .timeout_ms = 1000 * number("timeout"),
    };
    FILE *bodies = fopen(option("bodies"), "re");
    char *line = NULL;
    size_t capacity = 0;
    ssize_t size;
    if (bodies == NULL) {
        perror("bodies");
        exit(EXIT_FAILURE);
    }
    for (uintptr_t n = 0; !is_stopped && (size = getline(&line, &capacity, bodies)) > 0;
         n++) {
        size -= line[size - 1] == '\n';
        m.body = line;
        m.size = m.is_binary ? unhex(line, (size_t)size) : (size_t)size;
        publish_one(&m, n);
    }
    free(line);
    (void)fclose(bodies);
    return holdfast_flush(client, error);
}

/* --- Consuming --- */

static void
emit_message(const struct holdfast_message *m)
{
    struct event e;
    struct bytes hex = {0};
    event_begin(&e, "message", NULL);
    for (size_t i = 0; m->is_binary && i < m->size; i++)
        bytes_printf(&hex, "%02x", (unsigned char)m->body[i]);
    if (m->is_binary)
        json_put_text(&e.w, "hex", slice_of(hex.data, hex.size));
    else
        json_put_text(&e.w, "body", slice_of(m->body, m->size));
    bytes_fini(&hex);
    event_put(&e, "id", m->id);
    event_put(&e, "key", m->key);
    event_put(&e, "traceparent", m->traceparent);
    event_put(&e, "kind", m->kind);
    event_put(&e, "topic", m->topic);
    json_put_u64(&e.w, "deliveries", m->deliveries);
    json_put_u64(&e.w, "receivedAt", m->received_at_secs);
    json_put_u64(&e.w, "sequenceNumber", m->sequence_number);
    json_put_u64(&e.w, "acceptedAt", m->accepted_at_ms);
    json_object_begin(&e.w, "attributes");
    for (size_t i = 0; i < m->attribute_count; i++)
        event_put(&e, m->attributes[i].name, m->attributes[i].value);
    json_object_end(&e.w);
    event_print(&e);
}

static enum holdfast_verdict
handler_cb(struct holdfast_message *m, void *gate)
{
    struct slice body = slice_of(m->body, m->size);
    emit_message(m);
    while (slice_begins_with(body, "wait") && access(gate, F_OK) != 0)
        (void)usleep(POLL_US);
    if (slice_begins_with(body, "fail") && m->deliveries < 3)
        return holdfast_retry(m, m->body);
    return slice_begins_with(body, "reject") ? holdfast_reject(m, m->body)
                                             : HOLDFAST_ACK;
}

static int
consume(struct holdfast_error *error)
{
    const struct holdfast_consume_options options = {
        .capacity = number("capacity"),
        .retry_delay_secs = number_or_zero("retry-delay"),
    };
    return holdfast_consume(client, &options, handler_cb, option("gate"), error);
}

static void
stop_cb(int signal_number)
{
    (void)signal_number;
    is_stopped = true;
    holdfast_stop(client);
}

int
main(int argc, char **argv)
{
    if (argc < 2)
        return EXIT_FAILURE;
    arguments = argv + 2;
    const struct holdfast_options options = {
        .urls = option("urls"),
        .login = option("login"),
        .ca = option("ca"),
        .connect_timeout_ms = 1000 * number("connect-timeout"),
        .outage_timeout_ms = 1000 * number("outage-timeout"),
        .close_timeout_ms = 1000 * number("close-timeout"),
        .max_pending = number("max-pending"),
        .listener = listener_cb,
    };
    struct holdfast *connected = NULL;
    struct holdfast_error error;
    (void)signal(SIGPIPE, SIG_DFL); /* The library must never raise SIGPIPE. */
    (void)signal(SIGTERM, stop_cb);
    int code = holdfast_connect(&options, &connected, &error);
    client = connected;
    if (code == 0 && !is_stopped)
        code = strcmp(argv[1], "publish") == 0 ? publish(&error) : consume(&error);
    if (code != 0)
        emit("error", &error);
    client = NULL;
    emit("closed", holdfast_close(connected, &error) != 0 ? &error : NULL);
    return EXIT_SUCCESS;
}
