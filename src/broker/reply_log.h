/* Logs the reply to a request in the same entry as the records that the request caused.
 *
 * After a gateway has applied the next leader's EPOCH, it can therefore resolve each
 * pending request. If the log contains a reply, the gateway returns that reply.
 * Otherwise the request had no effect on the log, and the gateway retries it.
 *
 *   reply_log_begin() ── first record ──► tied ── reply is posted ──► reply_log_end()
 *
 * A batch cannot close while a request is tied to it.
 *
 * A reply that needed no record, such as a rejection or a durability-0 confirmation, is
 * not logged immediately. However, its request must not be retried after a later
 * request of the same client has a logged reply. The reply is therefore buffered with
 * the client, and is logged before the client's next logged reply unless the gateway
 * has received it by then. Large read results are not buffered, and their client is
 * closed instead.
 *
 * Logged replies are encoded messages (rpc/encoding.h) without bodies. A batch has one
 * record for each gateway. */
#ifndef HF_BROKER_REPLY_LOG_H
#define HF_BROKER_REPLY_LOG_H

#include "broker/gateways.h"

struct client;

/* The request that the broker is handling. */
struct current_request {
    /* The request, or NULL if there is none or its reply is not logged. */
    const struct rpc_msg *rpc;
    /* True if the request needs a batch whose timestamp is the current time, because
     * its records might depend on that timestamp. It cannot join an older batch. */
    bool needs_now;
    bool is_tied;
};

struct origin {
    uint16_t number; /* 0 if this slot is free. */
    uint64_t gateway;
    struct bytes logged_replies; /* The encoded replies for the open batch. */
    /* The id of the client whose reply was last added to logged_replies. */
    uint64_t last_conn;
    /* True while deliveries to this gateway are paused (broker_pause_origin()). */
    bool is_paused;
};

/* Returns true if a gateway has this origin number and deliveries to it are paused. */
bool origin_is_paused(struct broker *b, uint16_t origin);
/* Sets the paused flag of the gateway with this origin number. The caller must update
 * that gateway's clients and long polls. */
void origin_set_paused(struct broker *b, uint16_t origin, bool is_paused);

/* Makes rpc the current request, and returns the previous one for reply_log_end().
 * Calls can nest, because handling one request may complete others. */
struct current_request
reply_log_begin(struct broker *b, const struct rpc_msg *rpc, bool needs_now);

/* Makes `outer`, the result of reply_log_begin(), the current request again. */
void reply_log_end(struct broker *b, struct current_request outer);
/* Logs or buffers a reply that is about to be posted. reply is borrowed, and c may be
 * NULL. */
void reply_log_add(struct broker *b, struct client *c, struct rpc_msg *reply);
/* Logs a presettled delivery in a separate record. Call it before adding the record
 * that removes the message, so that the gateway can still find the message when it
 * applies the logged delivery. */
void reply_log_add_presettled(struct broker *b, struct client *c, struct delivery *d);
/* Records where the current publish's body is in the open batch, so that the body need
 * not be sent back to the publisher's node (gateway/body_ref.h). Does nothing for a
 * small body. `record` is the encoded record, which ends with the body. */
void reply_log_add_body_ref(struct broker *b,
                            const struct publish_fields *publish,
                            struct slice record,
                            uint32_t body_bytes);
/* Writes the collected replies into the open batch, just before it closes. */
void reply_log_write(struct broker *b);
/* Logs the buffered replies of all clients. A leadership transfer needs this, because
 * it also transfers the durability-0 messages. */
void reply_log_write_buffered(struct broker *b);

/* Writes the replies collected for the gateway with this origin number into the open
 * batch, and unregisters that gateway. */
void reply_log_close_origin(struct broker *b, uint16_t origin);
/* Discards all collected replies and unregisters all gateways, when this node stops
 * leading. */
void reply_log_drop(struct broker *b);

#endif
