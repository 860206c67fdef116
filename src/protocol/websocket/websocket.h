/* Implements the native JSON over WebSocket protocol as a struct protocol. See
 * holdfast-protocol(7). */
#ifndef HF_PROTOCOL_WEBSOCKET_WEBSOCKET_H
#define HF_PROTOCOL_WEBSOCKET_WEBSOCKET_H

#include "protocol/protocol.h"
#include "protocol/websocket/reply.h"

/* The services that control connections need. All network threads call the callbacks. */
struct websocket_control_options {
    uint64_t (*wall_ms_cb)(void *context);
    /* Returns a reference to the current access keys. */
    struct access_keys *(*keys_cb)(void *context);
    void *context;
    /* Receives admin requests (rpc/admin_request.h) and takes ownership of them. If this
     * callback is NULL, the listener accepts no control connections. */
    void (*put_cb)(void *put_context, struct mail_list *rpcs);
    void *put_context;
};

struct websocket_options {
    const char *default_queue; /* Empty if there is no default queue. */
    /* The domain whose subdomains name queues, or empty. See http_queue_name(). */
    const char *queue_domain;
    /* A list with spaces or commas, or empty to allow all origins. */
    const char *allowed_origins;
    const struct http_filter *filter; /* May be NULL. */
    struct reply_names names;
    struct websocket_control_options control;
};

/* Returns the WebSocket protocol table. Its thread_new() expects a struct
 * websocket_options. */
const struct protocol *websocket_protocol(void);

#endif
