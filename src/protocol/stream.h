/* Defines a connection as its protocol (protocol/protocol.h) sees it.
 *
 * The protocol writes the first group of fields in struct stream, and src/net acts on
 * them. src/net writes the second group, and the protocol reads them. Only the
 * connection's network thread may use a stream. */
#ifndef HF_PROTOCOL_STREAM_H
#define HF_PROTOCOL_STREAM_H

#include "base/text/ip.h"
#include "protocol/output.h"
#include "rpc/auth_failure.h"
#include "rpc/cutoff.h"
#include "rpc/transaction.h"

#include <assert.h>
#include <stdatomic.h>
#include <string.h>

/* A message body of at least this size counts as long. A connection may have to wait
 * for memory before it can copy such a body. */
#define STREAM_LONG_BYTES        (3 * OUTPUT_RECORD_BYTES)
/* The memory that is charged for each request or batch entry, in addition to its payload and its
 * struct request. It stands for the core thread's state until the reply. */
#define STREAM_REQUEST_BYTES     256
/* A reply that is expected to be at least this long needs a reservation in the output
 * budget before its request is sent: see stream_send_large_request(). */
#define STREAM_LARGE_REPLY_BYTES 256

/* The ways in which a connection can end. Buffered output is still sent. */
enum ending {
    ENDING_NONE,      /* The connection stays open. */
    ENDING_LOGOUT,    /* The client logged out. */
    ENDING_MALFORMED, /* The client violated the protocol. */
    ENDING_NOT_TEXT,  /* A text message was not valid UTF-8. */
    ENDING_REFUSED,   /* The client did something forbidden, or was too slow. */
    ENDING_TOO_LONG,  /* A message exceeded its size limit. */
    ENDING_FAILED,    /* An internal error occurred. */
    ENDING_SILENT,    /* The connection closes without sending the client a reason. */
    /* The connection ends with the protocol's normal close sequence. */
    ENDING_CLOSE_HANDSHAKE,
    ENDING_COUNT,
    /* Like ENDING_SILENT, but the lack of memory is logged. */
    ENDING_NO_MEMORY = ENDING_COUNT,
};

struct protocol;
struct stream;

/* The services that src/net provides to a protocol. Ordinary requests and deliveries
 * need none of them. */
struct stream_ops {
    /* Looks up the id of the named queue. Returns ST_NOTFOUND if the queue does not
     * exist, and ST_AGAIN if it is at its connection limit. The first queue that is
     * found determines the connection's limits and is charged for its traffic. */
    enum status (*find_queue)(struct stream *s, struct slice name, uint64_t *ret_number);
    /* Sends a login request to the broker and takes ownership of the request. Returns
     * the struct that represents the new client of the broker and counts the deliveries
     * sent to it. Returns NULL if out of memory. */
    struct login *(*log_in)(struct stream *s, struct request *request);
    /* Ends one broker client while the connection stays open. When a connection ends,
     * all its clients end automatically. */
    void (*log_out)(struct stream *s, struct login *login);
    /* Returns the common name of the client's verified certificate, or an empty slice
     * if the client presented none. The slice is valid until the current protocol
     * callback returns. */
    struct slice (*peer_name)(struct stream *s);
    /* Returns true if there is memory to copy a long message in addition to
     * stored_bytes. If not, the protocol sets wants_output_space, and tick() is called
     * when memory is available. */
    bool (*may_copy)(struct stream *s);
    /* Charges the connection to the tenant with this number (login_token.tenant), in place of any
     * earlier tenant. Returns false without a change if the tenant is at its max-connections
     * quota. A protocol that authenticates a client without log_in() must call this before it
     * sets is_authenticated. */
    bool (*admit)(struct stream *s, uint64_t tenant);
    /* Returns the bytes of the pending requests of the connection's tenant on this thread. */
    uint64_t (*tenant_pending_bytes)(struct stream *s);
    /* Counts and logs a failed authentication. Call it as soon as the check fails, because the
     * client may disconnect before it gets a delayed reply. */
    void (*auth_failed)(struct stream *s, const struct auth_failure *failure);
    /* Attributes the connection to another client address, in peer_address and in the limits. */
    void (*set_client)(struct stream *s, const struct ip_address *client);
    /* Returns true if the node is ready for clients. */
    bool (*is_ready)(struct stream *s);
    /* Copies what "client list" shows about the connection. Call it after admit(). */
    void (*describe)(struct stream *s, const struct connection_details *details);
    /* Returns false if the tenant's connections keep so many messages for a retry (is_retrying)
     * that this one must not accept another. Messages above LIMIT_TEXT_MESSAGE_BYTES do not count,
     * because protocol.check_space() limits them. */
    bool (*may_retain)(struct stream *s);
    /* Logs a rate-limited warning about the client's use of a queue or topic, which `queue` names
     * by its stored name. */
    void (*warn)(struct stream *s, const char *event, struct slice queue, const char *reason);
    /* Counts and logs that the server ends a channel or link while its connection stays open. login
     * names the queue, and may be NULL. detail is borrowed, and may be NULL. */
    void (*cut_off)(struct stream *s,
                    const struct login *login,
                    enum cutoff cutoff,
                    const char *detail);
};

/* The state that a thread's connections share during an event loop iteration. */
struct stream_tick {
    uint64_t now_ms; /* The monotonic time. */
    struct mail_list to_core;
};

struct stream {
    /* --- Written by the protocol, read by src/net --- */
    /* Initially the listener's protocol. parse() may replace it, together with `state`. */
    const struct protocol *protocol;
    void *state;
    enum ending ending;
    /* Why the server ends the connection. It may stay CUTOFF_NONE if `ending` or is_revoked implies
     * the reason, or if the protocol ends the connection in response to RPC_CLOSE or end(). */
    enum cutoff cutoff;
    /* A text for the log that explains the ending, or NULL. src/net reads it when the protocol call
     * that has set `ending` returns. */
    const char *close_detail;
    /* If true, the end of stream follows the last output only when the client closes or writes. */
    bool awaits_client_close;
    /* If true, the connection ends with a TCP reset, even if the process dies, so that the next write
     * of a client that does not read fails (decision "reset at the end"). */
    bool ends_with_reset;
    /* If true, the connection ends with a TCP reset too, but its client may also be waiting for the
     * last replies. The protocol sets it when the node ends the connection of a publisher. */
    bool may_ignore_replies;
    /* True once the client has published without asking for a reply. */
    bool publishes_unconfirmed;
    bool reads_output; /* True once the client has asked for confirms or for deliveries. */
    /* True once a login has succeeded. The limits for unauthenticated connections then
     * no longer apply. */
    bool is_authenticated;
    /* True if the connection ends because its credential was revoked. The client then
     * gets only a fraction of a second to read the remaining output. */
    bool is_revoked;
    /* If true, the protocol accepts no input until its current work is done. */
    bool is_busy;
    /* True while the protocol is busy and retries rejected requests, which can take any time. */
    bool is_retrying;
    /* Set by src/net if the client has a rate quota or has exceeded a rate limit. */
    bool has_rate_limit;
    /* If true, further input is ignored, because a pending reply will end the
     * connection. */
    bool is_input_closed;
    /* If true, src/net calls tick() when the socket has accepted the output. */
    bool wants_output_space;
    /* If true, a short input can decompress to a request of several megabytes. The input
     * is then not parsed while the thread's request budget is exhausted. */
    bool input_expands;
    /* True if the protocol can send a body that is stored without JSON escapes or
     * base64 (body_is_raw()) as it is. Such a protocol must convert all other
     * bodies. */
    bool wants_raw_bodies;
    /* True if the connection has sent a transaction without a login. src/net then tells the core
     * thread when the connection ends, as it does for each login. */
    bool has_sent_transaction;
    /* If true, src/net calls heartbeat() while the client's pings may be waiting behind its
     * other input (net/conn/conn_silence.c). */
    bool wants_heartbeats;
    /* If true, src/net calls ping() when the client has been silent for half of unresponsive_ms. */
    bool wants_pings;
    /* If not 0, the connection is closed when the client has sent nothing for this long
     * (net/conn/conn_silence.c). The protocol sets it together with is_authenticated. */
    uint32_t consumer_timeout_secs;
    /* If not 0, the connection's consumers get no new messages while the client has sent nothing
     * for this long. It is less than the consumer timeout, and is set at the same time. */
    uint32_t unresponsive_ms;
    /* The pending publishes and other requests that the client does not wait for. The protocol may
     * have to send them later, so the end of the input does not close the connection until this is 0. */
    uint32_t unconfirmed;
    /* The publishes above LIMIT_TEXT_MESSAGE_BYTES and the space checks that it may have to retry. */
    uint32_t large_publishes;
    /* The time of the next tick(), or UINT64_MAX for none. tick() runs at the end of
     * the event loop iteration in which this time is reached. */
    uint64_t due_ms;
    /* The incomplete incoming message, excluding any input that parse() left
     * unconsumed. */
    struct {
        /* The time at which the message began to arrive, or 0 if no message is
         * incomplete. */
        uint64_t since_ms;
        size_t max_bytes; /* The memory to reserve for the message, or 0 if it needs none. */
        /* True if the message is known to exceed LIMIT_TEXT_MESSAGE_BYTES. It is then charged as it
         * arrives, and can grow beyond max_bytes (net/conn/conn_input_limit.c). */
        bool is_large;
        /* The memory of the protocol's input buffers, which can be nonzero even if no
         * message is incomplete. */
        size_t held_bytes;
        /* True if the message that was incomplete before the latest parse() call is
         * still incomplete. If that call sent requests to the broker, the client sent
         * them between the parts of this message. */
        bool continues;
    } partial;
    /* Other memory that the protocol holds. If memory is short, the connection that
     * holds the most is evicted. */
    size_t stored_bytes;

    /* --- Written by src/net, read by the protocol --- */
    const struct stream_ops *ops;
    struct stream_tick *tick;
    void *thread_context; /* The result of protocol.thread_new(). */
    bool is_plaintext;    /* True if the connection does not use TLS. */
    bool is_stalled;      /* True while reading is paused for back-pressure. */
    /* True until the node has a leader for this new connection. See protocol.reports_readiness. */
    bool awaits_leader;
    /* The origin of the connection: the client in its PROXY header, or else the socket's peer. */
    struct ip_address sender;
    /* The trusted HTTP proxies if `sender` is one of them, otherwise NULL. */
    const struct ip_networks *http_proxies;
    /* The client's address and port, such as "192.0.2.1:50000" or "[2001:db8::1]:50000". Behind an
     * HTTP proxy, it is the client of the latest request, with port 0. */
    char peer_address[IDENTITY_ADDRESS_BYTES + 1];
    /* The id of the connection and of its first client. See rpc_client_id(). */
    uint64_t number;
    uint64_t active_ms;                        /* The time of the last byte sent or received. */
    const _Atomic uint32_t *max_message_bytes; /* See stream_max_message_bytes(). */

    /* --- Shared, through the functions here and in output.h --- */
    uint64_t discarded_bytes; /* The input that was ignored. src/net reports it at the end. */
    uint32_t pending_requests;
    size_t pending_bytes;
    size_t expected_bytes;    /* The estimated total size of the pending replies. */
    size_t pending_bytes_max; /* Input pauses when pending_bytes reaches this limit. */
    /* Input pauses when expected_bytes plus the unsent output reaches this limit. */
    size_t expected_bytes_max;
    /* A request that waits until memory has been reserved for its large reply, or NULL.
     * The stream owns the request. */
    struct rpc_msg *large_request;
    /* The expected size of the large reply, from stream_send_large_request() until that
     * reply arrives. 0 at other times. */
    size_t large_reply_bytes;
    struct output out;
};

/* Returns peer_address without the port. */
static inline struct slice
stream_peer_host(const struct stream *s)
{
    const char *port = strrchr(s->peer_address, ':');
    return slice_of(s->peer_address, port != NULL ? (size_t)(port - s->peer_address) : 0);
}

/* Returns the message size limit of the first queue that find_queue() found. The limit
 * may change at any time. */
static inline uint32_t
stream_max_message_bytes(const struct stream *s)
{
    return atomic_load_explicit(s->max_message_bytes, memory_order_relaxed);
}

/* Returns true if the protocol may parse another request. Otherwise the client must
 * wait. */
static inline bool
stream_may_request(const struct stream *s)
{
    return s->ending == ENDING_NONE && !s->is_input_closed && !s->is_busy &&
           s->large_reply_bytes == 0 && s->pending_requests < LIMIT_PENDING_REQUESTS &&
           s->pending_bytes < s->pending_bytes_max &&
           output_unsent_bytes(&s->out) + s->expected_bytes < s->expected_bytes_max;
}

/* Reverses the accounting of stream_send_request() when the reply arrives. src/net
 * calls it once per reply, before protocol.deliver(). */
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
 * budget (net/conn/conn_reserve.c). Takes ownership of `request`.
 *
 * stream_may_request() is false until s->large_reply_bytes is reset to 0. For a struct
 * request, stream_count_reply() resets it when the reply arrives. For a struct
 * api_request, the protocol must reset it in deliver(). */
static inline void
stream_send_large_request(struct stream *s, struct rpc_msg *request, size_t reply_bytes)
{
    assert(s->large_reply_bytes == 0 && reply_bytes >= STREAM_LARGE_REPLY_BYTES);
    s->large_request = request;
    s->large_reply_bytes = reply_bytes;
}

/* Sends a request other than a login to the broker, and takes ownership of r. `size` is
 * the number of input bytes that the request was built from, and `expected` is the
 * estimated size of the reply in bytes. */
static inline void
stream_send_request(struct stream *s, struct request *r, size_t size, uint32_t expected)
{
    r->charged_bytes = (uint32_t)(size + sizeof *r + STREAM_REQUEST_BYTES);
    r->expected_bytes = expected;
    s->pending_requests++;
    s->pending_bytes += r->charged_bytes;
    s->expected_bytes += expected;
    if (expected >= STREAM_LARGE_REPLY_BYTES)
        stream_send_large_request(s, &r->rpc, expected);
    else
        mail_list_add(&s->tick->to_core, &r->rpc.mail);
}

/* Works like stream_send_request() for a request from transaction_request_new(). */
static inline void
stream_send_transaction(struct stream *s, struct request *r, uint32_t expected)
{
    assert(r->rpc.conn == s->number);
    s->has_sent_transaction = s->has_sent_transaction || transaction_needs_no_login(&r->rpc);
    stream_send_request(s, r, r->transaction->size_bytes, expected);
}

#endif
