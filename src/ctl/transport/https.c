/* A minimal HTTPS client for a single POST request. A node sends replies with chunked
 * encoding and errors with Content-Length, but a proxy may convert either form to the
 * other. */
#include "ctl/transport/https.h"

#include "base/mem.h"
#include "base/now.h"
#include "base/text/text.h"
#include "client/connect.h"
#include "client/dial.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "protocol/http/chunks.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RECORD_BYTES 16384
#define HEADER_MAX   16384
#define REFUSAL_MAX  65536

struct https {
    SSL *ssl;
    struct bytes in; /* Received bytes that are not yet processed. */
    unsigned long status;
    bool is_chunked;
    struct http_chunks chunks;
    uint64_t left_bytes; /* The remaining body size, or UINT64_MAX if it is unknown. */
};

void
https_free(struct https *h)
{
    if (h == NULL)
        return;
    (void)SSL_shutdown(h->ssl);
    SSL_free(h->ssl);
    bytes_fini(&h->in);
    mem_free(h);
}

/* Waits after an SSL_read() or SSL_write() that made no progress. Returns ST_OK if the
 * call should be retried. */
static enum status
wait_for_socket(struct https *h, int rc, uint64_t deadline_ms)
{
    int reason = SSL_get_error(h->ssl, rc);
    if (reason != SSL_ERROR_WANT_READ && reason != SSL_ERROR_WANT_WRITE)
        return ST_CLOSED;
    short events = reason == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT;
    return dial_wait(SSL_get_fd(h->ssl), events, deadline_ms) ? ST_OK : ST_TIMEOUT;
}

static enum status
read_more(struct https *h, uint64_t deadline_ms)
{
    enum status st = ST_OK;
    bytes_reserve(&h->in, RECORD_BYTES);
    while (st == ST_OK) { /* Bounded by the deadline. */
        ERR_clear_error();
        int n = SSL_read(h->ssl, h->in.data + h->in.size, RECORD_BYTES);
        if (n > 0) {
            h->in.size += (size_t)n;
            break;
        }
        st = wait_for_socket(h, n, deadline_ms);
    }
    return st;
}

/* --- The request --- */

static void
put_request(const struct https_target *target, struct slice line, struct bytes *out)
{
    struct bytes key = {.is_secret = true};
    bytes_printf(&key, "%s:%s", target->key.id, target->key.secret);
    bytes_printf(out,
                 "POST /v1/control HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n"
                 "Content-Type: application/json\r\nContent-Length: %zu\r\n"
                 "Authorization: Basic ",
                 target->host != NULL ? target->host : target->name, line.size);
    base64_encode(slice_of(key.data, key.size), bytes_extend(out, base64_encoded_size(key.size)));
    bytes_put_text(out, "\r\n\r\n");
    bytes_put_slice(out, line);
    bytes_fini(&key);
}

static enum status
send_request(struct https *h,
             const struct https_target *target,
             struct slice line,
             uint64_t deadline_ms)
{
    struct bytes request = {.is_secret = true};
    enum status st = ST_OK;
    put_request(target, line, &request);
    for (size_t sent = 0; st == ST_OK && sent < request.size;) {
        ERR_clear_error();
        int n = SSL_write(h->ssl, request.data + sent, (int)(request.size - sent));
        if (n > 0)
            sent += (size_t)n;
        else
            st = wait_for_socket(h, n, deadline_ms);
    }
    bytes_fini(&request);
    return st;
}

/* --- The response --- */

/* Reads and parses the response header. Returns ST_INVALID if it is not HTTP/1.1. */
static enum status
read_header(struct https *h, uint64_t deadline_ms)
{
    static const char version[] = "HTTP/1.1 ";
    static const char length_field[] = "\r\nContent-Length:";
    char *end = NULL;
    while (end == NULL) { /* Bounded by HEADER_MAX. */
        enum status st = read_more(h, deadline_ms);
        if (st != ST_OK)
            return st;
        size_t seen = h->in.size < strlen(version) ? h->in.size : strlen(version);
        end = memmem(h->in.data, h->in.size, "\r\n\r\n", 4);
        if (memcmp(h->in.data, version, seen) != 0 || (end == NULL && h->in.size > HEADER_MAX))
            return ST_INVALID;
    }
    *end = '\0';
    const char *header = (const char *)h->in.data;
    const char *length = strcasestr(header, length_field);
    h->status = strtoul(header + strlen(version), NULL, 10);
    h->is_chunked = strcasestr(header, "\r\nTransfer-Encoding:") != NULL;
    if (length != NULL && !h->is_chunked)
        h->left_bytes = strtoull(length + strlen(length_field), NULL, 10);
    h->in.size -= (size_t)(end + 4 - header);
    memmove(h->in.data, end + 4, h->in.size);
    return ST_OK;
}

/* Decodes the received part of the body into out. A malformed chunk ends the body. */
static void
decode_body(struct https *h, struct bytes *out)
{
    struct slice data = slice_of(h->in.data, h->in.size);
    if (!h->is_chunked) {
        size_t size = data.size < h->left_bytes ? data.size : (size_t)h->left_bytes;
        bytes_put(out, data.data, size);
        h->left_bytes -= size;
    } else if (http_chunks_parse(&h->chunks, &data, SIZE_MAX, out) != ST_AGAIN) {
        h->left_bytes = 0;
    }
    bytes_clear(&h->in);
}

enum status
https_read(struct https *h, uint64_t timeout_ms, struct bytes *out)
{
    uint64_t deadline_ms = now_monotonic_ms() + timeout_ms;
    size_t before = out->size;
    enum status st = ST_OK;
    while (st == ST_OK) { /* Bounded by the deadline. */
        decode_body(h, out);
        if (out->size > before)
            break;
        st = h->left_bytes == 0 ? ST_CLOSED : read_more(h, deadline_ms);
    }
    return st;
}

static enum ctl_exit
fail_port(const struct options *o, const char *sign)
{
    return ctl_fail(o, CTL_UNREACHABLE,
                    "%s: the server is not a Holdfast admin port (%s): use https for "
                    "the admin-listen port, and wss for the websocket-listen port",
                    o->state->https->name, sign);
}

/* Reports an HTTP error. A body of the form {"error":"...","exit":N} distinguishes an
 * admin port from other servers. */
static enum ctl_exit
fail_refused(const struct options *o, struct https *h)
{
    const struct https_target *target = o->state->https;
    struct bytes body = {0};
    struct json_object parsed;
    char error[sizeof o->state->error] = "";
    uint64_t code = CTL_DONE;
    while (body.size < REFUSAL_MAX && https_read(h, o->timeout_secs * 1000, &body) == ST_OK)
        ;
    json_object_init(&parsed);
    if (reply_parse(slice_of(body.data, body.size), &parsed) &&
        reply_copy_text(&parsed, "error", error, sizeof error))
        code = reply_u64(&parsed, "exit");
    json_object_fini(&parsed);
    bytes_fini(&body);
    if (code == CTL_DONE || code > CTL_TIMEOUT) {
        (void)snprintf(error, sizeof error, "HTTP status %lu", h->status);
        return fail_port(o, error);
    }
    if (h->status == 401)
        return ctl_fail(o, CTL_DENIED,
                        "%s does not accept the access key '%s': the key does not exist or the "
                        "secret is wrong (see 'key list' and 'key rotate' on a node)",
                        target->name, target->key.id);
    return ctl_fail(o, (enum ctl_exit)code, "%s", error);
}

/* --- Connecting and sending --- */

static enum ctl_exit
connect_to(const struct options *o, struct https_target *target, SSL **ret_ssl)
{
    const struct connect_options options = {
        .urls = target->urls,
        .ca = target->ca,
        .host = target->host,
        .timeout_ms = o->timeout_secs * 1000,
        .next_address = &target->next_address,
        .has_flags = true,
    };
    struct dial_address address;
    struct bytes reason = {0};
    enum ctl_exit code = exit_of_connect(connect_any_tls(&options, &reason, &address, ret_ssl));
    if (code == CTL_DONE)
        (void)snprintf(target->name, sizeof target->name,
                       strchr(address.host, ':') != NULL ? "[%s]:%s" : "%s:%s", address.host,
                       address.port);
    else
        (void)ctl_fail(o, code, "%.*s", (int)reason.size, (const char *)reason.data);
    bytes_fini(&reason);
    return code;
}

enum ctl_exit
https_post(const struct options *o, struct slice line, struct https **ret_https)
{
    struct https_target *target = o->state->https;
    SSL *ssl = NULL;
    enum ctl_exit code = connect_to(o, target, &ssl);
    if (code != CTL_DONE)
        return code;
    struct https *h = mem_alloc(sizeof *h);
    *h = (struct https){.ssl = ssl, .left_bytes = UINT64_MAX};
    uint64_t deadline_ms = now_monotonic_ms() + (o->timeout_secs + 1) * 1000;
    enum status st = send_request(h, target, line, deadline_ms);
    /* The node may have sent an error before reading the entire request. */
    if (st != ST_TIMEOUT)
        st = read_header(h, deadline_ms);
    if (st == ST_TIMEOUT)
        code = ctl_fail(o, CTL_TIMEOUT, "%s: timed out waiting for the node", target->name);
    else if (st == ST_INVALID)
        code = fail_port(o, "its response is not HTTP/1.1");
    else if (st != ST_OK)
        code = ctl_fail(o, CTL_UNREACHABLE, "%s: the node closed the connection", target->name);
    else if (h->status != 200)
        code = fail_refused(o, h);
    if (code == CTL_DONE)
        *ret_https = h;
    else
        https_free(h);
    return code;
}
