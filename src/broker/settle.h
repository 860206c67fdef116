/* Handles the ack, nack, capacity and logout requests of distribute subscribers. */
#ifndef HF_BROKER_SETTLE_H
#define HF_BROKER_SETTLE_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct message;
struct leader_queue;

/* Acks or rejects a message. Returns the batch that the reply must wait for. m may be
 * freed. */
uint64_t settle_message(struct broker *b,
                        struct leader_queue *lq,
                        struct message *m,
                        bool is_ack);

/* Applies an ack, reject or release request to an unacked message, and dispatches.
 * Takes ownership of r and replies to it. */
void settle_handle(struct broker *b, struct client *c, struct request *r);

/* Changes the session's capacity, and dispatches. Takes ownership of r and replies to
 * it. */
void capacity_handle(struct broker *b, struct client *c, struct request *r);

/* Ends the session, frees the client and dispatches. Takes ownership of r and replies
 * to it. */
void logout_handle(struct broker *b, struct client *c, struct request *r);

#endif
