/* Implements the state machine of a peer link. link.h has the state diagram.
 *
 * Invariants:
 * - ssl is set from HANDSHAKE until CLOSED, and fd is open until CLOSED.
 * - Frames are passed to the owner only in OPEN.
 * - link_send() only appends and all writing is from the queue, so frames are sent in
 *   queue order.
 * - An open, dialled link shares ssl, pace, tls_io and out with the pulse thread (pulse.h).
 *   They are accessed under its lock, during which no callback of the owner runs.
 * - is_live() is true in the states before ENDING.
 *
 * The socket is always polled for reading, so a close by the peer is noticed
 * immediately. It is polled for writing only while output is blocked. OpenSSL reads
 * ahead and can have buffered bytes when the socket is no longer readable. If reading
 * stops at its per-call limit, a libuv idle handle therefore continues it in the next
 * event loop iteration. */
#include "cluster/link.h"

#include "base/limits.h"
#include "base/mem.h"
#include "cluster/keepalive.h"
#include "cluster/outq.h"
#include "cluster/sock.h"
#include "cluster/tls_io.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* The send queue limit of an accepted link, which sends only its hello and
 * keepalives. */
#define REPLIES_BYTES (64u << 10)

enum link_state {
    LINK_CONNECTING,
    LINK_HANDSHAKE,
    LINK_HELLO,
    LINK_OPEN,
    LINK_ENDING,
    LINK_CLOSED,
    LINK_STATES,
};

static const bool transitions[LINK_STATES][LINK_STATES] = {
    [LINK_CONNECTING] = {[LINK_HANDSHAKE] = true, [LINK_ENDING] = true, [LINK_CLOSED] = true},
    [LINK_HANDSHAKE] = {[LINK_HELLO] = true, [LINK_ENDING] = true, [LINK_CLOSED] = true},
    [LINK_HELLO] = {[LINK_OPEN] = true, [LINK_ENDING] = true, [LINK_CLOSED] = true},
    [LINK_OPEN] = {[LINK_ENDING] = true, [LINK_CLOSED] = true},
    [LINK_ENDING] = {[LINK_CLOSED] = true},
};

struct peer_link {
    uv_poll_t poll;
    uv_timer_t timer;
    uv_idle_t more; /* Continues reading while OpenSSL may have buffered input. */
    struct link_options o;
    enum link_state state;
    int handles; /* The number of libuv handles that are not yet closed. */
    int fd;
    int watched; /* The events that are being polled. */
    bool is_dialled;
    /* True if sending, or a TLS operation that must write, is waiting for the socket to
     * become writable. */
    bool is_blocked;
    SSL *ssl;
    struct tls_pace pace;
    struct tls_io tls_io;
    struct frame_reader in;
    struct outq out;
    struct keepalive keepalive;
    struct link_end end;
    struct pulse_target pulse_target;
    bool is_shared; /* True while pulse_target is in the pulse's list. */
};

static void
lock(const struct peer_link *l)
{
    if (l->is_shared)
        (void)pthread_mutex_lock(&l->o.pulse->lock);
}

static void
unlock(const struct peer_link *l)
{
    if (l->is_shared)
        (void)pthread_mutex_unlock(&l->o.pulse->lock);
}

/* Sends queued data, or else a keepalive. After a failure the data remains queued, so the core
 * thread's next write fails too and ends the link. */
static void
on_pulse(struct pulse_target *target)
{
    struct peer_link *l = CONTAINER_OF(target, struct peer_link, pulse_target);
    bool is_blocked;
    if (l->out.bytes == 0)
        outq_put_own_frame(&l->out, FRAME_KEEPALIVE, slice_of("", 0));
    (void)!tls_io_out(&l->tls_io, l->ssl, &l->out, &is_blocked);
}

static void
set_shared(struct peer_link *l, bool is_shared)
{
    if (l->is_shared == is_shared || l->o.pulse == NULL)
        return;
    l->is_shared = true;
    lock(l);
    l->pulse_target.send_cb = on_pulse;
    if (is_shared)
        list_push_back(&l->o.pulse->targets, &l->pulse_target.node);
    else
        list_remove(&l->pulse_target.node);
    unlock(l);
    l->is_shared = is_shared;
}

static void
set_state(struct peer_link *l, enum link_state state)
{
    assert(transitions[l->state][state]);
    l->state = state;
}

static bool
is_live(const struct peer_link *l)
{
    return l->state < LINK_ENDING;
}

static void
on_handle_closed(uv_handle_t *handle)
{
    struct peer_link *l = handle->data;
    struct refcount *refcount = l->o.refcount;
    if (--l->handles == 0)
        mem_free(l);
    refcount_put(refcount);
}

void
link_close(struct peer_link *l)
{
    if (l == NULL || l->state == LINK_CLOSED)
        return;
    set_shared(l, false);
    if (l->ssl != NULL && is_live(l))
        cluster_tls_shutdown(l->ssl);
    set_state(l, LINK_CLOSED);
    uv_close((uv_handle_t *)&l->poll, on_handle_closed);
    uv_close((uv_handle_t *)&l->timer, on_handle_closed);
    uv_close((uv_handle_t *)&l->more, on_handle_closed);
    SSL_free(l->ssl);
    l->ssl = NULL;
    close(l->fd);
    l->fd = -1;
    frame_reader_fini(&l->in);
    outq_fini(&l->out);
}

static void
on_ending(uv_timer_t *timer)
{
    struct peer_link *l = timer->data;
    link_close(l);
    l->o.callbacks->closed_cb(l->o.ctx, &l->end);
}

/* Moves the link to ENDING. closed_cb follows in the next event loop iteration. */
static void PRINTF_LIKE(3, 4)
    finish(struct peer_link *l, enum status reason, const char *format, ...)
{
    va_list args;
    if (!is_live(l))
        return;
    set_state(l, LINK_ENDING);
    l->end.status = reason;
    va_start(args, format);
    vsnprintf(l->end.text, sizeof l->end.text, format, args);
    va_end(args);
    uv_poll_stop(&l->poll);
    uv_idle_stop(&l->more);
    uv_timer_start(&l->timer, on_ending, 0, 0);
}

static void
finish_errno(struct peer_link *l, int error)
{
    l->end.was_reset = error == ECONNRESET || error == EPIPE || error == 0;
    l->end.was_refused = error == ECONNREFUSED;
    finish(l, ST_CLOSED, "%s", error == 0 ? "closed by the other side" : strerror(error));
}

/* Ends the link after a failed TLS operation. */
static void
finish_tls(struct peer_link *l, enum status status)
{
    char reason[TLS_REASON_MAX];
    if (status == ST_CLOSED) {
        /* Report the errno of the failed TLS operation. If errno is 0 or EAGAIN, report
         * the socket's pending error (SO_ERROR) instead. */
        int error = errno == 0 || errno == EAGAIN ? sock_error(l->fd) : errno;
        finish_errno(l, error);
    } else {
        cluster_tls_error(l->ssl, reason);
        l->end.fault = LINK_FAULT_TLS;
        finish(l, status, "%s", reason);
    }
}

static void on_poll(uv_poll_t *poll, int status, int events);

/* Updates the polled events if they have changed. */
static void
watch(struct peer_link *l)
{
    if (!is_live(l))
        return;
    bool is_writable_wanted = l->is_blocked || l->state == LINK_CONNECTING;
    int events = UV_READABLE | (is_writable_wanted ? UV_WRITABLE : 0);
    if (events == l->watched)
        return;
    l->watched = events;
    if (uv_poll_start(&l->poll, events, on_poll) != 0)
        finish(l, ST_IO, "poll failed");
}

static void
step_write(struct peer_link *l)
{
    if (l->state != LINK_HELLO && l->state != LINK_OPEN)
        return;
    uint64_t sent_before = l->tls_io.sent_bytes;
    /* OpenSSL writes each TLS record with its own system call. Corking joins the records
     * into fewer TCP segments, each of which can wake the peer. */
    bool is_corked = l->out.bytes > OUTQ_GATHER_BYTES;
    if (is_corked)
        sock_cork(l->fd, true);
    enum status status = tls_io_out(&l->tls_io, l->ssl, &l->out, &l->is_blocked);
    if (is_corked)
        sock_cork(l->fd, false);
    if (l->tls_io.sent_bytes != sent_before)
        l->keepalive.is_moving = true;
    if (status != ST_OK && status != ST_AGAIN)
        finish_tls(l, status);
    watch(l);
}

void
link_flush(struct peer_link *l)
{
    lock(l);
    if (l->out.bytes > 0 && !l->is_blocked)
        step_write(l);
    unlock(l);
}

/* Runs the keepalive check once per second while the link is open. */
static void
on_tick(uv_timer_t *timer)
{
    struct peer_link *l = timer->data;
    struct keepalive_backlog backlog = {link_backlog(l), sock_unacknowledged(l->fd)};

    switch (keepalive_tick(&l->keepalive, backlog, uv_now(l->o.loop))) {
    case KEEPALIVE_OK:
        break;
    case KEEPALIVE_SEND:
        lock(l);
        outq_put_own_frame(&l->out, FRAME_KEEPALIVE, slice_of("", 0));
        unlock(l);
        link_flush(l);
        break;
    case KEEPALIVE_DEAD:
        finish(l, ST_TIMEOUT, "silent for 10 s");
        break;
    }
}

static enum link_fault_kind
fault_of(enum frame_refusal refusal)
{
    if (refusal == FRAME_REFUSE_VERSION || refusal == FRAME_REFUSE_HELLO)
        return LINK_FAULT_VERSION;
    return refusal == FRAME_REFUSE_CLUSTER ? LINK_FAULT_OTHER_NODE : LINK_FAULT_HELLO;
}

static void
refuse(struct peer_link *l, enum frame_refusal refusal, uint64_t node)
{
    uint8_t code = (uint8_t)refusal;
    l->end.fault = fault_of(refusal);
    if (!l->is_dialled) {
        if (refusal == FRAME_REFUSE_HISTORY)
            outq_put_own_frame(&l->out, FRAME_HELLO, l->o.hello);
        else
            outq_put_own_frame(&l->out, FRAME_REFUSAL, slice_of(&code, 1));
        step_write(l);
    }
    finish(l, ST_DENIED, "refused hello of node %" PRIu64 ": %s", node,
           frame_refusal_name(refusal));
}

/* Handles the peer's first frame, which must be a hello or a refusal. */
static void
handle_hello(struct peer_link *l, uint8_t kind, struct blob *body)
{
    struct frame_hello hello = {0};

    if (kind == FRAME_REFUSAL && l->is_dialled) {
        enum frame_refusal refusal = frame_refusal_read(blob_slice(body));
        l->end.refusal = refusal;
        l->end.fault = fault_of(refusal);
        finish(l, ST_DENIED, "the peer refused this node: %s", frame_refusal_name(refusal));
        return;
    }
    enum status status = ST_INVALID;
    if (kind == FRAME_HELLO)
        status = frame_hello_read(blob_slice(body), &hello);
    if (status != ST_OK) {
        refuse(l, status == ST_VERSION ? FRAME_REFUSE_VERSION : FRAME_REFUSE_HELLO, hello.node);
        return;
    }
    if (cluster_tls_check_peer(l->ssl, hello.node) != ST_OK) {
        refuse(l, FRAME_REFUSE_NAME, hello.node);
        return;
    }
    enum frame_refusal refusal = l->o.callbacks->hello_cb(l->o.ctx, &hello);
    if (!is_live(l))
        return;
    if (refusal != FRAME_REFUSE_NONE) {
        refuse(l, refusal, hello.node);
        return;
    }
    set_state(l, LINK_OPEN);
    if (!l->is_dialled) {
        outq_put_own_frame(&l->out, FRAME_HELLO, l->o.hello);
        l->in.max_bytes = LIMIT_FRAME_BYTES;
    }
    keepalive_init(&l->keepalive, l->is_dialled, uv_now(l->o.loop));
    uv_timer_start(&l->timer, on_tick, KEEPALIVE_TICK_MS, KEEPALIVE_TICK_MS);
    l->o.callbacks->open_cb(l->o.ctx);
}

/* Handles a received frame. Returns false if the link is now ending or closed, in which
 * case its TLS session may have been freed. */
static bool
handle_frame(void *ctx, uint8_t kind, struct blob *body)
{
    struct peer_link *l = ctx;
    if (l->state == LINK_HELLO) {
        handle_hello(l, kind, body);
    } else if (kind == FRAME_KEEPALIVE && body->size == 0) {
        if (!l->is_dialled && outq_has_capacity(&l->out, FRAME_HEADER_BYTES))
            outq_put_own_frame(&l->out, FRAME_KEEPALIVE, slice_of("", 0));
    } else if (l->is_dialled || !(frame_is_forwarded(kind) || kind == FRAME_RELAY)) {
        finish(l, ST_INVALID, "unexpected frame kind");
    } else {
        enum status status = l->o.callbacks->frame_cb(l->o.ctx, kind, body);
        if (status != ST_OK)
            finish(l, status, "frame of kind %u rejected: %s", kind, status_name(status));
    }
    return is_live(l);
}

static void on_more(uv_idle_t *more);

static void
step_read(struct peer_link *l)
{
    uint64_t received_before = l->tls_io.received_bytes;
    enum status status = tls_io_in(&l->tls_io, l->ssl, &l->in, handle_frame, l);

    if (!is_live(l))
        return;
    if (l->tls_io.received_bytes != received_before)
        l->keepalive.heard_ms = uv_now(l->o.loop);
    if (status == ST_OK) {
        uv_idle_start(&l->more, on_more);
    } else if (status == ST_AGAIN) {
        l->is_blocked = l->is_blocked || cluster_tls_wants_write(l->ssl);
    } else if (status == ST_CLOSED || status == ST_INVALID) {
        finish_tls(l, status);
    } else {
        finish(l, status, "bad frame: %s", status_name(status));
    }
    if (l->state == LINK_OPEN && !l->is_dialled && l->tls_io.received_bytes != received_before)
        l->o.callbacks->data_cb(l->o.ctx, l->in.body != NULL);
}

static void
step_handshake(struct peer_link *l)
{
    enum status status = cluster_tls_handshake(l->ssl);
    l->is_blocked = status == ST_AGAIN && cluster_tls_wants_write(l->ssl);
    if (status == ST_AGAIN)
        return;
    if (status != ST_OK) {
        finish_tls(l, status);
        return;
    }
    /* Verify the certificate first, so that the hello is sent only to the node that
     * this link was meant to reach. */
    if (l->is_dialled && cluster_tls_check_peer(l->ssl, l->o.peer) != ST_OK) {
        l->end.fault = LINK_FAULT_OTHER_NODE;
        finish(l, ST_DENIED, "the peer's certificate does not name the dialled node");
        return;
    }
    set_state(l, LINK_HELLO);
    if (l->is_dialled)
        outq_put_own_frame(&l->out, FRAME_HELLO, l->o.hello);
}

static void
step_connect(struct peer_link *l)
{
    int error = sock_error(l->fd);
    if (error != 0) {
        finish_errno(l, error);
    } else if (l->o.is_probe) {
        finish(l, ST_OK, "the port accepts connections");
    } else if (cluster_tls_session(l->o.tls, l->fd, true, &l->pace, &l->ssl) != ST_OK) {
        finish(l, ST_NOMEM, "out of memory for TLS");
    } else {
        set_state(l, LINK_HANDSHAKE);
    }
}

/* Makes all progress that is possible without blocking, then updates the polled
 * events. */
static void
advance(struct peer_link *l, int events)
{
    lock(l);
    if (l->state == LINK_CONNECTING && (events & UV_WRITABLE) != 0)
        step_connect(l);
    if (l->state == LINK_HANDSHAKE)
        step_handshake(l);
    if (l->state == LINK_HELLO || l->state == LINK_OPEN)
        step_read(l);
    step_write(l);
    watch(l);
    unlock(l);
    set_shared(l, l->state == LINK_OPEN);
}

static void
on_poll(uv_poll_t *poll, int status, int events)
{
    struct peer_link *l = poll->data;
    if (!is_live(l))
        return;
    if (status == 0) {
        advance(l, events);
        return;
    }
    /* libuv reports POLLERR as a nonzero status and stops polling. Data that arrived
     * before the error can still be read, and may contain a TLS alert or a refusal with
     * the reason. */
    if (l->state != LINK_CONNECTING)
        advance(l, UV_READABLE);
    if (is_live(l))
        finish_errno(l, sock_error(l->fd));
}

static void
on_more(uv_idle_t *more)
{
    struct peer_link *l = more->data;
    uv_idle_stop(more);
    if (is_live(l))
        advance(l, UV_READABLE);
}

static void
on_setup_timeout(uv_timer_t *timer)
{
    struct peer_link *l = timer->data;
    finish(l, ST_TIMEOUT, "%s timed out", l->state == LINK_CONNECTING ? "connect" : "handshake");
}

/* Creates a link. Takes ownership of fd and closes it on failure. */
static enum status
start(const struct link_options *options, int fd, bool is_dialled, struct peer_link **ret_link)
{
    struct peer_link *l = mem_try_calloc(1, sizeof *l);
    if (l == NULL ||
        (!is_dialled && cluster_tls_session(options->tls, fd, false, &l->pace, &l->ssl)) ||
        uv_poll_init(options->loop, &l->poll, fd) != 0) {
        if (l != NULL)
            SSL_free(l->ssl);
        mem_free(l);
        close(fd);
        return ST_NOMEM;
    }
    l->o = *options;
    l->fd = fd;
    l->is_dialled = is_dialled;
    l->state = is_dialled ? LINK_CONNECTING : LINK_HANDSHAKE;
    frame_reader_init(&l->in, FRAME_HELLO_BYTES_MAX);
    outq_init(&l->out, is_dialled ? LIMIT_PEER_QUEUE_BYTES : REPLIES_BYTES);
    uv_timer_init(options->loop, &l->timer);
    uv_idle_init(options->loop, &l->more);
    l->poll.data = l->timer.data = l->more.data = l;
    for (l->handles = 0; l->handles < 3; l->handles++)
        refcount_get(options->refcount);
    uv_timer_start(&l->timer, on_setup_timeout, LINK_SETUP_MS, 0);
    watch(l);
    *ret_link = l;
    return ST_OK;
}

enum status
link_dial(const struct link_options *options,
          const struct sockaddr_storage *addr,
          struct link_end *ret_end,
          struct peer_link **ret_link)
{
    int fd;
    int error = sock_connect(addr, &fd);
    enum status status = error != 0 ? ST_CLOSED : start(options, fd, true, ret_link);
    if (status == ST_OK)
        return ST_OK;
    *ret_end = (struct link_end){.status = status};
    ret_end->was_refused = error == ECONNREFUSED;
    snprintf(ret_end->text, sizeof ret_end->text, "%s",
             error == 0 ? "out of memory" : strerror(error));
    return status;
}

enum status
link_accept(const struct link_options *options, int fd, struct peer_link **ret_link)
{
    return start(options, fd, false, ret_link);
}

enum status
link_send(struct peer_link *l, const struct rlog_frame *frame)
{
    assert(l->is_dialled);
    lock(l);
    enum status status = l->state == LINK_OPEN ? outq_put_frame(&l->out, frame) : ST_CLOSED;
    unlock(l);
    return status;
}

uint64_t
link_heard_ms(const struct peer_link *l)
{
    return l->keepalive.heard_ms;
}

size_t
link_backlog(const struct peer_link *l)
{
    lock(l);
    size_t bytes = l->out.bytes;
    unlock(l);
    return bytes;
}
