/* Writes a connection's output.
 *
 * The protocol appends to the stream's output. Once per iteration, that output is
 * passed to TLS in records of up to 16 KiB, so many replies share a record and a system
 * call. A delivery counts as sent when SSL_write() has accepted its last byte, which
 * means that the record is in the kernel. A delivery can therefore reach the client if
 * and only if it counts as sent.
 *
 * If new output exceeds max-write-queue-bytes while older output is still unsent after
 * a final write attempt, the connection is dropped. */
#include "net/conn/conn_steps.h"

#include "base/log.h"
#include "base/mem.h"
#include "net/socket.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <string.h>

/* Output of this size is written immediately instead of at the end of the iteration. */
#define FLUSH_AT_BYTES  (64u << 10)
/* The maximum time in CONN_LINGER. It is long enough for a client that finishes writing
 * before it reads. */
#define LINGER_MS       10000
/* The time to process the remaining input after a write has failed. */
#define BROKEN_MS       10000
#define REPORT_FRACTION 8
/* The shortest pause between two calls of conn_try_reset(). */
#define RESET_CHECK_MS  5
/* The time in which a client can read the last output before its writes fail. Many libraries stop
 * reading after a failed write. */
#define RESET_GRACE_MS  100
/* The same time for a client whose publishes the node discards meanwhile. */
#define WRITER_GRACE_MS 20
/* The size of a close_notify record, which is the answer of a client that reads. */
#define TLS_ALERT_BYTES 31

void
conn_report_progress(struct conn *c, struct login *login)
{
    struct signal *s = mem_try_calloc(1, sizeof(*s));
    if (s == NULL)
        return;
    s->rpc.kind = RPC_PROGRESS;
    s->rpc.conn = login->account.rpc.conn;
    s->frames_sent = login->account.frames_sent;
    s->bytes_sent = login->account.bytes_sent;
    s->is_unresponsive = login->account.is_unresponsive = c->is_unresponsive;
    login->reported_bytes = s->bytes_sent;
    worker_send(c->worker, &s->rpc);
}

static void
report_progress(struct conn *c, struct login *login)
{
    uint64_t more = login->account.bytes_sent - login->reported_bytes;
    /* The broker pauses a link at its own limit, however much output the connection may have. */
    size_t max = c->queue != NULL ? conn_max_unsent_bytes(c) : LIMIT_LINK_UNSENT_BYTES;
    if (more == 0 || (more < max / REPORT_FRACTION && !login->reports_all))
        return;
    /* Reports carry running totals, so the next one makes up for one that is skipped. */
    conn_report_progress(c, login);
}

/* Counts the deliveries whose last byte TLS has accepted, and reports them to the core
 * as sent. Consecutive deliveries to the same login share one report. */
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

/* Handles a write error, which occurs if a client sends requests and closes without
 * reading. Its remaining input is still processed, unless so much output is pending
 * that the connection could stall. A stopping connection has a deadline of its own. */
static void
fail(struct conn *c)
{
    if (c->state != CONN_OPEN || !conn_is_reading(c) ||
        (!c->is_stopping && conn_unsent_bytes(c) + c->backlog.output_bytes > OUTPUT_RECORD_BYTES)) {
        conn_drop(c, "write failed");
    } else if (!c->is_broken) {
        c->is_broken = true;
        c->ends_ms = worker_now_ms(c->worker) + BROKEN_MS;
        conn_want_write(c, false);
    }
}

/* Writes directly to the socket and returns the number of bytes accepted. */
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

/* Writes one record and returns the number of bytes accepted. Returns 0 if the write
 * would block or has failed. */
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

/* Writes as much output as the socket accepts. */
static void
write_out(struct conn *c)
{
    uint64_t before = c->socket_written;
    bool is_accepted = true;
    /* Let several records share each TCP segment, which costs the kernel less. */
    bool is_corked = conn_unsent_bytes(c) > OUTPUT_RECORD_BYTES;
    if (is_corked)
        socket_cork(c->fd, true);
    while (is_accepted && conn_unsent_bytes(c) > 0) {
        struct slice record = output_next(&c->stream.out);
        size_t taken = write_record(c, record.data, record.size);
        output_consume(&c->stream.out, taken);
        is_accepted = taken > 0;
    }
    if (c->state == CONN_DEAD)
        return;
    if (is_corked)
        socket_cork(c->fd, false);
    conn_account(c);
    if (is_accepted || c->socket_written != before || !c->is_blocked)
        c->last_write_ms = worker_now_ms(c->worker);
    if (c->socket_written != before)
        c->stream.active_ms = worker_now_ms(c->worker);
    c->is_blocked = !is_accepted;
    if (is_accepted)
        c->delivery_bytes = 0;
    count_sent(c);
    output_compact(&c->stream.out);
}

bool
conn_is_losing_writes(const struct conn *c)
{
    return c->stream.may_ignore_replies &&
           c->stream.discarded_bytes > (c->ssl != NULL ? TLS_ALERT_BYTES : 0);
}

/* A reset ends the retransmissions, so it waits for the acknowledgement of a client that reads. Any
 * other client can learn of the end only from its next write, which must fail. */
static bool
may_reset(const struct conn *c, uint64_t now_ms)
{
    size_t unsent = socket_unsent_bytes(c->fd);
    if (!c->stream.reads_output && !c->stream.may_ignore_replies)
        return unsent == 0;
    size_t unacked = socket_unacked_bytes(c->fd);
    if (!conn_is_losing_writes(c))
        return unacked == 0 && now_ms >= c->last_write_ms + RESET_GRACE_MS;
    /* If output is unsent although none is in transit, the client has left its window closed. */
    if (unsent > 0)
        return unacked == unsent;
    /* In CONN_FLUSH, the last replies have not reached the socket yet. */
    return c->state == CONN_LINGER && unacked == 0 && now_ms >= c->last_write_ms + WRITER_GRACE_MS;
}

void
conn_try_reset(struct conn *c)
{
    uint64_t now_ms = worker_now_ms(c->worker);
    if (may_reset(c, now_ms)) {
        c->has_lost_publish |= conn_is_losing_writes(c);
        conn_set_reset(c, true);
        conn_drop(c, "reset");
        return;
    }
    c->reset_check_ms = now_ms + RESET_CHECK_MS + (now_ms - c->last_write_ms) / 8;
    conn_set_deadline(c);
}

/* Enters CONN_LINGER after the last output. Shuts down TLS and TCP, unless the client must begin. */
static void
shut_down(struct conn *c)
{
    if (!c->stream.awaits_client_close && c->ssl != NULL && SSL_is_init_finished(c->ssl)) {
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
    /* Read again to detect the client's end of stream, even if an earlier read has
     * already reported it. */
    conn_want_read(c, true);
    if (c->state == CONN_DEAD)
        return;
    if (!c->stream.is_revoked)
        c->ends_ms = worker_now_ms(c->worker) + LINGER_MS;
    conn_set_deadline(c);
    if (c->resets || c->stream.may_ignore_replies)
        conn_try_reset(c);
    else if (!c->stream.awaits_client_close && shutdown(c->fd, SHUT_WR) != 0)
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
        shut_down(c);
        return;
    } else {
        conn_want_write(c, c->read_wants_write);
        if (c->state == CONN_DEAD)
            return;
        if (was_blocked)
            conn_set_deadline(c);
    }
    if (c->stream.is_stalled && conn_is_drained(c))
        conn_mark_ready(c);
    conn_request_reservation(c);
    if ((c->backlog.rpcs.first != NULL || c->stream.wants_output_space) && !conn_is_congested(c))
        conn_mark_drained(c);
}

void
conn_after_append(struct conn *c, uint64_t start)
{
    if (c->is_blocked) {
        conn_update_output_bytes(c);
        /* Recompute the deadline, because the timeout for a stuck client
         * (CONN_DUE_STUCK) depends on the pending output. */
        conn_set_deadline(c);
    } else {
        conn_mark_dirty(c);
    }
    size_t unsent = conn_unsent_bytes(c);
    c->worker->fresh_bytes += output_end(&c->stream.out) - start;
    if (unsent < FLUSH_AT_BYTES && !output_has_borrowed(&c->stream.out) &&
        unsent <= conn_max_unsent_bytes(c))
        return;
    if (!c->is_blocked)
        conn_flush(c);
    if (c->state >= CONN_FLUSH || c->stream.out.base + c->stream.out.at >= start)
        /* Do not check the output limit if all older output has been sent, because a
         * single message is allowed to exceed it. */
        return;
    if (conn_charged_bytes(c) <= conn_max_unsent_bytes(c))
        return;
    conn_drop_overflowing(c);
}
