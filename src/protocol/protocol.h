/* Protocol: what a connection speaks, as a table of functions.
 *
 * A protocol makes requests to the broker of what a client sends, and bytes for the
 * client of what the broker sends. It is pure, and touches nothing but its own state
 * and the connection as protocol/stream.h shows it:
 *
 *   client ── bytes ──► take() ── stream_send_request() ──► broker
 *   client ◄── output ── give() ◄──── parcels ──── broker
 *
 * Sockets, TLS, time limits, the way to the leader, and who has to wait or go when
 * memory is short are src/net's, which knows a protocol by this table alone. It calls
 * one function at a time, always on the connection's thread, and when one has returned
 * it acts on what the protocol has set in the stream.
 *
 * The smallest protocol is tests/unit/net/line.c; src/protocol/websocket/websocket.c is a
 * whole one. */
#ifndef HF_PROTOCOL_PROTOCOL_H
#define HF_PROTOCOL_PROTOCOL_H

#include "protocol/stream.h"

/* Why the node ends a connection. */
enum close_reason {
    CLOSE_REASON_STOPPING, /* the node stops */
    CLOSE_REASON_TOO_SLOW, /* a message was not whole in time, or others need its room */
    CLOSE_REASON_NO_MEMORY, /* no memory for what it sent before its login */
    CLOSE_REASON_NO_TLS, /* it speaks plain text where TLS is wanted; nothing was taken */
};

struct protocol {
    const char *name;
    /* A client that begins with these bytes is sent the same, and then TLS begins, at any
     * of the protocol's doors. Empty: there are none. */
    struct slice tls_header;
    /* It is given deliveries also while the socket takes nothing, and keeps them until
     * there is room: see stream.wants_output_space. */
    bool keeps_deliveries;

    /* Makes what the connections of one network thread share, for stream.tools: a
     * parser, buffers. options: as given to net_open(), for the time of the call; the
     * texts in them stay. NULL: no memory. Both are NULL where nothing is shared. */
    void *(*thread_new)(const void *options);
    void (*thread_free)(void *context);

    /* A client has come: makes its state, for stream.state. NULL: no memory. */
    void *(*open)(struct stream *s);
    /* Nothing is taken or given any more: frees the state. */
    void (*close)(struct stream *s);

    /* Bytes came; they may be changed in place. Returns how many it took. The rest
     * comes again, with more after it. So it leaves what is not whole, unless it keeps
     * that itself, and must end who would send too much of it; and it stops when
     * stream_may_request() is false: then the client has to wait. */
    size_t (*parse)(struct stream *s, uint8_t *data, size_t size);
    /* A reply, a delivery or another parcel of the broker's for one of the connection's
     * clients; takes it. RPC_PROBE: writes what a client that lives has to answer,
     * if there is such a thing. RPC_CLOSE: ends that client, or the connection. */
    void (*deliver)(struct stream *s, struct rpc_msg *rpc);
    /* stream.due_ms has come: what was gathered goes out, or a sign of life. NULL where
     * it never comes. */
    void (*tick)(struct stream *s);
    /* The node ends the connection: last words, if there are any. */
    void (*end)(struct stream *s, enum close_reason reason);
};

#endif
