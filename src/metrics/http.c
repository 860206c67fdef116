/* Runs the metrics thread. http_limit.c limits its connections.
 *
 * At most one snapshot request to the core thread is outstanding. An HTTP request that
 * arrives meanwhile could be newer than that snapshot, so it waits for the next
 * snapshot. */
#include "metrics/http.h"

#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/now.h"
#include "metrics/http_limit.h"
#include "net/socket.h"
#include "net/worker.h"

#include <assert.h>
#include <errno.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define TICK_MS     100
#define BACKLOG     128
/* Accept every method, so that clients get our 405 instead of libevent's 501. */
#define ALL_METHODS 0x1ff
#define PAGES_MAX   16

/* A request that waits for a snapshot. */
struct waiting {
    struct list_node in_list;
    struct evhttp_request *request;
    const struct metrics_http_page *page;
    uint64_t snapshot_seq; /* The first snapshot that is recent enough. */
    uint64_t since_ms;
};

struct metrics_http {
    struct metrics_http_options options;
    pthread_t thread;
    bool is_started;
    struct event_base *base;
    struct evhttp *http;
    struct event *wakeup_event;
    struct event *tick_event;
    struct connection_limiter limiter;
    struct list waiting;
    uint64_t snapshot_seq; /* The sequence number of the latest snapshot request. */
    bool is_snapshot_pending;
    uint16_t port;

    /* These fields are shared with other threads. */
    int wakeup;
    struct mailbox box;
    _Atomic bool is_snapshot_requested;
    _Atomic bool is_stopping;
};

/* --- replies --- */

static void
unref_body(const void *data, size_t size, void *ctx)
{
    (void)data;
    (void)size;
    bytes_fini(ctx);
    mem_free(ctx);
}

/* Moves text into a new evbuffer, which several responses can share. Returns NULL if
 * allocation fails. */
static struct evbuffer *
body_of(struct bytes *text)
{
    struct evbuffer *body = evbuffer_new();
    struct bytes *owned = mem_alloc(sizeof *owned);
    *owned = *text;
    *text = (struct bytes){0};
    if (body == NULL ||
        evbuffer_add_reference(body, owned->data, owned->size, unref_body, owned) != 0)
        unref_body(NULL, 0, owned);
    return body;
}

static const char *
reason_of(int code)
{
    switch (code) {
    case HTTP_OK:
        return "OK";
    case HTTP_NOTFOUND:
        return "Not Found";
    case HTTP_BADMETHOD:
        return "Method Not Allowed";
    case HTTP_SERVUNAVAIL:
        return "Service Unavailable";
    }
    return "Error";
}

/* Sends a response. Does not modify or free body. */
static void
reply(struct evhttp_request *request, int code, const char *type, struct evbuffer *body)
{
    struct evkeyvalq *headers = evhttp_request_get_output_headers(request);
    bool is_head = evhttp_request_get_command(request) == EVHTTP_REQ_HEAD;
    char length[24];
    size_t size = body == NULL ? 0 : evbuffer_get_length(body);
    (void)evutil_snprintf(length, sizeof length, "%zu", size);
    (void)evhttp_add_header(headers, "Content-Type", type);
    (void)evhttp_add_header(headers, "Content-Length", length);
    (void)evhttp_add_header(headers, "Cache-Control", "no-store");
    (void)evhttp_add_header(headers, "X-Content-Type-Options", "nosniff");
    (void)evhttp_add_header(headers, "Connection", "close");
    if (code == HTTP_BADMETHOD)
        (void)evhttp_add_header(headers, "Allow", "GET, HEAD");
    struct evbuffer *copy = is_head || size == 0 ? NULL : evbuffer_new();
    if (copy != NULL)
        (void)evbuffer_add_buffer_reference(copy, body);
    evhttp_send_reply(request, code, reason_of(code), copy);
    if (copy != NULL)
        evbuffer_free(copy);
}

static void
reply_page(struct metrics_http *o,
           struct evhttp_request *request,
           const struct metrics_http_page *page)
{
    struct bytes text = {0};
    int code = page->render_cb(o->options.ctx, NULL, &text);
    struct evbuffer *body = body_of(&text);
    reply(request, code, page->type, body);
    if (body != NULL)
        evbuffer_free(body);
}

static void
reply_text(struct evhttp_request *request, int code, const char *text)
{
    struct evbuffer *body = evbuffer_new();
    if (body != NULL)
        (void)evbuffer_add(body, text, strlen(text));
    reply(request, code, "text/plain; charset=utf-8", body);
    if (body != NULL)
        evbuffer_free(body);
}

/* --- requests that wait for the core --- */

static void
waiting_free(struct waiting *w)
{
    list_remove(&w->in_list);
    mem_free(w);
}

static void
reply_without_snapshot(struct metrics_http *o, struct waiting *w)
{
    struct evhttp_request *request = w->request;
    const struct metrics_http_page *page = w->page;
    waiting_free(w);
    reply_page(o, request, page);
}

static void
reply_all_without_snapshot(struct metrics_http *o)
{
    struct list_node *node;
    while ((node = list_first(&o->waiting)) != NULL)
        reply_without_snapshot(o, CONTAINER_OF(node, struct waiting, in_list));
}

static void
request_snapshot(struct metrics_http *o)
{
    assert(!o->is_snapshot_pending);
    o->snapshot_seq++;
    o->is_snapshot_pending = true;
    atomic_store(&o->is_snapshot_requested, true);
    if (o->options.request_cb(o->options.ctx))
        return;
    /* Withdraw the request, unless the core thread has just accepted it. */
    if (atomic_exchange(&o->is_snapshot_requested, false))
        o->is_snapshot_pending = false;
    reply_all_without_snapshot(o);
}

/* Replies to all requests that wait for this page and this snapshot. Renders the page
 * at most once. */
static void
reply_waiting(struct metrics_http *o,
              const struct metrics_http_page *page,
              const struct metrics_http_snapshot *snapshot)
{
    struct evbuffer *body = NULL;
    int code = 0;
    LIST_FOREACH_SAFE (node, &o->waiting) {
        struct waiting *w = CONTAINER_OF(node, struct waiting, in_list);
        if (w->page != page || w->snapshot_seq > o->snapshot_seq)
            continue;
        if (code == 0) {
            struct bytes text = {0};
            code = page->render_cb(o->options.ctx, snapshot, &text);
            body = body_of(&text);
        }
        struct evhttp_request *request = w->request;
        waiting_free(w);
        reply(request, code, page->type, body);
    }
    if (body != NULL)
        evbuffer_free(body);
}

static void
on_reply(struct metrics_http *o, struct metrics_http_snapshot *snapshot)
{
    assert(o->is_snapshot_pending);
    for (size_t i = 0; i < o->options.page_count; i++)
        reply_waiting(o, &o->options.pages[i], snapshot);
    o->options.free_cb(snapshot);
    o->is_snapshot_pending = false;
    if (!list_is_empty(&o->waiting))
        request_snapshot(o);
}

static void
expire_waiting(struct metrics_http *o)
{
    uint64_t now = now_monotonic_ms();
    LIST_FOREACH_SAFE (node, &o->waiting) {
        struct waiting *w = CONTAINER_OF(node, struct waiting, in_list);
        if (now - w->since_ms + TICK_MS > LIMIT_METRICS_CORE_MS)
            reply_without_snapshot(o, w);
    }
}

/* --- events --- */

static const struct metrics_http_page *
find_page(const struct metrics_http *o, const char *path)
{
    for (size_t i = 0; path != NULL && i < o->options.page_count; i++)
        if (strcmp(o->options.pages[i].path, path) == 0)
            return &o->options.pages[i];
    return NULL;
}

static void
on_request(struct evhttp_request *request, void *ctx)
{
    struct metrics_http *o = ctx;
    enum evhttp_cmd_type method = evhttp_request_get_command(request);
    if (method != EVHTTP_REQ_GET && method != EVHTTP_REQ_HEAD) {
        reply_text(request, HTTP_BADMETHOD, "only GET and HEAD are allowed\n");
        return;
    }
    const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(request);
    bool is_for_proxy = uri == NULL || evhttp_uri_get_scheme(uri) != NULL;
    const struct metrics_http_page *page =
        find_page(o, is_for_proxy ? NULL : evhttp_uri_get_path(uri));
    if (page == NULL) {
        reply_text(request, HTTP_NOTFOUND, "no such page\n");
        return;
    }
    if (!page->needs_core) {
        reply_page(o, request, page);
        return;
    }
    struct waiting *w = mem_calloc(1, sizeof *w);
    w->request = request;
    w->page = page;
    w->snapshot_seq = o->snapshot_seq + 1;
    w->since_ms = now_monotonic_ms();
    list_push_back(&o->waiting, &w->in_list);
    if (!o->is_snapshot_pending)
        request_snapshot(o);
}

static void
on_wakeup(evutil_socket_t fd, short what, void *ctx)
{
    (void)what;
    struct metrics_http *o = ctx;
    uint64_t wakeups;
    /* Reset the eventfd before reading the mailbox, so that no wakeup is lost. */
    ssize_t got = read(fd, &wakeups, sizeof wakeups);
    (void)got;
    struct mail *mail = mailbox_take(&o->box);
    while (mail != NULL) { /* The mailbox contains at most one snapshot. */
        struct metrics_http_snapshot *snapshot =
            CONTAINER_OF(mail, struct metrics_http_snapshot, mail);
        mail = mail->next;
        on_reply(o, snapshot);
    }
    if (atomic_load(&o->is_stopping))
        (void)event_base_loopbreak(o->base);
}

static void
on_tick(evutil_socket_t fd, short what, void *ctx)
{
    (void)fd;
    (void)what;
    struct metrics_http *o = ctx;
    connection_limiter_tick(&o->limiter, now_monotonic_ms());
    expire_waiting(o);
}

static void *
run(void *ctx)
{
    struct metrics_http *o = ctx;
    if (event_base_dispatch(o->base) < 0)
        log_event(LOG_ERROR, "metrics.failed", "reason=%s consequence=%s",
                  log_quote("the event loop failed"),
                  log_quote("metrics and health checks are unavailable"));
    return NULL;
}

/* --- startup and shutdown --- */

static enum status
open_http(struct metrics_http *o)
{
    int fd = -1;
    enum status status = socket_listen(o->options.address, &fd);
    if (status != ST_OK)
        return status;
    o->port = socket_port(fd);
    o->http = evhttp_new(o->base);
    struct evconnlistener *listener =
        evconnlistener_new(o->base, NULL, NULL,
                           LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC, BACKLOG, fd);
    if (listener == NULL) {
        (void)close(fd);
        return ST_NOMEM;
    }
    if (o->http == NULL || evhttp_bind_listener(o->http, listener) == NULL) {
        evconnlistener_free(listener);
        return ST_NOMEM;
    }
    connection_limiter_begin(&o->limiter, o->http, listener);
    evhttp_set_gencb(o->http, on_request, o);
    evhttp_set_allowed_methods(o->http, ALL_METHODS);
    evhttp_set_max_headers_size(o->http, LIMIT_METRICS_HEADER_BYTES);
    evhttp_set_max_body_size(o->http, LIMIT_METRICS_BODY_BYTES);
    evhttp_set_timeout(o->http, LIMIT_METRICS_IDLE_SECS);
    return ST_OK;
}

static enum status
open_events(struct metrics_http *o)
{
    const struct timeval period = {.tv_usec = TICK_MS * 1000};
    o->wakeup = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    o->base = worker_new_event_base();
    if (o->wakeup < 0 || o->base == NULL)
        return ST_IO;
    enum status status = open_http(o);
    if (status != ST_OK)
        return status;
    o->wakeup_event = event_new(o->base, o->wakeup, EV_READ | EV_PERSIST, on_wakeup, o);
    o->tick_event = event_new(o->base, -1, EV_PERSIST, on_tick, o);
    if (o->wakeup_event == NULL || o->tick_event == NULL ||
        event_add(o->wakeup_event, NULL) != 0 || event_add(o->tick_event, &period) != 0)
        return ST_IO;
    return ST_OK;
}

/* Starts the thread with all signals blocked, because the main thread handles
 * signals. */
static enum status
start_thread(struct metrics_http *o)
{
    sigset_t all;
    sigset_t old;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &old);
    o->is_started = pthread_create(&o->thread, NULL, run, o) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &old, NULL);
    return o->is_started ? ST_OK : ST_IO;
}

enum status
metrics_http_open(const struct metrics_http_options *options,
                  struct metrics_http **ret_metrics_http)
{
    assert(options->page_count <= PAGES_MAX);
    struct metrics_http *o = mem_calloc(1, sizeof *o);
    o->options = *options;
    list_init(&o->waiting);
    mailbox_init(&o->box);
    enum status status = open_events(o);
    if (status == ST_OK)
        status = start_thread(o);
    if (status != ST_OK) {
        log_event(LOG_ERROR, "metrics.failed", "address=%s error=%s",
                  log_quote(options->address), log_quote(status_name(status)));
        metrics_http_close(o);
        return status;
    }
    *ret_metrics_http = o;
    return ST_OK;
}

static void
wake(struct metrics_http *o)
{
    uint64_t one = 1;
    ssize_t written;
    do
        written = write(o->wakeup, &one, sizeof one);
    while (written < 0 && errno == EINTR);
}

static void
free_box(struct metrics_http *o)
{
    struct mail *mail = mailbox_take(&o->box);
    while (mail != NULL) {
        struct metrics_http_snapshot *snapshot =
            CONTAINER_OF(mail, struct metrics_http_snapshot, mail);
        mail = mail->next;
        o->options.free_cb(snapshot);
    }
}

void
metrics_http_close(struct metrics_http *o)
{
    if (o == NULL)
        return;
    if (o->is_started) {
        atomic_store(&o->is_stopping, true);
        wake(o);
        (void)pthread_join(o->thread, NULL);
    }
    reply_all_without_snapshot(o);
    free_box(o);
    if (o->http != NULL)
        evhttp_free(o->http); /* Also frees the listener and all connections. */
    connection_limiter_end(&o->limiter);
    if (o->wakeup_event != NULL)
        event_free(o->wakeup_event);
    if (o->tick_event != NULL)
        event_free(o->tick_event);
    if (o->base != NULL)
        event_base_free(o->base);
    if (o->wakeup >= 0)
        (void)close(o->wakeup);
    mem_free(o);
}

uint16_t
metrics_http_port(const struct metrics_http *o)
{
    return o->port;
}

bool
metrics_http_wants_snapshot(struct metrics_http *o)
{
    return atomic_load_explicit(&o->is_snapshot_requested, memory_order_relaxed) &&
           atomic_exchange(&o->is_snapshot_requested, false);
}

void
metrics_http_reply(struct metrics_http *o, struct metrics_http_snapshot *snapshot)
{
    struct mail_list list = {NULL, NULL};
    mail_list_add(&list, &snapshot->mail);
    if (mailbox_put(&o->box, &list))
        wake(o);
}
