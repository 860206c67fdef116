/* Decides which messages of a topic a JMS subscriber (broker/lifecycle/jms_subscriber.h) may get.
 * Core thread of the leader only. */
#ifndef HF_BROKER_SUBSCRIBER_RULES_H
#define HF_BROKER_SUBSCRIBER_RULES_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct queue;
struct subscription;
struct uuid;

/* Returns true for a durable subscriber whose access key may no longer consume from the topic. */
bool subscriber_is_denied(struct broker *b, const struct subscription *sub);

/* Returns true if the subscription has the no-local filter, and the request that the broker is
 * handling comes from the subscriber's own container. */
bool subscriber_rejects_publisher(const struct broker *b, const struct subscription *sub);
/* Returns the container of the current request if a no-local subscriber of the topic is behind, and
 * will need it to filter the archived message. Otherwise returns NULL. */
const struct uuid *subscriber_container_to_archive(const struct broker *b,
                                                   const struct queue *topic);

/* Returns the number of a durable subscriber's access key, or KEY_NONE for any other queue. */
uint32_t subscriber_key(const struct queue *q);

#endif
