/* Defines the table of functions through which src/net drives a wire protocol.
 *
 * A protocol converts a client's bytes to broker requests, and the broker's RPC
 * messages to bytes for the client. It is deterministic, and accesses only its own
 * state and the view of the connection in protocol/stream.h:
 *
 *   client ── bytes ───► parse() ── stream_send_request() ──► broker
 *   client ◄── output ── deliver() ◄───── RPC messages ────── broker
 *
 * src/net handles sockets, TLS, timeouts and the route to the leader. It also decides
 * which connections wait or are evicted when memory is short. It knows a protocol only
 * through this table. It calls one function at a time, always on the connection's
 * thread, and then acts on the stream fields that the protocol has set.
 *
 * tests/unit/net/line.c is a minimal protocol, and src/protocol/websocket/websocket.c
 * is a complete example. */
#ifndef HF_PROTOCOL_PROTOCOL_H
#define HF_PROTOCOL_PROTOCOL_H

#include "protocol/stream.h"

/* The reasons for which the node closes a connection. */
enum close_reason {
    CLOSE_REASON_STOPPING, /* The node is shutting down. */
    /* A message was not completed in time, or other connections need its memory. */
    CLOSE_REASON_TOO_SLOW,
    /* There is no memory for the input of an unauthenticated client. */
    CLOSE_REASON_NO_MEMORY,
    /* The client sent plaintext to a TLS listener. No input was parsed. */
    CLOSE_REASON_NO_TLS,
};

/* The result of protocol.skip(). */
struct skipped_frame {
    size_t size_bytes; /* It may exceed the input. 0 if the protocol needs more of the frame. */
    /* True if the frame belongs to a publish for which the client expects no reply. */
    bool is_unconfirmed;
};

struct protocol {
    const char *name;
    /* If a client starts with these bytes, the server echoes them and then starts TLS.
     * This applies on every listener of the protocol. Empty if the protocol has no such
     * header. */
    struct slice tls_header;
    /* If true, the protocol receives deliveries even while the socket is blocked, and
     * stores them until there is output space. See stream.wants_output_space. */
    bool keeps_deliveries;
    /* If true, connections start even while the node has no leader, so that a readiness check gets
     * its reply. The protocol must then leave other requests unconsumed while stream.awaits_leader
     * is set. tick() runs when that field is cleared. */
    bool reports_readiness;
    /* The limit on the unsent output of a connection without a queue, or 0 for the default. */
    uint32_t max_unsent_bytes;

    /* Creates the state that the connections of one network thread share
     * (stream.thread_context), such as parsers and buffers. options is the pointer that
     * was passed to net_open(). It is valid only during the call, but the strings in it
     * remain valid. Returns NULL if out of memory. thread_new and thread_free are NULL
     * if the protocol has no shared state. */
    void *(*thread_new)(const void *options);
    void (*thread_free)(void *context);

    /* Creates the state of a new connection (stream.state). Returns NULL if out of
     * memory. */
    void *(*open)(struct stream *s);
    /* Frees the connection's state. No other function is called for the stream
     * afterwards. */
    void (*close)(struct stream *s);

    /* Parses input, which it may modify in place, and returns the number of bytes
     * consumed. Unconsumed bytes are passed again, followed by any new input. An
     * incomplete message must be either left unconsumed or buffered by the protocol,
     * and the protocol must end the connection if that message grows too large. Parsing
     * must stop when stream_may_request() is false, which applies backpressure to the
     * client. It must also stop after a request that can cost far more than its size suggests,
     * because src/net can end a tenant's turn only between two calls. */
    size_t (*parse)(struct stream *s, uint8_t *data, size_t size);
    /* Asks the leader whether it has space for the incomplete large message. The protocol is busy
     * until it has, and sets stream.is_retrying after a refusal. May be NULL if the protocol never
     * retries a message. */
    void (*check_space)(struct stream *s);
    /* Handles a reply, delivery or other RPC message from the broker for one of the
     * connection's clients. Takes ownership of rpc. For RPC_PROBE, it writes a ping
     * that a live client must reply to, if the protocol has one. For RPC_CLOSE, it ends
     * that client or the connection, as rpc/end_reason.h requires. */
    void (*deliver)(struct stream *s, struct rpc_msg *rpc);
    /* Runs when stream.due_ms is reached, for example to send batched output or a
     * heartbeat. May be NULL if the protocol never sets due_ms. */
    void (*tick)(struct stream *s);
    /* Writes a frame that shows the client that the node is alive and needs no reply. May be
     * NULL if the protocol never sets stream.wants_heartbeats. */
    void (*heartbeat)(struct stream *s);
    /* Writes a frame that the client must answer. May be NULL if the protocol never sets
     * stream.wants_pings. */
    void (*ping)(struct stream *s);
    /* Runs after the node's access keys have changed, and ends the connection if its
     * credential is no longer valid. May be NULL if the protocol does not check access
     * keys itself. */
    void (*check_access)(struct stream *s);
    /* If the client only publishes and waits for no reply, writes the final output for a node that
     * stops and returns true. src/net then resets the socket, but calls end() only when the pending
     * requests have finished. If it is NULL, a stopping node does not wait for any request. */
    bool (*announce_stop)(struct stream *s);
    /* Runs for an authenticated connection when the node begins to stop, and makes the current request
     * its last. Returns false if there is none, and src/net then ends the connection. May be NULL if
     * clients do not keep a pool of connections. */
    bool (*stop_reuse)(struct stream *s);
    /* Appends to `notes` what skip() needs to know about the connection. May be NULL. */
    void (*prepare_skip)(const struct stream *s, struct bytes *notes);
    /* Examines the frame at the start of `input`, which the node will not execute. It must need only
     * a short prefix of the frame. It can run after close(). NULL if every publish gets a reply. */
    struct skipped_frame (*skip)(struct slice notes, struct slice input);
    /* Writes the protocol's final output, if any, when the node closes the
     * connection. */
    void (*end)(struct stream *s, enum close_reason reason);
};

#endif
