/* Implements one HTTP server connection, which parses requests and writes responses. It
 * performs no I/O: the caller supplies the time and moves the bytes, and HTTP handlers
 * interpret the requests. All functions run on the connection's network thread.
 *
 * A connection has one exchange at a time. Pipelined input stays with the caller, which
 * passes it again when the exchange has finished. A waiting exchange needs no I/O
 * buffer, only struct http_conn and its API request. */
#ifndef HF_PROTOCOL_HTTP_SERVER_H
#define HF_PROTOCOL_HTTP_SERVER_H

#include "protocol/http/context.h"

/* The inputs and outputs that the caller passes to the http_conn functions. */
struct http_io {
    uint64_t now_ms;  /* The monotonic time, on which deadlines are based. */
    uint64_t wall_ms; /* The wall clock in milliseconds since 1970. */
    const struct access_keys *keys;
    const char *peer_address; /* See stream.peer_address. May be NULL. */
    struct stream *stream;    /* Receives the reports of failed authentications. May be NULL. */
    size_t unsent;            /* The bytes of earlier output that the socket has not accepted. */
    struct bytes *out;        /* Receives the output for the socket. */
    size_t begin;             /* Internal: the size of out when parsing began. */
    /* Receives requests and RPC_CLOSED for the core thread. */
    struct mail_list *to_core;
    /* Decides whether a request of the access key with the number `key` may go to the core thread.
     * large_bytes is the size of a large request, and 0 for a small one. Returns 0, 429 if the key
     * is at its max-connections quota, or 503 if the key has too many bytes pending. If admit_cb
     * is NULL, all requests are admitted. */
    unsigned (*admit_cb)(void *ctx, uint32_t key, size_t large_bytes);
    void *admit_ctx;
};

/* A connection's memory use, for the budgets of src/net. */
struct http_memory {
    /* The buffer of an incomplete request or a delayed admin request. */
    size_t held_bytes;
    /* The maximum size of the incomplete request, or 0 if there is none. */
    size_t max_bytes;
    size_t pending_bytes; /* The size of a large request that awaits its reply. */
};

struct http_conn;

/* Returns true if a request that begins with data is a readiness check, or can still become one. */
bool http_may_be_readiness_check(struct slice data);

/* Creates a connection whose id is `number`. `context` must outlive the connection.
 * Returns NULL if out of memory. */
struct http_conn *
http_conn_new(struct http_context *context, uint64_t number, bool is_tls, uint64_t now_ms) MUST_USE;
/* Parses input and returns the number of bytes consumed. An incomplete header section
 * and any input after a waiting request are not consumed. The caller must pass those
 * bytes again when more input arrives, after http_conn_deliver(), or when output has
 * been sent. */
size_t http_conn_parse(struct http_conn *c, struct slice data, struct http_io *io);
/* Handles a completed request from the core thread, or RPC_CLOSE, which ends the
 * connection with status 503, or with 403 after a revocation. Takes ownership of rpc. */
void http_conn_deliver(struct http_conn *c, struct rpc_msg *rpc, struct http_io *io);
/* Checks the credential of the connection's latest request against io->keys, and ends the
 * connection if it is no longer valid. A request that is with the core thread gets its
 * response first, because it may be the very command that rotates the key. */
void http_conn_check_access(struct http_conn *c, struct http_io *io);
/* Returns true if the connection's credential was revoked. */
bool http_conn_is_revoked(const struct http_conn *c);
/* Returns true if an exchange is waiting for a reply or for its next step. */
bool http_conn_is_waiting(const struct http_conn *c);
/* Returns true if a handler has ever sent one of this connection's requests to the core
 * thread. */
bool http_conn_has_requested(const struct http_conn *c);
/* Runs the next step of a delayed exchange, or ends a connection that has timed out
 * with status 408. has_capacity is true if the client has read most of its output. */
void http_conn_tick(struct http_conn *c, bool has_capacity, struct http_io *io);
/* Returns true if http_conn_tick() must also be called as soon as there is output
 * space. */
bool http_conn_wants_output_space(const struct http_conn *c);
/* Returns the monotonic time at which http_conn_tick() is due, or UINT64_MAX if there
 * is no deadline. */
uint64_t http_conn_deadline(const struct http_conn *c);
/* Makes the connection end after the response to its current request. Returns false, and has no
 * effect, unless the header section of a request has arrived. */
bool http_conn_stop_reuse(struct http_conn *c);
/* Ends the connection. A request that is partly received or waiting gets an error
 * response with the given status. */
void http_conn_end(struct http_conn *c, unsigned status, struct http_io *io);
/* Ends the connection because the node stops. A long poll gets the response to a receive without
 * messages, and any other request gets status 503. */
void http_conn_stop(struct http_conn *c, struct http_io *io);

/* Returns the connection's current memory use. */
struct http_memory http_conn_memory(const struct http_conn *c);
/* Returns true if the connection has ended. The caller must close the socket once the
 * output has been sent. Further input is discarded. */
bool http_conn_has_ended(const struct http_conn *c);
/* Frees the connection when its socket closes. If the core thread may still have one of
 * its requests, the connection itself is sent to the core thread as RPC_CLOSED and is
 * freed there. */
void http_conn_close(struct http_conn *c, struct http_io *io);

#endif
