/* Parses the WebSocket upgrade request.
 *
 * This is not a general HTTP server. It accepts only an HTTP/1.1 GET without a query or
 * body. protocol/http/header.c parses the header syntax, and host.c derives queue
 * names.
 *
 * Input that cannot be HTTP is rejected immediately. Any other invalid request is
 * rejected only at the end of its headers, so that the client has finished sending when
 * the 400 response arrives. */
#include "protocol/websocket/handshake.h"

#include "base/limits.h"
#include "base/text/text.h"
#include "protocol/http/header.h"
#include "protocol/websocket/extensions.h"

#include <openssl/evp.h>
#include <string.h>

#define KEY_SIZE    24 /* The base64 size of 16 bytes. */
#define KEY_BYTES   16
#define SHA1_BYTES  20
#define ACCEPT_SIZE 28 /* The base64 size of 20 bytes. */

#define ONLY_WEBSOCKET "This port serves only WebSocket. "
#define BAD_LINE       ONLY_WEBSOCKET "The request line must be 'GET /QUEUE HTTP/1.1'."
#define BAD_HOST       "The request needs exactly one valid Host header."
#define BAD_KEY        "The request needs exactly one Sec-WebSocket-Key of 16 bytes in base64."
#define BAD_VERSION    "The request needs exactly one Sec-WebSocket-Version, which must be 13."
#define TOO_LONG       "The request has more than 8192 bytes or 64 lines of headers."

_Static_assert(LIMIT_HTTP_HEADER_BYTES == 8192 && LIMIT_HTTP_HEADERS == 64, "update TOO_LONG");

/* The values collected from the headers so far. */
struct header {
    struct slice path;
    struct slice host;
    struct slice key;
    struct slice origin;
    struct deflate_offer deflate;
    unsigned hosts;
    unsigned keys;
    unsigned versions;
    unsigned origins;
    bool has_upgrade;
    bool has_connection;
};

static bool
is_valid_key(struct slice key)
{
    return key.size == KEY_SIZE && key.data[KEY_SIZE - 1] == '=' && key.data[KEY_SIZE - 2] == '=' &&
           base64_is_valid(key);
}

static const char *
unless(bool is_valid, const char *reason)
{
    return is_valid ? NULL : reason;
}

/* Records one header. This and the following functions return the reason for a refusal, or NULL. */
static const char *
use_header(struct header *h, struct slice name, struct slice value)
{
    if (header_token_equal(name, "host"))
        return unless(++h->hosts == 1 && header_split_host(value, &h->host), BAD_HOST);
    if (header_token_equal(name, "upgrade")) {
        h->has_upgrade = h->has_upgrade || header_list_has(value, "websocket");
        return NULL;
    }
    if (header_token_equal(name, "connection")) {
        h->has_connection = h->has_connection || header_list_has(value, "upgrade");
        return NULL;
    }
    if (header_token_equal(name, "sec-websocket-version"))
        return unless(++h->versions == 1 && slice_equal_text(value, "13"), BAD_VERSION);
    if (header_token_equal(name, "sec-websocket-key")) {
        h->key = value;
        return unless(++h->keys == 1 && is_valid_key(value), BAD_KEY);
    }
    if (header_token_equal(name, "origin")) {
        h->origin = value;
        return unless(++h->origins == 1, "The request has more than one Origin header.");
    }
    if (header_token_equal(name, "sec-websocket-extensions")) {
        extensions_read(value, &h->deflate);
        return NULL;
    }
    bool has_body = header_token_equal(name, "content-length")
                        ? !slice_equal_text(value, "0")
                        : header_token_equal(name, "transfer-encoding");
    return unless(!has_body, "A WebSocket upgrade request must not have a body.");
}

static const char *
read_header(struct header *h, struct slice line)
{
    struct slice name;
    struct slice value;
    return header_split_line(line, &name, &value) ? use_header(h, name, value)
                                                  : "The request has a malformed header line.";
}

static const char *
read_request_line(struct slice line, struct slice *ret_path)
{
    static const char begin[] = "GET /", end[] = " HTTP/1.1";
    size_t around = strlen(begin) + strlen(end);
    if (line.size < around || !slice_begins_with(line, begin) ||
        memcmp(slice_end(line) - strlen(end), end, strlen(end)) != 0)
        return BAD_LINE;
    *ret_path = slice_of(line.data + strlen(begin), line.size - around);
    if (memchr(ret_path->data, ' ', ret_path->size) != NULL)
        return BAD_LINE;
    return unless(memchr(ret_path->data, '?', ret_path->size) == NULL,
                  "The URL must not have a query. Credentials and options belong in the login.");
}

/* Parses the text from the request line to the CR LF of the last header. */
static const char *
read_head(struct slice header, struct header *h)
{
    const char *reason = read_request_line(header_next_line(&header), &h->path);
    for (unsigned count = 0; reason == NULL && header.size > 0; count++)
        reason = count == LIMIT_HTTP_HEADERS ? TOO_LONG : read_header(h, header_next_line(&header));
    if (reason != NULL)
        return reason;
    if (!h->has_upgrade || !h->has_connection)
        return ONLY_WEBSOCKET "The request lacks 'Upgrade: websocket' or 'Connection: Upgrade', "
                              "which a proxy must pass on.";
    return h->hosts == 0 ? BAD_HOST : h->keys == 0 ? BAD_KEY : unless(h->versions > 0, BAD_VERSION);
}

enum http_outcome
http_parse(struct slice data, struct http_upgrade *ret_upgrade, size_t *ret_used)
{
    size_t seen = data.size < LIMIT_HTTP_HEADER_BYTES ? data.size : LIMIT_HTTP_HEADER_BYTES;
    const uint8_t *end = seen == 0 ? NULL : memmem(data.data, seen, "\r\n\r\n", 4);
    struct slice header = slice_of(data.data, end == NULL ? seen : (size_t)(end - data.data) + 2);
    struct header h = {0};
    if (header_is_invalid(header))
        ret_upgrade->refusal = ONLY_WEBSOCKET "The data is not an HTTP request.";
    else if (end == NULL && seen < LIMIT_HTTP_HEADER_BYTES)
        return HTTP_NEED_MORE;
    else
        ret_upgrade->refusal = end == NULL ? TOO_LONG : read_head(header, &h);
    if (ret_upgrade->refusal != NULL)
        return HTTP_REFUSE;
    *ret_upgrade = (struct http_upgrade){
        .host = h.host,
        .path = h.path,
        .key = h.key,
        .origin = h.origin,
        .has_deflate = h.deflate.is_accepted,
        .server_max_window_bits = h.deflate.is_accepted ? h.deflate.server_bits : 15,
        .reply_window_bits = h.deflate.has_server_bits,
    };
    *ret_used = header.size + 2;
    return HTTP_UPGRADE;
}

/* Computes Sec-WebSocket-Accept (RFC 6455 section 4.2.2, step 5.4). Returns false if
 * the key has the wrong size or OpenSSL fails. */
static bool
accept_value(struct slice key, uint8_t out[ACCEPT_SIZE])
{
    static const char guid[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t text[KEY_SIZE + sizeof(guid) - 1];
    uint8_t hash[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    if (key.size != KEY_SIZE)
        return false;
    memcpy(text, key.data, KEY_SIZE);
    memcpy(text + KEY_SIZE, guid, sizeof(guid) - 1);
    if (EVP_Digest(text, sizeof(text), hash, &size, EVP_sha1(), NULL) != 1 || size != SHA1_BYTES)
        return false;
    base64_encode(slice_of(hash, SHA1_BYTES), out);
    return true;
}

void
http_accept(const struct http_upgrade *upgrade, struct bytes *out)
{
    uint8_t accept[ACCEPT_SIZE];
    if (!accept_value(upgrade->key, accept)) {
        http_refusal("The server could not compute Sec-WebSocket-Accept.", out);
        return;
    }
    bytes_put_text(out, "HTTP/1.1 101 Switching Protocols\r\n"
                        "Upgrade: websocket\r\n"
                        "Connection: Upgrade\r\n"
                        "Sec-WebSocket-Accept: ");
    bytes_put(out, accept, sizeof(accept));
    if (upgrade->has_deflate)
        bytes_put_text(out, "\r\nSec-WebSocket-Extensions: permessage-deflate; "
                            "server_no_context_takeover; client_no_context_takeover");
    if (upgrade->has_deflate && upgrade->reply_window_bits) {
        bytes_put_text(out, "; server_max_window_bits=");
        bytes_put_decimal(out, upgrade->server_max_window_bits);
    }
    bytes_put_text(out, "\r\n\r\n");
}

void
http_refusal(const char *reason, struct bytes *out)
{
    bytes_printf(out,
                 "HTTP/1.1 400 Bad Request\r\n"
                 "Content-Type: text/plain\r\n"
                 "X-Content-Type-Options: nosniff\r\n"
                 "Content-Length: %zu\r\n"
                 "Connection: close\r\n"
                 "Sec-WebSocket-Version: 13\r\n" /* RFC 6455 section 4.4 */
                 "\r\n"
                 "%s\n",
                 strlen(reason) + 1, reason);
}
