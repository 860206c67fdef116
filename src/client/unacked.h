/* Tracks a consumer's messages from their arrival until the queue confirms their
 * verdicts (acks and nacks). When a session is resumed after a reconnect, the server
 * resends its in-flight messages. This module distinguishes those duplicates from new
 * deliveries. It uses no clock, lock or socket.
 *
 *   WAITING ──► HANDLING ──► SETTLED ──sent──► SENT ──reply──► freed
 *      │                      ▲  ▲               │
 *      └── returned unseen ───┘  └─ connection lost */
#ifndef HF_CLIENT_UNACKED_H
#define HF_CLIENT_UNACKED_H

#include "base/bytes.h"
#include "base/container/list.h"
#include "base/container/tree.h"
#include "base/limits.h"
#include "client/holdfast.h"

struct client_delivery;

enum unacked_state {
    UNACKED_WAITING,
    UNACKED_HANDLING,
    UNACKED_SETTLED,
    UNACKED_SENT,
    UNACKED_STATES
};

/* The request that settles a message. */
enum unacked_verdict {
    VERDICT_ACK,
    VERDICT_RETRY,
    VERDICT_REJECT,
    VERDICT_REQUEUE, /* A shutdown has interrupted the handler. */
    VERDICT_UNSEEN,  /* No handler has started on the message. */
};

/* The optional fields of a nack. */
struct nack_details {
    char reason[LIMIT_REASON_BYTES + 1];
    bool has_delay;   /* If false, a retry uses the queue's backoff. */
    bool is_snooze;   /* If set, the retry has a delay and uses no attempt. */
    bool holds_queue; /* If set, the snooze also stops the queue's deliveries. */
    uint32_t delay_secs;
};

/* An "ack and publish" request, which atomically acknowledges messages and publishes
 * the outputs that their handler has attached. The library sends it instead of an ack
 * for each message. The messages of one request move together from the list
 * UNACKED_SETTLED to UNACKED_SENT, and are adjacent in both. */
struct atomic_ack {
    size_t references; /* The number of messages that point to this struct. */
    struct bytes request;
};

struct unacked {
    struct list_node in_state;
    /* The node in the tree of messages by id. It is not in that tree if the message has
     * no id, as in copy mode. */
    struct tree_node by_id;
    enum unacked_state state;
    char id[HOLDFAST_ID_SIZE];
    /* The entry of a delivery batch, or the JSON frame in copy mode. client_delivery_new()
     * takes ownership of it and empties this field. */
    struct bytes encoded;
    uint64_t deliveries;
    uint64_t arrived_ms;
    bool awaits_resend; /* True from a resume until the server has resent the message. */
    struct client_delivery *delivery; /* Set only in state HANDLING. */
    enum unacked_verdict verdict;
    struct nack_details details;
    bool is_holding; /* True if the verdict is a snooze that holds the queue. */
    /* In UNACKED_SENT: true if this message is the last one that its request settles.
     * One request can settle several messages. */
    bool ends_request;
    /* The request that acknowledges this message and publishes its outputs, or
     * NULL. */
    struct atomic_ack *atomic_ack;
    /* Another delivery of this message that arrived in state SENT, or NULL. */
    struct unacked *again;
};

struct unacked_set {
    struct list in[UNACKED_STATES]; /* One list per state, in order of entry. */
    size_t count[UNACKED_STATES];
    size_t holds; /* The number of messages with is_holding. */
    struct tree by_id;
};

/* Initializes an empty set. */
void unacked_set_init(struct unacked_set *h);

/* Frees all messages in the set. */
void unacked_set_fini(struct unacked_set *h);
/* Copies a delivered message into the set in the state UNACKED_WAITING, unless it
 * duplicates a known delivery. `id` is empty in copy mode (broadcast without
 * storage). */
void unacked_set_add(struct unacked_set *h,
                     const char *id,
                     uint64_t deliveries,
                     struct slice encoded,
                     uint64_t now_ms);
/* Queues the verdict VERDICT_UNSEEN for a message that is not in the set. */
void unacked_set_add_unseen(struct unacked_set *h, const char *id);
/* Returns the message with this id, or NULL. */
struct unacked *unacked_set_find(const struct unacked_set *h, const char *id);
/* Returns the newest message whose delivery state is `state`. There must be one. */
struct unacked *unacked_set_last(const struct unacked_set *h, enum unacked_state state);
/* Returns the oldest message whose delivery state is `state`, or NULL. */
struct unacked *unacked_set_first(const struct unacked_set *h, enum unacked_state state);

/* Moves a message to the end of the list for a state. */
void unacked_set_move(struct unacked_set *h, struct unacked *x, enum unacked_state state);

/* Discards a further delivery of x that has arrived in the state UNACKED_SENT. */
void unacked_forget_again(struct unacked *x);

/* Removes and frees a message. */
void unacked_set_forget(struct unacked_set *h, struct unacked *x);

/* Removes and frees all messages in a state. */
void unacked_set_forget_all(struct unacked_set *h, enum unacked_state state);
/* Handles the server's reply to the oldest verdict that was
 * sent. `code` is the reply's error code, or 0. A message in state SENT must exist. */
void unacked_set_handle_reply(struct unacked_set *h, int code);
/* Applies the server's reply to all messages of the atomic ack that includes x. x must
 * be the first message in its state's list. If `failure` is NULL, the request has
 * succeeded and the messages are freed. Otherwise they move to UNACKED_SETTLED, to be
 * sent as nacks that request a retry with the details in `failure`. */
void unacked_set_end_atomic_ack(struct unacked_set *h,
                                struct unacked *x,
                                const struct nack_details *failure);
/* Moves all SENT messages to the front of the SETTLED list after the connection was
 * lost. */
void unacked_set_requeue_sent(struct unacked_set *h);

#endif
