/* The client network layer of a node, which runs on several threads with one libevent
 * loop each.
 *
 * Each thread owns its connections. It handles TLS, back-pressure and closing, and
 * exchanges RPC messages with the core. The wire formats are implemented by protocols
 * (protocol/protocol.h). All functions in this header are for the core thread. See
 * src/net/README.md for an overview. */
#ifndef HF_NET_NET_H
#define HF_NET_NET_H

#include "base/container/mailbox.h"
#include "base/fingerprint.h"
#include "base/limits.h"
#include "base/tls/validity.h"
#include "base/topic_name.h"
#include "protocol/protocol.h"
#include "rpc/rpc.h"

struct net;

/* The queue settings that the network threads need. */
struct net_queue {
    uint64_t number;
    char name[STORED_NAME_BYTES + 1];
    uint32_t max_message_bytes;  /* The setting max-ws-msg-len. */
    uint32_t login_timeout_secs; /* The setting no-reply-timeout-secs. */
    uint32_t max_write_queue_bytes;
    uint32_t message_timeout_secs;
    /* The setting max-tasks, which limits the queue's authenticated connections. 0
     * means no limit. */
    uint32_t max_connections;
    /* The id of the tenant that owns the queue, or an empty string. It never changes. */
    char owner[LIMIT_ACCESS_ID_BYTES + 1];
};

/* The memory limits for the clients of all threads together. */
struct net_memory {
    uint64_t pending_output_bytes;  /* Output that clients have not read. */
    uint64_t unsent_body_bytes;     /* The message bodies that such output refers to. */
    uint64_t pending_request_bytes; /* Pending requests. */
    uint64_t preauth_bytes;         /* Input of unauthenticated connections. */
    uint64_t handshakes;            /* The number of handshake slots (net/admission.h). */
};

/* A protocol and the addresses on which it is served. */
struct net_listener {
    /* Identifies the listener in log events. The name is also an input to the keys that
     * encrypt TLS session tickets (net/tls/tickets.h). */
    const char *name;
    const struct protocol *protocol;
    const void *options; /* Passed to the protocol's thread_new(). */
    bool is_plain;       /* If true, the listener accepts plaintext connections. */
    /* True for the admin port. It has reserved descriptors, and serves new connections even
     * while the node cannot reach a leader. */
    bool is_admin;
    /* If true and client_ca_file is set, the server asks clients for an optional
     * certificate. */
    bool asks_certificate;
    /* For example "127.0.0.1:9443" or "[::1]:9443". */
    const char *const *listen_addresses;
    size_t listen_count;
};

struct net_options {
    const struct net_listener *listeners;
    size_t listener_count; /* At least 1. */
    const char *cert_file;
    const char *key_file;
    const char *client_ca_file; /* The CA for client certificates, or NULL. */
    /* An input to the keys of TLS session tickets (net/tls/tickets.h). Must not be NULL. */
    const char *cluster_token;
    uint32_t threads; /* The number of network threads, 1 to 256. */
    /* The descriptor limit for clients, including the admin port's reserve. */
    uint64_t max_sockets;
    struct net_memory memory;
    uint64_t handshake_grace_ms;     /* 0 selects ADMISSION_HANDSHAKE_GRACE_MS. */
    struct ip_networks tcp_proxies;  /* The peers that must send a PROXY header. */
    struct ip_networks http_proxies; /* The peers whose X-Forwarded-For is trusted. */
    struct mailbox *core_box;        /* Receives the RPC messages for the core. */
    /* Called on a network thread when core_box becomes non-empty. */
    void (*wakeup_cb)(void *ctx);
    void *wakeup_ctx;
    /* Returns a new reference to the current access keys. Network threads call it. If
     * keys_cb is NULL, every quota is QUOTA_AUTO. */
    struct access_keys *(*keys_cb)(void *ctx);
    void *keys_ctx;
};

/* Binds the listeners and starts the threads. Connections wait until net_set_serving()
 * is called. If an address has port 0, net_port() returns the assigned port.
 *
 * Returns ST_EXISTS if a port is in use, ST_INVALID for a bad address, certificate or
 * TLS key, and ST_IO, ST_NOMEM or ST_RANGE for other failures. All resources are
 * released on failure. */
enum status net_open(const struct net_options *options, struct net **ret_net) MUST_USE;
/* Closes all connections, joins the threads and frees n. No further messages are sent
 * to the core. The caller must free the messages in core_box. Accepts NULL. */
void net_close(struct net *n);
/* Returns the port of an address, or 0 if index is out of range. The index counts the
 * addresses of all listeners in order. */
uint16_t net_port(const struct net *n, size_t index);

/* Adds a queue to the queue cache or updates its limits. The new limits apply
 * immediately, also to open connections. */
void net_set_queue(struct net *n, const struct net_queue *queue);

/* Removes a queue from the queue cache. Open connections retain its last limits. */
void net_remove_queue(struct net *n, uint64_t number);
/* Sets whether the node can reach a leader, which is false after net_open(). While it is
 * false, new connections wait for up to LIMIT_LEADER_WAIT_MS and are then closed. Open
 * connections are not affected. */
void net_set_serving(struct net *n, bool is_serving);
/* Sets whether the node is a standby. A standby closes its clients gradually over drain_ms, and new
 * ones at once unless they may be readiness checks. The admin port is not affected. */
void net_set_standby(struct net *n, bool is_standby, uint64_t drain_ms);
/* Sets the result of readiness checks, which is false after net_open(). The checks also fail while
 * net_report_alive() is overdue. */
void net_set_ready(struct net *n, bool is_ready);
/* Reports that the core thread is running. After the first call, call it at least once per second.
 * Otherwise all clients are disconnected and refused until the next call (net/watchdog.h). */
void net_report_alive(struct net *n);
/* Keeps the clients of a blocked core thread for extra_ms longer, or indefinitely for UINT64_MAX. */
void net_set_watchdog_delay(struct net *n, uint64_t extra_ms);
/* Makes every connection check its credential again (protocol.check_access()). Call it
 * after the access keys have changed. */
void net_check_access(struct net *n);
/* Queues an RPC message for the thread of its connection, until net_flush() is called.
 * Takes ownership of rpc. The message is discarded if the connection has closed. */
void net_send(struct net *n, struct rpc_msg *rpc);

/* Posts the messages from net_send() and wakes their threads. */
void net_flush(struct net *n);
/* Sets whether the node has free memory. While it has none, new clients are admitted
 * slowly and slow consumers are evicted sooner. */
void net_set_memory(struct net *n, bool has_capacity);
/* Sets the time within which requests should get their replies (net/flows.h). While it is 0, as
 * after net_open(), only memory limits the pending requests. */
void net_set_target_delay(struct net *n, uint64_t target_us);
/* Reloads the certificate files. Returns ST_INVALID and continues with the old
 * certificate if the new files are unusable. */
enum status net_reload_certificates(struct net *n) MUST_USE;
/* Returns the validity period of the current certificate. Core thread only. */
struct validity net_certificate_validity(const struct net *n);
/* Returns the fingerprint of the current certificate. Core thread only. */
struct fingerprint net_certificate_fingerprint(const struct net *n);

/* The time after drain_ms that the connections in net_counts.finishing_clients may need to end. */
#define NET_DRAIN_EXTRA_MS 4000

/* Stops accepting, and closes the existing connections gradually over drain_ms. */
void net_drain(struct net *n, uint64_t drain_ms);

/* Receives a tenant's number (login_token.tenant), its open connections, and its rejections for
 * max-connections since the previous report. is_key_used is true if a connection was authenticated with the tenant's access key at any time since then. It must not call any net_*() function. */
typedef void net_tenant_cb(
    void *ctx, uint64_t tenant, uint64_t connections, uint64_t rejected, bool is_key_used);

/* Calls report_cb for each tenant that has connections, new rejections or a used key on this node. */
void net_report_tenants(struct net *n, net_tenant_cb *report_cb, void *ctx);

/* An authenticated connection. */
struct net_connection {
    uint64_t id;          /* Increases in order of authentication, from 1. */
    const char *listener; /* See net_listener.name. */
    uint64_t accepted_ms; /* Monotonic time. */
    uint64_t queue;       /* The queue that the connection has logged in to, or 0. */
    uint32_t key;         /* See login_token.key. For HTTP, the key of the latest request. */
    bool is_plaintext;
    char address[IDENTITY_ADDRESS_BYTES + 1];
    /* May be NULL. In a copy, it is valid until the next call of net_next_connection(). */
    struct connection_details *details;
};

/* Copies the connection with the lowest id above `after`. Returns false if there is none. */
bool net_next_connection(struct net *n, uint64_t after, struct net_connection *ret_connection);

/* Closes the listed connections outside the admin port whose shown_address() is `address`, as soon as
 * their threads run. Returns their number. */
uint64_t net_close_connections(struct net *n, struct slice address);

struct net_connection_counts {
    uint64_t all;
    uint64_t clients;  /* The connections that are not on a listener with is_admin. */
    uint64_t channels; /* The sum of connection_details.channels. */
};

/* Counts the authenticated connections. */
struct net_connection_counts net_count_connections(struct net *n);

/* Counters summed over all threads, as of each thread's last iteration. */
struct net_counts {
    /* The connections in any state, except those that still wait for a leader. */
    uint64_t open_clients;
    uint64_t finishing_clients; /* In a drain, those whose publishes or output are at stake. */
    uint64_t pending_logins;    /* Unauthenticated connections. */
    uint64_t accepted_total;
    uint64_t received_bytes_total; /* Socket bytes, including TLS overhead. */
    uint64_t sent_bytes_total;
    uint64_t discarded_bytes_total; /* The sum of what the event client.discarded reports. */
    /* The connections, channels and links that the node has ended, indexed by enum cutoff. */
    uint64_t cutoffs_total[CUTOFF_COUNT];
    /* Failed authentications by protocol. Failed WebSocket logins to queues are not
     * included, because the leader's core thread counts those. */
    uint64_t auth_failures_total[AUTH_PROTOCOLS];
    /* Memory used by output that clients have not read. */
    uint64_t pending_output_bytes;
    uint64_t pending_request_bytes; /* Memory used by pending requests. */
    /* The number of closed connections for each reason. The index is the value of enum
     * ending minus 1. */
    uint64_t closes_total[ENDING_COUNT - 1];
};

/* Returns the current counters in ret_counts. */
void net_get_counts(const struct net *n, struct net_counts *ret_counts);

typedef void net_traffic_cb(void *ctx, uint64_t queue, uint64_t sent, uint64_t received);

/* Calls report_cb for each queue whose clients have had traffic since the last call, with their
 * socket bytes, including TLS overhead. report_cb must not call into this module. */
void net_report_traffic(struct net *n, net_traffic_cb *report_cb, void *ctx);
/* Appends the number of each cached queue with bytes_put_u64(). */
void net_list_queues(struct net *n, struct bytes *numbers);

#endif
