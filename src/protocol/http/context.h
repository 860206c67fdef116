/* Holds the state that all HTTP connections of one network thread share. Only that
 * thread may use it. */
#ifndef HF_PROTOCOL_HTTP_CONTEXT_H
#define HF_PROTOCOL_HTTP_CONTEXT_H

#include "protocol/http/filter.h"

#define HTTP_HANDLERS 4

struct http_context {
    const struct http_handler *handlers[HTTP_HANDLERS];
    void *state[HTTP_HANDLERS];  /* The per-thread state of each handler. */
    const void *handler_options; /* See http_exchange.options. */
    size_t handler_count;
    size_t max_header_bytes;
    size_t max_body_bytes;
    const struct http_filter *filter; /* NULL unless the caller sets it. */
    /* The allowed origin or "*", or NULL if CORS is disabled. */
    const char *cors_origin;
    uint64_t random;      /* The state of the generator for request ids. */
    size_t pending_bytes; /* The total size of the large requests that await a reply. */
    struct bytes date;    /* The cached Date header value for the second date_secs. */
    uint64_t date_secs;
};

/* Initializes a context with 1 to HTTP_HANDLERS handlers, which are matched against
 * each request in order. random seeds the request ids and should differ for each
 * context. cors_origin is borrowed. */
void http_context_init(struct http_context *context,
                       const struct http_handler *const *handlers,
                       size_t handler_count,
                       const char *cors_origin,
                       uint64_t random);

/* Frees the context's resources. All its connections must be closed. */
void http_context_fini(struct http_context *context);

/* Returns the next pseudorandom number. It is not suitable for cryptography. */
uint64_t http_context_random(struct http_context *context);
/* Returns wall_ms in the form "Sun, 06 Nov 1994 08:49:37 GMT". The slice is valid until
 * the next call. */
struct slice http_context_date(struct http_context *context, uint64_t wall_ms);
/* Returns the index of the first handler that accepts the request, or HTTP_HANDLERS if
 * no handler does. */
size_t http_context_find(const struct http_context *context, const struct http_request *request);

#endif
