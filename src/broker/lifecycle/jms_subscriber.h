/* Implements the topic subscribers of JMS. Each subscriber is a queue with a reserved name
 * (base/reserved_name.h) and one subscription, whose filter is the subscriber's selector. The
 * consumers of a shared subscriber are links to the same queue. broker/lifecycle/temporary.h deletes
 * the queues.
 *
 * The AMQP protocol derives the name of a durable or shared subscriber's queue from the access key,
 * the client id and the subscription name. A client may use the queue while it has the consume
 * permission on the topic.
 *
 * Core thread of the leader only. */
#ifndef HF_BROKER_JMS_SUBSCRIBER_H
#define HF_BROKER_JMS_SUBSCRIBER_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;
struct queue;
struct subscription;

/* Finds or creates the queue for a NODE_SUBSCRIBE login, and leaves its name in link.name of the
 * login. May also create the topic. Both are charged to the broker's current actor.
 *
 * If the queue exists with another topic, selector or no-local filter, it is replaced and its
 * messages are discarded. An unshared subscriber's link closes any link that another connection
 * has to the queue. A durable queue that has lost its subscription keeps its messages and is
 * subscribed again, unless it was restored and waits for its topic.
 *
 * Returns 0 or an error code. FAILURE_SUBSCRIBER_ACTIVE means that the queue's consumers prevent
 * the attach. */
enum failure subscriber_prepare(struct broker *b, struct request *login) MUST_USE;
/* Stores the topic of the durable subscriber that a NODE_LOOK_UP login names in node.address.
 * Returns 0 or an error code, which is FAILURE_NO_SUBSCRIPTION if there is no such subscriber. */
enum failure subscriber_look_up(const struct broker *b, struct login_fields *login) MUST_USE;
/* Pauses the queue of a durable subscriber whose access key may not consume from the topic. Call it
 * before any subscription ends, because that permission cannot be checked afterwards. */
void subscriber_pause_if_denied(struct broker *b, const struct subscription *sub);

/* Deletes the subscription of a durable subscriber whose access key no longer exists, and returns
 * true in that case. No client can reach such a subscriber again. Its queue remains until it is
 * empty, so that an operator can still move its messages. q may be any queue. */
bool subscriber_unbind_orphan(struct broker *b, const struct queue *q);
/* Returns true if the queue has a consumer on a responsive node, other than `except`, which may be
 * NULL. */
bool subscriber_has_consumers(const struct leader_queue *lq, const struct client *except);

#endif
