/* Keeps in the trash the publishes that reach no queue, unless their publisher is told so:
 *
 * - A message that a deleted queue would have received enters a further bin of that queue, whatever
 *   its exchange and durability (broker/publish/trash/deleted_routes.h). That includes the topics
 *   without an archive. For the others, the bin has a lag (queue/trash/bin_notes.h).
 * - Any other persistent AMQP 0-9-1 message of the default exchange or a direct exchange enters a bin
 *   of that exchange. Those exchanges name their receivers, so the message is work whose queue or
 *   binding is missing. The other exchanges drop messages without a subscriber by design.
 *
 * A message for which its bin has no space is counted there as missed. A publish that finds a queue
 * never gets here. Leader only, and core thread only. */
#ifndef HF_BROKER_UNROUTABLE_H
#define HF_BROKER_UNROUTABLE_H

#include "rpc/rpc.h"

struct broker;
struct message;
struct queue;
struct tenant;

/* Keeps an unroutable send whose target, which is the name of a transaction_target, is no exchange
 * object. The caller keeps its reference to publish->body, and must have pinned or tied the batch. */
void unroutable_keep(struct broker *b,
                     struct slice target,
                     const struct tenant *tenant,
                     struct publish_fields *publish);

/* Call it for a resident dead letter after SUCCESSOR_DROPPED. If a deleted queue would have received
 * its successor, replaces m with that message in the queue's bin and returns true. */
bool unroutable_keep_successor(struct broker *b, struct message *m) MUST_USE;

/* Adds the bins that keep a message of this exchange to the latest route, which must be empty. Returns
 * true if there are any. */
bool unroutable_route(struct broker *b,
                      const struct queue *exchange,
                      const struct tenant *tenant,
                      const struct publish_fields *publish);

/* Returns false if no bin can keep a message of this topic, which is no exchange. */
bool unroutable_concerns_topic(const struct queue *topic);

/* Works like unroutable_route() for such a topic. Ignores publish->body, and replaces the latest route. */
bool unroutable_route_topic(struct broker *b,
                            const struct queue *topic,
                            const struct tenant *tenant,
                            const struct publish_fields *publish,
                            const struct blob *body);

/* Returns the most by which the bins can enlarge the log entry of one message of such a topic. */
uint64_t unroutable_topic_max_bytes(const struct queue *topic);

/* Returns by how much the copies of an unroutable send enlarge a log entry beyond the size of a send.
 * `target` is the name of its transaction_target. */
uint64_t
unroutable_max_bytes(struct broker *b, struct slice target, const struct publish_fields *publish);

#endif
