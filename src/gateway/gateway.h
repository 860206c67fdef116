/* Forwards the requests of this node's clients to the current leader, and keeps the
 * clients connected across leader changes.
 *
 * Every voter serves every protocol. Its gateway numbers the requests and sends them in
 * order to the leader side (leader.h). The leader's own clients take the same path
 * without a peer link. The gateway retains each request until it has a reply, and
 * tracks the output that each client has received.
 *
 *   network threads ──► gateway ══ channel ══► leader side ──► broker ──► log
 *                   ◄──         ◄═════════════             ◄──             │
 *                          ▲                                               │
 *                          └──── logged replies, applied on every node ◄───┘
 *
 * When the leader fails, the sockets stay open and requests wait. Once the node has
 * applied the next leader's EPOCH, a request that is not in the log can no longer be
 * committed. The gateway then returns the replies that it finds in the log
 * (broker/core/reply_log.h), reattaches its clients to the new leader (rpc/reattach.h), and
 * retries the other requests in order.
 *
 * Invariants:
 *
 *   W1 A request gets at most one reply, and a client's replies keep their order.
 *   W2 A request whose records are in the log is never retried. It gets the reply of the
 *      leader that handled it.
 *   W3 The gateway accepts nothing from a leader epoch after it has followed a later EPOCH.
 *   W4 A client is closed if these rules cannot be kept for it. All clients are closed if the
 *      node has had no leader for LIMIT_FAILOVER_WAIT_MS, or has been missing a change to
 *      queues or access keys for longer than that.
 *   W5 A request is not retried after several leaders have failed while they had it. Its client
 *      is closed instead (retry_limit.c).
 *   W6 Until gateway_current_until_ms(), the node has every change to queues and access keys that a
 *      client has seen confirmed (decision "leases for denials"). The leader answers heartbeats with
 *      leases, and holds back the confirmation of a change until each node has applied the change or
 *      has no lease left.
 *   W7 A client that can resume its producer or session elsewhere is closed as soon as the node has
 *      had no leader for longer than an election takes, because the other nodes may have one.
 *   W8 A standby accepts no clients, and has no channel and no lease, so the leader never waits for
 *      it. A node that loses its vote keeps its channel until its clients have left.
 *
 * The network threads limit the memory of pending requests, and stop reading when their
 * budget is used up. The gateway counts the pending requests of closed connections
 * against LIMIT_ORPHANED_BYTES. The module does no I/O. Core thread only. */
#ifndef HF_GATEWAY_GATEWAY_H
#define HF_GATEWAY_GATEWAY_H

#include "gateway/frame.h"
#include "queue/state.h"
#include "rpc/rpc.h"

struct gateway;

struct gateway_options {
    /* The gateway id, which is unique per process. When the leader stores replies in
     * the Raft log, it marks them with this id so that the gateway can find its own. */
    uint64_t id;
    uint64_t node;
    uint64_t election_ms;
    struct gateway_sender sender;
};

/* Creates a gateway. Borrows `state`, and registers a callback in it to receive the
 * replies that applied log entries carry for this gateway. */
struct gateway *gateway_new(const struct gateway_options *options, struct state *state);

/* Frees the gateway and its pending requests. g may be NULL. */
void gateway_free(struct gateway *g);
/* Replaces the borrowed state after a snapshot was installed. The node has skipped the
 * log entries that the snapshot covers, so the gateway also records that it may have
 * missed replies that were stored in them. */
void gateway_set_state(struct gateway *g, struct state *state);

/* Returns the id from the gateway's options. */
uint64_t gateway_id(const struct gateway *g);

/* The leadership as this node's Raft log reports it. */
struct gateway_view {
    uint64_t leader; /* 0 if no leader is known. */
    bool is_leading; /* True if this node's own broker is leading. */
    bool is_fenced;  /* True if it leads, but may have been replaced. */
    bool is_leaving; /* True if it leads, but may have told a successor to start an election. */
    bool is_standby; /* True if this node has no vote. */
};

/* Processes the received replies, switches to a new leader if this node has applied its
 * EPOCH record, and closes the clients that cannot be served. Call it at the start of
 * each iteration and when this node starts leading. */
void gateway_tick(struct gateway *g, struct gateway_view view, uint64_t now_ms);
/* Forwards a request or signal from a network thread, and takes ownership of it. */
void gateway_handle(struct gateway *g, struct rpc_msg *rpc);
/* Records network traffic of a queue's clients, to be sent to the leader on another
 * node for its usage statistics. The byte counts are dropped if the gateway has no
 * channel to such a leader. */
void gateway_add_usage(struct gateway *g, uint64_t queue, uint64_t sent, uint64_t received);
/* Sends frames to the leader and appends the output for the network threads to out.
 * Call it at the end of each iteration. */
void gateway_flush(struct gateway *g, uint64_t now_ms, struct mail_list *out);

/* Returns the monotonic time at which the gateway next has work, or UINT64_MAX. */
uint64_t gateway_deadline(const struct gateway *g);

/* Processes a WELCOME, DOWN or GONE frame. frame is borrowed. Returns ST_INVALID if it
 * is inconsistent with the channel. */
enum status gateway_receive(struct gateway *g,
                            uint64_t peer,
                            const struct gateway_header *header,
                            struct blob *frame,
                            uint64_t now_ms) MUST_USE;

/* Reports that the link to a peer has come up. If that peer is the leader, the gateway
 * sends it a frame at the next flush, so that lost frames are detected quickly. */
void gateway_peer_up(struct gateway *g, uint64_t peer);
/* Returns the body of a message in a pending request, or an empty slice if there is
 * none (gateway/body_ref.h). `number` is the request's sequence number, and `part` is
 * the message's index within the request. The body is borrowed. */
struct slice gateway_body(struct gateway *g, uint64_t conn, uint32_t number, uint16_t part);

/* --- For the leader side on the same node --- */

/* Returns the next message for the broker, which the caller owns, or NULL. If
 * is_reattaches_only is true, stops after the messages that reattach clients. */
struct rpc_msg *gateway_next(struct gateway *g, bool is_reattaches_only);

/* Returns true if gateway_next() would return a message. */
bool gateway_has_next(const struct gateway *g, bool is_reattaches_only);
/* Passes the broker's output to a client of this node, and takes ownership of it. */
void gateway_deliver(struct gateway *g, struct rpc_msg *rpc);
/* Extracts and saves the replies for this gateway from a committed log entry that this
 * node proposed as the leader. A follower's gateway gets such replies when the entry is
 * applied, but the leader does not apply its own entries again. */
void gateway_read_entry(struct gateway *g, uint64_t index, struct slice entry);
/* Saves the deliveries that were committed but not sent before this node lost leadership, and
 * takes ownership of the list. A presettled delivery has already removed its message from the
 * state, so it holds the only copy that can be sent after the failover. */
void gateway_save_unsent(struct gateway *g, struct mail *deliveries);
/* Records that the gateway has received all replies and deliveries for the log entries
 * up to `index`. Discards the copies of those replies that it had saved from the log
 * for a failover. */
void gateway_set_delivered_index(struct gateway *g, uint64_t index);

/* --- Inspection --- */

/* The gateway's status and counters, as gateway_status() returns them. */
struct gateway_status {
    /* True if the node may accept new clients: a leader responds, and the node's queues
     * and access keys are current. */
    bool accepts_clients;
    /* True if this node is a follower and no leader has echoed one of its recent
     * heartbeats. */
    bool is_pending;
    uint64_t clients; /* Clients that are logged in or have a pending API request. */
    /* The number of requests, including API requests, that have no reply yet. */
    uint64_t pending_requests;
    uint64_t reattached_total; /* Clients reattached to a new leader. */
    uint64_t recovered_total;  /* Replies recovered from the log. */
    uint64_t retried_total;    /* Requests retried on a new leader. */
    /* The number of clients that the gateway closed because it had no usable leader, or
     * could not determine the outcome of their requests or retry them (invariants W4, W5 and W7
     * at the top of this file). */
    uint64_t closed_total;
};

/* Returns true if the gateway serves no clients. That is the case until it first
 * reaches a leader, and after it has closed all clients under invariant W4 at the top
 * of this file. */
bool gateway_is_unavailable(const struct gateway *g);
/* Returns the monotonic time until which this node may deny a client on the basis of its own queues
 * and access keys (invariant W6 at the top of this file). It never decreases, and may have passed. */
uint64_t gateway_current_until_ms(const struct gateway *g);
/* Returns the remote leader's gateway_leader_target_us(). Unless that is 0, adds an allowance for
 * the distance to the leader. */
uint64_t gateway_target_us(const struct gateway *g);
/* Returns the current status, which the gateway owns. */
const struct gateway_status *gateway_status(const struct gateway *g);

#endif
