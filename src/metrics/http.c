/* Runs the metrics thread, which moves bytes between its sockets and the HTTP server of
 * src/protocol/http in a poll() loop. It does not use src/net, because it must work
 * while the node is loading and while the client threads are overloaded.
 *
 * At most one request for each kind of snapshot is outstanding. An HTTP request that
 * arrives meanwhile could be newer than that snapshot, so it waits for the next
 * snapshot. */
#include "metrics/http.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/now.h"
#include "base/process/thread.h"
#include "net/socket.h"
#include "protocol/http/server.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#define TICK_MS           100
#define BACKLOG           128
#define SEND_BUFFER_BYTES (128 << 10)
/* The maximum number of bytes that a connection may send in total. */
#define INPUT_BYTES       ((size_t)LIMIT_METRICS_HEADER_BYTES + LIMIT_METRICS_BODY_BYTES)
/* A connection is not evicted before this age, so that it can send its request. */
#define EVICT_AGE_MS      4
/* How long a request waits while the core thread collects the queues. */
#define COLLECT_MS        (1000 * LIMIT_METRICS_IDLE_SECS - 2 * TICK_MS)
#define SLOTS             LIMIT_METRICS_CONNECTIONS
#define TEXT_TYPE         "text/plain; charset=utf-8"

struct connection {
    struct http_conn *http; /* NULL if the slot is free. */
    int fd;
    struct bytes in;
    size_t parsed_bytes;
    struct bytes out;
    size_t sent_bytes;
    uint64_t accepted_ms;
    uint64_t active_ms; /* The time of the last byte sent or received. */
    /* The page that waits for a snapshot, or NULL. */
    const struct metrics_http_page *page;
    /* The sequence number of the first metrics snapshot that is recent enough for this
     * connection's request. */
    uint64_t snapshot_seq;
    struct bytes prefix;
};

/* The latest request for one kind of snapshot. */
struct snapshot_request {
    uint64_t seq;
    uint64_t requested_ms;
    bool is_pending;
    /* The core thread also accesses the other fields. `prefix` is constant while is_pending. */
    struct bytes prefix;
    _Atomic(void *) snapshot;
    _Atomic bool is_requested;
};

struct metrics_http {
    struct metrics_http_options options;
    pthread_t thread;
    bool is_started;
    int listener;
    uint64_t now_ms;
    uint64_t accept_ms; /* Accepting is paused until this time. */
    struct http_context context;
    struct connection connections[SLOTS]; /* The index is the connection's id. */
    /* A placeholder that the HTTP handler returns to suspend an HTTP request until a
     * metrics snapshot arrives. It never leaves this thread. Passing it to
     * http_conn_deliver() resumes the HTTP request. */
    struct admin_request suspend;
    /* Receives the messages that the HTTP server addresses to the core thread. They are
     * never sent. */
    struct mail_list to_core;
    /* The rendered page for the exchanges that are being resumed. */
    struct http_response rendered;
    struct snapshot_request requests[METRICS_NEEDS];

    /* These fields are shared with other threads. */
    int wakeup;
    _Atomic bool is_stopping;
};

/* --- The HTTP handler --- */

static void
put_headers(struct http_exchange *x, const char *type)
{
    bytes_printf(&x->response.headers,
                 "Content-Type: %s\r\nCache-Control: no-store\r\n"
                 "X-Content-Type-Options: nosniff\r\n%s",
                 type, x->response.status == 405 ? "Allow: GET, HEAD\r\n" : "");
    x->closes = true;
}

static void
refuse(struct http_exchange *x)
{
    unsigned *status = &x->response.status;
    *status = *status == 501 ? 405 : *status;
    put_headers(x, TEXT_TYPE);
    bytes_put_text(&x->response.body, *status == 404   ? "no such page\n"
                                      : *status == 405 ? "only GET and HEAD are allowed\n"
                                                       : "invalid request\n");
}

static const struct metrics_http_page *
find_page(const struct metrics_http *o, const struct http_request *r)
{
    bool is_for_proxy = r->target.data[0] != '/';
    for (size_t i = 0; !is_for_proxy && i < o->options.page_count; i++)
        if (slice_equal(r->path, slice_from_text(o->options.pages[i].path)))
            return &o->options.pages[i];
    return NULL;
}

/* Appends the parameter "prefix" to out if it is present. Returns false if it is malformed. */
static bool
read_prefix(struct slice query, struct bytes *out)
{
    struct slice name, value;
    while (http_next_item(&query, &name, &value))
        if (slice_equal(name, slice_from_text("prefix")))
            return http_decode(value, true, out) == ST_OK;
    return true;
}

static struct slice
slice_of_prefix(const struct bytes *prefix)
{
    return prefix->size > 0 ? slice_of(prefix->data, prefix->size) : slice_from_text("");
}

static struct admin_request *
step(struct http_exchange *x, struct admin_request *resumed)
{
    struct metrics_http *o = x->state;
    struct connection *c = &o->connections[x->conn];
    if (resumed != NULL) {
        x->response.status = o->rendered.status;
        bytes_put(&x->response.body, o->rendered.body.data, o->rendered.body.size);
        put_headers(x, c->page->type);
        c->page = NULL;
        return NULL;
    }
    bool is_allowed = slice_equal(x->request->method, slice_from_text("GET")) ||
                      slice_equal(x->request->method, slice_from_text("HEAD"));
    const struct metrics_http_page *page = find_page(o, x->request);
    if (!is_allowed || page == NULL) {
        x->response.status = is_allowed ? 404 : 405;
        refuse(x);
    } else if (page->need == METRICS_NEED_QUEUES && !read_prefix(x->request->query, &c->prefix)) {
        x->response.status = 400;
        refuse(x);
    } else if (page->need == METRICS_NEED_NOTHING) {
        x->response.status = (unsigned)page->render_cb(o->options.ctx, NULL, &x->response.body);
        put_headers(x, page->type);
    } else {
        c->page = page;
        c->snapshot_seq = o->requests[page->need].seq + 1;
        return &o->suspend;
    }
    return NULL;
}

static bool
is_for(const struct http_request *r)
{
    (void)r;
    return true;
}

static const struct http_handler HANDLER = {
    .max_body_bytes = LIMIT_METRICS_BODY_BYTES,
    .is_for = is_for,
    .step = step,
    .refuse = refuse,
};

/* Returns the clock values and output buffers for one call into the HTTP server. */
static struct http_io
io_of(struct metrics_http *o, struct connection *c)
{
    o->to_core = (struct mail_list){NULL, NULL};
    return (struct http_io){.now_ms = o->now_ms,
                            .wall_ms = 1000 * (uint64_t)time(NULL),
                            .out = &c->out,
                            .to_core = &o->to_core};
}

/* --- Snapshots --- */

/* Responds to the waiting HTTP requests that the snapshot satisfies, and that arrived no later than
 * until_ms. `snapshot` is NULL if none is available. Renders each page at most once. */
static void
resume(struct metrics_http *o, enum metrics_need need, const void *snapshot, uint64_t until_ms)
{
    const struct snapshot_request *r = &o->requests[need];
    for (size_t i = 0; i < o->options.page_count; i++) {
        const struct metrics_http_page *page = &o->options.pages[i];
        o->rendered.status = 0;
        for (struct connection *c = o->connections; c < o->connections + SLOTS; c++) {
            if (c->page != page || page->need != need || c->active_ms > until_ms)
                continue;
            if (snapshot != NULL &&
                (c->snapshot_seq > r->seq ||
                 !slice_equal(slice_of_prefix(&c->prefix), slice_of_prefix(&r->prefix))))
                continue;
            if (o->rendered.status == 0)
                o->rendered.status =
                    (unsigned)page->render_cb(o->options.ctx, snapshot, &o->rendered.body);
            struct http_io io = io_of(o, c);
            http_conn_deliver(c->http, &o->suspend.rpc, &io);
        }
        bytes_fini(&o->rendered.body);
    }
}

/* Uses a snapshot that has arrived, responds to requests that have waited too long, and
 * requests the next snapshot if one is needed. */
static void
serve_waiting(struct metrics_http *o, enum metrics_need need)
{
    struct snapshot_request *r = &o->requests[need];
    void *snapshot = atomic_exchange(&r->snapshot, NULL);
    if (snapshot != NULL) {
        resume(o, need, snapshot, UINT64_MAX);
        o->options.free_cb(snapshot);
        r->is_pending = false;
    }
    bool is_collecting = need == METRICS_NEED_QUEUES &&
                         (!atomic_load(&r->is_requested) ||
                          o->now_ms + TICK_MS < r->requested_ms + LIMIT_METRICS_CORE_MS);
    uint64_t wait_ms = is_collecting ? COLLECT_MS : LIMIT_METRICS_CORE_MS;
    if (o->now_ms > wait_ms)
        resume(o, need, NULL, o->now_ms + TICK_MS - wait_ms);
    const struct connection *first = NULL;
    for (const struct connection *c = o->connections; c < o->connections + SLOTS; c++)
        if (c->page != NULL && c->page->need == need &&
            (first == NULL || c->active_ms < first->active_ms))
            first = c;
    if (first == NULL || r->is_pending)
        return;
    r->seq++;
    r->is_pending = true;
    r->requested_ms = o->now_ms;
    bytes_clear(&r->prefix);
    bytes_put_slice(&r->prefix, slice_of_prefix(&first->prefix));
    atomic_store(&r->is_requested, true);
    if (o->options.request_cb(o->options.ctx))
        return;
    /* The core thread cannot reply at present. Withdraw the snapshot request, unless
     * the core thread has just accepted it. */
    r->is_pending = !atomic_exchange(&r->is_requested, false);
    resume(o, need, NULL, UINT64_MAX);
}

/* --- Connections --- */

/* Closes a connection. If its response was not sent completely, a zero linger time makes
 * the kernel discard the buffered part. */
static void
close_connection(struct metrics_http *o, struct connection *c)
{
    const struct linger linger = {.l_onoff = c->sent_bytes < c->out.size};
    struct http_io io = io_of(o, c);
    if (c->http == NULL)
        return;
    http_conn_close(c->http, &io);
    if (o->to_core.first != NULL)
        rpc_free(CONTAINER_OF(o->to_core.first, struct rpc_msg, mail));
    /* Discard unread input, which would make close() reset the connection. */
    (void)recv(c->fd, bytes_extend(&c->in, INPUT_BYTES), INPUT_BYTES, 0);
    (void)setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
    (void)close(c->fd);
    bytes_fini(&c->in);
    bytes_fini(&c->prefix);
    bytes_fini(&c->out);
    *c = (struct connection){.http = NULL};
}

/* Accepts one connection into a free slot, or else into the slot of the oldest one. */
static void
accept_connection(struct metrics_http *o)
{
    struct connection *c = o->connections;
    /* A free slot has an accepted_ms of 0, so it counts as the oldest. */
    for (size_t i = 1; i < SLOTS; i++)
        if (o->connections[i].accepted_ms < c->accepted_ms)
            c = &o->connections[i];
    o->accept_ms = c->accepted_ms + EVICT_AGE_MS;
    if (o->now_ms < o->accept_ms)
        return;
    int fd = accept4(o->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
        /* The usual cause is a lack of file descriptors, which src/net already logs. */
        if (errno != EAGAIN && errno != ECONNABORTED)
            o->accept_ms = o->now_ms + TICK_MS;
        return;
    }
    close_connection(o, c);
    struct http_conn *http =
        http_conn_new(&o->context, (uint64_t)(c - o->connections), false, o->now_ms);
    if (http == NULL)
        (void)close(fd);
    else
        *c = (struct connection){
            .http = http, .fd = fd, .accepted_ms = o->now_ms, .active_ms = o->now_ms};
}

/* Sends the response, or reads and parses the request. Returns false if the connection
 * has ended. */
static bool
transfer(struct metrics_http *o, struct connection *c)
{
    c->active_ms = o->now_ms;
    if (http_conn_has_ended(c->http)) {
        ssize_t sent =
            send(c->fd, c->out.data + c->sent_bytes, c->out.size - c->sent_bytes, MSG_NOSIGNAL);
        c->sent_bytes += sent > 0 ? (size_t)sent : 0;
        return sent < 0 ? errno == EAGAIN : c->sent_bytes < c->out.size;
    }
    if (c->page != NULL || c->in.size == INPUT_BYTES)
        return false; /* A waiting connection is polled only for errors. */
    bytes_reserve(&c->in, INPUT_BYTES - c->in.size);
    ssize_t got = recv(c->fd, c->in.data + c->in.size, INPUT_BYTES - c->in.size, 0);
    if (got <= 0)
        return got < 0 && errno == EAGAIN;
    c->in.size += (size_t)got;
    struct http_io io = io_of(o, c);
    c->parsed_bytes += http_conn_parse(
        c->http, slice_of(c->in.data + c->parsed_bytes, c->in.size - c->parsed_bytes), &io);
    return true;
}

/* Waits for the sockets, the wakeup or the next tick. The first SLOTS entries of fds
 * belong to the connections, and the next one to the listener. */
static void
wait_for_events(struct metrics_http *o, struct pollfd fds[SLOTS + 2])
{
    bool is_paused = o->now_ms < o->accept_ms;
    int timeout_ms = -1; /* Only connections need the tick. */
    eventfd_t wakeups;
    for (size_t i = 0; i < SLOTS; i++) {
        const struct connection *c = &o->connections[i];
        fds[i] = (struct pollfd){.fd = c->http != NULL ? c->fd : -1};
        if (c->http != NULL)
            timeout_ms = TICK_MS;
        if (c->http != NULL && c->page == NULL)
            fds[i].events = http_conn_has_ended(c->http) ? POLLOUT : POLLIN;
    }
    fds[SLOTS] = (struct pollfd){.fd = is_paused ? -1 : o->listener, .events = POLLIN};
    fds[SLOTS + 1] = (struct pollfd){.fd = o->wakeup, .events = POLLIN};
    /* If poll() fails, no event is set and the next iteration tries again. */
    (void)poll(fds, SLOTS + 2, is_paused ? (int)(o->accept_ms - o->now_ms) : timeout_ms);
    /* Reset the eventfd before reading the shared fields, so that no wakeup is lost. */
    if (fds[SLOTS + 1].revents != 0)
        (void)eventfd_read(o->wakeup, &wakeups);
    o->now_ms = now_monotonic_ms();
}

static void *
run(void *ctx)
{
    struct metrics_http *o = ctx;
    struct pollfd fds[SLOTS + 2];
    while (!atomic_load(&o->is_stopping)) {
        wait_for_events(o, fds);
        for (size_t i = 0; i < SLOTS; i++) {
            struct connection *c = &o->connections[i];
            if (c->http != NULL && ((fds[i].revents != 0 && !transfer(o, c)) ||
                                    o->now_ms - c->active_ms > 1000 * LIMIT_METRICS_IDLE_SECS ||
                                    o->now_ms - c->accepted_ms > LIMIT_METRICS_LIFE_MS))
                close_connection(o, c);
        }
        serve_waiting(o, METRICS_NEED_NODE);
        serve_waiting(o, METRICS_NEED_QUEUES);
        if (fds[SLOTS].revents != 0)
            accept_connection(o);
    }
    return NULL;
}

/* --- Startup and shutdown --- */

static enum status
open_listener(struct metrics_http *o)
{
    const unsigned timeout_ms = LIMIT_METRICS_IDLE_SECS * 1000;
    const int size = SEND_BUFFER_BYTES;
    enum status status = socket_listen(o->options.address, &o->listener);
    if (status != ST_OK)
        return status;
    /* Accepted connections inherit these options. They limit how much output the kernel
     * buffers for a client that does not read, and for how long. */
    (void)setsockopt(o->listener, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof timeout_ms);
    (void)setsockopt(o->listener, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
    return listen(o->listener, BACKLOG) == 0 ? ST_OK : ST_IO;
}

enum status
metrics_http_open(const struct metrics_http_options *options,
                  struct metrics_http **ret_metrics_http)
{
    const struct http_handler *handler = &HANDLER;
    struct metrics_http *o = mem_calloc(1, sizeof *o);
    o->options = *options;
    o->listener = -1;
    o->suspend.rpc.kind = RPC_ADMIN_REQUEST;
    http_context_init(&o->context, &handler, 1, NULL, 0);
    o->context.state[0] = o;
    o->context.filter = options->filter;
    o->wakeup = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    enum status status = o->wakeup < 0 ? ST_IO : open_listener(o);
    o->is_started = status == ST_OK && thread_create("hf-metrics", 0, run, o, &o->thread) == 0;
    if (status == ST_OK && !o->is_started)
        status = ST_IO;
    if (status != ST_OK) {
        log_event(LOG_ERROR, "metrics.failed", "address=%s error=%s", log_quote(options->address),
                  log_quote(status_name(status)));
        metrics_http_close(o);
        return status;
    }
    *ret_metrics_http = o;
    return ST_OK;
}

void
metrics_http_close(struct metrics_http *o)
{
    if (o == NULL)
        return;
    if (o->is_started) {
        atomic_store(&o->is_stopping, true);
        (void)eventfd_write(o->wakeup, 1);
        (void)pthread_join(o->thread, NULL);
    }
    for (size_t i = 0; i < SLOTS; i++)
        close_connection(o, &o->connections[i]);
    for (struct snapshot_request *r = o->requests; r < o->requests + METRICS_NEEDS; r++) {
        if (r->snapshot != NULL)
            o->options.free_cb(r->snapshot);
        bytes_fini(&r->prefix);
    }
    http_context_fini(&o->context);
    if (o->listener >= 0)
        (void)close(o->listener);
    if (o->wakeup >= 0)
        (void)close(o->wakeup);
    mem_free(o);
}

uint16_t
metrics_http_port(const struct metrics_http *o)
{
    return socket_port(o->listener);
}

bool
metrics_http_wants_snapshot(struct metrics_http *o, enum metrics_need need)
{
    return atomic_load_explicit(&o->requests[need].is_requested, memory_order_relaxed) &&
           atomic_exchange(&o->requests[need].is_requested, false);
}

struct slice
metrics_http_prefix(const struct metrics_http *o)
{
    return slice_of_prefix(&o->requests[METRICS_NEED_QUEUES].prefix);
}

void
metrics_http_reply(struct metrics_http *o, enum metrics_need need, void *snapshot)
{
    atomic_store(&o->requests[need].snapshot, snapshot);
    (void)eventfd_write(o->wakeup, 1);
}
