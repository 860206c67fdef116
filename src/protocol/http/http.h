/* Implements HTTP as a struct protocol. The code is deterministic: the caller supplies
 * the wall clock, random numbers and the access keys through callbacks. */
#ifndef HF_PROTOCOL_HTTP_HTTP_H
#define HF_PROTOCOL_HTTP_HTTP_H

#include "protocol/http/context.h"
#include "protocol/protocol.h"

struct http_options {
    const struct http_handler *const *handlers; /* See http_context_init(). */
    const void *handler_options;                /* See http_exchange.options. */
    size_t handler_count;
    size_t max_header_bytes; /* 0 for LIMIT_HTTP_HEADER_BYTES. */
    const char *cors_origin; /* NULL if CORS is disabled. */
    bool has_tls;
    const struct http_filter *filter; /* May be NULL. */
    /* All network threads call these callbacks. */
    uint64_t (*wall_ms_cb)(void *context);
    uint64_t (*random_cb)(void *context);
    /* Returns a reference to the current access keys. */
    struct access_keys *(*keys_cb)(void *context);
    void *context;
    /* Receives the RPC messages for the core thread and takes ownership of them. If
     * this callback is NULL, the messages go to the broker. */
    void (*put_cb)(void *put_context, struct mail_list *rpcs);
    void *put_context;
};

/* Returns the HTTP protocol table. Its thread_new() expects a struct http_options. */
const struct protocol *http_protocol(void);

#endif
