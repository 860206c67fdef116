/* Manages the connections that other nodes have dialled to this node.
 *
 * A connection is pending until its certificate and hello have been verified. At the
 * limit of INBOUND_PENDING_MAX, the oldest pending connection is closed. Each peer has
 * at most one verified connection. A new connection replaces the old one, because the
 * peer has abandoned it. */
#ifndef HF_CLUSTER_INBOUND_H
#define HF_CLUSTER_INBOUND_H

#include "base/container/list.h"
#include "cluster/link.h"

#define INBOUND_PENDING_MAX 32

struct inbound_callbacks {
    /* `from` is the sender's IP address. */
    enum frame_refusal (*hello_cb)(void *ctx, const struct frame_hello *hello, const char *from);
    void (*open_cb)(void *ctx, uint64_t peer);
    enum status (*frame_cb)(void *ctx, uint64_t peer, uint8_t kind, struct blob *body);
    /* Reports that a peer's connection has ended. It is not called if this node
     * replaced or dropped the connection. heard_ms is the loop time of its last data. */
    void (*ended_cb)(void *ctx, uint64_t peer, uint64_t heard_ms);
    /* As in struct cluster_callbacks. */
    void (*data_cb)(void *ctx, uint64_t peer, bool is_partial);
};

struct inbound_options {
    uv_loop_t *loop;
    const struct cluster_tls *tls;
    struct refcount *refcount;
    struct slice hello;
    const struct inbound_callbacks *callbacks;
    void *ctx;
};

struct inbound {
    struct inbound_options o;
    struct list links; /* The list of struct inbound_link, oldest first. */
    uint32_t pending;
};

/* Initializes an empty set of connections and copies options. */
void inbound_init(struct inbound *in, const struct inbound_options *options);
/* Starts the handshake on an accepted socket. Takes ownership of fd, and closes it if
 * memory is exhausted. */
void inbound_add(struct inbound *in, int fd, const struct sockaddr_storage *from);

/* Returns the loop time at which data last arrived from a peer, or 0 if it has no connection. */
uint64_t inbound_heard_ms(const struct inbound *in, uint64_t peer);

/* Closes the connection from a peer without calling ended_cb. */
void inbound_drop(struct inbound *in, uint64_t peer);

/* Closes all connections, including pending connections, without calling ended_cb. */
void inbound_drop_all(struct inbound *in);

#endif
