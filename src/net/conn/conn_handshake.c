/* Handles a connection from its first byte to the end of the TLS handshake.
 *
 * A first byte of 0x16 begins a TLS handshake. Any other byte is rejected, unless the
 * listener is plaintext or the byte begins the header with which the listener's
 * protocol requests TLS. Nothing beyond that header is read, because OpenSSL reads
 * directly from the socket.
 *
 * A handshake needs a signature, which takes up to a millisecond. Each iteration
 * therefore performs only a few handshakes, and the next poll reports the remaining
 * sockets again. When many clients reconnect at once, they do not delay the established
 * connections.
 *
 * A handshake also needs a slot (net/admission.h). Without one, the connection waits unread and
 * asks again every CHECK_MS. It keeps the slot until it logs in or is dropped. While its slot is
 * wanted, it is dropped if it has waited for its client for the whole grace period, which restarts
 * after the handshake and after every PROGRESS_BYTES of input and output. The login timeout bounds
 * the total. Delays that the node causes do not count, so a busy node does not drop the clients of
 * a reconnect storm. */
#include "net/conn/conn_steps.h"

#include <errno.h>
#include <openssl/err.h>
#include <string.h>

#define TLS_HANDSHAKE_BYTE 0x16
#define HANDSHAKES_A_TICK  8
#define PRESSURE_ADMIT_MS  100
#define CHECK_MS           100
#define PROGRESS_BYTES     SSL3_RT_MAX_PLAIN_LENGTH

/* Reads until c->rest contains size bytes. Returns false if more data is needed or the
 * connection was dropped. */
static bool
read_up_to(struct conn *c, size_t size)
{
    while (c->rest.size < size) {
        size_t missing = size - c->rest.size;
        bytes_reserve(&c->rest, missing);
        ssize_t got = recv(c->fd, c->rest.data + c->rest.size, missing, 0);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0 && errno == EAGAIN)
            return false;
        if (got <= 0) {
            conn_drop(c, "closed within a header");
            return false;
        }
        c->rest.size += (size_t)got;
        c->worker->counts.received_bytes_total += (uint64_t)got;
    }
    return true;
}

/* Returns true if a new client may be admitted. Under memory pressure, clients are
 * admitted slowly but not blocked, because they may be the consumers that will free the
 * memory. Connections in the admin port's reserve are always admitted. */
static bool
may_admit(const struct conn *c)
{
    struct worker *w = c->worker;
    if (c->pool == &w->shared->admin_reserve ||
        !atomic_load_explicit(&w->shared->has_memory_pressure, memory_order_relaxed))
        return true;
    uint64_t now_ms = worker_now_ms(w);
    if (now_ms < w->budget.next_ms)
        return false;
    w->budget.next_ms = now_ms + PRESSURE_ADMIT_MS;
    return true;
}

static void
begin_plain(struct conn *c)
{
    admission_advance(c->pool, c->admission, ADMISSION_VALIDATED);
    if (!conn_open_protocol(c))
        return;
    conn_set_state(c, CONN_PREAUTH);
    c->rest.is_secret = true;
    /* These bytes were read to check for the header that requests TLS. They are
     * ordinary input, so the protocol must parse them. */
    if (c->rest.size > 0)
        conn_parse_rest(c);
}

static void
schedule_check(struct conn *c)
{
    c->handshake_check_ms = worker_now_ms(c->worker) + CHECK_MS;
    conn_set_deadline(c);
}

/* Returns true if the connection has a handshake slot. Otherwise pauses reading. */
static bool
request_slot(struct conn *c)
{
    admission_advance(c->pool, c->admission, ADMISSION_RECEIVED);
    schedule_check(c);
    conn_want_read(c, admission_begin_handshake(c->pool, c->admission));
    return c->wants_read;
}

static void
begin_tls(struct conn *c)
{
    c->ssl = tls_accept(&c->worker->shared->tls, c->fd, &c->pace, c->listener);
    if (c->ssl == NULL)
        conn_cut_off(c, CUTOFF_MEMORY, NULL);
    else
        conn_set_state(c, CONN_TLS);
}

/* Echoes the TLS request header and starts TLS. The send buffer is still empty, so the
 * write cannot block. */
static void
upgrade(struct conn *c, struct slice header)
{
    bytes_fini(&c->rest);
    c->stream.is_plaintext = false;
    if (send(c->fd, header.data, header.size, MSG_NOSIGNAL) == (ssize_t)header.size)
        begin_tls(c);
    else
        conn_drop(c, "write failed");
}

/* Rejects a plaintext client on a TLS listener. A client that appears to send text
 * receives an explanation. */
static void
refuse_plain(struct conn *c, uint8_t first)
{
    if (first < 'A' || first > 'Z')
        conn_drop(c, "not a TLS handshake");
    else if (conn_open_protocol(c))
        conn_send_close(c, CLOSE_REASON_NO_TLS);
}

/* Returns the first byte without consuming it. Returns -1 if there is none or the
 * connection was dropped. */
static int
peek(struct conn *c)
{
    uint8_t first = 0;
    ssize_t got = recv(c->fd, &first, 1, MSG_PEEK);
    if (got == 1)
        return first;
    if (got == 0 || (errno != EAGAIN && errno != EINTR))
        conn_drop(c, "closed before its first byte");
    return -1;
}

void
conn_sniff(struct conn *c)
{
    if (c->needs_proxy_header && !conn_read_proxy_header(c))
        return;
    if (c->stream.awaits_leader && !c->listener->protocol->reports_readiness) {
        conn_want_read(c, false); /* Until conn_resume_leaderless(). */
        return;
    }
    int first = c->rest.size > 0 ? c->rest.data[0] : peek(c);
    if (first < 0)
        return;
    struct slice header = c->listener->protocol->tls_header;
    bool may_upgrade = header.size > 0 && first == header.data[0];
    if (may_upgrade && !read_up_to(c, header.size))
        return;
    bool is_upgrade = may_upgrade && memcmp(c->rest.data, header.data, header.size) == 0;
    bool is_tls = is_upgrade || (!c->listener->is_plain && first == TLS_HANDSHAKE_BYTE);
    if (is_tls && !request_slot(c))
        return;
    if (!is_tls && !c->listener->is_plain)
        refuse_plain(c, (uint8_t)first);
    else if (!may_admit(c))
        conn_cut_off(c, CUTOFF_MEMORY, NULL);
    else if (is_upgrade)
        upgrade(c, header);
    else if (c->listener->is_plain)
        begin_plain(c);
    else
        begin_tls(c);
}

/* Reports a handshake that failed because of the client's certificate. Only AMQP listeners
 * request one. */
static void
report_rejected_certificate(struct conn *c)
{
    long result = SSL_get_verify_result(c->ssl);
    if (result == X509_V_OK)
        return;
    c->stream.ops->auth_failed(
        &c->stream, &(struct auth_failure){.protocol = AUTH_AMQP,
                                           .reason = X509_verify_cert_error_string(result)});
}

static void
shake_hands(struct conn *c)
{
    if (c->socket_read == 0)
        c->has_small_hello = tls_announces_small_hello(c->fd);
    ERR_clear_error();
    int result = SSL_do_handshake(c->ssl);
    conn_account(c);
    /* The size of a second ClientHello, after a HelloRetryRequest, is not known. */
    bool may_be_large = !c->has_small_hello || c->socket_written > 0;
    if (!conn_charge_preauth(c, may_be_large && tls_is_within_hello(c->ssl) ? TLS_HELLO_BUFFER_BYTES
                                                                            : 0)) {
        conn_cut_off(c, CUTOFF_MEMORY, NULL);
        return;
    }
    if (result == 1) {
        tls_erase_handshake_keys(c->ssl);
        c->handshake_idle_ms = 0;
        conn_want_write(c, false);
        if (c->state != CONN_DEAD && conn_open_protocol(c))
            conn_set_state(c, CONN_PREAUTH);
        return;
    }
    switch (SSL_get_error(c->ssl, result)) {
    case SSL_ERROR_WANT_READ:
        conn_want_write(c, false);
        break;
    case SSL_ERROR_WANT_WRITE:
        conn_want_write(c, true);
        break;
    default:
        report_rejected_certificate(c);
        conn_drop(c,
                  c->pace.is_over ? "too many TLS records without data" : "TLS handshake failed");
        break;
    }
}

void
conn_handshake(struct conn *c)
{
    if (c->worker->handshakes >= HANDSHAKES_A_TICK) {
        schedule_check(c); /* Postpones the check, because the client has to wait for the node. */
        return;
    }
    uint64_t written = c->socket_written;
    shake_hands(c);
    if (c->state == CONN_DEAD || c->socket_written == written)
        return;
    /* Count only a handshake step that produced output, because the other steps are
     * cheap. */
    c->worker->handshakes++;
    admission_advance(c->pool, c->admission, ADMISSION_VALIDATED);
}

/* Returns true if the login waits for a leader, for its verification or for its turn. */
static bool
is_delayed_by_node(const struct conn *c)
{
    return c->state == CONN_PREAUTH && (c->stream.awaits_leader || c->stream.pending_requests > 0 ||
                                        (c->stream.is_stalled && !c->is_blocked));
}

bool
conn_check_handshake(struct conn *c)
{
    schedule_check(c);
    if (c->state == CONN_SNIFF) {
        if (admission_begin_handshake(c->pool, c->admission))
            conn_sniff(c);
        return false;
    }
    if (c->socket_read + c->socket_written - c->progress_bytes >= PROGRESS_BYTES) {
        c->progress_bytes = c->socket_read + c->socket_written;
        c->handshake_idle_ms = 0;
        return false;
    }
    if (is_delayed_by_node(c))
        return false;
    c->handshake_idle_ms += CHECK_MS;
    return c->handshake_idle_ms >= c->worker->shared->handshake_grace_ms &&
           admission_is_slot_wanted(c->pool, c->admission);
}
