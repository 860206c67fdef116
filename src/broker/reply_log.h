/* Receipts: the answer to a request, in the same entry as the records that it caused.
 *
 * So whatever becomes of the leader, a gateway that has applied the next one's EPOCH knows of
 * each request that it has kept: either the log has its receipt, and that is its answer; or
 * the log has nothing of it, and it is asked again.
 *
 *   reply_log_begin() ── first record ──► tied ── its answer is posted ──► reply_log_end()
 *
 * While a request is tied its batch does not close. An answer that needed no record (a
 * refusal, durability 0) gets no receipt by itself. But it must not be asked again after a
 * later request of its client that has one, so it is kept with the client, and written
 * before the next receipt unless the gateway has it by then. Long readings are not: their
 * client is closed instead.
 *
 * Receipts are items (rpc/encoding.h) without bodies; a batch has one record for each gateway. */
#ifndef HF_BROKER_REPLY_LOG_H
#define HF_BROKER_REPLY_LOG_H

#include "broker/gateways.h"

struct client;

/* The request that is being decided. */
struct deciding {
    const struct rpc_msg *rpc; /* NULL: none, or one that gets no receipt */
    bool needs_now; /* a later record of it may take its time from the stamp */
    bool is_tied;
};

struct origin {
    uint16_t number; /* 0: this place is free */
    uint64_t gateway;
    struct bytes logged_replies; /* of the open batch */
    uint64_t last_conn;          /* in those */
    bool is_paused;              /* see broker_pause_origin() */
};

/* Returns true if the origin is open and deliveries to it are paused. */
bool origin_is_paused(struct broker *b, uint16_t origin);
/* Sets that flag for an open origin. Its clients and polls are the caller's responsibility. */
void origin_set_paused(struct broker *b, uint16_t origin, bool is_paused);

/* Gives what to pass to reply_log_end(): one request may answer others on its way. */
struct deciding
reply_log_begin(struct broker *b, const struct rpc_msg *rpc, bool needs_now);
void reply_log_end(struct broker *b, struct deciding outer);
/* An answer is about to be posted. c may be NULL. */
void reply_log_add(struct broker *b, struct client *c, struct rpc_msg *reply);
/* The delivery that is being decided takes its message. This receipt is a record of its own,
 * before that of the removal: so the gateway can still find the message when it applies it. */
void reply_log_add_presettled(struct broker *b, struct client *c, struct delivery *d);
/* The publish that is being decided has this record, which ends with its body. */
void reply_log_add_body_ref(struct broker *b,
                            const struct publish_fields *publish,
                            struct slice record,
                            uint32_t body_bytes);
/* The open batch closes. */
void reply_log_write(struct broker *b);
/* Leadership is handed over, and durability 0 with it: all answers get a receipt. */
void reply_log_write_buffered(struct broker *b);
void reply_log_close_origin(struct broker *b, uint16_t origin);
/* The term ends. */
void reply_log_drop(struct broker *b);

#endif
