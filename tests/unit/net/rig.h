/* A test fixture that runs the real network threads against a fake core. The fake core
 * is a thread that reads core_box, replies to each request immediately unless the test
 * holds it, and records the messages that it receives. */
#ifndef TEST_NET_RIG_H
#define TEST_NET_RIG_H

#include "net/net.h"
#include "protocol/websocket/websocket.h"

#include <check.h>
#include <pthread.h>

#define RIG_QUEUE   7
#define RIG_CLOSED  8192
#define RIG_WAIT_MS 60000

struct rig_closed {
    uint64_t conn;
    uint64_t frames_sent;
    uint64_t bytes_sent;
    bool is_timed_out;
};

struct rig_options {
    unsigned threads; /* The number of network threads. 0 selects 1. */
    bool is_waiting;  /* If set, the node starts without a leader. */
    bool without_queue;
    struct net_queue queue; /* Fields that are 0 get default values. */
    const char *allowed_origins;
    struct net_memory memory;
    uint64_t handshake_grace_ms; /* 0 means no limit. */
    struct ip_networks tcp_proxies;
    struct ip_networks http_proxies;
    uint64_t max_sockets;                /* 0 means no limit. */
    const struct net_listener *listener; /* If set, replaces the line protocol. */
};

struct rig {
    struct net *net;
    char dir[64];       /* Contains the TLS certificate and key. */
    uint16_t port;      /* The port of the WebSocket listener. */
    uint16_t line_port; /* The port of the line protocol (line.h). */
    struct mailbox core_box;
    int wakeup;
    pthread_t thread;

    /* Protects the fields below, and serializes the net_*() calls that belong to the
     * core thread. */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool is_stopping;
    bool is_holding; /* If set, requests other than logins are held without a reply. */
    bool holds_logins;
    struct mail_list held;
    uint64_t held_count;
    uint64_t tenant; /* The tenant to which logins are charged. */
    uint64_t logins;
    uint64_t requests;            /* The number of requests, excluding logins. */
    uint64_t request_bytes_total; /* The total size of the request bodies. */
    uint64_t last_conn;           /* The connection id of the latest login. */
    uint8_t last_source[LOGIN_SOURCE_BYTES];
    uint64_t reports; /* The number of RPC_PROGRESS messages. */
    struct signal last_report;
    struct rig_closed closed[RIG_CLOSED];
    uint64_t closed_count;
};

/* Starts the network threads and the fake core, with default options if options is
 * NULL. */
void rig_open(struct rig *r, const struct rig_options *options);

/* Stops all threads and frees the fixture. */
void rig_close(struct rig *r);

/* Sets whether the node can serve clients. */
void rig_set_serving(struct rig *r, bool is_serving);

/* Sets the tenant of later logins. */
void rig_set_tenant(struct rig *r, uint64_t tenant);

/* Adds or updates a queue in the queue cache. */
void rig_set_queue(struct rig *r, const struct net_queue *queue);

/* Replies to the held requests and stops holding. */
void rig_release(struct rig *r);

/* Replies to the held requests but continues to hold new requests. Returns the number
 * of requests replied to so far. */
uint64_t rig_release_and_hold(struct rig *r);

/* Starts holding requests other than logins. */
void rig_hold(struct rig *r);

/* Starts holding login requests. */
void rig_hold_logins(struct rig *r);

/* Sends count deliveries of size bytes to a connection in one flush. */
void rig_deliver(struct rig *r, uint64_t conn, size_t count, size_t size);

/* Delivers one message to each of count connections. A copy-mode message has no id. */
void
rig_deliver_body(struct rig *r, const uint64_t *conns, size_t count, size_t size, bool is_copy);

/* Returns the body that rig_deliver_body() sends. The caller owns the reference. */
struct blob *rig_body_new(size_t size);

/* Sends an RPC message without a payload, either RPC_CLOSE or RPC_PROBE. */
void rig_send_bare(struct rig *r, uint64_t conn, enum rpc_kind kind);

/* Each rig_await_*() function waits until the counter in its name reaches `count`. */
void rig_await_logins(struct rig *r, uint64_t count);
void rig_await_requests(struct rig *r, uint64_t count);
void rig_await_closed(struct rig *r, uint64_t count);
void rig_await_held(struct rig *r, uint64_t count);

/* Returns the close notification of a connection, and asserts that there was exactly
 * one. */
struct rig_closed rig_closed_of(struct rig *r, uint64_t conn);

/* Returns the connection id of the latest login. */
uint64_t rig_last_conn(struct rig *r);

/* Reads one of the fixture's counters under the lock. */
uint64_t rig_read(struct rig *r, const uint64_t *value);

/* Returns the latest RPC_PROGRESS message. */
struct signal rig_last_report(struct rig *r);

/* Returns the counters of the network threads. */
struct net_counts rig_counts(struct rig *r);

/* Returns the monotonic time in milliseconds. */
uint64_t test_now_ms(void);

/* Sleeps for one millisecond between two polls of a condition. */
void test_nap(void);

/* Polls until the condition is true, and fails the test after RIG_WAIT_MS. */
#define AWAIT(condition)                                                                           \
    do {                                                                                           \
        uint64_t until_ = test_now_ms() + RIG_WAIT_MS;                                             \
        while (!(condition)) {                                                                     \
            ck_assert_msg(test_now_ms() < until_, "timed out: " #condition);                       \
            test_nap();                                                                            \
        }                                                                                          \
    } while (0)

#endif
