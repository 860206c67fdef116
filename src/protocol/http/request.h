/* Request: what a head says, and where its body ends. Pure.
 *
 * What two readers could take for two lengths of the same request is refused: a request
 * could be smuggled in its body past whoever reads it the other way. */
#ifndef HF_PROTOCOL_HTTP_REQUEST_H
#define HF_PROTOCOL_HTTP_REQUEST_H

#include "protocol/http/exchange.h"

struct http_framing {
    uint64_t length; /* of the body, when it is not in chunks */
    bool is_chunked;
    bool is_http_1_0; /* HTTP/1.0 */
    bool keeps_alive;
    bool expects_continue;
};

/* head: from the request line to the CR LF of the last header; header_is_invalid() must
 * be false of it. Fills all of the request but body and is_tls; its slices lie in head.
 * 0, or the status to refuse it with: with 400 and 505 the request means nothing, with
 * others it can be read. */
unsigned http_request_read(struct slice header,
                           struct http_request *ret_request,
                           struct http_framing *ret_framing) MUST_USE;

#endif
