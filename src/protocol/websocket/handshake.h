/* Parses the HTTP upgrade request of a WebSocket client (RFC 6455 section 4.2) and
 * writes the response. Any other request gets status 400. */
#ifndef HF_PROTOCOL_WEBSOCKET_HANDSHAKE_H
#define HF_PROTOCOL_WEBSOCKET_HANDSHAKE_H

#include "base/bytes.h"

enum http_outcome {
    HTTP_NEED_MORE,
    HTTP_UPGRADE, /* Respond with http_accept(). */
    HTTP_REFUSE,  /* Respond with http_refusal() and close the connection. */
};

struct http_upgrade {
    struct slice host;   /* The Host header without the port, borrowed from the input. */
    struct slice path;   /* The undecoded path after its first slash. Usually empty. */
    struct slice key;    /* Sec-WebSocket-Key */
    struct slice origin; /* Empty if there is no Origin header. */
    /* True if the client made an acceptable permessage-deflate offer. */
    bool has_deflate;
    /* The largest window that the client allows, 9 to 15. */
    uint8_t server_max_window_bits;
    /* True if the response must include server_max_window_bits. */
    bool reply_window_bits;
    const char *refusal; /* For HTTP_REFUSE, a static sentence with the reason. */
};

/* Parses the input received so far. For HTTP_UPGRADE, fills in ret_upgrade and sets
 * *ret_used to the size of the request. Returns HTTP_REFUSE and sets only
 * ret_upgrade->refusal if the request is not a valid upgrade or exceeds
 * LIMIT_HTTP_HEADER_BYTES. Input that cannot begin an HTTP request is refused immediately. */
enum http_outcome http_parse(struct slice data, struct http_upgrade *ret_upgrade, size_t *ret_used);
/* Appends the 101 response. If compression is negotiated, the response always includes
 * server_no_context_takeover and client_no_context_takeover, so no connection needs its
 * own window. */
void http_accept(const struct http_upgrade *upgrade, struct bytes *out);
/* Appends a 400 response with Connection: close, whose body is the line `reason`. */
void http_refusal(const char *reason, struct bytes *out);
/* Derives a queue name from a host name. If host has at least two dots or is
 * LABEL.domain, writes its first label to out in lower case (at most 63 bytes). domain
 * is the configured queue domain.
 *
 * Sets *ret_size to 0, which selects the default queue, for an IP address, for domain
 * itself and for any other host, such as "localhost". Returns ST_INVALID if the label
 * is not a valid queue name. */
enum status
http_queue_name(struct slice host, const char *domain, char out[64], size_t *ret_size) MUST_USE;

#endif
