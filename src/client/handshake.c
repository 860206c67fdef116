/* The client side of the WebSocket opening handshake (RFC 6455), without extensions. */
#include "client/handshake.h"

#include "base/mem.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "client/dial.h"
#include "client/tls.h"
#include "client/wsclient.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define HEADER_MAX 16384 /* The size limit of the upgrade response header. */
#define KEY_BYTES  24
#define KEY_SUFFIX "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

struct handshake {
    struct handshake_target target;
    enum handshake_stage stage;
    int fd;
    int dial_error; /* The errno of a failed dial_begin(). */
    short events;
    SSL *ssl;
    struct client_tls_error fault;
    char key[KEY_BYTES + 1]; /* The Sec-WebSocket-Key of the request. */
    struct bytes out;        /* The unsent part of the upgrade request. */
    struct bytes in;         /* The response and any data after it. */
};

struct handshake *
handshake_new(const struct handshake_target *target)
{
    struct handshake *o = mem_calloc(1, sizeof *o);
    o->target = *target;
    o->fd = dial_begin(target->address, target->address_size);
    o->dial_error = o->fd < 0 ? errno : 0;
    o->events = POLLOUT;
    return o;
}

void
handshake_free(struct handshake *o)
{
    if (o == NULL)
        return;
    SSL_free(o->ssl);
    if (o->fd >= 0)
        (void)close(o->fd);
    bytes_fini(&o->out);
    bytes_fini(&o->in);
    mem_free(o);
}

int
handshake_fd(const struct handshake *o)
{
    return o->fd;
}

short
handshake_events(const struct handshake *o)
{
    return o->events;
}

enum handshake_stage
handshake_stage(const struct handshake *o)
{
    return o->stage;
}

bool
handshake_has_received(const struct handshake *o)
{
    return o->ssl != NULL && BIO_number_read(SSL_get_rbio(o->ssl)) > 0;
}

/* Sets up TLS, and stores the upgrade request in o->out until TLS is established. */
static enum status
begin_tls(struct handshake *o)
{
    uint8_t nonce[16];
    o->ssl = SSL_new(o->target.tls);
    if (o->ssl == NULL || RAND_bytes(nonce, sizeof nonce) != 1 || SSL_set_fd(o->ssl, o->fd) != 1 ||
        client_tls_expect_name(o->ssl, o->target.host, &o->fault) != ST_OK)
        return ST_NOMEM;
    if (o->target.session != NULL)
        client_tls_offer_session(o->ssl, *o->target.session, o->target.host);
    base64_encode(slice_of(nonce, sizeof nonce), (uint8_t *)o->key);
    bytes_printf(&o->out,
                 "GET /%s HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\n"
                 "Connection: Upgrade\r\nSec-WebSocket-Key: %s\r\n"
                 "Sec-WebSocket-Version: 13\r\n\r\n",
                 o->target.queue, o->target.host, o->key);
    o->stage = HANDSHAKE_TLS;
    return ST_OK;
}

static enum status
step_dial(struct handshake *o, struct bytes *reason)
{
    int error = o->dial_error;
    socklen_t size = sizeof error;
    if (error == 0 && getsockopt(o->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
        error = errno;
    if (error == 0)
        return begin_tls(o);
    bytes_put_text(reason, strerror(error));
    return ST_CLOSED;
}

/* Converts a failed SSL_connect(), SSL_write() or SSL_read() into a status and a
 * reason. Returns ST_AGAIN if the call would block. */
static enum status
check_tls_error(struct handshake *o, int rc, struct bytes *why)
{
    int what = SSL_get_error(o->ssl, rc);
    int reason = ERR_GET_REASON(ERR_peek_error());
    o->events = what == SSL_ERROR_WANT_WRITE ? POLLOUT : POLLIN;
    if (what == SSL_ERROR_WANT_READ || what == SSL_ERROR_WANT_WRITE)
        return ST_AGAIN;
    const struct client_tls_target wanted = {
        .host = o->target.host,
        .ca = o->target.ca,
        .port = "client port (websocket-listen)",
        .has_flags = o->target.has_flags,
    };
    if (o->fault.error != X509_V_OK) {
        client_tls_explain(&o->fault, &wanted, why);
        return ST_INVALID;
    }
    bool is_end = what != SSL_ERROR_SSL || reason == SSL_R_UNEXPECTED_EOF_WHILE_READING;
    if (is_end && !handshake_has_received(o)) {
        bytes_put_text(why, "the node accepted the connection and then closed it: the "
                            "node has no leader or is overloaded");
        return ST_NOTLEADER;
    }
    if (is_end) {
        bytes_put_text(why, "the connection was lost during the handshake");
        return ST_CLOSED;
    }
    bytes_printf(why, "the server is not a Holdfast %s: TLS error '%s'", wanted.port,
                 ERR_reason_error_string(ERR_peek_error()));
    return ST_INVALID;
}

static enum status
step_tls(struct handshake *o, struct bytes *reason)
{
    ERR_clear_error();
    int rc = SSL_connect(o->ssl);
    if (rc != 1)
        return check_tls_error(o, rc, reason);
    o->stage = HANDSHAKE_UPGRADE;
    return ST_OK;
}

/* Removes the text up to and including the next separator from rest. Returns that text without
 * the separator and the surrounding white space. */
static struct slice
take_item(struct slice *rest, uint8_t separator)
{
    struct slice item = split_next(rest, separator);
    while (item.size > 0 && memchr(" \t\r", item.data[item.size - 1], 3) != NULL)
        item.size--;
    while (item.size > 0 && memchr(" \t", item.data[0], 2) != NULL)
        item = slice_of(item.data + 1, item.size - 1);
    return item;
}

/* Compares without regard to case. Unlike strncasecmp(), it ignores the application's locale. */
static bool
is_token(struct slice s, const char *lower_case)
{
    if (s.size != strlen(lower_case))
        return false;
    for (size_t i = 0; i < s.size; i++)
        if ((s.data[i] >= 'A' && s.data[i] <= 'Z' ? s.data[i] - 'A' + 'a' : s.data[i]) !=
            lower_case[i])
            return false;
    return true;
}

const char *
handshake_check_fields(struct slice header, const char *key)
{
    char text[KEY_BYTES + sizeof KEY_SUFFIX];
    uint8_t digest[SHA_DIGEST_LENGTH];
    uint8_t expected[28];
    bool has_upgrade = false;
    bool has_connection = false;
    bool has_accept = false;
    (void)snprintf(text, sizeof text, "%.*s" KEY_SUFFIX, KEY_BYTES, key);
    if (SHA1((const uint8_t *)text, strlen(text), digest) == NULL)
        return "Sec-WebSocket-Accept";
    base64_encode(slice_of(digest, sizeof digest), expected);
    (void)take_item(&header, '\n'); /* The status line. */
    while (header.size > 0) {
        struct slice line = take_item(&header, '\n');
        struct slice name = take_item(&line, ':');
        struct slice value = take_item(&line, '\n');
        if (is_token(name, "upgrade")) {
            if (!is_token(value, "websocket"))
                return "Upgrade";
            has_upgrade = true;
        } else if (is_token(name, "connection")) {
            while (value.size > 0)
                has_connection |= is_token(take_item(&value, ','), "upgrade");
        } else if (is_token(name, "sec-websocket-accept")) {
            if (!slice_equal(value, slice_of(expected, sizeof expected)))
                return "Sec-WebSocket-Accept";
            has_accept = true;
        } else if (is_token(name, "sec-websocket-extensions") && value.size > 0) {
            return "Sec-WebSocket-Extensions"; /* The client offers none. */
        } else if (is_token(name, "sec-websocket-protocol") && value.size > 0) {
            return "Sec-WebSocket-Protocol";
        }
    }
    if (!has_upgrade || !has_connection)
        return has_upgrade ? "Connection" : "Upgrade";
    return has_accept ? NULL : "Sec-WebSocket-Accept";
}

/* Checks the complete response header. */
static enum status
read_reply(const struct handshake *o, struct slice header, struct bytes *reason)
{
    if (slice_begins_with(header, "HTTP/1.1 101 ") || slice_begins_with(header, "HTTP/1.1 101\r")) {
        const char *field = handshake_check_fields(header, o->key);
        if (field == NULL)
            return ST_OK;
        bytes_printf(reason,
                     "the server's WebSocket upgrade has a missing or wrong %s header: check the "
                     "URL and any proxy in front of the node",
                     field);
        return ST_DENIED;
    }
    bool is_unknown = memcmp(o->in.data, "HTTP/1.1 400", 12) == 0;
    if (is_unknown && o->target.queue[0] != '\0' && !o->target.has_flags)
        bytes_printf(reason,
                     "there is no queue or topic %s: declare it with "
                     "holdfast_declare_queue() or 'holdfastctl queue declare %s'",
                     o->target.queue, o->target.queue);
    else if (is_unknown && o->target.queue[0] != '\0')
        bytes_printf(reason, "the server has no queue %s (run 'holdfastctl queue list' on a node)",
                     o->target.queue);
    else if (is_unknown)
        bytes_printf(reason,
                     "the server has no queue for the host name %s: the host name must "
                     "begin with a queue name (run 'holdfastctl queue list' on a "
                     "node); use %s to override the host in the URL",
                     o->target.host, o->target.has_flags ? "--host" : "the option host");
    else
        bytes_printf(reason, "the server did not accept the WebSocket upgrade: '%.*s'",
                     (int)take_item(&header, '\n').size, (const char *)o->in.data);
    return is_unknown ? ST_NOTFOUND : ST_DENIED;
}

static enum status
step_upgrade(struct handshake *o, struct bytes *reason)
{
    int n;
    ERR_clear_error();
    while (o->out.size > 0) { /* Bounded by the size of the request. */
        n = SSL_write(o->ssl, o->out.data, (int)o->out.size);
        if (n <= 0)
            return check_tls_error(o, n, reason);
        memmove(o->out.data, o->out.data + n, o->out.size - (size_t)n);
        o->out.size -= (size_t)n;
    }
    for (;;) { /* Bounded by HEADER_MAX. */
        const uint8_t *end =
            o->in.size >= 12 ? memmem(o->in.data, o->in.size, "\r\n\r\n", 4) : NULL;
        if (end != NULL) {
            size_t header = (size_t)(end - o->in.data) + 4;
            enum status st = read_reply(o, slice_of(o->in.data, header), reason);
            memmove(o->in.data, o->in.data + header, o->in.size - header);
            o->in.size -= header;
            return st;
        }
        if (o->in.size >= HEADER_MAX) {
            bytes_put_text(reason,
                           "the server's response header is too long for a WebSocket upgrade");
            return ST_DENIED;
        }
        bytes_reserve(&o->in, HEADER_MAX);
        n = SSL_read(o->ssl, o->in.data + o->in.size, HEADER_MAX);
        if (n <= 0)
            return check_tls_error(o, n, reason);
        o->in.size += (size_t)n;
    }
}

enum status
handshake_step(struct handshake *o, struct bytes *reason)
{
    enum status st = ST_OK;
    if (o->stage == HANDSHAKE_DIAL)
        st = step_dial(o, reason);
    if (st == ST_OK && o->stage == HANDSHAKE_TLS)
        st = step_tls(o, reason);
    return st == ST_OK ? step_upgrade(o, reason) : st;
}

struct wsclient *
handshake_take(struct handshake *o)
{
    /* Clear the SSL object's app data, because it points into the handshake, which will
     * be freed. */
    (void)SSL_set_app_data(o->ssl, NULL);
    if (o->target.session != NULL)
        client_tls_save_session(o->ssl, o->target.session);
    struct wsclient *c = wsclient_new(o->fd, o->ssl, slice_of(o->in.data, o->in.size));
    o->fd = -1;
    o->ssl = NULL;
    return c;
}
