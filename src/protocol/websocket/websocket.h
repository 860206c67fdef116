/* Door: WebSocket and JSON as a protocol that the sockets can speak. */
#ifndef HF_PROTOCOL_WEBSOCKET_WEBSOCKET_H
#define HF_PROTOCOL_WEBSOCKET_WEBSOCKET_H

#include "protocol/protocol.h"
#include "protocol/websocket/reply.h"

struct websocket_options {
    const char *default_queue;   /* "" = none */
    const char *queue_domain;    /* "" = first label of any host */
    const char *allowed_origins; /* "" = all; else a list with spaces */
    struct reply_names names;
};

/* Its options are a struct websocket_options. */
const struct protocol *websocket_protocol(void);

#endif
