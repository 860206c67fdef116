/* Ops hold: the connections of the ops endpoint: how many, and for how long. */
#ifndef HF_METRICS_HTTP_LIMIT_H
#define HF_METRICS_HTTP_LIMIT_H

#include "base/limits.h"

#include <event2/http.h>
#include <event2/listener.h>
#include <stdbool.h>
#include <stdint.h>

struct limited_connection {
    struct bufferevent *bev; /* NULL: free */
    uint64_t since_ms;
    bool is_ended; /* shut down by us */
};

struct connection_limiter {
    struct evconnlistener *listener; /* the server's */
    struct limited_connection held[LIMIT_METRICS_CONNECTIONS];
    size_t count;
};

/* Connections of http, accepted by listener, are held from here on. */
void connection_limiter_begin(struct connection_limiter *h,
                              struct evhttp *http,
                              struct evconnlistener *listener);
/* Often: lets go of those that have ended, ends those that last too long, and accepts
 * again when there is room. */
void connection_limiter_tick(struct connection_limiter *h, uint64_t now_ms);
/* After evhttp_free(). */
void connection_limiter_end(struct connection_limiter *h);

#endif
