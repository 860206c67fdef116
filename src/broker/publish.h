/* Publishing: is there room, and the message's way into the queue. */
#ifndef HF_BROKER_PUBLISH_H
#define HF_BROKER_PUBLISH_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;
struct queue;

/* Returns true if one request may publish count messages to q. total_bytes is the sum of their
 * bodies, keys and attributes. The check includes every record that the messages can cause
 * before the request's reply, so an admitted request always fits in one log entry. */
bool publish_fits_entry(const struct queue *q, unsigned count, uint64_t total_bytes);
/* 0, or why the queue does not take it now: it is too large, the queue is full, a
 * field is not as its protocol has to make it, there is no memory, or it
 * would grow the log and the disks have no room. A copy queue minds memory alone. */
unsigned publish_check(const struct broker *b,
                       const struct leader_queue *lq,
                       enum queue_type type,
                       const struct publish_fields *publish);
/* Publishes to the distribute queue; takes publish->body. dedup: its dedupid, or empty;
 * not of durability 0. Gives what the reply rests on. Nothing is dispatched yet. */
struct uuid publish_message(struct broker *b,
                            struct leader_queue *lq,
                            struct publish_fields *publish,
                            struct slice dedup,
                            uint64_t *ret_required_batch);
/* Hands out what was published to that queue or topic. */
void publish_dispatch(struct broker *b, struct leader_queue *lq);
/* A request whose fields were checked: publishes, replies, hands out. */
void publish_accept(struct broker *b,
                    struct client *c,
                    struct request *r,
                    struct publish_fields *publish);
void publish_handle(struct broker *b, struct client *c, struct request *r);

#endif
