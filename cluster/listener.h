/* Accepts connections on the cluster port, with a rate limit.
 *
 * A TLS handshake takes about a millisecond on the core thread, so a flood of
 * connections could stall the node. The listener therefore accepts LISTENER_RATE
 * connections per second and leaves the rest in the kernel's backlog. If descriptors or
 * memory are exhausted, it pauses instead of spinning. Core thread only. */
#ifndef HF_CLUSTER_LISTENER_H
#define HF_CLUSTER_LISTENER_H

#include "base/status.h"
#include "cluster/refcount.h"

#include <sys/socket.h>
#include <uv.h>

/* Accepted connections per second, and also the burst size. */
#define LISTENER_RATE     100
#define LISTENER_PAUSE_MS 100

struct listener;

struct listener_options {
    uv_loop_t *loop;
    struct refcount *refcount;
    /* The address as host:port. The host "" or "*" means all interfaces. */
    const char *address;
    /* Receives an accepted socket and takes ownership of fd. */
    void (*accept_cb)(void *ctx, int fd, const struct sockaddr_storage *from);
    void *ctx;
};

/* Listens on the addresses that the host name resolves to. Resolving blocks, so call
 * this function only at startup.
 *
 * Returns ST_INVALID for a malformed address, ST_NOTFOUND for an unknown name,
 * ST_EXISTS if the address is in use, and ST_IO for other errors. A failure to bind is
 * logged. Nothing remains open after a failure. */
enum status listener_open(const struct listener_options *options,
                          struct listener **ret_listener) MUST_USE;

/* Closes the sockets and frees the listener when its libuv handles have closed. l may
 * be NULL. */
void listener_close(struct listener *l);

#endif
