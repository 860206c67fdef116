/* Reads a connection's input and applies back-pressure.
 *
 * Decrypted input goes into the worker's shared buffer, where the protocol parses it.
 * Unconsumed bytes are saved in c->rest and passed again with the next input. If a
 * client has too many pending requests or too much unsent output, the connection
 * stalls. Its socket is not read, so the TCP window closes.
 *
 * When reading resumes, input can be in three places: c->rest, OpenSSL's buffer (which
 * poll does not report), and the socket. conn_resume() processes them in that order. A
 * connection whose stall ends, or that stopped reading for fairness, reaches
 * conn_resume() through the worker's ready list. */
#include "net/conn/conn_steps.h"

#include "net/socket.h"

#include <errno.h>
#include <openssl/err.h>
#include <string.h>

/* The maximum reads per connection and event loop iteration. Each read has at most
 * WORKER_BUFFER_BYTES. */
#define READS_A_TICK    4
/* The maximum TLS records per read. They are limited because even a tiny record takes
 * time to decrypt. */
#define RECORDS_A_READ  256
/* A read that returns less than this has probably emptied the socket, because one read
 * can return far more. */
#define LITTLE_BYTES    8192
/* Once the thread has read this many bytes in an iteration, each connection reads only
 * one TLS record. */
#define TICK_MAX_BYTES  (4u << 20)
#define DISCARDS_A_TICK 8
#define END_OF_STREAM   "end of stream"

/* --- Back-pressure --- */

static void
stall(struct conn *c)
{
    c->stream.is_stalled = true;
    c->stalled_ms = worker_now_ms(c->worker);
    conn_want_read(c, c->is_stopping);
    if (c->is_blocked)
        conn_set_deadline(c);
}

static void
end_stall(struct conn *c)
{
    c->stream.is_stalled = false;
    /* The stall does not count towards the message timeout. */
    if (c->stream.partial.since_ms != 0)
        c->stream.partial.since_ms += worker_now_ms(c->worker) - c->stalled_ms;
    conn_want_read(c, true);
    conn_set_deadline(c);
}

/* --- Parsing --- */

/* Passes data to the protocol until the connection stalls (pauses reading for
 * back-pressure), and returns the number of bytes consumed.
 *
 * The limits can change at any time, so the same check that ends the loop must also
 * start the stall. With two checks, the loop could end without a stall, and the
 * remaining input would not be parsed until the client sent more. */
static size_t
feed(struct conn *c, uint8_t *data, size_t size)
{
    size_t at = 0;
    size_t used = 1;
    while (conn_is_reading(c)) {
        if (conn_is_over_limit(c)) {
            stall(c);
            break;
        }
        if (used == 0 || at == size)
            break;
        if (!conn_may_expand_input(c)) {
            stall(c);
            conn_join_wait_list(c);
            break;
        }
        if (conn_await_turn(c)) {
            stall(c);
            break;
        }
        used = conn_parse_in_turn(c, data + at, size - at);
        at += used;
    }
    return at;
}

/* Parses c->rest followed by the new data, and saves the unconsumed bytes in c->rest.
 * May modify data. */
static void
parse_input(struct conn *c, uint8_t *data, size_t size)
{
    bool has_rest = c->rest.size > 0;
    /* Update is_secret only while the buffer is empty, because buffered input from
     * before the login may contain a password. */
    if (!has_rest)
        c->rest.is_secret = c->state < CONN_OPEN;
    if (has_rest) {
        bytes_put(&c->rest, data, size);
        data = c->rest.data;
        size = c->rest.size;
    }
    c->is_parsing = true;
    size_t used = feed(c, data, size);
    c->is_parsing = false;
    /* If this input has caused a cutoff, conn_record_cutoff() has counted all of c->rest. */
    if (c->is_cut_off && has_rest)
        c->stream.discarded_bytes -= used;
    else if (c->is_cut_off)
        c->stream.discarded_bytes += size - used;
    if (c->state >= CONN_FLUSH)
        conn_discard_rest(c, slice_of(used < size ? data + used : NULL, size - used));
    if (!conn_is_reading(c))
        return;
    if (!has_rest) {
        bytes_put(&c->rest, data + used, size - used);
    } else if (used == size) {
        bytes_fini(&c->rest);
    } else if (used > LITTLE_BYTES && size - used < OUTPUT_RECORD_BYTES) {
        struct bytes little = {.is_secret = c->rest.is_secret};
        bytes_put(&little, data + used, size - used);
        bytes_fini(&c->rest);
        c->rest = little;
    } else if (used > 0) {
        memmove(data, data + used, size - used);
        c->rest.size = size - used;
    }
}

void
conn_parse_rest(struct conn *c)
{
    parse_input(c, NULL, 0);
}

/* --- Reading --- */

static size_t
read_plain(struct conn *c, uint8_t *out, size_t capacity, const char **ret_end)
{
    ssize_t got = recv(c->fd, out, capacity, 0);
    if (got > 0) {
        conn_count_bytes(c, (uint64_t)got, 0);
        return (size_t)got;
    }
    if (got == 0)
        *ret_end = END_OF_STREAM;
    else if (errno != EAGAIN && errno != EINTR)
        *ret_end = "read failed";
    return 0;
}

/* Reads once from TLS or the plaintext socket. Returns 0 if no data is available or the
 * connection was dropped. Sets *ret_end to the cause if the input has ended. */
static size_t
read_record(struct conn *c, uint8_t *out, size_t capacity, const char **ret_end)
{
    if (c->ssl == NULL)
        return read_plain(c, out, capacity, ret_end);
    ERR_clear_error();
    int got = SSL_read(c->ssl, out, (int)capacity);
    if (tls_is_within_hello(c->ssl)) {
        /* OpenSSL declines a renegotiation only after it has buffered the whole ClientHello. */
        conn_cut_off(c, CUTOFF_REFUSED, "The client began a TLS renegotiation.");
        return 0;
    }
    if (SSL_get_state(c->ssl) == TLS_ST_SR_KEY_UPDATE) {
        /* OpenSSL would hold the buffers of a handshake until the message's last byte arrives. No
         * client needs to split these five bytes across records. */
        conn_cut_off(c, CUTOFF_REFUSED, "A TLS key update was incomplete.");
        return 0;
    }
    if (got > 0)
        return (size_t)got;
    switch (SSL_get_error(c->ssl, got)) {
    case SSL_ERROR_WANT_READ:
        break;
    case SSL_ERROR_WANT_WRITE:
        c->read_wants_write = true;
        conn_want_write(c, true);
        break;
    case SSL_ERROR_ZERO_RETURN:
        *ret_end = END_OF_STREAM;
        break;
    default:
        *ret_end = c->pace.is_over ? "too many TLS records without data" : "read failed";
        break;
    }
    return 0;
}

/* Returns true if OpenSSL has buffered input, which poll does not report. */
static bool
has_pending(const struct conn *c)
{
    return c->ssl != NULL && SSL_has_pending(c->ssl) != 0;
}

/* Returns true if the connection may read only one TLS record, because others are waiting. */
static bool
must_read_little(const struct conn *c)
{
    const struct worker *w = c->worker;
    return w->counts.received_bytes_total - w->budget.received_before >= TICK_MAX_BYTES ||
           !list_is_empty(&c->tenant->turn.groups);
}

/* Reads input into the worker's shared buffer and returns the number of bytes read.
 * Sets *ret_is_empty to true if no more input is available. */
static size_t
fill(struct conn *c, bool *ret_is_empty, const char **ret_end)
{
    if (c->stream.awaits_leader) {
        /* Leave most of a waiting request in the socket. Such requests would otherwise exhaust the
         * memory for unauthenticated connections during an election. */
        size_t got = read_record(c, c->worker->buffer, PREAUTH_FREE_BYTES / 4, ret_end);
        *ret_is_empty = got == 0;
        return got;
    }
    size_t size = 0;
    unsigned max =
        budget_is_free(&c->worker->budget, c->tenant) && !must_read_little(c) ? RECORDS_A_READ : 1;
    for (unsigned i = 0; i < max && size + OUTPUT_RECORD_BYTES <= WORKER_BUFFER_BYTES; i++) {
        size_t got = read_record(c, c->worker->buffer + size, OUTPUT_RECORD_BYTES, ret_end);
        size += got;
        /* After a small read, assume that the socket is empty. This saves a system
         * call. */
        if (got == 0 || (size < LITTLE_BYTES && !has_pending(c))) {
            *ret_is_empty = true;
            return size;
        }
    }
    *ret_is_empty = false;
    return size;
}

/* Handles the end of the input, after the preceding data has been parsed. The
 * connection is normally dropped, with these exceptions:
 * - It stays open if it is sending or will send its final output, because the client
 *   may have closed only its own direction.
 * - It stays open if reading is paused while a request is in progress, so that the
 *   request's memory remains counted. It detects the end again when it resumes
 *   reading.
 * - It stays open while input waits for its turn.
 * - It pauses in the same way while it has stream.unconfirmed publishes. */
static void
end_of_input(struct conn *c, const char *cause)
{
    if (c->state >= CONN_FLUSH || c->stream.is_input_closed || list_is_linked(&c->in_turn) ||
        ((c->stream.is_busy || c->stream.large_reply_bytes != 0) && c->stream.is_stalled))
        return;
    if (c->stream.is_stalled && c->rest.size > 0 && strcmp(cause, END_OF_STREAM) == 0)
        /* Stay open to parse the input in c->rest. The next read after that reports the
         * end of the stream again. */
        return;
    if (c->stream.unconfirmed > 0) {
        stall(c);
        return;
    }
    conn_set_reset(c, false);
    /* Reply with close_notify if that does not block. Queued output is discarded. */
    if (!c->is_blocked && c->ssl != NULL && (SSL_get_shutdown(c->ssl) & SSL_RECEIVED_SHUTDOWN) != 0)
        (void)SSL_shutdown(c->ssl);
    conn_drop(c, cause);
}

void
conn_read(struct conn *c)
{
    bool is_empty = false;
    const char *end = NULL;
    if (c->is_stopping) {
        conn_discard(c);
        return;
    }
    if (c->stream.wants_heartbeats)
        conn_schedule_heartbeat(c);
    for (unsigned i = 0; i < READS_A_TICK && !is_empty; i++) {
        if (!conn_is_reading(c) || c->stream.is_stalled)
            return;
        if (!conn_reserve_input(c)) {
            stall(c);
            conn_join_wait_list(c);
            return;
        }
        if (conn_check_space(c)) {
            if (conn_is_reading(c) && conn_is_over_limit(c))
                stall(c);
            continue;
        }
        if (conn_await_turn(c)) {
            stall(c);
            return;
        }
        size_t size = fill(c, &is_empty, &end);
        if (c->state == CONN_DEAD)
            return;
        conn_account(c);
        if (size > 0) {
            c->stream.active_ms = worker_now_ms(c->worker);
            if (c->is_unresponsive)
                conn_watch_silence(c);
            /* Only input before the login can contain a password. */
            bool is_secret = c->state < CONN_OPEN;
            parse_input(c, c->worker->buffer, size);
            if (is_secret)
                explicit_bzero(c->worker->buffer, size);
            if (!conn_check_preauth(c))
                conn_send_close(c, CLOSE_REASON_NO_MEMORY);
        }
        if (c->is_blocked)
            conn_update_output_bytes(c);
        if (end != NULL) {
            end_of_input(c, end);
            return;
        }
        if (must_read_little(c))
            break;
    }
    if (!is_empty && conn_is_reading(c) && !c->stream.is_stalled)
        /* More input may be available. Read it after the other connections have been
         * served. */
        conn_mark_ready(c);
    /* Check the thread's output budget now, because a protocol may allocate many times
     * the size of its input. Tolerate a small excess, because eviction scans all
     * connections. */
    const struct thread_budget *budget = &c->worker->budget;
    if (budget->pending_output_bytes - budget->pending_output_bytes / 8 >
        budget->pending_output_max)
        conn_evict(c->worker, budget->pending_output_max);
}

void
conn_continue(struct conn *c)
{
    if (!conn_is_reading(c))
        return;
    end_stall(c);
    if (conn_is_reading(c) && c->rest.size > 0)
        conn_parse_rest(c);
    if (conn_is_reading(c) && !c->stream.is_stalled)
        conn_read(c);
}

void
conn_resume(struct conn *c)
{
    if (c->skipper != NULL && (c->state == CONN_FLUSH || c->state == CONN_LINGER))
        conn_discard(c);
    if (!conn_is_reading(c) || list_is_linked(&c->in_turn))
        return;
    if (!c->stream.is_stalled)
        conn_read(c);
    else if (conn_is_drained(c))
        conn_continue(c);
}

/* --- Discarding --- */

/* The client's input may be a close_notify, and the client then waits for the same reply. */
static void
answer_close(struct conn *c)
{
    c->stream.awaits_client_close = false;
    if (c->state != CONN_LINGER)
        return;
    if (c->ssl != NULL)
        (void)SSL_shutdown(c->ssl);
    (void)shutdown(c->fd, SHUT_WR);
}

/* Works like fill(), but decrypts the input only if conn_skip() needs it. */
static size_t
fill_discarded(struct conn *c, bool *ret_is_empty, const char **ret_end)
{
    if (c->skipper != NULL) {
        size_t size = fill(c, ret_is_empty, ret_end);
        conn_account(c);
        return size;
    }
    ssize_t got = recv(c->fd, c->worker->buffer, WORKER_BUFFER_BYTES, 0);
    *ret_is_empty = got <= 0;
    if (got == 0)
        *ret_end = END_OF_STREAM;
    else if (got < 0 && errno != EAGAIN && errno != EINTR)
        *ret_end = "reset by the client";
    if (got <= 0)
        return 0;
    c->worker->counts.received_bytes_total += (uint64_t)got;
    return (size_t)got;
}

/* Makes the client's next write fail. A stopping connection keeps its state for its pending requests. */
static void
reset_for_lost_publish(struct conn *c)
{
    c->has_lost_publish = true;
    conn_flush(c);
    if (c->state == CONN_OPEN) {
        conn_reset_socket(c);
    } else if (c->state != CONN_DEAD) {
        conn_set_reset(c, true);
        conn_drop(c, "an unconfirmed publish was discarded");
    }
}

static void
end_discarding(struct conn *c, const char *cause)
{
    /* A client that has closed its direction can write nothing more, but may still read. */
    conn_set_reset(c, false);
    c->stream.may_ignore_replies = false;
    c->reset_check_ms = 0;
    if (c->state == CONN_LINGER || (c->state == CONN_FLUSH && strcmp(cause, END_OF_STREAM) != 0))
        conn_drop(c, cause);
    else
        conn_want_read(c, false);
}

void
conn_reset_socket(struct conn *c)
{
    c->stream.discarded_bytes += socket_unread_bytes(c->fd);
    socket_reset(c->fd);
    conn_want_read(c, false);
}

void
conn_discard(struct conn *c)
{
    bool is_empty = false;
    const char *end = NULL;
    for (unsigned i = 0; i < DISCARDS_A_TICK && !is_empty && end == NULL; i++) {
        size_t size = fill_discarded(c, &is_empty, &end);
        if (c->state == CONN_DEAD)
            return;
        if ((size > 0 || end != NULL) && c->stream.awaits_client_close)
            answer_close(c);
        c->stream.discarded_bytes += c->is_cut_off || c->is_stopping ? size : 0;
        if (conn_skip(c, slice_of(c->worker->buffer, size))) {
            reset_for_lost_publish(c);
            return;
        }
    }
    if (!is_empty && has_pending(c))
        conn_mark_ready(c);
    if (end != NULL)
        end_discarding(c, end);
    else if (c->state == CONN_LINGER)
        conn_want_write(c, false); /* TLS may have asked to write, but the output has ended. */
    if (end == NULL && c->state != CONN_DEAD && conn_is_losing_writes(c))
        conn_try_reset(c);
}
