/* A replacement for src/net that runs one protocol connection without a socket. The
 * caller acts as the broker and finds the protocol's requests in tick.to_core. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SOCKETS_H
#define HF_TESTS_UNIT_PROTOCOL_SOCKETS_H

#include "protocol/protocol.h"

struct sockets {
    const struct protocol *protocol;
    struct stream stream;
    struct stream_tick tick;
    struct bytes rest; /* Input that the protocol has not consumed. */
    struct bytes spare;
    _Atomic uint32_t max_message_bytes;
    /* The login state, which all clients of the connection share. */
    struct login login;
    uint32_t logins;
    bool is_full;           /* If set, the protocol gets no memory for copies of messages. */
    bool retains_too_much;  /* If set, stream_ops.may_retain() returns false. */
    struct slice peer_name; /* The name in the client's certificate. */
    struct connection_details details; /* What the protocol has last reported. */
};

/* Opens a connection on which the only known queue is "demo", with id 7. */
void sockets_open(struct sockets *s, const struct protocol *protocol, const void *options);

/* Closes the connection and frees its pending requests and buffers. */
void sockets_close(struct sockets *s);

/* Passes bytes from the client to the protocol, and returns false if the connection has
 * ended. */
bool sockets_feed(struct sockets *s, struct slice data);

/* Returns the protocol's next request, or NULL if there is none. The caller owns the
 * request and fills in its reply. */
struct request *sockets_next(struct sockets *s);

/* Passes an RPC message from the broker to the protocol and takes ownership of it. */
void sockets_deliver(struct sockets *s, struct rpc_msg *rpc);

/* Appends the protocol's output since the previous call to out. */
void sockets_read(struct sockets *s, struct bytes *out);

#endif
