/* Carries the frames between two nodes through a third member while their direct link is silent.
 *
 * A healthy cluster exchanges no frames of this module. While a peer is overdue, a node sends an
 * ALERT to all peers in every tick. They send a PROBE to all of theirs, which send an ANSWER. Every
 * working link then carries data.
 *
 * If a receiver has still heard nothing from a sender, for at least RELAY_SILENT_MS, it picks a
 * member that it hears, called the relay, and opens a relayed link. Like a direct link, a relayed
 * link has one direction.
 *
 *   sender              relay              receiver
 *      ◄───────────── INVITE ─────────────   a new link id and the receiver's hello
 *      ────────────── ACCEPT ────────────►   the sender's hello
 *      ────────────── DATA ──────────────►   one frame, or nothing as a keepalive
 *      ◄───────────── CONFIRM ────────────   in every tick
 *
 * The relay keeps no state. It passes an INVITE on only if it hears the sender, so a node that is
 * silent for everybody gets none. The sender keeps dialling, and a new direct link replaces the
 * relayed link.
 *
 * To the application, a relayed link is another connection, because the Raft rules rely on these
 * properties of connections:
 *
 *   L1 A change of the link is reported to the sender with down_cb and up_cb.
 *   L2 The receiver accepts no frame of an earlier link after a later link has opened.
 *   L3 A link id is offered once, so a link never outlives the process at either end.
 *   L4 Both ends check each other's hello before the first frame.
 *
 * The body of a FRAME_RELAY is one byte (5 ALERT, 6 PROBE, 7 ANSWER), or has this format:
 *
 *   offset size
 *   0      1    type: 1 INVITE, 2 ACCEPT, 3 DATA, 4 CONFIRM
 *   1      1    for DATA, the kind of the enclosed frame, or 0 if there is none
 *   2      8    id of the node that created this frame
 *   10     8    id of the destination node
 *   18     8    link id
 *   26     ...  a hello, or the body of the enclosed frame
 *
 * The module does no I/O. Core thread only. */
#ifndef HF_CLUSTER_RELAY_H
#define HF_CLUSTER_RELAY_H

#include "base/limits.h"
#include "raft/rlog.h"

#define RELAY_TICK_MS       250 /* The interval at which relay_tick() must be called. */
#define RELAY_SILENT_MS     1000
/* The sender closes a relayed link after this many ticks without a CONFIRM. */
#define RELAY_TIMEOUT_TICKS 12

struct relay_callbacks {
    /* Sends a frame on the direct link to the peer, or drops it. */
    void (*send_cb)(void *ctx, uint64_t peer, const struct rlog_frame *frame);
    /* Returns when the direct link from the peer last received data, or 0 if there is no link. */
    uint64_t (*heard_cb)(void *ctx, uint64_t peer);
    /* Closes the direct link to the peer if is_outbound is set, and otherwise the one from it. */
    void (*close_cb)(void *ctx, uint64_t peer, bool is_outbound);
    /* Returns true if the encoded hello is the peer's and is accepted. This callback and the
     * following ones may add and remove peers. */
    bool (*hello_cb)(void *ctx, uint64_t peer, struct slice hello);
    /* These three are as in struct cluster_callbacks. */
    enum status (*frame_cb)(void *ctx, uint64_t peer, uint8_t kind, struct blob *body);
    void (*up_cb)(void *ctx, uint64_t peer);
    void (*down_cb)(void *ctx, uint64_t peer, bool was_refused);
};

struct relayed_link {
    uint64_t via; /* The relay's node id, or 0 if there is no relayed link. */
    uint64_t id;
};

struct relay_peer {
    uint64_t id; /* 0 if this slot is free. */
    struct relayed_link out;
    struct relayed_link in;
    uint64_t invite_ms; /* When the next INVITE is due, or 0 if the next tick sets that. */
    uint32_t next_via;  /* Where the search for a relay continues. */
    uint32_t unconfirmed_ticks;
    bool is_standby;
    bool is_accepted; /* True if the ACCEPT of the link `in` has arrived. */
    bool is_busy;    /* True if the direct link from the peer carries Raft heartbeats or replies. */
    bool is_overdue; /* True if that link had been silent for too long at the last tick. */
    bool is_up;      /* True between up_cb and down_cb. */
    bool has_sent;   /* True if the application has sent a frame since the last tick. */
};

/* The owner sets the first five fields and zeroes the others. */
struct relay {
    uint64_t node;
    uint64_t last_link_id; /* Must start at a random value (L3). */
    struct slice hello;    /* This node's encoded hello, which is borrowed. */
    const struct relay_callbacks *callbacks;
    void *ctx;
    uint64_t ticked_ms;
    uint64_t alert_ticks; /* The number of consecutive ticks that have sent an ALERT. */
    uint64_t resumed_ms;  /* The time of the last tick that ran late. */
    struct relay_peer peers[LIMIT_PEERS];
};

/* Adds one of at most LIMIT_PEERS peers. */
void relay_add_peer(struct relay *r, uint64_t peer);
/* Sets whether a peer is a standby, which is the last choice for a relay. */
void relay_set_standby(struct relay *r, uint64_t peer, bool is_standby);
/* Removes a peer that was added. No callback follows for it. Returns true if the peer was last
 * reported as up. */
bool relay_remove_peer(struct relay *r, uint64_t peer);

/* Reports that the direct link to the peer has opened. */
void relay_direct_up(struct relay *r, uint64_t peer);
/* Reports that the direct link to the peer was lost. */
void relay_direct_down(struct relay *r, uint64_t peer, bool was_refused);
/* Reports that a direct link from the peer has opened. */
void relay_direct_accepted(struct relay *r, uint64_t peer);
/* Reports that a frame for the application has arrived on the direct link from the peer. */
void relay_direct_received(struct relay *r, uint64_t peer, uint8_t kind);

/* Stops the frames on the relayed links to and from the peer. down_cb follows in the next tick. */
void relay_close(struct relay *r, uint64_t peer);

/* Sends a frame on the current link to the peer, or drops it. */
void relay_send(struct relay *r, uint64_t peer, const struct rlog_frame *frame);
/* Handles the body of a FRAME_RELAY from a direct link. Returns ST_INVALID if it is malformed. */
enum status
relay_receive(struct relay *r, uint64_t peer, struct slice body, uint64_t now_ms) MUST_USE;
/* Sends alerts, invites silent peers and closes unconfirmed links. */
void relay_tick(struct relay *r, uint64_t now_ms);
/* Returns true if a thread that is awake anyway should run the next tick now, to save a wakeup. */
bool relay_may_tick_early(const struct relay *r, uint64_t now_ms);

/* Returns true if the link to or from the peer is relayed. */
bool relay_is_used(const struct relay *r, uint64_t peer);

#endif
