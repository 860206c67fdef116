/* Defines the structures and functions that are private to src/gateway. */
#ifndef HF_GATEWAY_INTERNAL_H
#define HF_GATEWAY_INTERNAL_H

#include "base/recent_min.h"
#include "gateway/channel.h"
#include "gateway/gateway.h"
#include "rpc/reattach.h"

/* The phases of a gateway client, which only set_phase() in client.c changes:
 *
 *   API ──login──► LOGGING_IN ──accepted──► OPEN
 *    │                 │                     │
 *    └─────────────────┴─────────────────────┴──rejected login, closing reply or RPC_CLOSE──► ENDED */
enum gateway_client_phase {
    /* The client has no login, and sends only API requests (such as those of SQS) or
     * transactions. The gateway frees the client as soon as none of its requests is
     * pending. */
    GATEWAY_CLIENT_API,
    GATEWAY_CLIENT_LOGGING_IN,
    /* Logged in. Only such clients are restored on the new leader after a failover. */
    GATEWAY_CLIENT_OPEN,
    GATEWAY_CLIENT_ENDED,
};

/* A client of this node. After its connection closes, the struct remains until the
 * leader has confirmed the close by sending the client's RPC_CLOSED back. */
struct gateway_client {
    struct map_node in_map;
    struct list_node in_clients;
    uint64_t conn;
    struct list pending; /* Requests without a reply, oldest first. */
    enum gateway_client_phase phase;
    /* True if the network thread has reported that the client's connection ended. */
    bool is_closed;
    bool is_timed_out;       /* See signal.is_timed_out. */
    bool is_orderly;         /* See signal.is_orderly. */
    bool is_node_loss;       /* See signal.is_node_loss. */
    bool can_move;           /* It can continue on another node without a loss or a duplicate. */
    bool has_lost_queue;     /* A leader has given up this owner of a queue. */
    uint64_t orphaned_bytes; /* The memory of the requests pending at the close. */
    struct reattach_state reattach_state;
    /* For a consumer, its identity (rpc/identity.h), which the gateway sends to a new
     * leader after a failover. NULL for other clients. */
    struct client_identity *identity;
    /* An AMQP consumer's JMS selector, and the messages that the consumer has returned with
     * undeliverable-here. The gateway sends both to a new leader. Each may be NULL. */
    struct blob *selector;
    struct recent_exclusions *exclusions;
    /* The client's unacked deliveries are sent[sent_from] to sent[sent_end - 1], oldest
     * first. Most acks remove the first of them. */
    struct sent_message *sent;
    uint32_t sent_from, sent_end, sent_capacity;
    /* The settlements that are not applied to `sent` yet, as struct sent_message. Each removes the
     * oldest delivery with its id and with at most its number. */
    struct bytes removals;
    /* Nonzero only during gateway_score_requests(): how many of the newest pending requests the
     * leader cannot have received, and how many before those it has not acknowledged. */
    uint32_t unsent, unacknowledged;
    struct mail_list presettled; /* Empty except during gateway_save_unsent(). */
};

struct gateway {
    struct gateway_options options;
    struct state *state;
    struct gateway_status status;
    struct mail_list out; /* Output for the network threads. */
    struct map by_conn;
    struct list clients;
    /* Caches the result of the last gateway_client_find(). May be NULL. */
    struct gateway_client *last_client;
    uint32_t last_number;
    uint64_t now_ms; /* The monotonic time of this iteration. */
    /* The current leader epoch and its channel. */
    uint64_t epoch;
    uint64_t leader;
    struct channel channel;
    uint64_t reattaches;
    /* The number in this gateway's HELLO frames, which the leader's WELCOME must
     * repeat. It changes for each new channel. */
    uint64_t nonce;
    /* The channel's serial number, or 0 until the leader's WELCOME frame arrives. */
    uint64_t serial;
    uint64_t hello_ms;
    uint64_t served_ms; /* When a leader last responded. */
    /* True if the node has had no usable leader for too long, so that all clients are
     * closed (invariant W4 in gateway.h). */
    bool is_unavailable;
    /* True if the node has had no leader for longer than an election takes (invariant W7). */
    bool is_isolated;
    /* True if the node has no vote and needs no channel (invariant W8). */
    bool is_retired;
    uint64_t retire_ms; /* The earliest time for that, or 0 if the node has had no vote. */
    /* The log index of the latest configuration change, as the leader reported it. */
    uint64_t awaited;
    /* The last time at which the leader was responsive and this node had applied the
     * latest configuration change, or 0. */
    uint64_t current_ms;
    /* The end of the latest lease, which counts only once this node has applied `awaited`. */
    uint64_t lease_end_ms;
    uint64_t current_until_ms; /* See gateway_current_until_ms(). */
    /* The log index of the configuration change that this node is waiting to apply. It
     * stays fixed when the leader reports newer changes, so that the length of the wait
     * can be measured. */
    uint64_t missed;
    uint64_t missed_ms; /* When this node began to wait for the log index `missed`. */
    /* The memory of the pending requests of all closed clients. */
    uint64_t orphaned_bytes;
    uint64_t reported_applied;
    /* The time since which the next delivery from the leader has been waiting for this
     * node to apply the log entry with its message. 0 if no delivery is waiting. */
    uint64_t body_wait_since_ms;
    struct bytes usage;
    uint64_t target_us;              /* From the last DOWN frame. */
    struct recent_min round_trip_ms; /* To the leader and back. */
    /* The state for decoding messages. */
    struct codec reader;
    struct codec_words words;
    const struct queue *queue;           /* The queue in which bodies are looked up, or NULL. */
    struct list_node *last_body_request; /* The request that gateway_body() found last, or NULL. */
    /* Used by failover.c. */
    struct list logged_replies;
    uint64_t delivered_index;
    /* A snapshot replaced the log entries up to this index, so the replies logged in
     * them may have been missed. */
    uint64_t missed_replies_index;
};

static inline struct gateway_client *
gateway_client_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct gateway_client, in_clients);
}

static inline struct rpc_msg *
pending_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct rpc_msg, in_queue);
}

/* Returns the client with this connection id, or NULL. */
struct gateway_client *gateway_client_find(struct gateway *g, uint64_t conn);

/* Returns the client that has registered the connection of `conn` with the leader, or NULL. It has
 * the option LINK_CREATES_NODE once the connection has created a queue that needs no link and ends
 * with the connection. */
struct gateway_client *gateway_client_find_registration(struct gateway *g, uint64_t conn);

/* Returns the client's pending request with this sequence number, or NULL. */
struct rpc_msg *gateway_client_find_request(struct gateway_client *client, uint32_t number);
/* Queues a copy of a pending request in the channel to the leader. The original is
 * retained for a retry. */
void
gateway_client_forward(struct gateway *g, struct gateway_client *client, struct rpc_msg *pending);

/* Queues an RPC_REATTACH message for a new leader. It contains the client's login state
 * and unacked deliveries, from which the leader restores the client. */
void gateway_client_put_reattach(struct gateway *g, struct gateway_client *client);

/* Queues an RPC_CLOSED for the leader, which reports that the client's connection has
 * ended. */
void gateway_client_put_closed(struct gateway *g, const struct gateway_client *client);
/* Decodes a reply or unsolicited message from the leader and passes it to the client,
 * which may be freed as a result. Set is_final for a reply that was recovered from the
 * log, because the leader cannot be asked to resend it.
 *
 * Returns ST_AGAIN if `item` refers by id to a queue message that is not in this node's
 * state. If is_final is true, the reply is sent without that message instead. Returns
 * ST_INVALID if the encoding is malformed. */
enum status gateway_client_deliver(struct gateway *g,
                                   struct gateway_client *client,
                                   const struct encoded_msg *item,
                                   bool is_final) MUST_USE;
/* Decodes an unsolicited message from the leader, such as a delivery, without passing
 * it to the client. Stores it in *ret_rpc, which the caller owns. Returns ST_AGAIN if
 * it refers to a queue message that is not in this node's state, or ST_INVALID if it is
 * malformed. */
enum status gateway_client_decode_push(struct gateway *g,
                                       const struct gateway_client *client,
                                       const struct encoded_msg *item,
                                       struct rpc_msg **ret_rpc) MUST_USE;
/* Closes the connection of a client that the gateway cannot serve correctly (invariant
 * W4 in gateway.h), and frees the client. */
void gateway_client_disconnect(struct gateway *g, struct gateway_client *client);
/* Works like gateway_client_disconnect() for a client that the leader may still serve. */
void gateway_client_abandon(struct gateway *g, struct gateway_client *client);

/* Replies to a pending request with an error, or disconnects the client if its protocol cannot
 * report that error. The client may be freed as a result. */
void gateway_client_fail(struct gateway *g,
                         struct gateway_client *client,
                         const struct rpc_msg *pending,
                         unsigned code);
/* Disconnects the client of a message from the leader that cannot be decoded. */
void gateway_skip_undecodable(struct gateway *g, const struct encoded_msg *item);

/* Frees the client and its pending requests. */
void gateway_client_free(struct gateway *g, struct gateway_client *client);

/* Finds a message in g->queue for the decoder. Returns NULL pointers if it is missing
 * or corrupt. ctx is the gateway. */
struct codec_message gateway_find_message_cb(void *ctx, const struct uuid *id);

/* Saves the replies in a LOGGED_REPLIES record if they are for this gateway, which
 * needs them after a failover. The state calls this function when it applies the
 * record. ctx is the gateway. */
void gateway_save_replies_cb(void *ctx, const struct record_logged_replies *logged_replies);

/* Discards the replies that the gateway has saved from the log entries up to
 * `index`. */
void gateway_forget_replies(struct gateway *g, uint64_t index);

/* Raises the failure_score of the requests that the leader had, unless it has transferred its
 * leadership. Call it when a leader epoch has ended, before closing that epoch's channel. */
void gateway_score_requests(struct gateway *g);
/* Disconnects the clients that have a request which must not be retried (invariant W5 in
 * gateway.h). */
void gateway_abandon_requests(struct gateway *g);

/* Moves the clients to a new leader. Passes them the replies that the previous leader
 * stored in the log, asks the new leader to restore them, and retries the requests that
 * still have no reply. Call it when a new leader epoch has begun, after opening the
 * channel to the new leader. */
void gateway_failover(struct gateway *g);

#endif
