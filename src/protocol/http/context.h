/* Site: what the connections of one network thread share. Pure. */
#ifndef HF_PROTOCOL_HTTP_CONTEXT_H
#define HF_PROTOCOL_HTTP_CONTEXT_H

#include "protocol/http/exchange.h"

#define HTTP_HANDLERS 4

struct http_context {
    const struct http_handler *handlers[HTTP_HANDLERS];
    void *state[HTTP_HANDLERS]; /* of each door */
    size_t handler_count;
    size_t max_body_bytes;
    const char *cors_origin; /* NULL: off; else a page's origin, or "*" */
    uint64_t random;         /* ids of requests follow from it */
    size_t pending_bytes;    /* in long calls that are with the core */
    struct bytes date;       /* as responses have it, of this second: */
    uint64_t date_secs;
};

/* The doors, 1 to HTTP_HANDLERS, are asked in order whether a request is theirs. random:
 * any number, another one for each site. cors_origin is borrowed. */
void http_context_init(struct http_context *context,
                       const struct http_handler *const *handlers,
                       size_t handler_count,
                       const char *cors_origin,
                       uint64_t random);
void
http_context_fini(struct http_context *context); /* when its connections are closed */

/* The next number for an exchange. */
uint64_t http_context_random(struct http_context *context);
/* "Sun, 06 Nov 1994 08:49:37 GMT". Borrowed until the next call. */
struct slice http_context_date(struct http_context *context, uint64_t wall_ms);
/* Its place among the doors; HTTP_HANDLERS: it is nobody's. */
size_t http_context_find(const struct http_context *context,
                         const struct http_request *request);

#endif
