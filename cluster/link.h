/* Runs one connection to or from another node, from connect or accept until it closes.
 *
 *            dial                    accept
 *              │                        │
 *              v                        │
 *         CONNECTING ──(a probe ends)   │
 *              │                        │
 *              v                        v
 *         HANDSHAKE ◄───────────────────┘     mutual TLS
 *              │
 *              v
 *            HELLO      the dialling side sends its hello first
 *              │
 *              v
 *            OPEN       dialled: sends frames; accepted: receives frames
 *
 *   any state ──► ENDING ──► CLOSED           the loop calls closed_cb
 *   any state ──► CLOSED                      the owner calls link_close(), no closed_cb
 *
 * The owner handles membership, reconnecting and the replacement of links. Callbacks
 * run only from the event loop and never inside link_send() or link_flush(). Any
 * callback may call link_close(). The link is freed when its libuv handles have closed.
 * Core thread only. */
#ifndef HF_CLUSTER_LINK_H
#define HF_CLUSTER_LINK_H

#include "base/link_fault.h"
#include "cluster/frame.h"
#include "cluster/pulse.h"
#include "cluster/refcount.h"
#include "cluster/tls.h"
#include "raft/rlog.h"

#include <uv.h>

/* The timeout from connect or accept until both hellos are exchanged. */
#define LINK_SETUP_MS 5000

struct peer_link;

struct link_end {
    /* Why the link ended. ST_OK occurs only for a probe, a link that just tests the
     * peer's port, and means that the port accepted the connection. */
    enum status status;
    bool was_refused; /* True if connect failed with ECONNREFUSED. */
    bool was_reset;   /* True if the other side closed or reset the connection. */
    /* The refusal that the peer sent instead of its hello. */
    enum frame_refusal refusal;
    enum link_fault_kind fault; /* LINK_FAULT_NONE for an error of the socket or a timeout. */
    char text[TLS_REASON_MAX];  /* A description for the log. */
};

struct link_callbacks {
    /* Receives the peer's hello, after the peer's certificate was verified against the
     * node id in that hello. Returns FRAME_REFUSE_NONE to accept the peer. Any other
     * result closes the link. If the peer dialled this node, the link first sends it
     * that result as the reason. */
    enum frame_refusal (*hello_cb)(void *ctx, const struct frame_hello *hello);
    void (*open_cb)(void *ctx);
    /* Receives a frame on an accepted link. body is borrowed. Any result other than
     * ST_OK closes the link. */
    enum status (*frame_cb)(void *ctx, uint8_t kind, struct blob *body);
    /* Reports that an open, accepted link has received data. is_partial is true if the data
     * ends within the body of a frame. */
    void (*data_cb)(void *ctx, bool is_partial);
    /* Reports that the link ended without a call to link_close(). This is the last
     * callback, and the link pointer is invalid afterwards. */
    void (*closed_cb)(void *ctx, const struct link_end *end);
};

struct link_options {
    uv_loop_t *loop;
    const struct cluster_tls *tls; /* Used only to create the TLS session. */
    struct refcount *refcount;
    struct pulse *pulse; /* Set only for a dialled link. */
    /* The body of this node's hello, borrowed for the lifetime of the link. */
    struct slice hello;
    /* The expected node id of a dialled link, or 0 for an accepted link. */
    uint64_t peer;
    /* True if the link only tests whether the port accepts connections. */
    bool is_probe;
    const struct link_callbacks *callbacks;
    void *ctx;
};

/* Starts to connect to addr. On failure, it returns ST_CLOSED or ST_NOMEM with the
 * cause in ret_end, and no callback follows. */
enum status link_dial(const struct link_options *options,
                      const struct sockaddr_storage *addr,
                      struct link_end *ret_end,
                      struct peer_link **ret_link) MUST_USE;
/* Creates a link for an accepted socket. Takes ownership of fd, also when it fails with
 * ST_NOMEM. */
enum status
link_accept(const struct link_options *options, int fd, struct peer_link **ret_link) MUST_USE;

/* Closes the link and discards its queued frames. closed_cb is not called. l may be
 * NULL. */
void link_close(struct peer_link *l);

/* Queues a frame on a dialled link for link_flush() to send. Drops the entire frame and
 * returns ST_AGAIN if the queue is full, or ST_CLOSED if the link is not open. */
enum status link_send(struct peer_link *l, const struct rlog_frame *frame) MUST_USE;

/* Writes as much queued data as possible without blocking. */
void link_flush(struct peer_link *l);
/* Returns the loop time at which an open, accepted link last received data. */
uint64_t link_heard_ms(const struct peer_link *l);
/* Returns the number of bytes in the send queue. */
size_t link_backlog(const struct peer_link *l);

#endif
