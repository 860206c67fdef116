/* Declares the connection state and the functions that websocket.c, upgrade.c, send.c
 * and control.c share. Private to those files. */
#ifndef HF_PROTOCOL_WEBSOCKET_INTERNAL_H
#define HF_PROTOCOL_WEBSOCKET_INTERNAL_H

#include "protocol/websocket/control.h"
#include "protocol/websocket/frame.h"
#include "protocol/websocket/request.h"
#include "protocol/websocket/websocket.h"

/* The estimated size of a short reply, and of the result of one entry of a batch. */
#define REPLY_SMALL 128

#define REFUSAL_BYTES 320

/* The maximum of stream.unresponsive_ms for a subscriber that answers pings. */
#define PINGED_UNRESPONSIVE_MS 10000

/* The most recently compressed long message. It is cached for queues of the type
 * "copy", in which every subscriber receives the same bytes. */
struct packed_body {
    struct blob *body; /* A reference to the uncompressed body, or NULL. */
    /* The compressed payload, or NULL if compression did not make it smaller. */
    struct blob *frame;
    uint64_t received_ms;
    uint8_t window_bits;
};

/* The state that all WebSocket connections of a network thread share. */
struct websocket_thread_context {
    struct websocket_options options;
    struct request_parser *parser;
    struct ws_codec *codec;
    struct packed_body packed;
    /* The output that was compressed in the event loop iteration that began at deflated_ms. */
    size_t deflated_bytes;
    uint64_t deflated_ms;
    /* The reason for the latest refused upgrade. src/net logs it before it parses other input. */
    char refusal[REFUSAL_BYTES];
};

struct websocket {
    enum {
        WEBSOCKET_UPGRADE,    /* Waiting for the HTTP upgrade request. */
        WEBSOCKET_LOGIN,      /* Waiting for the login request. */
        WEBSOCKET_LOGIN_WAIT, /* Waiting for the broker's reply to the login. */
        WEBSOCKET_OPEN,
    } phase;
    uint64_t queue;
    size_t header_bytes; /* The bytes of the HTTP request that have been scanned. */
    /* The deflate window bits, or 0 if compression was not negotiated. */
    uint8_t window_bits;
    /* The code of the client's close frame, which is echoed after all pending replies.
     * 0 if no close is pending. */
    uint16_t closing_code;
    /* True for a client that has logged in in extended mode. Its messages are limited
     * by LIMIT_EXTENDED_FRAME_BYTES instead of max-ws-msg-len. */
    bool has_extended_limit;
    bool never_combines;   /* True for a topic, or if the login has forbids_combining. */
    bool has_batches;      /* True if the login has enabled batches (batch.h). */
    bool confirms_started; /* See struct login_fields. */
    /* The size of the last frame with a batch of deliveries, if further deliveries may
     * be added to that frame. Otherwise 0. */
    uint32_t open_frame_bytes;
    /* A client's batch can be split into several requests. This buffer collects their
     * results until the last request has completed. */
    struct bytes results;
    struct request_source source;
    struct login *login;
    struct control_conn *control; /* Owned. NULL unless this is a control connection. */
    struct ws_decoder decoder;
};

/* Handles the HTTP upgrade request and returns the number of bytes consumed. Returns 0
 * while the request is incomplete. Ends the connection if the request is rejected. */
size_t websocket_upgrade(struct stream *s, const uint8_t *data, size_t size);
/* Responds to the upgrade request with status 400 and the sentence `reason`, and ends the connection.
 * reason becomes stream.close_detail. */
void websocket_refuse(struct stream *s, const char *reason);
/* Implements protocol.deliver(). Takes ownership of rpc. */
void websocket_deliver(struct stream *s, struct rpc_msg *rpc);
/* Writes the reply of reply_format_result(). Borrows r and output. */
void websocket_send_result(struct stream *s, const struct request *r, struct slice output);

/* Appends a small uncompressed frame to the output. */
static inline void
websocket_put(struct stream *s, enum ws_opcode opcode, struct slice payload)
{
    ws_encode(output_begin(&s->out), opcode, payload);
}

/* Appends a close frame and ends the connection. */
static inline void
websocket_close(struct stream *s, uint16_t code, enum ending ending)
{
    ws_encode_close(output_begin(&s->out), code);
    s->ending = ending;
}

/* Ends the connection for a reason of the node, for which the protocol has no close code. */
static inline void
websocket_cut_off(struct stream *s)
{
    const struct websocket *ws = s->state;
    s->may_ignore_replies = ws->phase == WEBSOCKET_OPEN && ws->control == NULL &&
                            ws->source.role == ROLE_PUBLISHER && ws->closing_code == 0;
    s->ending = ENDING_SILENT;
}

#endif
