/* Connection: its input.
 *
 * What TLS gives goes into the worker's one buffer, and the protocol works on it there.
 * What it does not take stays in c->rest, and comes again with more after it. When too
 * much is unanswered or unsent the client has to wait: the socket is left alone, and
 * the kernel's window closes.
 *
 * Nothing may be forgotten on the way back: c->rest first, then what TLS holds (no poll
 * tells of it), then the socket. conn_resume() does all three; every end of a stall and
 * every reading that stopped for fairness leads to it through the worker's ready list.
 */
#include "net/conn_steps.h"

#include <errno.h>
#include <openssl/err.h>
#include <string.h>

#define READS_A_TICK    4    /* of WORKER_BUFFER_BYTES at most */
#define RECORDS_A_READ  256  /* each costs its decryption, however little it holds */
#define LITTLE_BYTES    8192 /* far less than one read of the socket takes */
#define TICK_MAX_BYTES  (4u << 20) /* of all connections; then each has one record */
#define DISCARDS_A_TICK 8
#define END_OF_STREAM   "end of stream"

/* --- Back-pressure --- */

static void
stall(struct conn *c)
{
    c->is_stalled = true;
    c->stalled_ms = worker_now_ms(c->worker);
    conn_want_read(c, false);
}

static void
end_stall(struct conn *c)
{
    c->is_stalled = false;
    if (c->stream.partial.since_ms != 0) /* the time does not count */
        c->stream.partial.since_ms += worker_now_ms(c->worker) - c->stalled_ms;
    conn_want_read(c, true);
    if (c->state != CONN_DEAD)
        conn_set_deadline(c);
}

/* --- What was read --- */

/* Gives it to the protocol, until the client has to wait. Returns how much was taken.
 * Limits change at any time: what ends the loop must be what stalls, or the rest would
 * lie there until the client says more. */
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
        used = conn_parse(c, data + at, size - at);
        at += used;
    }
    return at;
}

/* data: what was read now; it may be changed. It comes after what was left before. */
static void
take(struct conn *c, uint8_t *data, size_t size)
{
    bool has_rest = c->rest.size > 0;
    if (!has_rest) /* else the buffer may still have a password from before */
        c->rest.is_secret = c->state < CONN_OPEN;
    if (has_rest) {
        bytes_put(&c->rest, data, size);
        data = c->rest.data;
        size = c->rest.size;
    }
    size_t used = feed(c, data, size);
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
    take(c, NULL, 0);
}

/* --- Reading --- */

static size_t
read_plain(struct conn *c, uint8_t *out, size_t room, const char **ret_end)
{
    ssize_t got = recv(c->fd, out, room, 0);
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

/* One SSL_read(). 0: nothing now, or dropped; *ret_end, if set, says why nothing more
 * will come. */
static size_t
read_record(struct conn *c, uint8_t *out, size_t room, const char **ret_end)
{
    if (c->ssl == NULL)
        return read_plain(c, out, room, ret_end);
    ERR_clear_error();
    int got = SSL_read(c->ssl, out, (int)room);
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
        *ret_end = c->pace.is_over ? "too much TLS without data" : "read failed";
        break;
    }
    return 0;
}

/* TLS has bytes that no poll tells of. */
static bool
has_pending(const struct conn *c)
{
    return c->ssl != NULL && SSL_has_pending(c->ssl) != 0;
}

static bool
has_read_much(const struct worker *w)
{
    return w->counts.received_bytes_total - w->budget.received_before >= TICK_MAX_BYTES;
}

/* Fills the worker's buffer. ret_is_empty: there was no more. */
static size_t
fill(struct conn *c, bool *ret_is_empty, const char **ret_end)
{
    size_t size = 0;
    unsigned max = budget_is_free(&c->worker->budget) && !has_read_much(c->worker)
                       ? RECORDS_A_READ
                       : 1;
    for (unsigned i = 0; i < max && size + OUTPUT_RECORD_BYTES <= WORKER_BUFFER_BYTES;
         i++) {
        size_t got =
            read_record(c, c->worker->buffer + size, OUTPUT_RECORD_BYTES, ret_end);
        size += got;
        /* So little was in the socket that it is empty now; to ask costs a call. */
        if (got == 0 || (size < LITTLE_BYTES && !has_pending(c))) {
            *ret_is_empty = true;
            return size;
        }
    }
    *ret_is_empty = false;
    return size;
}

/* What came before it is taken. One whose last words are on their way, or will be made,
 * is left alone: the client may have closed only its own side. One that is busy finds its end again when it reads on; until then what it has sent is counted. */
static void
end_of_input(struct conn *c, const char *cause)
{
    if (c->state >= CONN_FLUSH || c->stream.is_input_closed ||
        ((c->stream.is_busy || c->stream.large_reply_bytes != 0) && c->is_stalled))
        return;
    if (c->is_stalled && c->rest.size > 0 && strcmp(cause, END_OF_STREAM) == 0)
        return; /* it is seen again when the rest is taken */
    /* Ours in return, if it costs no waiting; what is queued is lost to it. */
    if (!c->is_blocked && c->ssl != NULL &&
        (SSL_get_shutdown(c->ssl) & SSL_RECEIVED_SHUTDOWN) != 0)
        (void)SSL_shutdown(c->ssl);
    conn_drop(c, cause);
}

void
conn_read(struct conn *c)
{
    bool is_empty = false;
    const char *end = NULL;
    for (unsigned i = 0; i < READS_A_TICK && !is_empty; i++) {
        if (!conn_is_reading(c) || c->is_stalled)
            return;
        if (!conn_reserve_input(c)) {
            stall(c);
            conn_join_wait_list(c);
            return;
        }
        size_t size = fill(c, &is_empty, &end);
        if (c->state == CONN_DEAD)
            return;
        conn_account(c);
        if (size > 0) {
            c->stream.active_ms = worker_now_ms(c->worker);
            bool is_secret = c->state < CONN_OPEN; /* else its login was long ago */
            take(c, c->worker->buffer, size);
            if (is_secret)
                explicit_bzero(c->worker->buffer, size);
            if (!conn_may_hold(c))
                conn_send_close(c, CLOSE_REASON_NO_MEMORY);
        }
        if (end != NULL) {
            end_of_input(c, end);
            return;
        }
        if (has_read_much(c->worker))
            break;
    }
    if (!is_empty && conn_is_reading(c) && !c->is_stalled)
        conn_mark_ready(c); /* its turn comes again */
    /* What protocols keep may be many times what was read. Not at each excess: shedding
     * looks at all connections. */
    const struct thread_budget *budget = &c->worker->budget;
    if (budget->pending_output_bytes - budget->pending_output_bytes / 8 >
        budget->pending_output_max)
        conn_evict(c->worker, budget->pending_output_max);
}

void
conn_resume(struct conn *c)
{
    if (!conn_is_reading(c))
        return;
    if (c->is_stalled) {
        if (!conn_is_drained(c))
            return;
        end_stall(c);
        if (conn_is_reading(c) && c->rest.size > 0)
            conn_parse_rest(c);
    }
    if (conn_is_reading(c) && !c->is_stalled)
        conn_read(c);
}

void
conn_discard(struct conn *c)
{
    for (unsigned i = 0; i < DISCARDS_A_TICK; i++) {
        ssize_t got = recv(c->fd, c->worker->buffer, WORKER_BUFFER_BYTES, 0);
        if (got > 0) {
            c->worker->counts.received_bytes_total += (uint64_t)got;
            continue;
        }
        if (got < 0 && (errno == EAGAIN || errno == EINTR))
            return;
        if (got < 0)
            conn_drop(c, "reset by the client");
        else if (c->state == CONN_LINGER)
            conn_drop(c, "ended");
        else
            conn_want_read(c, false); /* its last word; ours are still on their way */
        return;
    }
}
