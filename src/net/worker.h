/* Worker: what one network thread has. The loop that runs it is thread.c; connections
 * and the rest work on it. Only what is marked is touched by other threads. */
#ifndef HF_NET_WORKER_H
#define HF_NET_WORKER_H

#include "base/list.h"
#include "base/map.h"
#include "net/admission.h"
#include "net/budget.h"
#include "net/control.h"
#include "net/net.h"
#include "net/preauth.h"
#include "net/queue_cache.h"
#include "net/socket.h"
#include "net/timers.h"
#include "net/tls.h"

#include <pthread.h>

#define WORKER_BUFFER_BYTES (64u << 10)
#define WORKER_SHIFT        36 /* a connection's number: its thread from there on */

/* What all threads of a net share: constant after net_open(), or safe by itself. */
struct acceptor;
struct net_shared {
    struct net_listener
        *listeners; /* but options and addresses, which are net_open()'s */
    size_t listener_count;
    struct mailbox *core_box;
    void (*wakeup_cb)(void *ctx);
    void *wakeup_ctx;
    struct tls tls;
    struct queue_cache queue_cache;
    struct admission admission;
    struct preauth preauth;
    uint64_t pending_output_max; /* of each thread's clients */
    uint64_t pending_request_max;
    _Atomic bool has_memory_pressure;
    struct worker *workers;
    unsigned worker_count;
};

/* An accepted connection on its way: to its thread, or waiting for a leader. */
struct arrival {
    struct worker_control control;
    struct list_node in_waiting;
    struct timer timer;
    struct worker *worker;
    unsigned listener;
    struct admission_entry *admission;
    uint64_t accepted_ms;
    int fd;
};

struct worker {
    struct net_shared *shared;
    unsigned index;
    pthread_t thread;
    struct event_base *base;

    /* Other threads put and ring. */
    int wakeup; /* eventfd */
    struct mailbox rpcs;
    struct mailbox controls;

    struct event wakeup_event;
    struct timers timers;
    struct stream_tick tick; /* now_ms is 0: not yet asked */

    struct map by_number; /* connections, by number */
    struct list conns;    /* all of them that are not dead */
    struct list waiting;  /* arrivals that wait for a leader */
    struct list ready;    /* connections to be run again at the end of this turn */
    struct list dirty;    /* connections with new output */
    struct list drained;  /* connections whose backlog can go on */
    struct list dead;     /* connections to be freed at the end of this turn */
    struct mail_list *hand_out; /* acceptor only: arrivals for each thread */
    uint64_t next_conn;
    struct acceptor *acceptor; /* or NULL: not this thread */
    unsigned handshakes;       /* steps in this turn */
    bool is_serving;           /* see net_set_serving() */
    bool is_stopping;
    bool is_draining;
    uint64_t drain_end_ms;
    uint64_t drain_ms;
    uint64_t drain_count; /* connections when it began */
    struct timer drain_timer;

    uint8_t *buffer;      /* WORKER_BUFFER_BYTES: what was just read */
    struct bytes spare;   /* an output buffer that nobody uses */
    uint64_t fresh_bytes; /* output since it was last flushed */
    struct thread_budget budget;
    void **context; /* of the protocol of each door */

    struct net_counts counts; /* of this thread */
    struct {
        _Atomic uint64_t values[sizeof(struct net_counts) / sizeof(uint64_t)];
    } published; /* the same, as of the last turn: any thread reads */
};

/* Without locks: for one thread alone. NULL: no memory or descriptor. */
struct event_base *worker_new_event_base(void);
/* ST_NOMEM, ST_IO (no descriptor). Also makes the event base; no thread is started. */
enum status
worker_init(struct worker *w, struct net_shared *shared, unsigned index) MUST_USE;
/* Frees what is left, mail too. Connections are gone already. */
void worker_fini(struct worker *w);

/* Monotonic ms, the same all through a turn. */
uint64_t worker_now_ms(struct worker *w);
/* To the core at the end of this turn; takes it. */
void worker_send(struct worker *w, struct rpc_msg *rpc);
/* Any thread: gives a control to w (takes it), and wakes it. */
void worker_post(struct worker *w, struct worker_control *control);
void worker_wake(struct worker *w); /* any thread */
void worker_publish_counts(struct worker *w);

/* Ends an arrival: closes its socket, leaves the admission. NULL is fine. */
void arrival_free(struct arrival *a);

#endif
