/* WebSocket: what a connection is, and what websocket.c, upgrade.c and send.c call of each
 * other. Private to them. */
#ifndef HF_PROTOCOL_WEBSOCKET_INTERNAL_H
#define HF_PROTOCOL_WEBSOCKET_INTERNAL_H

#include "protocol/websocket/frame.h"
#include "protocol/websocket/request.h"
#include "protocol/websocket/websocket.h"

/* A long message as it was packed last: the next subscriber of a copy queue gets the
 * same bytes. */
struct packed_body {
    struct blob *body;  /* what it was made of, or NULL; a reference */
    struct blob *frame; /* its payload, packed; NULL: that does not make it smaller */
    uint64_t received_ms;
    uint8_t window_bits;
};

/* Of a thread. */
struct websocket_thread_context {
    struct websocket_options options;
    struct request_parser *parser;
    struct ws_codec *codec;
    struct packed_body packed;
};

struct websocket {
    enum {
        WEBSOCKET_UPGRADE,    /* HTTP */
        WEBSOCKET_LOGIN,      /* the first message */
        WEBSOCKET_LOGIN_WAIT, /* the broker's answer to it */
        WEBSOCKET_OPEN,
    } phase;
    uint32_t queue;
    size_t header_bytes;   /* of the HTTP request, looked at so far */
    uint8_t window_bits;   /* of deflate; 0 = not agreed */
    uint16_t closing_code; /* of the client's close frame, answered after all replies
                              that are due; 0 = none */
    struct request_source source;
    struct login *login;
    struct ws_decoder decoder;
};

/* upgrade.c: returns how many bytes the HTTP request took; 0: it is not whole. */
size_t websocket_upgrade(struct stream *s, const uint8_t *data, size_t size);
/* send.c: protocol.give(). */
void websocket_deliver(struct stream *s, struct rpc_msg *rpc);

/* A small frame. */
static inline void
websocket_put(struct stream *s, enum ws_opcode opcode, struct slice payload)
{
    ws_encode(output_begin(&s->out), opcode, payload);
}

/* A close frame is the last word. */
static inline void
websocket_close(struct stream *s, uint16_t code, enum ending ending)
{
    ws_encode_close(output_begin(&s->out), code);
    s->ending = ending;
}

#endif
