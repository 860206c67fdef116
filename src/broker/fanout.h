/* Fan-out: a publish to a topic, and what keeps its archive within its bounds. */
#ifndef HF_BROKER_FANOUT_H
#define HF_BROKER_FANOUT_H

#include "rpc/rpc.h"

struct broker;
struct leader_queue;
struct queue;

/* Returns the maximum size in bytes of the subscription records that one request to this topic
 * can cause, however many messages it has. */
uint64_t fanout_max_bytes(const struct queue *topic);
/* What publish_check() asks of a topic instead of room: 0 or a failure. */
unsigned fanout_check(const struct broker *b,
                      const struct leader_queue *lq,
                      const struct publish_fields *publish);
/* Decides the publish; its order, envelope and place are made here. Subscriptions that have
 * no room fall behind first. Those that have a consumer are left to dispatch_dirty(). */
void fanout_publish(struct broker *b,
                    struct leader_queue *lq,
                    const struct publish_fields *asked,
                    const struct record_publish *publish,
                    const struct labels *labels);
/* Drops the segments that archive-days and archive-max-bytes leave no place for. */
void fanout_trim(struct broker *b, struct leader_queue *lq);

#endif
