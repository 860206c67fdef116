/* Parses the header section of an HTTP request and determines the length of its body.
 *
 * A request with an ambiguous length is rejected. Otherwise an attacker could smuggle a
 * second request past a proxy that computes a different length. */
#ifndef HF_PROTOCOL_HTTP_REQUEST_H
#define HF_PROTOCOL_HTTP_REQUEST_H

#include "protocol/http/exchange.h"

struct http_framing {
    uint64_t length; /* The body length, unless the body is chunked. */
    bool is_chunked;
    bool is_http_1_0;
    bool keeps_alive;
    bool expects_continue;
};

/* Parses header, which extends from the request line to the CR LF of the last header
 * line. header_is_invalid() must be false for it. The slices in ret_request point into
 * header. The caller must set body and is_tls.
 *
 * Returns 0, or the HTTP status with which to reject the request. After 400, 431 or
 * 505, ret_request is incomplete. After any other status it can be used. */
unsigned http_request_read(struct slice header,
                           struct http_request *ret_request,
                           struct http_framing *ret_framing) MUST_USE;

#endif
