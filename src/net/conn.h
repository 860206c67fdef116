/* Connection: one client that this node serves, from its first byte to its last.
 *
 *   conn.c          life: start, events, deadlines, ending of all
 *   conn_handshake.c    first byte, TLS handshake
 *   conn_read.c     bytes from the socket; back-pressure
 *   conn_protocol.c    the calls to its protocol, and what the protocol may ask of us
 *   conn_write.c    bytes to the socket; what was sent; the end of stream
 *   conn_copy.c, conn_input_limit.c, conn_reserve.c, conn_preauth.c, conn_output_limit.c
 *                   each a part of how memory is kept small: see there
 *   conn_state.c    states, stopping and dropping: what all the others use
 *
 * What they call of each other is in conn_steps.h; the states and their meaning are in
 * conn_state.c. One thread: that of c->worker. */
#ifndef HF_NET_CONN_H
#define HF_NET_CONN_H

#include "net/worker.h"
#include "protocol/protocol.h"

enum conn_state {
    CONN_SNIFF,   /* waits for the first byte, which shows whether TLS follows */
    CONN_TLS,     /* handshake */
    CONN_PREAUTH, /* speaks its protocol, and has not logged in */
    CONN_OPEN,
    CONN_FLUSH,  /* the last bytes on their way; nothing is taken any more */
    CONN_LINGER, /* end of stream sent; reads and discards until the client's own */
    CONN_DEAD,   /* socket closed; freed at the end of the turn */
    CONN_STATE_COUNT
};

/* What a connection's timer went off for. */
enum conn_due {
    CONN_DUE_NOTHING,
    CONN_DUE_CLOSE,    /* FLUSH and LINGER are over */
    CONN_DUE_LOGIN,    /* no-reply-timeout-secs */
    CONN_DUE_MESSAGE,  /* message-timeout-secs */
    CONN_DUE_STUCK,    /* half full, and nothing was taken for LIMIT_STUCK_WRITE_MS */
    CONN_DUE_PROBE,    /* what came of conn_probe() */
    CONN_DUE_PROTOCOL, /* stream.due_ms */
};

struct conn {
    struct map_node in_map;
    struct list_node in_conns; /* of the worker: conns or dead */
    struct list_node in_ready;
    struct list_node in_dirty;
    struct list_node in_drained;
    struct list_node in_wait_list;
    struct list_node in_long;
    struct list_node in_copies;
    struct list_node in_reply_waiters;
    struct worker *worker;
    const struct net_listener *listener; /* where it came in */
    struct stream stream; /* what its protocol sees; stream.state is NULL until TLS is
                             done, and from FLUSH on */
    SSL *ssl;             /* NULL in SNIFF, and without TLS */
    struct tls_pace pace;
    struct timer timer;
    int fd;
    enum conn_state state : 8;
    bool wants_read : 1;  /* read_event is added */
    bool wants_write : 1; /* write_event is added */
    bool is_stalled : 1;  /* back-pressure: not read from */
    bool is_blocked : 1;  /* the socket took less than we had */
    bool is_broken : 1; /* it never will: what the client sent is taken until ends_ms */
    bool is_counted : 1; /* in closes_total */
    bool has_slot : 1;   /* counted in queue->connections */
    bool write_wants_read : 1;
    bool read_wants_write : 1;
    uint8_t source[LOGIN_SOURCE_BYTES]; /* who it is, from its first login on */
    uint64_t accepted_ms;
    uint64_t taken_ms;   /* the socket last took a byte, or there was nothing to take */
    uint64_t stalled_ms; /* since when it is */
    uint64_t login_ms;   /* the first login was whole; 0: it was not yet */
    uint64_t ends_ms;    /* FLUSH, LINGER, broken: deadline */
    uint64_t probed_ms;  /* since when a sign of life is awaited; 0 = none is */
    struct admission_entry *admission; /* NULL from OPEN on */
    struct cached_queue *queue;        /* the first that its protocol found, or NULL */
    struct list logins;

    struct bytes
        rest; /* SNIFF: the header that requests TLS; later: what was read, and not
                          yet taken by the protocol */
    size_t shared_bytes;   /* of stream.unanswered_bytes, as counted in the share */
    size_t preauth_bytes;  /* as counted by preauth_hold() */
    size_t reserved_bytes; /* for a long message that is not whole */
    size_t wanted_bytes;   /* in line: what there must be room for */

    size_t reserved_reply_bytes; /* in the output budget, for a reply on its way */
    struct backlog backlog;
    size_t grown_bytes;  /* of the last delivery, beyond what the broker has charged */
    size_t output_bytes; /* as counted in the worker's share */

    uint64_t socket_read; /* as counted so far, see conn_account() */
    uint64_t socket_written;

    struct event read_event;
    struct event write_event;
};

/* Serves an arrival; takes it. */
void conn_start(struct arrival *a);
/* Sets all deadlines again: a limit changed. */
void conn_set_all_deadlines(struct worker *w);
/* Ends all at once, without a word (and not a byte after). */
void conn_drop_all(struct worker *w, const char *cause);
void conn_free(struct conn *c); /* DEAD */

#endif
