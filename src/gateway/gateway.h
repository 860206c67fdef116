/* Gateway: a node's clients, whoever leads.
 *
 * Every node runs every door. What its clients ask goes through its gateway to the leader's hub
 * (leader.h), numbered and in order; the leader's own clients take the same way without the link.
 * The gateway keeps each request until it is answered, and follows what each client is told.
 *
 *   network threads ──► gateway ══ channel ══► hub ──► broker ──► log, with receipts
 *                   ◄──         ◄═════════════     ◄──              │
 *                          ▲                                        │
 *                          └──────── applied on every node ◄────────┘
 *
 * When the leader is lost, the sockets stay open and requests wait. Then the node applies the
 * next leader's EPOCH: what is not in the log by then never will be. The gateway gives the
 * answers of which it finds receipts there (broker/reply_log.h), attaches its clients to the new
 * leader (rpc/reattach.h), and asks all else again, in order.
 *
 * Invariants:
 *  W1 A request is answered once at most, and a client's answers keep their order.
 *  W2 One whose records are in the log is never asked again, and its answer is the one that
 *     its leader made.
 *  W3 Nothing of a reign is taken once the gateway has followed a later EPOCH.
 *  W4 A client that cannot be served so is closed, as it is when the node has had no leader
 *     for LIMIT_FAILOVER_WAIT_MS, or has lacked a change of queues or keys for longer.
 *
 * What waits here is what the network threads count as unanswered: they stop reading at their
 * budget. What ended connections have left is counted here: LIMIT_ORPHANED_BYTES. Pure; core
 * thread only. */
#ifndef HF_GATEWAY_GATEWAY_H
#define HF_GATEWAY_GATEWAY_H

#include "gateway/frame.h"
#include "queue/state.h"
#include "rpc/rpc.h"

struct gateway;

struct gateway_options {
    uint64_t id; /* another one for each process: its receipts are marked with it */
    uint64_t node;
    uint64_t election_ms;
    struct gateway_sender sender;
};

/* state is borrowed, and shows the gateway its receipts from now on. */
struct gateway *gateway_new(const struct gateway_options *options, struct state *state);
void gateway_free(struct gateway *g); /* NULL is fine */
/* A snapshot has replaced the state: the receipts in the entries before it were never seen. */
void gateway_set_state(struct gateway *g, struct state *state);
uint64_t gateway_id(const struct gateway *g);

/* What the log says of leaders. */
struct gateway_view {
    uint64_t leader; /* 0: none is known */
    bool is_leading; /* the hub is this node's own */
};

/* At the begin of each turn, and when this node begins to lead: takes what has come, follows
 * a new EPOCH, and closes what it cannot serve. */
void gateway_tick(struct gateway *g, struct gateway_view view, uint64_t now_ms);
/* A parcel of a network thread; takes it. */
void gateway_handle(struct gateway *g, struct rpc_msg *rpc);
/* For the leader's usage rows, when that is another node. */
void
gateway_add_usage(struct gateway *g, uint32_t queue, uint64_t sent, uint64_t received);
/* At the end of each turn: frames to the hub, and parcels for the network threads. */
void gateway_flush(struct gateway *g, uint64_t now_ms, struct mail_list *out);
uint64_t gateway_deadline(const struct gateway *g);

/* A WELCOME, DOWN or GONE. frame is borrowed. ST_INVALID. */
enum status gateway_receive(struct gateway *g,
                            uint64_t peer,
                            const struct gateway_header *header,
                            struct blob *frame,
                            uint64_t now_ms) MUST_USE;
void gateway_peer_up(struct gateway *g, uint64_t peer);
/* The body of a publish that is not answered, or empty (gateway/body_ref.h). */
struct slice
gateway_body(struct gateway *g, uint64_t conn, uint32_t number, uint8_t part);

/* --- For the hub of the same node --- */

/* The next parcel for the broker, or NULL. */
struct rpc_msg *gateway_next(struct gateway *g, bool is_reattaches_only);
bool gateway_has_next(const struct gateway *g, bool is_reattaches_only);
/* What the broker has for a client of this node; takes it. */
void gateway_deliver(struct gateway *g, struct rpc_msg *rpc);
/* A committed entry of this node's own, which it does not apply a second time. */
void gateway_read_entry(struct gateway *g, uint64_t index, struct slice entry);
/* The reign ends, and this committed delivery was not given; takes it. If it took its message,
 * the state has not had that since it was decided, and its receipt is worth nothing without. */
void gateway_save_unsent(struct gateway *g, struct delivery *d);
/* All is given that rests on entries up to index. */
void gateway_set_delivered_index(struct gateway *g, uint64_t index);

/* --- To look at --- */

struct gateway_status {
    bool accepts_clients; /* a leader answers, and the node knows its queues and keys */
    bool is_pending;      /* no leader has echoed a recent heartbeat of this follower */
    uint64_t clients;     /* logged in, or with a call under way */
    uint64_t pending_requests; /* requests and calls */
    uint64_t reattached_total; /* clients that went on under another leader */
    uint64_t recovered_total;  /* answers that were taken from the log */
    uint64_t retried_total;    /* requests that were asked again */
    uint64_t closed_total;     /* clients, by W4 */
};
const struct gateway_status *gateway_status(const struct gateway *g);

#endif
