/* Server: one connection of HTTP, from bytes to exchanges and back. Pure: the
 * socket side brings the time and carries the bytes, a door knows what requests mean.
 *
 * A connection has one exchange at a time. What a client sends after it is left to the
 * socket side, who gives it again when the exchange is over. A waiting exchange costs
 * this struct and its call, no buffer. */
#ifndef HF_PROTOCOL_HTTP_SERVER_H
#define HF_PROTOCOL_HTTP_SERVER_H

#include "protocol/http/context.h"

/* What the socket side gives to each call, and gets. */
struct http_io {
    uint64_t now_ms;  /* goes only forward; deadlines are named in it */
    uint64_t wall_ms; /* since 1970 */
    const struct access_keys *keys;
    size_t unsent;             /* of earlier output, not yet taken by the socket */
    struct bytes *out;         /* appended to: for the socket */
    size_t begin;              /* the connection's own: of what it appends */
    struct mail_list *to_core; /* appended to: calls, and RPC_CLOSED */
};

/* What a connection occupies, for the budgets of the socket side. */
struct http_memory {
    size_t held_bytes;    /* of a request whose body is not whole */
    size_t max_bytes;     /* as long as that one can become; 0: there is none */
    size_t pending_bytes; /* of a long call that is with the core */
};

struct http_conn;

/* The site must outlive it. NULL: no memory. */
struct http_conn *http_conn_new(struct http_context *context,
                                uint64_t number,
                                bool is_tls,
                                uint64_t now_ms) MUST_USE;
/* Bytes from the socket. Returns how many it took. What it leaves comes again, with
 * more at its end, or after http_conn_deliver(), or when output has left: the begin of a
 * request, or all after one that waits. */
size_t http_conn_parse(struct http_conn *c, struct slice data, struct http_io *io);
/* A call that came back, or RPC_CLOSE: the core is another one now. Takes it. */
void http_conn_deliver(struct http_conn *c, struct rpc_msg *rpc, struct http_io *io);
/* An exchange is under way. */
bool http_conn_is_waiting(const struct http_conn *c);
/* A door has let one of its requests through to the core. */
bool http_conn_has_requested(const struct http_conn *c);
/* Does what is due: the next step after a rest, or the end with 408. has_room: the client has
 * taken most of its output. */
void http_conn_tick(struct http_conn *c, bool has_capacity, struct http_io *io);
/* http_conn_tick() is also due as soon as there is room. */
bool http_conn_wants_output_space(const struct http_conn *c);
/* When http_conn_tick() is due, in now_ms; UINT64_MAX: never. */
uint64_t http_conn_deadline(const struct http_conn *c);
/* The connection has to end: a request that has begun, or waits, is told the status. */
void http_conn_end(struct http_conn *c, unsigned status, struct http_io *io);
struct http_memory http_conn_memory(const struct http_conn *c);
/* All was said: when the output has left, the socket is to be closed, and what still comes
 * is thrown away until then. */
bool http_conn_is_over(const struct http_conn *c);
/* The socket is gone, or will be. Frees it; the core is told if a call is with it. */
void http_conn_close(struct http_conn *c, struct http_io *io);

#endif
