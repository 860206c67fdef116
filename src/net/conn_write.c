/* Connection: its output.
 *
 * The protocol writes into the stream's output, and that is handed to TLS in records of
 * up to 16 KiB, once a turn: many replies share a record and a system call. It is sent
 * when SSL_write() has taken its last byte, which it does only when the record with
 * that byte is in the kernel; so what counts as sent can reach the client, and what
 * does not, cannot.
 *
 * Output is bounded by max-write-queue-bytes: who would go over it, with something else
 * still waiting, is dropped, after the socket was given one more chance. */
#include "net/conn_steps.h"

#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <string.h>

#define FLUSH_AT_BYTES  (64u << 10) /* do not wait for the end of the turn */
#define LINGER_MS       10000 /* for a client that goes on writing before it reads */
#define BROKEN_MS       10000 /* to take what a client sent before it went */
#define REPORT_FRACTION 8

static void
report_progress(struct conn *c, struct login *login)
{
    uint64_t more = login->account.bytes_sent - login->reported_bytes;
    if (more == 0 ||
        (more < conn_max_unsent_bytes(c) / REPORT_FRACTION && !login->reports_all))
        return;
    struct signal *s = mem_try_calloc(1, sizeof(*s));
    if (s == NULL)
        return; /* with the next bytes, then */
    s->rpc.kind = RPC_PROGRESS;
    s->rpc.conn = login->account.rpc.conn;
    s->frames_sent = login->account.frames_sent;
    s->bytes_sent = login->account.bytes_sent;
    login->reported_bytes = s->bytes_sent;
    worker_send(c->worker, &s->rpc);
}

/* Counts the deliveries that TLS has whole now. They come in runs for one login. */
static void
count_sent(struct conn *c)
{
    struct login *last = NULL;
    struct login *login;
    while ((login = output_count_next(&c->stream.out)) != NULL) {
        if (last != NULL && last != login)
            report_progress(c, last);
        last = login;
    }
    if (last != NULL)
        report_progress(c, last);
}

/* A client that sends and closes without reading makes our answers fail. What it sent is
 * still taken, and reading finds the end after it; unless it would have to wait for its
 * output to be read. */
static void
fail(struct conn *c)
{
    if (c->state != CONN_OPEN || !conn_is_reading(c) ||
        conn_pending_output_bytes(c) > OUTPUT_RECORD_BYTES) {
        conn_drop(c, "write failed");
    } else if (!c->is_broken) {
        c->is_broken = true;
        c->ends_ms = worker_now_ms(c->worker) + BROKEN_MS;
        conn_want_write(c, false);
    }
}

/* Without TLS, or before it. */
static size_t
write_plain(struct conn *c, const uint8_t *data, size_t size)
{
    ssize_t sent = send(c->fd, data, size, MSG_NOSIGNAL);
    if (sent >= 0) {
        conn_count_bytes(c, 0, (uint64_t)sent);
        return (size_t)sent;
    }
    if (errno == EAGAIN || errno == EINTR)
        conn_want_write(c, true);
    else
        fail(c);
    return 0;
}

/* Bytes that TLS took; 0: it waits, or the connection is dead. */
static size_t
write_record(struct conn *c, const uint8_t *data, size_t size)
{
    if (c->ssl == NULL)
        return write_plain(c, data, size);
    ERR_clear_error();
    int taken = SSL_write(c->ssl, data, (int)size);
    if (taken > 0)
        return (size_t)taken;
    switch (SSL_get_error(c->ssl, taken)) {
    case SSL_ERROR_WANT_WRITE:
        conn_want_write(c, true);
        break;
    case SSL_ERROR_WANT_READ:
        c->write_wants_read = true;
        break;
    default:
        fail(c);
        break;
    }
    return 0;
}

/* Gives the socket what it takes. */
static void
write_out(struct conn *c)
{
    uint64_t before = c->socket_written;
    bool is_presettled = true;
    while (is_presettled && conn_unsent_bytes(c) > 0) {
        struct slice record = output_next(&c->stream.out);
        size_t taken = write_record(c, record.data, record.size);
        output_consume(&c->stream.out, taken);
        is_presettled = taken > 0;
    }
    if (c->state == CONN_DEAD)
        return;
    conn_account(c);
    if (is_presettled || c->socket_written != before || !c->is_blocked)
        c->taken_ms = worker_now_ms(c->worker);
    if (c->socket_written != before)
        c->stream.active_ms = worker_now_ms(c->worker);
    c->is_blocked = !is_presettled;
    if (is_presettled)
        c->grown_bytes = 0;
    count_sent(c);
    output_compact(&c->stream.out);
}

/* The last byte is out: end of stream in TLS and TCP. */
static void
say_end(struct conn *c)
{
    if (c->ssl != NULL && SSL_is_init_finished(c->ssl)) {
        ERR_clear_error();
        int result = SSL_shutdown(c->ssl);
        if (result < 0 && SSL_get_error(c->ssl, result) == SSL_ERROR_WANT_WRITE) {
            conn_want_write(c, true);
            return;
        }
    }
    conn_want_write(c, false);
    conn_account(c);
    conn_report_closed(c);
    conn_set_state(c, CONN_LINGER);
    conn_want_read(c, true); /* its end of stream, though we may have seen it before */
    if (c->state == CONN_DEAD)
        return;
    c->ends_ms = worker_now_ms(c->worker) + LINGER_MS;
    timers_set(&c->worker->timers, &c->timer, c->ends_ms);
    if (shutdown(c->fd, SHUT_WR) != 0)
        conn_drop(c, "reset by the client");
}

void
conn_flush(struct conn *c)
{
    if (c->state == CONN_LINGER || c->state == CONN_DEAD)
        return;
    if (list_is_linked(&c->in_dirty))
        list_remove(&c->in_dirty);
    bool was_blocked = c->is_blocked;
    write_out(c);
    if (c->state == CONN_DEAD)
        return;
    if (c->is_blocked || c->output_bytes > 0)
        conn_update_output_bytes(c);
    if (c->is_blocked) {
        conn_set_deadline(c);
    } else if (c->state == CONN_FLUSH) {
        say_end(c);
        return;
    } else {
        conn_want_write(c, c->read_wants_write);
        if (c->state == CONN_DEAD)
            return;
        if (was_blocked)
            conn_set_deadline(c);
    }
    if (c->is_stalled && conn_is_drained(c))
        conn_mark_ready(c);
    conn_request_reservation(c);
    if ((c->backlog.rpcs.first != NULL || c->stream.wants_output_space) &&
        !conn_is_congested(c))
        conn_mark_drained(c);
}

void
conn_after_append(struct conn *c, uint64_t start)
{
    if (c->is_blocked) {
        conn_update_output_bytes(c);
        conn_set_deadline(c); /* it may be half full now */
    } else {
        conn_mark_dirty(c);
    }
    size_t unsent = conn_unsent_bytes(c);
    c->worker->fresh_bytes += output_end(&c->stream.out) - start;
    if (unsent < FLUSH_AT_BYTES && c->stream.out.borrowed.blob == NULL &&
        unsent <= conn_max_unsent_bytes(c))
        return;
    if (!c->is_blocked)
        conn_flush(c);
    if (c->state >= CONN_FLUSH || c->stream.out.base + c->stream.out.at >= start)
        return; /* nothing before it is left: any one message may wait */
    if (conn_charged_bytes(c) <= conn_max_unsent_bytes(c))
        return;
    conn_drop_slow(c, "\"over max-write-queue-bytes, closing\"");
}
