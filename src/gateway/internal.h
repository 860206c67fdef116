/* Gateway: what its files share. For src/gateway alone. */
#ifndef HF_GATEWAY_INTERNAL_H
#define HF_GATEWAY_INTERNAL_H

#include "gateway/channel.h"
#include "gateway/gateway.h"
#include "rpc/reattach.h"

/* CALLING ──LOGIN──► ASKING ──good──► OPEN ──a reply that ends it, CLOSE──► ENDED
 *                       └────────────────── refused ──────────────────────────┘ */
enum gateway_client_phase {
    GATEWAY_CLIENT_API, /* it only makes calls, and is forgotten between them */
    GATEWAY_CLIENT_LOGGING_IN,
    GATEWAY_CLIENT_OPEN, /* the leader knows it, and the next one is told */
    GATEWAY_CLIENT_ENDED,
};

/* A client of this node, until its RPC_CLOSED has come back from the leader. */
struct gateway_client {
    struct map_node in_map;
    struct list_node in_clients;
    uint64_t conn;
    struct list pending; /* requests and calls without an answer, oldest first */
    enum gateway_client_phase phase;
    bool is_closed;          /* the network thread has said so */
    uint64_t orphaned_bytes; /* of what was unanswered then */
    struct reattach_state reattach_state;
    struct access_login *key; /* as in struct attach, or NULL */
    /* From sent_from to sent_end, oldest first; acks mostly take the first. */
    struct sent_message *sent;
    uint32_t sent_from, sent_end, sent_capacity;
};

struct gateway {
    struct gateway_options options;
    struct state *state;
    struct gateway_status status;
    struct mail_list out; /* for the network threads */
    struct map by_conn;
    struct list clients;
    struct gateway_client *last_client; /* the last one looked up, or NULL */
    uint32_t last_number;
    uint64_t now_ms; /* of this turn */
    /* The reign that it is in, and its channel there. */
    uint64_t epoch;
    uint64_t leader;
    struct channel channel;
    uint64_t reattaches;
    uint64_t nonce;  /* of its HELLO */
    uint64_t serial; /* 0: it is not welcomed yet */
    uint64_t hello_ms;
    uint64_t served_ms;  /* when a leader was last known to answer */
    bool has_given_up;   /* and that is too long ago */
    uint64_t awaited;    /* as in struct gateway_header */
    uint64_t current_ms; /* when that was last applied here; 0: not on this channel */
    uint64_t missed;     /* an earlier awaited that is not applied yet, */
    uint64_t missed_ms;  /* since then */
    uint64_t orphaned_bytes; /* of all guests */
    uint64_t reported_applied;
    uint64_t lacking_ms; /* since when the next item waits for a body; or 0 */
    struct bytes usage;
    /* Reading items. */
    struct codec reader;
    struct codec_words words;
    const struct queue *queue; /* in which their messages are looked for, or NULL */
    struct list_node
        *last_body_request; /* the request that gateway_body() found last, or NULL */
    /* failover.c */
    struct list logged_replies;
    uint64_t delivered_index;
    uint64_t blind_index; /* receipts up to here may have been missed */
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

/* client.c. Look-ups give NULL when there is none. */
struct gateway_client *gateway_client_find(struct gateway *g, uint64_t conn);
struct rpc_msg *gateway_client_find_request(struct gateway_client *client,
                                            uint32_t number);
/* A copy of it goes into the channel. */
void gateway_client_forward(struct gateway *g,
                            struct gateway_client *client,
                            struct rpc_msg *pending);
void gateway_client_put_reattach(struct gateway *g,
                                 const struct gateway_client *client);
void gateway_client_put_closed(struct gateway *g, const struct gateway_client *client);
/* The client is given an item. ST_AGAIN: a message that it names is not here; an answer is
 * given without it only if is_final. ST_INVALID. The guest may be gone after it. */
enum status gateway_client_deliver(struct gateway *g,
                                   struct gateway_client *client,
                                   const struct encoded_msg *item,
                                   bool is_final) MUST_USE;
/* The same short of giving it, for what is no answer. */
enum status gateway_client_decode_push(struct gateway *g,
                                       const struct gateway_client *client,
                                       const struct encoded_msg *item,
                                       struct rpc_msg **ret_rpc) MUST_USE;
/* W4: its connection is closed, and it is forgotten. */
void gateway_client_disconnect(struct gateway *g, struct gateway_client *client);
void gateway_client_free(struct gateway *g, struct gateway_client *client);
struct codec_message gateway_find_message_cb(void *ctx, const struct uuid *id);

/* failover.c */
void gateway_save_replies_cb(void *ctx,
                             const struct record_logged_replies *logged_replies);
void gateway_forget_replies(struct gateway *g, uint64_t index); /* up to that entry */
/* A new reign has begun, and the channel is new. */
void gateway_failover(struct gateway *g);

#endif
