/* A client connection, from its first byte until it is closed.
 *
 *   conn.c               creation, socket events and deadlines
 *   conn_proxy.c         the client's address, and the PROXY header
 *   conn_handshake.c     first byte and TLS handshake
 *   conn_read.c          input and back-pressure
 *   conn_protocol.c      calls into the protocol, and its callbacks
 *   conn_write.c         output, delivery progress and shutdown
 *   conn_copy.c          memory limit for converted messages
 *   conn_cutoff.c        the reasons for which the node ends a connection
 *   conn_flow.c          requests that wait for the window of their flow
 *   conn_input_limit.c   memory limit for requests
 *   conn_output_limit.c  memory limit for pending output
 *   conn_preauth.c       memory limit before login
 *   conn_reserve.c       reservations for large replies
 *   conn_silence.c       timeout for silent consumers, and heartbeats
 *   conn_skip.c          unconfirmed publishes in discarded input
 *   conn_tenant.c        the tenant and its quota of connections
 *   conn_throttle.c      pauses for clients that exceed a rate quota
 *   conn_turn.c          time limit for parsing a tenant's input
 *   conn_state.c         the state machine and shared helpers
 *
 * conn_steps.h declares the functions that these files share. Only the thread of
 * c->worker accesses a connection. */
#ifndef HF_NET_CONN_H
#define HF_NET_CONN_H

#include "net/worker.h"
#include "protocol/protocol.h"

enum conn_state {
    /* Waiting for the first byte, which shows whether the client uses TLS. */
    CONN_SNIFF,
    CONN_TLS,     /* The TLS handshake is in progress. */
    CONN_PREAUTH, /* The protocol is running, but the client has not logged in. */
    CONN_OPEN,
    CONN_FLUSH, /* Sending the remaining output. Input is discarded. */
    /* The socket has accepted all output. Input is discarded until the client closes, or until it is
     * time for the reset (conn.resets). */
    CONN_LINGER,
    /* The socket is closed. The connection is freed at the end of the iteration. */
    CONN_DEAD,
    CONN_STATE_COUNT
};

/* The reason why a connection's timer expired. If several apply, the first one is handled first. */
enum conn_due {
    CONN_DUE_CLOSE,     /* The time in ends_ms has arrived. */
    CONN_DUE_RESET,     /* It is time for conn_try_reset(). */
    CONN_DUE_LOGIN,     /* The client did not log in within no-reply-timeout-secs. */
    CONN_DUE_HANDSHAKE, /* It is time for conn_check_handshake(). */
    /* The client did not complete a message within message-timeout-secs. */
    CONN_DUE_MESSAGE,
    /* The client had to respond to a liveness probe (conn_probe()) by now. */
    CONN_DUE_PROBE,
    /* It is time to check whether a consumer has exceeded its timeout. */
    CONN_DUE_SILENCE,
    CONN_DUE_HEARTBEAT,
    CONN_DUE_THROTTLE, /* The pause after an exceeded rate quota has ended. */
    CONN_DUE_REACH,    /* It is time to check whether the client's host has vanished. */
    /* Reading is paused because of unsent output, and the socket has accepted nothing for
     * LIMIT_STUCK_WRITE_MS. */
    CONN_DUE_STUCK,
    CONN_DUE_PROTOCOL, /* The protocol's stream.due_ms has arrived. */
    CONN_DUE_NOTHING,
};

struct conn {
    struct map_node in_map;
    struct list_node in_conns; /* In worker.conns or worker.dead. */
    struct list_node in_ready;
    struct list_node in_dirty;
    struct list_node in_drained;
    struct list_node in_wait_list;
    struct list_node in_long;
    struct list_node in_large_waiters;
    struct list_node in_copies;
    struct list_node in_leaderless;
    struct list_node in_reply_waiters;
    struct list_node in_turn;
    struct waiters *turn_group; /* The list that contains in_turn, if it is linked. */
    struct worker *worker;
    /* The listener that accepted the connection. */
    const struct net_listener *listener;
    /* The protocol's view of the connection. stream.state is NULL before the TLS
     * handshake completes and from CONN_FLUSH onwards. */
    struct stream stream;
    SSL *ssl; /* NULL in CONN_SNIFF, in CONN_DEAD and for plaintext. */
    struct tls_pace pace;
    struct timer timer;
    int fd;
    enum conn_state state : 8;
    bool wants_read : 1;  /* True if read_event is registered. */
    bool wants_write : 1; /* True if write_event is registered. */
    bool is_blocked : 1;  /* True if the socket did not accept all output. */
    /* True if a write to the socket has failed. The client's remaining input is still
     * processed until the time in ends_ms. */
    bool is_broken : 1;
    bool resets : 1;      /* True if closing the socket resets the connection. */
    bool is_stopping : 1; /* True if new input is discarded, because the node stops. */
    bool is_parsing : 1;  /* True while the protocol may be using `rest`. */
    /* True if the discarded input has contained a publish whose loss the client may not notice. */
    bool has_lost_publish : 1;
    bool is_cut_off : 1; /* True if the node has ended the connection (conn_cutoff.c). */
    bool is_counted : 1; /* True if the close was counted in closes_total. */
    bool has_slot : 1;   /* True if the connection is counted in queue->connections. */
    /* True if the connection counts against its tenant's max-connections (net/slots.h). */
    bool has_tenant_slot : 1;
    bool is_unresponsive : 1; /* True after stream.unresponsive_ms without input. */
    /* True after a delivery from a queue. A connection never has these and copy mode together. */
    bool gets_stored_messages : 1;
    /* True if the broker may have stopped accounting for an unsent body, because it has revoked a
     * delivery or a consumer has ended. */
    bool has_released_bodies : 1;
    bool retries_large : 1;     /* True if retry_bytes counts in tenant->large_retry_bytes. */
    bool has_checked_space : 1; /* True after protocol.check_space() for the current upload. */
    bool write_wants_read : 1;
    bool read_wants_write : 1;
    bool needs_proxy_header : 1; /* True in CONN_SNIFF until the PROXY header is complete. */
    bool has_small_hello : 1;    /* See tls_announces_small_hello(). */
    /* The source address key, set at the first login request. */
    uint8_t source[LOGIN_SOURCE_BYTES];
    uint32_t used_key; /* See slots_use_key(). */
    uint64_t accepted_ms;
    /* The time of the next conn_check_handshake(), or 0 if there is none. */
    uint64_t handshake_check_ms;
    uint64_t handshake_idle_ms; /* How long the handshake or login has waited for the client. */
    /* The sum of socket_read and socket_written when progress last reset handshake_idle_ms. */
    uint64_t progress_bytes;
    /* The last time that the socket accepted output or none was pending. */
    uint64_t last_write_ms;
    uint64_t stalled_ms;     /* The time at which stream.is_stalled was set. */
    uint64_t reach_check_ms; /* The time of CONN_DUE_REACH, or 0 if there is none. */
    /* The time at which the first login request arrived, or 0 if none has. */
    uint64_t login_ms;
    /* The deadline in CONN_FLUSH, in CONN_LINGER or if is_broken is set. */
    uint64_t ends_ms;
    uint64_t reset_check_ms; /* The time of CONN_DUE_RESET, or 0 if there is none. */
    /* The time at which the unanswered liveness probe was sent, or 0 if there is
     * none. */
    uint64_t probed_ms;
    /* The start of the client's silence, as of the last check.
     * Delays that the node has caused do not count as silence. */
    uint64_t silent_since_ms;
    /* The time of the next check of the client's silence, or 0 if the client need not send
     * heartbeats. */
    uint64_t silence_check_ms;
    /* If stream.wants_heartbeats is set, the time of the last attempt to read, and the time at
     * which a heartbeat may be due, or 0. */
    uint64_t last_read_ms;
    uint64_t heartbeat_ms;
    /* The end of the pause in reading after an exceeded rate quota, or 0 if there is none. */
    uint64_t throttled_until_ms;
    /* The limit on stream.pending_bytes. It is below LIMIT_PENDING_BYTES only because of a rate
     * quota (conn_throttle.c). */
    size_t window_bytes;
    /* The messages for the core that wait for a window (conn_flow.c), and their cost. If there are
     * any, in_flow is in the waiters of a flow. */
    struct mail_list held;
    size_t held_bytes;
    size_t turn_bytes; /* The cost of those that were sent since in_flow was linked. */
    struct list_node in_flow;
    /* When the last receive with the queue's wait arrived, and whether it was a short poll. */
    uint64_t receive_us;
    bool has_short_polled;
    /* A reference to the tenant whose budget is charged for the connection. Never NULL. */
    struct budget_tenant *tenant;
    /* The tenant that this thread expects for the pending login, before the leader has
     * verified the credentials (conn_tenant.c). */
    uint64_t login_tenant;
    struct admission *pool; /* The pool that counts the descriptor. */
    /* The entry in admission control, or NULL once the client is authenticated. */
    struct admission_entry *admission;
    /* The first queue that the protocol looked up, whose limits apply to the
     * connection. NULL until then. */
    struct cached_queue *queue;
    struct list logins;
    /* An upper bound on the message bodies that wait for the blocked socket. */
    size_t unsent_body_bytes;

    /* Input that the protocol has not consumed yet. In CONN_SNIFF, it holds the bytes
     * read so far of the PROXY header, or of the header with which a client can request TLS
     * (protocol.tls_header). */
    struct bytes rest;
    struct skipper *skipper; /* NULL until conn_begin_skipping(). */
    /* The part of stream.pending_bytes that was last added to the thread's request
     * budget. */
    size_t budgeted_bytes;
    size_t retry_bytes;   /* Its part of thread_budget.retry_bytes. */
    size_t preauth_bytes; /* The bytes counted by preauth_charge(). */
    /* The request budget reserved for a long incomplete message. */
    size_t reserved_bytes;
    size_t large_bytes; /* Its part of thread_budget.large_bytes. 0 if it has a reservation. */
    /* The request budget that the connection is waiting to reserve. */
    size_t wanted_bytes;

    size_t reserved_reply_bytes; /* The output budget reserved for a pending reply. */
    struct backlog backlog;
    size_t delivery_bytes; /* The buffered size of the latest delivery, until all output is sent. */
    size_t output_bytes;   /* The connection's share of budget.pending_output_bytes. */

    uint64_t socket_read; /* The socket bytes counted so far. See conn_account(). */
    uint64_t socket_written;

    struct event read_event;
    struct event write_event;
    struct registry_entry entry;
};

/* Creates a connection for an accepted socket and starts reading. Takes ownership of
 * the arrival. Closes the socket if memory runs out. See stream.awaits_leader. */
void conn_start(struct arrival *a, bool awaits_leader);
/* Lets the connections that were started with awaits_leader process their requests. */
void conn_resume_leaderless(struct worker *w);
/* Recomputes the deadlines of all connections after a timeout setting has changed. */
void conn_set_all_deadlines(struct worker *w);
/* Makes every connection that has started its protocol check whether its credential is
 * still valid (protocol.check_access()). */
void conn_check_all_access(struct worker *w);
/* Closes all connections immediately, without sending anything. cause is a sentence for the log. */
void conn_drop_all(struct worker *w, const char *cause);
void conn_free(struct conn *c); /* Frees a connection in CONN_DEAD. */

#endif
