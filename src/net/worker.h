/* The state of one network thread, whose event loop is in thread.c. Other threads
 * access only the fields and functions that are marked accordingly. */
#ifndef HF_NET_WORKER_H
#define HF_NET_WORKER_H

#include "base/container/list.h"
#include "base/container/map.h"
#include "net/admission.h"
#include "net/budget.h"
#include "net/conn/registry.h"
#include "net/control.h"
#include "net/flows.h"
#include "net/net.h"
#include "net/preauth.h"
#include "net/queue_cache.h"
#include "net/slots.h"
#include "net/socket.h"
#include "net/timers.h"
#include "net/tls/tls.h"

#include <pthread.h>

#define WORKER_BUFFER_BYTES (64u << 10)
/* A connection id has the thread index in the bits from this position upwards. */
#define WORKER_SHIFT        36

struct acceptor;

/* The state that all network threads share. Each field is either constant after
 * net_open() or thread-safe. */
struct net_shared {
    /* Copies of the listeners. Their options and addresses are valid only during
     * net_open(). */
    struct net_listener *listeners;
    size_t listener_count;
    struct mailbox *core_box;
    void (*wakeup_cb)(void *ctx);
    void *wakeup_ctx;
    struct access_keys *(*keys_cb)(void *ctx); /* See net_options.keys_cb. */
    void *keys_ctx;
    struct ip_networks tcp_proxies; /* See struct net_options. */
    struct ip_networks http_proxies;
    struct tls tls;
    struct queue_cache queue_cache;
    /* The descriptor pools for all clients and for the admin port. A connection to the
     * admin port starts in admin_reserve if possible. It moves to `admission` when it
     * starts to count against its tenant's max-connections in `slots`. */
    struct admission admission;
    struct admission admin_reserve;
    struct slots slots;
    struct registry registry;
    struct preauth preauth;
    uint64_t pending_output_max; /* Each thread's share of the memory limits. */
    uint64_t unsent_body_max;
    uint64_t pending_request_max;
    uint64_t handshake_grace_ms;
    _Atomic bool has_memory_pressure;
    _Atomic bool is_ready;          /* See net_set_ready(). */
    _Atomic uint64_t core_alive_ms; /* The time of the last net_report_alive(), or 0. */
    _Atomic uint64_t watchdog_delay_ms;
    _Atomic uint64_t target_us; /* See net_set_target_delay(). */
    struct worker *workers;
    unsigned worker_count;
};

/* An accepted connection that is being passed to its thread or is waiting for a
 * leader. */
struct arrival {
    struct worker_control control;
    struct list_node in_waiting;
    struct timer timer;
    struct worker *worker;
    unsigned listener;
    struct admission *pool; /* The pool that counts the descriptor. */
    struct admission_entry *admission;
    uint64_t accepted_ms;
    struct ip_address peer;
    int fd;
};

struct worker {
    struct net_shared *shared;
    unsigned index;
    pthread_t thread;
    struct event_base *base;

    /* Other threads may access the next three fields: they post to the two mailboxes
     * and write to `wakeup`. */
    int wakeup; /* An eventfd. */
    struct mailbox rpcs;
    struct mailbox controls;

    struct event wakeup_event;
    struct timers timers;
    /* tick.now_ms is 0 until the clock is read in this iteration. */
    struct stream_tick tick;

    struct map by_number; /* The connections by id. */
    struct list conns;    /* All connections that are not dead. */
    /* Accepted connections (struct arrival) that wait until the node can reach a
     * leader. */
    struct list waiting;
    struct list leaderless; /* Started connections that wait too (stream.awaits_leader). */
    struct list ready;      /* Connections to resume at the end of the iteration. */
    struct list dirty;      /* Connections with new output. */
    struct list drained;    /* Connections whose backlog can be delivered. */
    struct list dead;       /* Connections to free at the end of the iteration. */
    /* For each network thread, the newly accepted connections that are about to be
     * passed to it. Only the accepting thread uses this field. */
    struct mail_list *hand_out;
    uint64_t next_conn;
    struct acceptor *acceptor; /* NULL unless this thread accepts connections. */
    unsigned handshakes;       /* The TLS handshake steps in this iteration. */
    bool is_serving;           /* True if the node can reach a leader (net_set_serving()). */
    bool is_stopping;
    bool is_standby; /* See net_set_standby(). */
    bool is_draining;
    uint64_t drain_end_ms;
    uint64_t drain_ms;
    uint64_t drain_count; /* The number of connections at the start of the drain. */
    struct timer drain_timer;
    struct timer watchdog_timer;
    uint64_t missed_checks; /* The watchdog's consecutive checks of an overdue core thread. */
    bool is_core_blocked;

    uint8_t *buffer;      /* The shared input buffer of WORKER_BUFFER_BYTES. */
    struct bytes spare;   /* An unused output buffer, retained for reuse. */
    uint64_t fresh_bytes; /* The output appended since the last conn_flush_all(). */
    struct thread_budget budget;
    struct flows flows;
    struct timer flow_timer;
    /* The messages from tick.to_core that go to the core at the end of this iteration. */
    struct mail_list admitted;
    void **context; /* The protocol's thread context for each listener. */

    struct net_counts counts; /* The counters of this thread. */
    struct {
        _Atomic uint64_t values[sizeof(struct net_counts) / sizeof(uint64_t)];
    } published; /* A copy of counts from the last iteration. Any thread may read it. */
};

/* Initializes a worker and its event base without starting the thread. Returns
 * ST_NOMEM, or ST_IO if no descriptor is available. Call worker_fini() even after a
 * failure. */
enum status worker_init(struct worker *w, struct net_shared *shared, unsigned index) MUST_USE;
/* Frees the worker's resources and undelivered messages. All connections must be
 * closed. */
void worker_fini(struct worker *w);

/* Returns the monotonic time in ms, which is constant during an iteration. The first call of an
 * iteration also updates the inputs of w->flows. */
uint64_t worker_now_ms(struct worker *w);
/* Queues an RPC message for the core until the end of the iteration. Takes ownership of
 * rpc. */
void worker_send(struct worker *w, struct rpc_msg *rpc);
/* Posts a control message to w and wakes it. Any thread. */
void worker_post(struct worker *w, struct worker_control control);
void worker_wake(struct worker *w); /* Wakes the event loop of w. Any thread. */

/* Copies the worker's counters to w->published for other threads. */
void worker_publish_counts(struct worker *w);

/* Discards an accepted connection that has not been served: closes its socket, removes
 * it from admission control and frees it. */
void arrival_free(struct arrival *a);

/* Returns the id for a new connection. The ids wrap around within the thread's range, and skip
 * those of open connections. */
uint64_t worker_next_conn_id(struct worker *w);

#endif
