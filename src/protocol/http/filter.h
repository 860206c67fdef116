/* Defines the filter through which `holdfastd --dev` sees each HTTP request and WebSocket upgrade
 * request before its listener does. Other nodes have no filter. */
#ifndef HF_PROTOCOL_HTTP_FILTER_H
#define HF_PROTOCOL_HTTP_FILTER_H

#include "protocol/http/exchange.h"

struct http_filter {
    /* Returns true after filling in the empty `response`, or false to leave the request to the
     * listener. The network threads and the metrics thread call it. */
    bool (*respond_cb)(void *ctx, const struct http_request *r, struct http_response *response);
    void *ctx;
    const char *local_region; /* See http_exchange.local_region. */
};

/* Passes a request to f, which may be NULL. If f responds, appends the response to out and returns
 * true. The caller must then end the connection. */
bool http_filter_respond(const struct http_filter *f,
                         const struct http_request *r,
                         struct bytes *out) MUST_USE;

#endif
