/* Network: the clients' side of a node, on N threads with a libevent loop each.
 *
 * A thread owns its connections: accept, TLS, requests to the core, parcels from the
 * core, back-pressure, close. What is spoken on them is for protocols to know
 * (protocol/protocol.h). All calls are for the core thread, none blocks. See
 * src/net/README.md for the states of a connection. */
#ifndef HF_NET_NET_H
#define HF_NET_NET_H

#include "base/limits.h"
#include "base/mailbox.h"
#include "protocol/protocol.h"
#include "rpc/rpc.h"

struct net;

/* What of a queue's settings the network threads need. */
struct net_queue {
    uint32_t number;
    char name[LIMIT_QUEUE_NAME_BYTES + 1];
    uint32_t max_message_bytes;  /* max-ws-msg-len */
    uint32_t login_timeout_secs; /* no-reply-timeout-secs */
    uint32_t max_write_queue_bytes;
    uint32_t message_timeout_secs;
    uint32_t max_connections; /* max-tasks, logged in; 0 = no limit here */
};

/* What clients may have in memory, on all threads together. */
struct net_memory {
    uint64_t pending_output_bytes;  /* for those that do not read */
    uint64_t pending_request_bytes; /* of their requests */
    uint64_t preauth_bytes;         /* of those that have not logged in */
};

/* A protocol, and where clients come that speak it. */
struct net_listener {
    const char *name; /* for log events */
    const struct protocol *protocol;
    const void *options;   /* the protocol's, see thread_new() */
    bool is_plain;         /* without TLS */
    bool is_local;         /* its connections start even if there is no leader */
    bool asks_certificate; /* of clients, if there is a client_ca_file; none is fine */
    const char *const *listen_addresses; /* "127.0.0.1:9443", "[::1]:9443" */
    size_t listen_count;
};

struct net_options {
    const struct net_listener *listeners;
    size_t listener_count; /* at least 1 */
    const char *cert_file;
    const char *key_file;
    const char *client_ca_file; /* who signs the certificates of clients, or NULL */
    uint32_t threads;           /* at least 1 */
    uint64_t max_sockets;       /* descriptors for clients */
    struct net_memory memory;
    struct mailbox *core_box;     /* parcels for the core */
    void (*wakeup_cb)(void *ctx); /* from any network thread: core_box was empty */
    void *wakeup_ctx;
};

/* Where a port is 0 in an address, net_port() tells which one it became.
 *
 * Listens and starts the threads; see net_set_serving(). Logs and returns what failed
 * (ST_EXISTS: a port in use, ST_INVALID: certificate and key); nothing is left then. */
enum status net_open(const struct net_options *options, struct net **ret_net) MUST_USE;
/* Closes everything at once, joins the threads; the core is told nothing more, and what
 * is in core_box is its owner's to free. NULL is fine. */
void net_close(struct net *n);
/* The port of the index'th address of all doors together; 0: there is none. */
uint16_t net_port(const struct net *n, size_t index);

/* Replaces the directory of queues (host name to number, limits) for new connections,
 * and the limits of those that are open, at once: when the call returns no thread reads
 * an old value. */
void net_set_queue(struct net *n, const struct net_queue *queue);
void net_remove_queue(struct net *n, uint32_t number);
/* Sets whether the node can reach a leader, which is false after net_open(). While it is
 * false, new connections wait for up to LIMIT_LEADER_WAIT_MS and are then closed. Open
 * connections are not affected. */
void net_set_serving(struct net *n, bool is_serving);
/* Gives a parcel to the thread of its connection (takes it; a connection that is gone
 * frees it). It is seen after net_flush(). */
void net_send(struct net *n, struct rpc_msg *rpc);
void net_flush(struct net *n);
/* While there is no room few new clients are let in, one by one, and who does not read
 * is dropped sooner. */
void net_set_memory(struct net *n, bool has_capacity);
/* Reads the certificate files again; the old ones stay when the new ones are bad. */
enum status net_reload_certificates(struct net *n) MUST_USE;
/* When the certificate in use ends, UNIX time. */
uint64_t net_certificate_expires_secs(const struct net *n);
/* Stops accepting; closes clients spread over drain_ms. */
void net_drain(struct net *n, uint64_t drain_ms);

/* Sums over the threads, as of their last turn. */
struct net_counts {
    uint64_t open_clients;   /* served ones in any state */
    uint64_t pending_logins; /* connections that have not logged in */
    uint64_t accepted_total;
    uint64_t received_bytes_total; /* on sockets */
    uint64_t sent_bytes_total;
    uint64_t dropped_slow_total;
    uint64_t pending_output_bytes;  /* in memory for clients that do not read */
    uint64_t pending_request_bytes; /* of clients' requests */
    uint64_t closes_total[ENDING_COUNT - 1]; /* by enum ending, without NONE */
};
void net_get_counts(const struct net *n, struct net_counts *ret_counts);
/* Bytes on the sockets of a queue's clients, TLS included, since this net was opened
 * and this node knows the queue: for usage rows. ST_NOTFOUND: no such queue. */
enum status net_get_traffic(struct net *n,
                            uint32_t queue,
                            uint64_t *ret_sent,
                            uint64_t *ret_received) MUST_USE;

#endif
