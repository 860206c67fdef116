/* The libholdfast driver for scenarios.json. It publishes, consumes or declares, and
 * prints each event as a line of JSON. ../README.md specifies its interface.
 *
 * Usage: driver publish|consume|declare|call NAME=VALUE... */
#include "base/json/json.h"
#include "client/holdfast.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_US      20000
#define QUEUES_MAX   300
#define MESSAGES_MAX 1000 /* The limit for many=1 and manual=1. */

static char **arguments;
static struct holdfast *_Atomic client;
static _Atomic bool is_stopped;
static _Atomic bool stops_client; /* False if SIGTERM stops only the consumers. */
static _Atomic uint32_t pending;
static const char *queues[QUEUES_MAX];
static size_t queue_count;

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
    return option(name) != NULL && number(name) == 0 ? HOLDFAST_ZERO : (int)number(name);
}

static uint32_t
publish_timeout_ms(void)
{
    const char *text = option("publish-timeout");
    bool is_none = text != NULL && strcmp(text, "none") == 0;
    return is_none ? HOLDFAST_NO_TIMEOUT : 1000 * number("publish-timeout");
}

static bool
is_gate_open(void)
{
    return access(option("gate"), F_OK) == 0;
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
            const char *queue,
            const struct holdfast_error *reason,
            void *context)
{
    static const char *const names[] = {
        [HOLDFAST_CONNECTED] = "connected",
        [HOLDFAST_DISCONNECTED] = "disconnected",
        [HOLDFAST_SESSION_LOST] = "session-lost",
    };
    (void)context;
    (void)queue;
    emit(names[event], reason);
}

static void
log_cb(enum holdfast_level level, const char *text, void *context)
{
    static const char *const levels[] = {
        [HOLDFAST_INFO] = "info", [HOLDFAST_WARNING] = "warning", [HOLDFAST_ERROR] = "error"};
    struct event e;
    (void)context;
    event_begin(&e, "log", NULL);
    event_put(&e, "level", levels[level]);
    event_put(&e, "text", text);
    event_print(&e);
}

/* --- Declaring --- */

static int
declare(struct holdfast_error *error)
{
    const char *what = option("what") != NULL ? option("what") : "queue";
    char *settings = option("settings");
    const struct holdfast_subscription s = {
        .topic = option("topic"), .policy = option("policy"), .settings = settings};
    int code;
    if (settings != NULL)
        settings[strcspn(settings, ":")] = '=';
    if (strcmp(what, "queue") == 0)
        code = holdfast_declare_queue(client, queues[0], settings, error);
    else if (strcmp(what, "topic") == 0)
        code = holdfast_declare_topic(client, queues[0], settings, error);
    else if (strcmp(what, "promotion") == 0)
        code = holdfast_promote(client, queues[0], option("id"), error);
    else if (strcmp(what, "binding") == 0)
        code = holdfast_bind(client, queues[0], &s, error);
    else
        code = holdfast_declare_subscription(client, queues[0], &s, error);
    if (code == 0)
        emit("declared", NULL);
    return code;
}

/* --- Jobs and schedules --- */

static uint64_t
deliver_at_ms(void)
{
    const char *text = option("deliverat");
    return text != NULL ? strtoull(text, NULL, 10) : 0;
}

static int
get_job(const char *name, struct event *e, struct holdfast_error *error)
{
    static const char *const states[] = {"waiting", "delayed", "retrying", "in_flight", "finished"};
    struct holdfast_job job;
    int code = holdfast_get_job(client, queues[0], name, &job, error);
    if (code != 0)
        return code;
    event_put(e, "id", job.id);
    event_put(e, "state", states[job.state]);
    json_put_u64(&e->w, "readyAt", job.ready_at_ms);
    event_put(e, "outcome", job.outcome);
    event_put(e, "consumer", job.consumer);
    event_put(e, "lastError", job.last_error);
    json_put_u64(&e->w, "attempts", job.attempts);
    json_put_bool(&e->w, "hasFinished", job.finished_at_ms != 0);
    return 0;
}

static int
call_schedule(const char *verb, const char *name, struct event *e, struct holdfast_error *error)
{
    static const char *const states[] = {"active", "paused", "failing"};
    const struct holdfast_attribute task = {"task", option("task")};
    const struct holdfast_schedule schedule = {
        .cron = option("cron"),
        .time_zone = option("time-zone"),
        .every_secs = number("every"),
        .skips_overlap = number("skip-overlap") != 0,
        .text = option("body"),
        .key = option("key"),
        .kind = option("kind"),
        .subject = option("topic"),
        .attributes = &task,
        .attribute_count = task.value != NULL,
    };
    struct holdfast_schedule_status s;
    char target[300];
    (void)snprintf(target, sizeof target, "%s%s", option("what") != NULL ? "topics/" : "",
                   queues[0]);
    if (strcmp(verb, "pause") == 0)
        return holdfast_pause_schedule(client, target, name, error);
    if (strcmp(verb, "resume") == 0)
        return holdfast_resume_schedule(client, target, name, error);
    if (strcmp(verb, "delete") == 0)
        return holdfast_delete_schedule(client, target, name, error);
    int code = strcmp(verb, "declare") == 0
                   ? holdfast_declare_schedule(client, target, name, &schedule, &s, error)
                   : holdfast_get_schedule(client, target, name, &s, error);
    if (code != 0)
        return code;
    event_put(e, "state", states[s.state]);
    event_put(e, "failure", s.failure);
    event_put(e, "lastId", s.last_id);
    json_put_u64(&e->w, "nextAt", s.next_at_ms);
    json_put_u64(&e->w, "lastAt", s.last_at_ms);
    json_put_u64(&e->w, "published", s.published);
    json_put_bool(&e->w, "created", s.is_created);
    json_put_bool(&e->w, "changed", s.is_changed);
    return 0;
}

static int
call_one(const char *verb, const char *name, struct event *e, struct holdfast_error *error)
{
    if (strcmp(verb, "wait") == 0) {
        while (!is_gate_open())
            (void)usleep(POLL_US);
        return 0;
    }
    if (strcmp(verb, "publish") == 0) {
        const struct holdfast_publication m = {.text = name,
                                               .timeout_ms = 1000 * number("timeout")};
        return holdfast_publish(client, queues[0], &m, NULL, error);
    }
    if (strcmp(verb, "job") == 0)
        return get_job(name, e, error);
    if (strcmp(verb, "cancel") == 0)
        return holdfast_cancel_job(client, queues[0], name, error);
    if (strcmp(verb, "stop") == 0)
        return holdfast_cancel_job_in_flight(client, queues[0], name, error);
    if (strcmp(verb, "at") == 0)
        return holdfast_reschedule_job(client, queues[0], name, deliver_at_ms(), error);
    if (strcmp(verb, "after") == 0)
        return holdfast_reschedule_job_after(client, queues[0], name, number("delay"), error);
    return call_schedule(verb, name, e, error);
}

static int
call(struct holdfast_error *error)
{
    for (char *calls = option("calls"); calls != NULL;) {
        char *name = strsep(&calls, ",");
        const char *verb = strsep(&name, ":");
        struct event e;
        event_begin(&e, "result", NULL);
        int code = call_one(verb, name, &e, error);
        json_put_i64(&e.w, "code", code);
        event_put(&e, "reason", code != 0 ? error->reason : NULL);
        event_print(&e);
    }
    return 0;
}

/* --- Publishing --- */

static void
confirm_cb(const struct holdfast_publish_result *result,
           const struct holdfast_error *error,
           void *n)
{
    static const char *const jobs[] = {NULL, "created", "kept", "replaced", "in_flight"};
    struct event e;
    event_begin(&e, error == NULL ? "published" : "failed", error);
    json_put_u64(&e.w, "n", (uintptr_t)n);
    event_put(&e, "id", result != NULL ? result->id : NULL);
    json_put_bool(&e.w, "duplicate", result != NULL && result->is_duplicate);
    event_put(&e, "job", result != NULL ? jobs[result->job] : NULL);
    json_put_bool(&e.w, "started", result != NULL && result->had_started);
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
    if (holdfast_publish_async(client, queues[n % queue_count], m, confirm_cb, (void *)n, &error) !=
        0) {
        confirm_cb(NULL, &error, (void *)n);
        return;
    }
    event_begin(&e, "accepted", NULL);
    json_put_u64(&e.w, "n", n);
    event_print(&e);
}

/* Publishes the messages with one call, and frees their bodies. */
static void
publish_many(const struct holdfast_publication *messages, size_t count)
{
    static struct holdfast_outcome outcomes[MESSAGES_MAX];
    (void)holdfast_publish_many(client, queues[0], messages, count, outcomes, NULL);
    for (uintptr_t n = 0; n < count; n++) {
        bool is_ok = outcomes[n].error.code == 0;
        confirm_cb(is_ok ? &outcomes[n].result : NULL, is_ok ? NULL : &outcomes[n].error,
                   (void *)n);
        free((char *)messages[n].text);
    }
}

static int
publish(struct holdfast_error *error)
{
    static struct holdfast_publication many[MESSAGES_MAX];
    size_t many_count = 0;
    char *value = option("attribute");
    const char *name = strsep(&value, ":");
    struct holdfast_publication m = {
        .is_binary = number("hex") != 0,
        .key = option("key"),
        .durability = number_or_zero("durability"),
        .delay_secs = number_or_zero("delay"),
        .ttl_secs = number("ttl"),
        .priority = number("priority"),
        .dedupid = option("dedupid"),
        .deliver_at_ms = deliver_at_ms(),
        .job_id = option("jobid"),
        .replaces_job = number("replace") != 0,
        .kind = option("kind"),
        .subject = option("topic"),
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
    for (uintptr_t n = 0; !is_stopped && (size = getline(&line, &capacity, bodies)) > 0; n++) {
        size -= line[size - 1] == '\n';
        line[size] = '\0';
        if (number("many") != 0 && many_count < MESSAGES_MAX) {
            many[many_count] = m;
            many[many_count++].text = strdup(line);
            continue;
        }
        if (number("json") != 0) {
            m.json = line;
        } else {
            m.body = line;
            m.size = m.is_binary ? unhex(line, (size_t)size) : (size_t)size;
        }
        publish_one(&m, n);
        if (number("serial") != 0)
            (void)holdfast_flush(client, NULL);
    }
    while (number("serial") != 0 && !is_stopped)
        (void)usleep(POLL_US);
    if (many_count > 0)
        publish_many(many, many_count);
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
    if (m->is_json)
        json_put_raw(&e.w, "json", slice_of(m->body, m->size));
    event_put(&e, "queue", m->queue);
    event_put(&e, "id", m->id);
    event_put(&e, "key", m->key);
    event_put(&e, "traceparent", m->traceparent);
    event_put(&e, "kind", m->kind);
    event_put(&e, "topic", m->subject);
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

/* Adds the outputs that the options request, and prints the message. */
static void
receive(struct holdfast_message *m)
{
    char topic[300];
    struct holdfast_publication output = {
        .body = m->body, .size = m->size, .key = m->id, .deliver_at_ms = deliver_at_ms()};
    if (option("forward") != NULL &&
        holdfast_publish_on_ack(m, option("forward"), &output, NULL) != 0)
        abort();
    if (option("announce") != NULL) {
        (void)snprintf(topic, sizeof topic, "topics/%s", option("announce"));
        output.key = NULL;
        if (holdfast_publish_on_ack(m, topic, &output, NULL) != 0)
            abort();
    }
    emit_message(m);
}

static bool
begins_with(const struct holdfast_message *m, const char *word)
{
    return slice_begins_with(slice_of(m->body, m->size), word);
}

/* Applies the words "snooze", "hold", "later" and "reject". Returns HOLDFAST_ACK for other messages. */
static enum holdfast_verdict
choose_verdict(struct holdfast_message *m)
{
    if (begins_with(m, "snooze") && !is_gate_open())
        return holdfast_snooze(m, 3600, "busy");
    if (begins_with(m, "hold") && !is_gate_open())
        return holdfast_snooze_queue(m, 5, "busy");
    if (begins_with(m, "later") && m->deliveries == 1)
        return holdfast_retry_after(m, 2, NULL);
    return begins_with(m, "reject") ? holdfast_reject(m, m->body) : HOLDFAST_ACK;
}

static bool
should_fail(const struct holdfast_message *m)
{
    return begins_with(m, "fail") && m->deliveries < 3;
}

static enum holdfast_verdict
fail(struct holdfast_message *m)
{
    char reason[256];
    (void)snprintf(reason, sizeof reason, "DriverError: %.200s", m->body);
    return holdfast_retry(m, reason);
}

static enum holdfast_verdict
handler_cb(struct holdfast_message *m, void *context)
{
    (void)context;
    receive(m);
    while (begins_with(m, "wait") && !is_gate_open())
        (void)usleep(POLL_US);
    if (begins_with(m, "block") && m->deliveries == 1 &&
        holdfast_sleep(m, UINT32_MAX) != HOLDFAST_NOT_CANCELLED)
        emit("cancelled", NULL);
    return should_fail(m) ? fail(m) : choose_verdict(m);
}

static enum holdfast_verdict
batch_cb(struct holdfast_message *const *messages, size_t count, void *context)
{
    enum holdfast_verdict verdict = HOLDFAST_ACK;
    struct event e;
    (void)context;
    event_begin(&e, "batch", NULL);
    json_put_u64(&e.w, "size", count);
    event_print(&e);
    for (size_t i = 0; i < count; i++) {
        receive(messages[i]);
        enum holdfast_verdict own = choose_verdict(messages[i]);
        if (own != HOLDFAST_ACK)
            (void)holdfast_settle(messages[i], own);
        else if (should_fail(messages[i]))
            verdict = fail(messages[i]);
    }
    while (begins_with(messages[0], "wait") && !is_gate_open())
        (void)usleep(POLL_US);
    return verdict;
}

/* The messages that keep_cb() has passed to the main thread. */
static pthread_mutex_t kept_lock = PTHREAD_MUTEX_INITIALIZER;
static struct holdfast_message *kept[MESSAGES_MAX];
static size_t kept_count;

static enum holdfast_verdict
keep_cb(struct holdfast_message *m, void *context)
{
    (void)context;
    receive(m);
    (void)pthread_mutex_lock(&kept_lock);
    if (kept_count == MESSAGES_MAX)
        abort();
    kept[kept_count++] = m;
    (void)pthread_mutex_unlock(&kept_lock);
    return HOLDFAST_KEEP;
}

/* Settles the kept messages whenever the gate is open. Returns when none is left after SIGTERM. */
static void
settle_until_stopped(void)
{
    for (bool is_last = false; !is_last; (void)usleep(POLL_US)) {
        (void)pthread_mutex_lock(&kept_lock);
        is_last = is_stopped && kept_count == 0;
        for (; kept_count > 0 && is_gate_open(); kept_count--)
            (void)holdfast_settle(kept[kept_count - 1], choose_verdict(kept[kept_count - 1]));
        (void)pthread_mutex_unlock(&kept_lock);
    }
}

static int
consume(struct holdfast_error *error)
{
    bool is_batch = number("batch") != 0;
    bool is_manual = number("manual") != 0;
    const struct holdfast_consume_options options = {
        .handler = is_batch    ? NULL
                   : is_manual ? keep_cb
                               : handler_cb,
        .batch_handler = is_batch ? batch_cb : NULL,
        .concurrency = number("concurrency"),
        .prefetch = number("prefetch"),
        .timeout_ms = 1000 * number("timeout"),
        .batch_size = number("batch"),
        .batch_wait_ms = 1000 * number("batch-wait"),
    };
    struct holdfast_consumer *consumers[QUEUES_MAX];
    size_t count = 0;
    int code = 0;
    while (code == 0 && count < queue_count) {
        code = holdfast_consumer_start(client, queues[count], &options, &consumers[count], error);
        count += code == 0;
    }
    if (code == 0 && (is_manual || number("cancel") != 0))
        settle_until_stopped();
    for (size_t i = 0; i < count && (code != 0 || is_stopped); i++)
        holdfast_consumer_stop(consumers[i]);
    for (size_t i = 0; i < count; i++) {
        int own = holdfast_consumer_wait(consumers[i], code == 0 ? error : NULL);
        code = code != 0 ? code : own;
    }
    return code;
}

static void
stop_cb(int signal_number)
{
    (void)signal_number;
    is_stopped = true;
    if (stops_client)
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
        .access_key = option("access-key"),
        .ca = option("ca"),
        .connect_timeout_ms = 1000 * number("connect-timeout"),
        .publish_timeout_ms = publish_timeout_ms(),
        .outage_timeout_ms = 1000 * number("outage-timeout"),
        .grace_ms = 1000 * number("grace"),
        .close_timeout_ms = 1000 * number("close-timeout"),
        .heartbeat_ms = 1000 * number("heartbeat"),
        .max_pending = number("max-pending"),
        .log = number("default-log") != 0 ? NULL : log_cb,
        .listener = listener_cb,
    };
    struct holdfast *connected = NULL;
    struct holdfast_error error;
    for (char *names = option("queue"); names != NULL && queue_count < QUEUES_MAX;)
        queues[queue_count++] = strsep(&names, ",");
    stops_client = number("cancel") == 0;
    (void)signal(SIGPIPE, SIG_DFL); /* The library must never raise SIGPIPE. */
    (void)signal(SIGTERM, stop_cb);
    int code =
        (number("lazy") != 0 ? holdfast_create : holdfast_connect)(&options, &connected, &error);
    client = connected;
    if (code == 0 && !is_stopped)
        code = strcmp(argv[1], "publish") == 0   ? publish(&error)
               : strcmp(argv[1], "consume") == 0 ? consume(&error)
               : strcmp(argv[1], "call") == 0    ? call(&error)
                                                 : declare(&error);
    if (code != 0)
        emit("error", &error);
    client = NULL;
    emit("closed", holdfast_close(connected, &error) != 0 ? &error : NULL);
    return EXIT_SUCCESS;
}
