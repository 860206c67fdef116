/* Gateways: how the broker serves clients whose sockets are on any node, and that outlive
 * its term (src/gateway has the other end, and the whole picture).
 *
 * The parcels of one gateway have an origin, and a client is (origin, conn). Origin 0 is
 * nobody's: operators' commands, and tests. The broker writes
 * receipts for all others (broker/reply_log.h). For a broker that leads; core thread only. */
#ifndef HF_BROKER_GATEWAYS_H
#define HF_BROKER_GATEWAYS_H

#include "rpc/reattach.h"

#define BROKER_ORIGINS (LIMIT_PEERS + 1) /* open at once */

struct broker;

/* A number that was not in use for long. gateway: what its receipts are marked with. */
uint16_t broker_open_origin(struct broker *b, uint64_t gateway);
/* All its clients have gone, without a word of how much they had got. Effects for them may
 * still come out. The end of a term closes all origins. */
void broker_close_origin(struct broker *b, uint16_t origin);
/* Stops or resumes new deliveries to the consumers and long polls of an open origin.
 *
 * They keep their positions and the messages that they have, and their requests are still
 * handled. Copy subscribers are not paused, because a copy cannot go to another consumer
 * instead. Takes time proportional to the number of clients and polls. */
void broker_pause_origin(struct broker *b, uint16_t origin, bool is_paused);
/* Reports a delivery that never left this node, just before its origin is closed. If it was for
 * an AMQP link, the message is requeued without counting as delivered. d is borrowed. */
void broker_mark_undelivered(struct broker *b, const struct delivery *d);

/* A client of the term before goes on; takes the parcel. It is sent what it has missed, or
 * RPC_CLOSE when its queue, its login or its session is not what it was. */
void broker_reattach(struct broker *b, struct reattach *attach);
/* While gateways are awaited, the sessions of the term before that are worth nothing without
 * their connection are kept: links, and those that were never given a message. */
void broker_await_gateways(struct broker *b, bool is_awaiting);
/* The term is about to end: what is committed and has not left, also while it is held. It is
 * not for clients. */
void broker_take_unsent(struct broker *b, struct mail_list *out);

/* A body in an entry that a gateway has too, in a request that is not answered yet. */
struct body_ref {
    uint64_t conn;
    uint32_t number; /* of the request */
    uint16_t origin;
    uint8_t message_index; /* which message of a call */
    uint32_t offset;       /* in the entry */
    uint32_t size_bytes;
};

#endif
