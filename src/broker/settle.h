/* Settling: acks, nacks, capacity and logout of a distribute subscriber. */
#ifndef HF_BROKER_SETTLE_H
#define HF_BROKER_SETTLE_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct message;
struct leader_queue;

/* m, which is held or was leased, is done, or rejected. Gives what that rests on. */
uint64_t settle_message(struct broker *b,
                        struct leader_queue *lq,
                        struct message *m,
                        bool is_ack);
void settle_handle(struct broker *b, struct client *c, struct request *r);
void capacity_handle(struct broker *b, struct client *c, struct request *r);
void logout_handle(struct broker *b, struct client *c, struct request *r);

#endif
