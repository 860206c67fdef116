/* Gateway: what its files share. For src/gateway alone. */
#ifndef HF_GATEWAY_INTERNAL_H
#define HF_GATEWAY_INTERNAL_H

#include "gateway/channel.h"
#include "gateway/gateway.h"
#include "rpc/reattach.h"

/* CALLING ──LOGIN──► ASKING ──good──► OPEN ──a reply that ends it, CLOSE──► ENDED
 *                       └────────────────── refused ──────────────────────────┘ */
enum guest_phase {
    GUEST_CALLING, /* it only makes calls, and is forgotten between them */
    GUEST_ASKING,
    GUEST_OPEN, /* the leader knows it, and the next one is told */
    GUEST_ENDED,
};

/* A client of this node, until its PARCEL_CLOSED has come back from the leader. */
struct guest {
    struct map_node in_map;
    struct list_node in_guests;
    uint64_t conn;
    struct list asked; /* requests and calls without an answer, oldest first */
    enum guest_phase phase;
    bool is_closed;      /* the network thread has said so */
    uint64_t left_bytes; /* of what was unanswered then */
    struct standing standing;
    struct access_login *key; /* as in struct attach, or NULL */
    /* From sent_from to sent_end, oldest first; acks mostly take the first. */
    struct sent_message *sent;
    uint32_t sent_from, sent_end, sent_capacity;
};

struct gateway {
    struct gateway_options options;
    struct state *state;
    struct gateway_status status;
    struct mail_chain out; /* for the network threads */
    struct map by_conn;
    struct list guests;
    struct guest *last_guest; /* the last one looked up, or NULL */
    uint32_t last_number;
    uint64_t now_ms; /* of this turn */
    /* The reign that it is in, and its channel there. */
    uint64_t reign;
    uint64_t leader;
    struct channel channel;
    uint64_t attaches;
    uint64_t nonce;  /* of its HELLO */
    uint64_t serial; /* 0: it is not welcomed yet */
    uint64_t hello_ms;
    uint64_t served_ms;  /* when a leader was last known to answer */
    bool has_given_up;   /* and that is too long ago */
    uint64_t awaited;    /* as in struct gateway_head */
    uint64_t current_ms; /* when that was last applied here; 0: not on this channel */
    uint64_t missed;     /* an earlier awaited that is not applied yet, */
    uint64_t missed_ms;  /* since then */
    uint64_t left_bytes; /* of all guests */
    uint64_t told_applied;
    uint64_t lacking_ms; /* since when the next item waits for a body; or 0 */
    struct bytes usage;
    /* Reading items. */
    struct codec reader;
    struct codec_words words;
    const struct queue *queue; /* in which their messages are looked for, or NULL */
    struct list_node *lent;    /* the request that gateway_body() found last, or NULL */
    /* failover.c */
    struct list receipts;
    uint64_t spoken;
    uint64_t blind_index; /* receipts up to here may have been missed */
};

static inline struct guest *
guest_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct guest, in_guests);
}

static inline struct parcel *
asked_of(struct list_node *node)
{
    return CONTAINER_OF(node, struct parcel, in_queue);
}

/* client.c. Look-ups give NULL when there is none. */
struct guest *guest_find(struct gateway *g, uint64_t conn);
struct parcel *guest_find_asked(struct guest *guest, uint32_t number);
/* A copy of it goes into the channel. */
void guest_ask(struct gateway *g, struct guest *guest, struct parcel *asked);
void guest_put_attach(struct gateway *g, const struct guest *guest);
void guest_put_closed(struct gateway *g, const struct guest *guest);
/* The client is given an item. ST_AGAIN: a message that it names is not here; an answer is
 * given without it only if is_final. ST_INVALID. The guest may be gone after it. */
enum status guest_take_item(struct gateway *g,
                            struct guest *guest,
                            const struct item *item,
                            bool is_final) MUST_USE;
/* The same short of giving it, for what is no answer. */
enum status guest_read_news(struct gateway *g,
                            const struct guest *guest,
                            const struct item *item,
                            struct parcel **ret_parcel) MUST_USE;
/* W4: its connection is closed, and it is forgotten. */
void guest_cut(struct gateway *g, struct guest *guest);
void guest_free(struct gateway *g, struct guest *guest);
struct codec_message guest_find_message_cb(void *ctx, const struct uuid *id);

/* failover.c */
void receipts_keep_cb(void *ctx, const struct record_receipts *receipts);
void receipts_forget(struct gateway *g, uint64_t index); /* up to that entry */
/* A new reign has begun, and the channel is new. */
void gateway_recover(struct gateway *g);

#endif
