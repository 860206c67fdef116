/* Maintains the outbound link to one other member: it resolves the address, dials,
 * redials and sends.
 *
 *                    retry timer, hello from the peer, loss of the inbound link
 *           WAITING ─────────────────────────────────────────► RESOLVING (names only)
 *              ▲                                                  │
 *              │   all addresses failed                           v
 *              ├──────────────────────────────────────────── DIALLING
 *              │                                                  │ hellos exchanged
 *              │   the link ended                                 v
 *              └──────(redials immediately)◄────────────────────  UP
 *
 * When a peer's process dies, its kernel closes the sockets. For a fast failover, this
 * module redials the same address as soon as a link ends. If the dial is refused, the
 * process is gone, and down_cb reports was_refused within about a millisecond. If the
 * dial succeeds or has no result within PEER_VERDICT_MS, down_cb is called without
 * was_refused. Each loss is reported exactly once, before the next up_cb. If only the
 * inbound link ends, a probe (a connect followed by a close) makes the same test.
 *
 * At most PEER_IMMEDIATE_DIALS dials per second are immediate. Other dials wait for a
 * backoff that doubles from 50 ms to 1 s, with 25 % jitter. Callbacks run only from the
 * event loop. Core thread only. */
#ifndef HF_CLUSTER_PEER_H
#define HF_CLUSTER_PEER_H

#include "cluster/cluster.h"
#include "cluster/link.h"

#define PEER_WAIT_MIN_MS     50
#define PEER_WAIT_MAX_MS     1000
#define PEER_VERDICT_MS      50
#define PEER_IMMEDIATE_DIALS 4

struct peer;

struct peer_callbacks {
    /* Receives the peer's hello as described in link.h. The node id has already been
     * checked. The callback passes an accepted hello to peer_apply_hello(). */
    enum frame_refusal (*hello_cb)(void *ctx, const struct frame_hello *hello);
    void (*up_cb)(void *ctx, uint64_t peer);
    void (*down_cb)(void *ctx, uint64_t peer, bool was_refused);
};

struct peer_options {
    uv_loop_t *loop;
    const struct cluster_tls *tls;
    struct refcount *refcount;
    struct pulse *pulse;
    struct slice hello;
    const struct peer_callbacks *callbacks;
    void *ctx;
};

/* Creates a peer that starts to dial in the next event loop iteration. The caller
 * releases it with peer_close(). */
struct peer *peer_new(const struct peer_options *options, const struct rlog_member *member)
    __attribute__((returns_nonnull));
/* Closes the peer's links and frees it when its libuv handles have closed. No callback
 * follows. */
void peer_close(struct peer *p);
/* Closes the link and dials the new address, if the address has changed. If the link
 * was up, down_cb follows from the event loop. */
void peer_set_address(struct peer *p, const char *address);
/* Closes the link and dials again, if the link is up. down_cb follows from the event loop. */
void peer_reconnect(struct peer *p, const char *cause);

/* Like peer_reconnect(), but also abandons a dial that may have sent an outdated hello, and skips
 * the backoff. */
void peer_greet_again(struct peer *p, const char *cause);

/* Returns the peer's current information, which is valid until the peer is closed. */
const struct cluster_peer_info *peer_info(const struct peer *p);

/* Returns the loop time at which the link to the peer last came up, or at which the last inbound
 * link that has ended carried data, whichever is later. */
uint64_t peer_alive_ms(const struct peer *p);
/* Updates the peer's information from a hello that arrived on an inbound or outbound
 * link. */
void peer_apply_hello(struct peer *p, const struct frame_hello *hello);
/* Reports that the peer has connected to this node, which shows that it is running. If
 * this node was waiting to dial the peer again, it dials immediately. */
void peer_heard(struct peer *p);
/* Reports that the inbound link from the peer has ended. Dials or probes to find out
 * whether its process is gone. heard_ms is the loop time of the link's last data. */
void peer_lost_inbound(struct peer *p, uint64_t heard_ms);

/* Queues a frame. Drops the entire frame if the link is down or its queue is full. */
void peer_send(struct peer *p, const struct rlog_frame *frame);

/* Writes as much queued data as possible without blocking. */
void peer_flush(struct peer *p);

#endif
