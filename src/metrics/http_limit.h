/* Limits the number and the lifetime of connections to the metrics listener. */
#ifndef HF_METRICS_HTTP_LIMIT_H
#define HF_METRICS_HTTP_LIMIT_H

#include "base/limits.h"

#include <event2/http.h>
#include <event2/listener.h>
#include <stdbool.h>
#include <stdint.h>

struct limited_connection {
    struct bufferevent *bev; /* NULL if the slot is free. */
    uint64_t since_ms;
    bool is_ended; /* True if the limiter has shut the connection down. */
};

struct connection_limiter {
    struct evconnlistener *listener; /* Owned by the HTTP server. */
    struct limited_connection slots[LIMIT_METRICS_CONNECTIONS];
    size_t count;
};

/* Starts tracking the connections that listener accepts for http. h must be zeroed. */
void connection_limiter_begin(struct connection_limiter *h,
                              struct evhttp *http,
                              struct evconnlistener *listener);
/* Releases finished connections, shuts down expired connections, and resumes accepting
 * if a slot is free. Call it periodically on the metrics thread. */
void connection_limiter_tick(struct connection_limiter *h, uint64_t now_ms);
/* Releases the remaining connections. Call it after evhttp_free(). */
void connection_limiter_end(struct connection_limiter *h);

#endif
