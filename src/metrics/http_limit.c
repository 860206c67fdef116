/* Ops hold: the bounds on connections to the ops port.
 *
 * libevent's HTTP server bounds heads, bodies and idle times, but not how many
 * connections there are nor how long one lasts, and it tells nobody when one ends. So
 * each bufferevent that it is given is held here too. The tick finds those that it has
 * let go of (their callbacks are gone) and shuts down what has lasted too long, which
 * the server then sees as the end of the connection. When all places are taken the
 * oldest ones are ended, half of all, and after a moment accepting goes on: whoever
 * asks while others only hold connections open waits for a few milliseconds.
 *
 * Nor does the server bound what it reads without parsing it: while it writes an
 * answer, in the line with the size of a chunk, and after it has let go of what is
 * still held here. So the input of each connection is watched too. */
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
/* Enough reads beyond the largest request for its refusal to be written before. */
#define INPUT_BYTES                                                                    \
    (8 * (size_t)(LIMIT_METRICS_HEADER_BYTES + LIMIT_METRICS_BODY_BYTES))

static bool
is_let_go(struct bufferevent *bev)
{
    bufferevent_event_cb event_cb = NULL;
    bufferevent_getcb(bev, NULL, NULL, &event_cb, NULL);
    return event_cb == NULL;
}

/* What the client did not read is thrown away: the kernel keeps nothing for it. */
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

/* Not a watermark: a server that does not read would never see the connection end. */
static void
on_input(struct evbuffer *input, const struct evbuffer_cb_info *info, void *ctx)
{
    struct limited_connection *held = ctx;
    (void)info;
    if (evbuffer_get_length(input) <= INPUT_BYTES)
        return;
    if (is_let_go(held->bev))
        (void)bufferevent_disable(held->bev, EV_READ); /* its answer is on the way */
    else
        shut_down(held);
    (void)evbuffer_drain(input, evbuffer_get_length(input));
}

static void
bulk(struct connection_limiter *h, uint64_t now_ms)
{
    for (size_t i = 0; i < LIMIT_METRICS_CONNECTIONS; i++) {
        struct limited_connection *held = &h->held[i];
        if (held->bev == NULL)
            continue;
        if (is_let_go(held->bev)) {
            (void)evbuffer_remove_cb(bufferevent_get_input(held->bev), on_input, held);
            bufferevent_decref(held->bev); /* closes the socket */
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
        struct limited_connection *held = &h->held[i];
        if (held->bev != NULL && !held->is_ended &&
            (oldest == NULL || held->since_ms < oldest->since_ms))
            oldest = held;
    }
    if (oldest != NULL)
        shut_down(oldest);
}

static void on_resume(evutil_socket_t fd, short what, void *ctx);

/* If the pause cannot be had, the owner's tick ends it. */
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
        pause_accepting(h); /* the server has not seen the ends yet */
}

static void
hold(struct connection_limiter *h, struct bufferevent *bev, uint64_t now_ms)
{
    size_t i = 0;
    while (i < LIMIT_METRICS_CONNECTIONS && h->held[i].bev != NULL)
        i++;
    assert(i < LIMIT_METRICS_CONNECTIONS); /* else we do not accept */
    bufferevent_incref(bev);
    h->held[i] = (struct limited_connection){.bev = bev, .since_ms = now_ms};
    h->count++;
    /* Without memory for that, only its lifetime bounds it. */
    (void)evbuffer_add_cb(bufferevent_get_input(bev), on_input, &h->held[i]);
}

/* The server calls it for each connection, after accept(). */
static struct bufferevent *
make_bufferevent(struct event_base *base, void *ctx)
{
    struct connection_limiter *h = ctx;
    uint64_t now_ms = now_monotonic_ms();
    struct bufferevent *bev = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
    bulk(h, now_ms);
    if (bev == NULL)
        return NULL;
    hold(h, bev, now_ms);
    if (h->count == LIMIT_METRICS_CONNECTIONS) {
        (void)evconnlistener_disable(h->listener);
        for (size_t i = 0; i < ENDED_AT_ONCE; i++)
            end_oldest(h);
        pause_accepting(h);
    }
    return bev;
}

/* No descriptors, mostly, which the clients' listener says in the log. The tick tries
 * again. */
static void
on_accept_error(struct evconnlistener *listener, void *ctx)
{
    (void)ctx; /* the server's */
    (void)evconnlistener_disable(listener);
}

/* For all that are accepted: what waits in the kernel for a client that does not read
 * is little, and goes soon after us. */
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
    evhttp_set_bevcb(http, make_bufferevent, h);
    evconnlistener_set_error_cb(listener, on_accept_error);
}

void
connection_limiter_tick(struct connection_limiter *h, uint64_t now_ms)
{
    bulk(h, now_ms);
    if (h->count < LIMIT_METRICS_CONNECTIONS)
        (void)evconnlistener_enable(h->listener);
}

void
connection_limiter_end(struct connection_limiter *h)
{
    bulk(h, 0);
    assert(h->count == 0);
}
