/* Stream: a connection as its protocol (protocol/protocol.h) sees it.
 *
 * Who writes what: the first part is the protocol's, and the sockets act on it; the
 * second is the sockets', and the protocol reads it. */
#ifndef HF_PROTOCOL_STREAM_H
#define HF_PROTOCOL_STREAM_H

#include "protocol/output.h"

#include <assert.h>
#include <stdatomic.h>

#define STREAM_LONG_BYTES        (3 * OUTPUT_RECORD_BYTES) /* a body that may have to wait */
#define STREAM_REQUEST_BYTES     256 /* what a request occupies beside its own bytes */
/* A reply that is expected to be at least this long needs a reservation in the output
 * budget before its request is sent: see stream_ask_large(). */
#define STREAM_LARGE_REPLY_BYTES 256

/* How a connection ends. What is in the output still goes out. */
enum ending {
    ENDING_NONE,            /* it goes on */
    ENDING_LOGOUT,          /* the client asked for it */
    ENDING_MALFORMED,       /* it broke the protocol's rules */
    ENDING_NOT_TEXT,        /* what should be text is none */
    ENDING_REFUSED,         /* what it does is not allowed, or takes too long */
    ENDING_TOO_LONG,        /* a message over its limit */
    ENDING_FAILED,          /* the fault is ours */
    ENDING_SILENT,          /* without a word */
    ENDING_CLOSE_HANDSHAKE, /* the client said farewell, and so do we */
    ENDING_COUNT,
    ENDING_NO_MEMORY = ENDING_COUNT, /* silent too, but for the log */
};

struct stream;

/* What a protocol may ask of the sockets; all rare. */
struct stream_ops {
    /* The number of the queue with that name. ST_NOTFOUND; ST_AGAIN: it has as many
     * connections as it may have. Limits and traffic of the connection are those of the
     * first queue that was found. */
    enum status (*find_queue)(struct stream *s,
                              struct slice name,
                              uint32_t *ret_number);
    /* Sends a login to the broker; takes it. What comes back stands for that client,
     * and its deliveries are charged to it. NULL: no memory. */
    struct login *(*log_in)(struct stream *s, struct request *request);
    /* That client has ended, and the connection goes on. (When the connection ends, all
     * its clients do.) */
    void (*log_out)(struct stream *s, struct login *login);
    /* The common name in the client's certificate, which was verified; empty: it has
     * shown none. Borrowed for the time of the protocol's call. */
    struct slice (*peer_name)(struct stream *s);
    /* Whether there is room for a copy of a long message, beside kept_bytes. If not, the
     * protocol sets wants_output_space, and turn() is called when there is. */
    bool (*may_copy)(struct stream *s);
};

/* What all connections of a thread share in a turn. */
struct stream_tick {
    uint64_t now_ms; /* monotonic */
    struct mail_list to_core;
};

struct stream {
    /* --- The protocol writes, the sockets act on it --- */
    void *state;
    enum ending ending;
    const char *close_detail; /* why it ends, if the operator should hear it; static */
    bool is_authenticated;    /* a login was good: a stranger's limits are over */
    bool is_busy;             /* takes nothing until it is done with what it has */
    /* What comes now does not count: a reply that is due will end the connection. */
    bool is_input_closed;
    bool
        wants_output_space; /* turn() is to be called when the socket has taken the output */
    /* When turn() is to be called, at the end of that turn; UINT64_MAX: never. */
    uint64_t due_ms;
    /* A message that has begun and is not whole. Without what take() left. */
    struct {
        uint64_t since_ms; /* 0: there is none */
        size_t max_bytes;  /* as long as it can become */
        size_t held_bytes; /* in memory, also between messages */
        bool continues;    /* the requests of this take() came between its parts */
    } partial;
    size_t
        stored_bytes; /* in memory beside that; who keeps most goes when it is short */

    /* --- The sockets write, the protocol reads it --- */
    const struct stream_ops *ops;
    struct stream_tick *tick;
    void *thread_context; /* of protocol.thread_new() */
    bool is_plain;        /* without TLS */
    uint64_t number; /* of the connection, and of its first client: rpc_client_id() */
    uint64_t active_ms;                        /* the last byte either way */
    const _Atomic uint32_t *max_message_bytes; /* see stream_max_message_bytes() */

    /* --- Both, by the functions here and in output.h --- */
    uint32_t pending_requests;
    size_t pending_bytes;
    size_t expected_bytes; /* about how much their replies will be */
    size_t pending_end;    /* the client has to wait when there are so many of these, */
    size_t coming_end;     /* or of expected and unsent ones together */
    struct rpc_msg *large_request; /* waits for its reservation; owned; or NULL */
    size_t large_reply_bytes;      /* nonzero from stream_ask_large() until the reply */
    struct output out;
};

/* Of the first queue that was found; it may change at any time. */
static inline uint32_t
stream_max_message_bytes(const struct stream *s)
{
    return atomic_load_explicit(s->max_message_bytes, memory_order_relaxed);
}

/* Whether the next request may be taken: if not, the client has to wait. */
static inline bool
stream_may_request(const struct stream *s)
{
    return s->ending == ENDING_NONE && !s->is_input_closed && !s->is_busy &&
           s->large_reply_bytes == 0 && s->pending_requests < LIMIT_PENDING_REQUESTS &&
           s->pending_bytes < s->pending_end &&
           output_unsent_bytes(&s->out) + s->expected_bytes < s->coming_end;
}

/* The reply is here: the request that stream_send_request() counted, once. The sockets do it before
 * give(). */
static inline void
stream_count_reply(struct stream *s, size_t size, size_t expected)
{
    assert(s->pending_requests > 0);
    assert(size <= s->pending_bytes && expected <= s->expected_bytes);
    s->pending_requests--;
    s->pending_bytes -= size;
    s->expected_bytes -= expected;
    if (expected >= STREAM_LARGE_REPLY_BYTES)
        s->large_reply_bytes = 0;
}

/* Sends a request to the broker as soon as reply_bytes can be reserved in the output
 * budget (net/conn_reserve.c). Takes ownership of request.
 *
 * stream_may_request() is false until large_reply_bytes is reset. stream_count_reply() does
 * that for a struct request. For a struct call, the protocol does it in give(). */
static inline void
stream_ask_large(struct stream *s, struct rpc_msg *request, size_t reply_bytes)
{
    assert(s->large_reply_bytes == 0 && reply_bytes >= STREAM_LARGE_REPLY_BYTES);
    s->large_request = request;
    s->large_reply_bytes = reply_bytes;
}

/* Sends a request, that is no login, to the broker; takes it. size: of what it was made
 * of; expected: about how long the reply will be. */
static inline void
stream_send_request(struct stream *s, struct request *r, size_t size, uint32_t expected)
{
    r->charged_bytes = (uint32_t)(size + STREAM_REQUEST_BYTES);
    r->expected_bytes = expected;
    s->pending_requests++;
    s->pending_bytes += r->charged_bytes;
    s->expected_bytes += expected;
    if (expected >= STREAM_LARGE_REPLY_BYTES)
        stream_ask_large(s, &r->rpc, expected);
    else
        mail_list_add(&s->tick->to_core, &r->rpc.mail);
}

#endif
