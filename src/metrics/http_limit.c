/* Enforces the connection limits of the metrics listener.
 *
 * libevent's HTTP server limits header size, body size and idle time. It does not limit
 * the number or the lifetime of connections, and it does not report when a connection
 * ends. The limiter therefore holds its own reference to each bufferevent. A periodic
 * tick finds the bufferevents that the server has released, which have no callbacks.
 * The tick also shuts down expired sockets, which the server then sees as closed.
 *
 * When all slots are in use, the limiter shuts down the oldest half of the connections
 * and briefly pauses accepting. Idle connections can thus delay a real request by only
 * a few milliseconds.
 *
 * libevent also buffers unlimited input in three cases: while it writes a response, in
 * a chunk-size line, and after it has released a bufferevent that the limiter still
 * references. The limiter therefore also bounds each input buffer. */
#include "metrics/http_limit.h"

#include "base/now.h"

#include <assert.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#define ENDED_AT_ONCE     (LIMIT_METRICS_CONNECTIONS / 2)
#define PAUSE_US          2000
#define SEND_BUFFER_BYTES (128 << 10)
/* The input buffer limit. It is well above the largest request, so that libevent can
 * send its error response to an oversized request first. */
#define INPUT_BYTES                                                                    \
    (8 * (size_t)(LIMIT_METRICS_HEADER_BYTES + LIMIT_METRICS_BODY_BYTES))

static bool
is_released(struct bufferevent *bev)
{
    bufferevent_event_cb event_cb = NULL;
    bufferevent_getcb(bev, NULL, NULL, &event_cb, NULL);
    return event_cb == NULL;
}

/* Shuts down a connection. A zero linger time makes the kernel discard unsent
 * output. */
static void
shut_down(struct limited_connection *held)
{
    const struct linger none = {.l_onoff = 1};
    int fd = bufferevent_getfd(held->bev);
    held->is_ended = true;
    if (fd < 0)
        return;
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
    (void)shutdown(fd, SHUT_RDWR);
}

/* Enforces INPUT_BYTES. A read watermark is unsuitable, because a server that stops
 * reading would never notice that the connection has closed. */
static void
on_input(struct evbuffer *input, const struct evbuffer_cb_info *info, void *ctx)
{
    struct limited_connection *held = ctx;
    (void)info;
    if (evbuffer_get_length(input) <= INPUT_BYTES)
        return;
    if (is_released(held->bev))
        /* The response is still being sent. */
        (void)bufferevent_disable(held->bev, EV_READ);
    else
        shut_down(held);
    (void)evbuffer_drain(input, evbuffer_get_length(input));
}

static void
reap_connections(struct connection_limiter *h, uint64_t now_ms)
{
    for (size_t i = 0; i < LIMIT_METRICS_CONNECTIONS; i++) {
        struct limited_connection *held = &h->slots[i];
        if (held->bev == NULL)
            continue;
        if (is_released(held->bev)) {
            (void)evbuffer_remove_cb(bufferevent_get_input(held->bev), on_input, held);
            bufferevent_decref(held->bev); /* Closes the socket. */
            held->bev = NULL;
            h->count--;
        } else if (now_ms - held->since_ms > LIMIT_METRICS_LIFE_MS) {
            shut_down(held);
        }
    }
}

static void
end_oldest(struct connection_limiter *h)
{
    struct limited_connection *oldest = NULL;
    for (size_t i = 0; i < LIMIT_METRICS_CONNECTIONS; i++) {
        struct limited_connection *held = &h->slots[i];
        if (held->bev != NULL && !held->is_ended &&
            (oldest == NULL || held->since_ms < oldest->since_ms))
            oldest = held;
    }
    if (oldest != NULL)
        shut_down(oldest);
}

static void on_resume(evutil_socket_t fd, short what, void *ctx);

/* Schedules on_resume(). If the timer cannot be created, the periodic tick resumes
 * accepting. */
static void
pause_accepting(struct connection_limiter *h)
{
    const struct timeval pause = {.tv_usec = PAUSE_US};
    (void)event_base_once(evconnlistener_get_base(h->listener), -1, EV_TIMEOUT,
                          on_resume, h, &pause);
}

static void
on_resume(evutil_socket_t fd, short what, void *ctx)
{
    struct connection_limiter *h = ctx;
    (void)fd;
    (void)what;
    connection_limiter_tick(h, now_monotonic_ms());
    if (h->count == LIMIT_METRICS_CONNECTIONS)
        pause_accepting(h); /* The server has not noticed the shutdowns yet. */
}

static void
track(struct connection_limiter *h, struct bufferevent *bev, uint64_t now_ms)
{
    size_t i = 0;
    while (i < LIMIT_METRICS_CONNECTIONS && h->slots[i].bev != NULL)
        i++;
    /* Accepting is paused while all slots are in use. */
    assert(i < LIMIT_METRICS_CONNECTIONS);
    bufferevent_incref(bev);
    h->slots[i] = (struct limited_connection){.bev = bev, .since_ms = now_ms};
    h->count++;
    /* If this allocation fails, only the lifetime limit bounds the connection's
     * input. */
    (void)evbuffer_add_cb(bufferevent_get_input(bev), on_input, &h->slots[i]);
}

/* Creates the bufferevent for a connection. The HTTP server calls it after each
 * accept(). */
static struct bufferevent *
new_bufferevent_cb(struct event_base *base, void *ctx)
{
    struct connection_limiter *h = ctx;
    uint64_t now_ms = now_monotonic_ms();
    struct bufferevent *bev = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
    reap_connections(h, now_ms);
    if (bev == NULL)
        return NULL;
    track(h, bev, now_ms);
    if (h->count == LIMIT_METRICS_CONNECTIONS) {
        (void)evconnlistener_disable(h->listener);
        for (size_t i = 0; i < ENDED_AT_ONCE; i++)
            end_oldest(h);
        pause_accepting(h);
    }
    return bev;
}

/* Pauses accepting until the next tick. The usual cause is a lack of file descriptors,
 * which the client listener already logs. */
static void
on_accept_error(struct evconnlistener *listener, void *ctx)
{
    (void)ctx; /* This is the HTTP server, not the limiter. */
    (void)evconnlistener_disable(listener);
}

/* Sets socket options that accepted connections inherit. They limit how much output the
 * kernel buffers for a client that does not read, and for how long. */
static void
tune(int fd)
{
    const unsigned timeout_ms = LIMIT_METRICS_IDLE_SECS * 1000;
    const int size = SEND_BUFFER_BYTES;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof timeout_ms);
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
}

void
connection_limiter_begin(struct connection_limiter *h,
                         struct evhttp *http,
                         struct evconnlistener *listener)
{
    tune(evconnlistener_get_fd(listener));
    h->listener = listener;
    evhttp_set_bevcb(http, new_bufferevent_cb, h);
    evconnlistener_set_error_cb(listener, on_accept_error);
}

void
connection_limiter_tick(struct connection_limiter *h, uint64_t now_ms)
{
    reap_connections(h, now_ms);
    if (h->count < LIMIT_METRICS_CONNECTIONS)
        (void)evconnlistener_enable(h->listener);
}

void
connection_limiter_end(struct connection_limiter *h)
{
    reap_connections(h, 0);
    assert(h->count == 0);
}
