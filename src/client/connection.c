/* Implements the reconnection rules of holdfast-protocol(7), "Silence" and "Failover".
 *
 * A successful login alone neither ends an outage nor resets the backoff. Otherwise, a
 * node that accepts logins but serves no requests would be flooded with reconnections,
 * and the outage timeout would never expire. */
#include "client/connection.h"

#include "base/now.h"
#include "base/process/fault_signals.h"
#include "client/connect.h"
#include "client/control.h"
#include "client/publisher.h"
#include "client/tls.h"
#include "client/wsclient.h"
#include "rpc/error.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#define PAUSE_FIRST_MS  100
#define PAUSE_MAX_MS    3000
/* The delay before retrying a rejected session resume. Meanwhile the server checks
 * whether the session's old connection is still alive. */
#define PAUSE_RESUME_MS 500
#define STEADY_MS       5000 /* A connection that lasts this long ends the outage. */
/* The connection is dead after this many silent heartbeat intervals, or after one if a request is
 * pending. */
#define HEARTBEATS      3
/* The timeout for trying all addresses once. If HEARTBEATS heartbeat intervals are
 * longer, they apply instead. */
#define ATTEMPT_MS      6000
#define FRAMES_PER_READ 256   /* The frames to read before writing again. */
#define OUTAGE_LOG_MS   60000 /* The interval at which a continuing outage is logged. */
#define CONTROL_PATH    "$control"

#define TICKS_PER_HEARTBEAT  5
#define PING_AT_WAITING_TICK 3
/* A node that is catching up may not know a queue yet, so several attempts must find it missing. */
#define MISSING_REPORTS_MIN  3

/* holdfast.h includes no internal headers, so it duplicates these codes. */
static_assert((int)HOLDFAST_WRONG_LOGIN == FAILURE_LOGIN &&
                  (int)HOLDFAST_QUEUE_FULL == FAILURE_QUEUE_FULL &&
                  (int)HOLDFAST_QUEUE_MEMORY_FULL == FAILURE_QUEUE_MEMORY &&
                  (int)HOLDFAST_TOO_MANY_SLOTS == FAILURE_CAPACITY &&
                  (int)HOLDFAST_NO_SUCH_QUEUE == FAILURE_NO_QUEUE &&
                  (int)HOLDFAST_TOO_LARGE == FAILURE_BODY_SIZE &&
                  (int)HOLDFAST_NOT_PERMITTED == FAILURE_DENIED &&
                  (int)HOLDFAST_QUOTA_CONNECTIONS == FAILURE_QUOTA_CONNECTIONS &&
                  (int)HOLDFAST_QUOTA_QUEUES == FAILURE_QUOTA_QUEUES &&
                  (int)HOLDFAST_MEMORY_SHARE == FAILURE_MEMORY_SHARE &&
                  (int)HOLDFAST_QUOTA_STORED_BYTES == FAILURE_QUOTA_STORED_BYTES &&
                  (int)HOLDFAST_QUOTA_PUBLISH_RATE == FAILURE_QUOTA_PUBLISH_RATE &&
                  (int)HOLDFAST_QUOTA_PUBLISH_BYTES_RATE == FAILURE_QUOTA_PUBLISH_BYTES_RATE,
              "the codes of rpc/error.h");

static bool
is_control(const struct connection *l)
{
    return l->role->name == NULL;
}

/* Returns true if the connection uses Holdfast's extensions of the base protocol, which
 * include batches. */
static bool
is_extended(const struct connection *l)
{
    return !is_control(l) && !l->client->options.is_copy;
}

/* --- Functions for the roles --- */

void
connection_wake(struct connection *l)
{
    if (!l->is_woken)
        (void)eventfd_write(l->wake_fd, 1);
    l->is_woken = true;
}

bool
connection_await(struct connection *l, uint64_t deadline_ms)
{
    return client_wait(l->client, &l->changed, deadline_ms);
}

void
connection_announce(struct connection *l)
{
    (void)pthread_cond_broadcast(&l->changed);
}

static void
send_request(struct connection *l, struct slice request, bool is_text)
{
    l->sent_at_ms = now_monotonic_ms();
    if (l->pending++ == 0)
        l->reply_by_ms = l->sent_at_ms + l->client->options.answer_timeout_ms;
    wsclient_send(l->ws, request, is_text);
}

void
connection_request(struct connection *l, struct slice request)
{
    send_request(l, request, true);
}

void
connection_request_batch(struct connection *l, const struct bytes *batch)
{
    send_request(l, slice_of(batch->data, batch->size), false);
}

void
connection_log(struct connection *l, enum holdfast_level level, const char *format, ...)
{
    char text[sizeof l->reason.reason + 128];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    client_unlock(l->client);
    client_log(l->client, level, "%s%s%s", l->queue_name, l->queue != NULL ? ": " : "", text);
    client_lock(l->client);
}

/* Logs an event. An outage is logged at its start, once a minute and at its end,
 * regardless of the number of attempts to reconnect. */
static void
log_event(struct connection *l, enum holdfast_event event, const struct holdfast_error *reason)
{
    uint64_t now = now_monotonic_ms();
    bool is_logged = l->outage_logged_ms != 0;
    if (event == HOLDFAST_SESSION_LOST) {
        connection_log(l, HOLDFAST_WARNING, "%s", reason->reason);
    } else if (event == HOLDFAST_CONNECTED && is_logged) {
        l->outage_logged_ms = 0;
        connection_log(l, HOLDFAST_INFO, "the %s is connected again", l->role->name);
    } else if (event == HOLDFAST_DISCONNECTED &&
               (!is_logged || now >= l->outage_logged_ms + OUTAGE_LOG_MS)) {
        l->outage_logged_ms = now;
        connection_log(l, HOLDFAST_WARNING, "the %s is %sdisconnected and will try again: %s",
                       is_control(l) ? "client" : l->role->name, is_logged ? "still " : "",
                       reason->reason);
    }
}

void
connection_notify(struct connection *l,
                  enum holdfast_event event,
                  const struct holdfast_error *reason)
{
    const struct holdfast_options *o = &l->client->options;
    log_event(l, event, reason);
    if (o->listener == NULL)
        return;
    client_unlock(l->client);
    o->listener(event, l->queue, reason, o->context);
    client_lock(l->client);
}

int
connection_read_refusal(const struct fields *reply, struct holdfast_error *error)
{
    int code = (int)MIN(fields_number(reply, "code"), INT_MAX);
    /* FAILURE_NOT_SYNCED counts as success, because the server did perform the
     * operation. */
    if (code == 0 || code == FAILURE_NOT_SYNCED)
        return 0;
    (void)client_fail(error, code, "the queue rejected the request");
    (void)fields_copy(reply, "reason", error->reason, sizeof error->reason);
    return code;
}

bool
connection_is_retryable(int code)
{
    return (code >= FAILURE_INTERNAL && code <= FAILURE_NOT_SAVED) || code == FAILURE_MOVING ||
           code == FAILURE_BACKLOG_SEARCH || code == FAILURE_BACKLOG_READ ||
           code == FAILURE_MAX_TASKS || code == FAILURE_QUOTA_CONNECTIONS ||
           code >= FAILURE_LATER_SERVER_FIRST;
}

/* --- Time --- */

/* Runs the role's timers and enforces the close deadline. Returns the time of the next
 * call. */
static uint64_t
tick(struct connection *l)
{
    uint64_t close_by_ms = l->client->close_by_ms;
    uint64_t now = now_monotonic_ms();
    l->has_seen_stop = close_by_ms != CLIENT_NEVER;
    uint64_t due_ms = l->role->tick_cb(l, now);
    if (l->role->handles_stop)
        return due_ms;
    if (!l->is_over && now >= close_by_ms) {
        struct holdfast_error reason;
        (void)client_fail(&reason, HOLDFAST_CLOSED, "the client was closed");
        l->is_over = true;
        l->role->fail_cb(l, &reason);
    }
    return MIN(due_ms, close_by_ms);
}

/* Waits without the lock for the given socket events, a wakeup, holdfast_stop() or
 * due_ms. */
static void
sleep_until(struct connection *l, short events, uint64_t due_ms)
{
    struct pollfd fds[] = {
        {.fd = l->wake_fd, .events = POLLIN},
        {.fd = l->has_seen_stop ? -1 : l->client->stop_fd, .events = POLLIN},
        {.fd = events != 0 ? wsclient_fd(l->ws) : -1, .events = events},
    };
    uint64_t now = now_monotonic_ms();
    eventfd_t count;
    client_unlock(l->client);
    (void)poll(fds, sizeof fds / sizeof fds[0], due_ms > now ? (int)MIN(due_ms - now, INT_MAX) : 0);
    client_lock(l->client);
    if (l->is_woken)
        (void)eventfd_read(l->wake_fd, &count);
    l->is_woken = false;
}

static void
end_outage(struct connection *l)
{
    l->fail_at_ms = 0;
    l->pause_ms = PAUSE_FIRST_MS;
}

/* --- One socket. A function that returns false has stored the cause in l->reason.
 * --- */

static bool
set_failure(struct connection *l, const char *reason)
{
    (void)client_fail(&l->reason, HOLDFAST_CONNECTION, "%s", reason);
    return false;
}

static void
send_login(struct connection *l)
{
    struct bytes text = {.is_secret = true};
    struct json_writer w;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    client_put_login(&w, &l->client->login, l->role->name, l->client->options.is_copy);
    json_put_string(&w, "clientname", l->client->options.name);
    json_put_string(&w, "clientlibrary",
                    l->client->has_flags ? "holdfastctl/" HOLDFAST_VERSION
                                         : "holdfast-c/" HOLDFAST_VERSION);
    if (is_extended(l)) {
        json_put_bool(&w, "extended", true);
        json_put_bool(&w, "batch", true);
    }
    if (l->role->put_login_cb != NULL)
        l->role->put_login_cb(l, &w);
    json_object_end(&w);
    connection_request(l, slice_of(text.data, text.size));
    bytes_fini(&text);
}

static bool
handle_login(struct connection *l, const struct fields *reply)
{
    if (l->role->handle_login_cb != NULL)
        l->role->handle_login_cb(l, reply);
    if (connection_read_refusal(reply, &l->reason) != 0)
        return false;
    if (is_extended(l) && fields_find(reply, "batch", JSON_TRUE) == NULL)
        return set_failure(l, "the server does not support batches");
    l->is_logged_in = true;
    l->client->is_verified = true;
    l->is_adopted = false;
    l->missing_reports = 0;
    l->has_tried = true;
    connection_announce(l);
    if (!is_control(l))
        connection_notify(l, HOLDFAST_CONNECTED, NULL);
    return true;
}

static bool
handle_frame(struct connection *l, const struct fields *frame)
{
    bool is_reply = fields_find(frame, "status", JSON_STRING) != NULL;
    if (is_reply ? l->pending == 0 : !l->is_logged_in)
        return set_failure(l, "the server sent an unexpected frame");
    l->pending -= is_reply;
    if (!l->is_logged_in)
        return handle_login(l, frame);
    if (!l->role->handle_frame_cb(l, frame)) {
        if (connection_read_refusal(frame, &l->reason) == 0)
            return set_failure(l, "the server sent an invalid frame");
        return false;
    }
    l->has_served |= is_reply;
    /* Only the reply to a publish or an acknowledgement proves that the node is
     * serving, and ends an outage. Capacity changes and logouts do not. Their replies
     * have a "context" member. */
    if (is_reply && fields_find(frame, "context", JSON_STRING) == NULL)
        end_outage(l);
    l->reply_by_ms = now_monotonic_ms() + l->client->options.answer_timeout_ms;
    return true;
}

static bool
handle_batch(struct connection *l, struct slice payload)
{
    struct client_batch batch;
    if (!l->is_logged_in || !is_extended(l) || !client_batch_parse(payload, &batch))
        return set_failure(l, "the server sent an unexpected binary message");
    bool is_reply = batch.kind != CLIENT_BATCH_DELIVERIES;
    if ((is_reply && l->pending == 0) || !l->role->handle_batch_cb(l, &batch))
        return set_failure(l, "the server sent an invalid batch or a temporary failure");
    l->pending -= is_reply;
    l->has_served |= is_reply;
    if (is_reply)
        end_outage(l);
    l->reply_by_ms = now_monotonic_ms() + l->client->options.answer_timeout_ms;
    return true;
}

static bool
receive(struct connection *l)
{
    for (int i = 0; i < FRAMES_PER_READ; i++) {
        struct slice text;
        struct fields frame;
        if (l->is_full || l->is_over)
            return true;
        client_unlock(l->client);
        enum status st = wsclient_receive(l->ws, &text);
        bool is_batch = st == ST_OK && wsclient_is_binary(l->ws);
        bool is_json = st == ST_OK && !is_batch && fields_parse(&frame, text);
        client_lock(l->client);
        if (st == ST_AGAIN)
            return true;
        if (st != ST_OK)
            return set_failure(l, wsclient_close_text(wsclient_close_code(l->ws)));
        if (!is_batch && !is_json)
            return set_failure(l, "the server sent a frame that is not a JSON object");
        if (is_batch ? !handle_batch(l, text) : !handle_frame(l, &frame))
            return false;
    }
    connection_wake(l); /* More input may be in buffers that poll() does not report. */
    return true;
}

static void
send_ping(struct connection *l, uint64_t now_ms)
{
    l->sent_at_ms = now_ms;
    wsclient_ping(l->ws);
}

/* Returns the time by which the connection must send its next frame. The server
 * disconnects a consumer that is silent for the queue's consumer-timeout-secs. */
static uint64_t
send_by_ms(const struct connection *l)
{
    return l->is_logged_in && l->send_interval_ms != 0 ? l->sent_at_ms + l->send_interval_ms
                                                       : CLIENT_NEVER;
}

static void
schedule_tick(struct connection *l, uint64_t now_ms)
{
    l->tick_at_ms = now_ms + MAX(1, l->client->options.heartbeat_ms / TICKS_PER_HEARTBEAT);
}

static bool
may_leave_early(const struct connection *l)
{
    const struct holdfast_options *o = &l->client->options;
    bool can_reconnect =
        !l->is_adopted && (o->outage_timeout_ms == 0 || o->outage_timeout_ms >= o->heartbeat_ms);
    /* In the base protocol, a node that applies back-pressure sends no heartbeats. */
    return can_reconnect && !l->is_patient && (is_extended(l) || is_control(l));
}

/* Sends pings and enforces the heartbeat and reply timeouts. It counts the ticks
 * without input instead of measuring the time since the last input. A process
 * that was suspended therefore sends a ping before it declares the connection dead. */
static bool
check_keepalive(struct connection *l)
{
    uint64_t now = now_monotonic_ms();
    if (wsclient_take_activity(l->ws) || l->is_full) {
        l->silent_ticks = l->waiting_ticks = 0;
        schedule_tick(l, now);
    } else if (now >= l->tick_at_ms) {
        l->waiting_ticks += l->pending > 0 && may_leave_early(l);
        if (++l->silent_ticks == HEARTBEATS * TICKS_PER_HEARTBEAT ||
            l->waiting_ticks > TICKS_PER_HEARTBEAT)
            return set_failure(l, "the node did not respond to pings");
        schedule_tick(l, now);
        if (l->waiting_ticks == PING_AT_WAITING_TICK || l->silent_ticks % TICKS_PER_HEARTBEAT == 0)
            send_ping(l, now);
    }
    if (now >= send_by_ms(l))
        send_ping(l, now);
    return l->pending == 0 || now < l->reply_by_ms ||
           set_failure(l, "timed out waiting for a reply");
}

static enum status
flush(struct connection *l)
{
    client_unlock(l->client);
    enum status st = wsclient_flush(l->ws);
    client_lock(l->client);
    return st;
}

/* Logs in and exchanges frames until the socket fails or is_over is set. */
static void
run_socket(struct connection *l)
{
    uint64_t steady_at_ms = now_monotonic_ms() + STEADY_MS;
    l->pending = l->silent_ticks = l->waiting_ticks = 0;
    schedule_tick(l, now_monotonic_ms());
    send_login(l);
    while (receive(l) && check_keepalive(l)) { /* The event loop. */
        uint64_t due_ms = tick(l);
        enum status st = flush(l);
        if (l->is_over)
            return;
        if (st == ST_OK && l->is_logged_in) {
            l->role->feed_cb(l);
            st = flush(l);
        }
        if (st == ST_CLOSED && !l->is_full)
            /* The socket has closed. The next receive() determines the cause. */
            continue;
        if (l->pending > 0)
            due_ms = MIN(due_ms, l->reply_by_ms);
        else if (now_monotonic_ms() >= steady_at_ms)
            end_outage(l);
        else
            /* Suspend the outage timeout, because no request is waiting for a reply. */
            l->fail_at_ms = 0;
        int events = (l->is_full ? 0 : POLLIN) | (st == ST_AGAIN ? POLLOUT : 0);
        due_ms = MIN(due_ms, send_by_ms(l));
        sleep_until(l, (short)events, MIN(due_ms, l->tick_at_ms));
    }
}

/* --- Reconnection --- */

static bool
is_final(const struct connection *l)
{
    int code = l->reason.code;
    if (l->is_adopted)
        return true;
    /* A certificate that was valid earlier and fails now is probably being replaced. One node
     * with a wrong certificate does not cause this error, because the attempt tries the others. */
    if (code == HOLDFAST_CERTIFICATE || code == HOLDFAST_INVALID)
        return !l->client->is_verified;
    return code != HOLDFAST_CONNECTION && code != HOLDFAST_TOO_LARGE && code != FAILURE_SESSION &&
           !connection_is_retryable(code);
}

/* Notifies the connection's user (its role) of a permanent error, or of an outage that
 * has exceeded its time limit. */
static void
fail(struct connection *l, const struct holdfast_error *reason)
{
    l->role->fail_cb(l, reason);
    if (l->logs_failure)
        connection_log(l, HOLDFAST_ERROR, "the %s has stopped: %s", l->role->name, reason->reason);
}

/* Handles a failure. Selects the next address and schedules a retry with exponential
 * backoff and up to 50% jitter. */
static void
back_off(struct connection *l, enum status status)
{
    uint64_t pause_ms = l->reason.code == FAILURE_SESSION ? PAUSE_RESUME_MS : l->pause_ms;
    uint16_t noise = 0;
    if (getentropy(&noise, sizeof noise) == 0)
        pause_ms -= noise % (pause_ms / 2);
    l->retry_at_ms = now_monotonic_ms() + pause_ms;
    l->pause_ms = MIN(2 * l->pause_ms, PAUSE_MAX_MS);
    l->next_address++;
    l->client->last_status = status;
    l->client->last_failure = l->reason;
    if (l->reason.code == HOLDFAST_QUOTA_CONNECTIONS) {
        publisher_close_idle(l->client, 0);
        control_close_idle(l->client);
    }
    if (l->reason.code == HOLDFAST_NO_SUCH_QUEUE && !is_control(l) && !l->is_adopted) {
        if (++l->missing_reports < MISSING_REPORTS_MIN ||
            client_has_just_declared(l->client, l->queue))
            return;
        /* The next publish starts over. */
        l->missing_reports = 0;
        end_outage(l);
    }
    l->has_tried = true;
    connection_announce(l);
    if (is_final(l))
        fail(l, &l->reason);
    else
        connection_notify(l, HOLDFAST_DISCONNECTED, &l->reason);
}

static void
use_connection(struct connection *l)
{
    l->has_served = false;
    run_socket(l);
    l->is_patient = !l->has_served && (l->is_patient || l->waiting_ticks > TICKS_PER_HEARTBEAT);
    struct wsclient *ws = l->ws;
    uint16_t close_code = wsclient_close_code(ws);
    l->ws = NULL;
    l->is_logged_in = false;
    client_unlock(l->client);
    wsclient_free(ws);
    client_lock(l->client);
    /* The loss of an idle control connection is no outage. */
    l->is_over |= is_control(l) && !l->is_needed;
    if (l->is_over)
        return;
    /* An oversized message caused this close. The node is healthy, so this is not an
     * outage. */
    if (close_code == WSCLIENT_TOO_LONG) {
        l->reason.code = HOLDFAST_TOO_LARGE;
        end_outage(l);
    }
    l->role->lost_cb(l, close_code);
    back_off(l, ST_CLOSED);
}

static bool
is_cancelled(const struct connection *l)
{
    return l->is_over || !l->is_needed || now_monotonic_ms() >= l->fail_at_ms;
}

static bool
while_connecting_cb(void *context)
{
    struct connection *l = context;
    client_lock(l->client);
    (void)tick(l);
    bool is_it = is_cancelled(l);
    client_unlock(l->client);
    return is_it;
}

static int
code_of_connect(enum status status)
{
    if (status == ST_NOTFOUND)
        return HOLDFAST_NO_SUCH_QUEUE;
    if (status == ST_INVALID)
        return HOLDFAST_CERTIFICATE;
    return status == ST_CORRUPT ? HOLDFAST_INVALID : HOLDFAST_CONNECTION;
}

static void
try_connecting(struct connection *l)
{
    const struct holdfast_options *o = &l->client->options;
    const struct connect_options options = {
        .urls = o->urls,
        .ca = o->ca,
        .pins = l->client->pins,
        .host = o->host,
        .queue = is_control(l) ? CONTROL_PATH : l->queue,
        .timeout_ms = MAX(ATTEMPT_MS, (uint64_t)HEARTBEATS * o->heartbeat_ms),
        .next_address = &l->next_address,
        .session = &l->tls_session,
        .is_one_try = true,
        .has_flags = l->client->has_flags,
        .is_cancelled_cb = while_connecting_cb,
        .context = l,
    };
    struct bytes reason = {0};
    struct wsclient *ws = NULL;
    client_unlock(l->client);
    enum status st = connect_any(&options, &reason, &ws);
    client_lock(l->client);
    l->ws = ws;
    /* A cancelled attempt does not overwrite the more informative earlier error. */
    if (st == ST_OK) {
        l->client->next_address = l->next_address;
    } else if (!is_cancelled(l) || l->reason.code == 0) {
        (void)client_fail(&l->reason, code_of_connect(st), "%.*s", (int)reason.size,
                          (const char *)reason.data);
        back_off(l, st);
    }
    bytes_fini(&reason);
}

/* Performs one step while disconnected: reports a timeout, connects or waits. */
static void
step_outage(struct connection *l, uint64_t due_ms)
{
    const struct holdfast_options *o = &l->client->options;
    uint64_t limit_ms = is_control(l) ? o->connect_timeout_ms : o->outage_timeout_ms;
    uint64_t now = now_monotonic_ms();
    if (l->fail_at_ms == 0)
        l->fail_at_ms = limit_ms != 0 ? now + limit_ms : CLIENT_NEVER;
    if (now >= l->fail_at_ms) {
        struct holdfast_error reason;
        (void)client_fail(&reason, HOLDFAST_TIMEOUT, "no connection for %g s: %s",
                          (double)limit_ms / 1000, l->reason.reason);
        l->fail_at_ms = 0;
        fail(l, &reason);
    } else if (now >= l->retry_at_ms) {
        try_connecting(l);
    } else {
        sleep_until(l, 0, MIN(due_ms, MIN(l->retry_at_ms, l->fail_at_ms)));
    }
}

static void *
run_cb(void *context)
{
    struct connection *l = context;
    client_lock(l->client);
    for (;;) { /* The event loop. */
        if (l->ws != NULL)
            use_connection(l);
        uint64_t due_ms = tick(l);
        if (l->is_over)
            break;
        if (l->is_needed) {
            step_outage(l, due_ms);
        } else {
            l->fail_at_ms = 0;
            sleep_until(l, 0, due_ms);
        }
    }
    l->has_ended = true;
    connection_announce(l);
    client_unlock(l->client);
    return NULL;
}

int
connection_start(struct connection *l, const char *queue, struct holdfast_error *error)
{
    static const int faults[] = {FAULT_SIGNALS};
    sigset_t all;
    sigset_t before;
    int code = client_check_queue(queue, error);
    if (code == 0)
        code = client_configure(l->client, error);
    if (code != 0)
        return code;
    if (queue != NULL)
        l->queue = memcpy(l->queue_name, queue, strlen(queue) + 1);
    l->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (l->wake_fd < 0)
        return client_fail(error, HOLDFAST_SYSTEM, "eventfd: %s", strerror(errno));
    /* The thread inherits the signal mask. It does nothing until it has the lock. */
    (void)sigfillset(&all);
    /* A blocked fault would end the process without the program's crash handler. */
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        (void)sigdelset(&all, faults[i]);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(&l->thread, NULL, run_cb, l);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc != 0) {
        (void)close(l->wake_fd);
        return client_fail(error, HOLDFAST_SYSTEM, "cannot start a thread: %s", strerror(rc));
    }
    (void)pthread_cond_init(&l->changed, NULL);
    l->pause_ms = PAUSE_FIRST_MS;
    l->next_address = l->client->next_address;
    l->ws = l->client->adopted;
    l->is_adopted = l->ws != NULL;
    l->client->adopted = NULL;
    return 0;
}

void
connection_join(struct connection *l)
{
    (void)pthread_join(l->thread, NULL);
    client_tls_free_session(l->tls_session);
    l->tls_session = NULL;
    (void)pthread_cond_destroy(&l->changed);
    (void)close(l->wake_fd);
}
