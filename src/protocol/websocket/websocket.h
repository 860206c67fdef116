/* Implements the native JSON over WebSocket protocol as a struct protocol. See
 * holdfast-protocol(7). */
#ifndef HF_PROTOCOL_WEBSOCKET_WEBSOCKET_H
#define HF_PROTOCOL_WEBSOCKET_WEBSOCKET_H

#include "protocol/protocol.h"
#include "protocol/websocket/reply.h"

struct websocket_options {
    const char *default_queue; /* Empty if there is no default queue. */
    /* The domain whose subdomains name queues, or empty. See http_queue_name(). */
    const char *queue_domain;
    /* A space-separated list, or empty to allow all origins. */
    const char *allowed_origins;
    struct reply_names names;
};

/* Returns the WebSocket protocol table. Its thread_new() expects a struct
 * websocket_options. */
const struct protocol *websocket_protocol(void);

#endif
