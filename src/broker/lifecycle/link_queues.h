/* Creates the queues and topics that AMQP links ask for. Core thread of the leader only. */
#ifndef HF_BROKER_LINK_QUEUES_H
#define HF_BROKER_LINK_QUEUES_H

#include "rpc/rpc.h"

struct broker;
struct queue;

/* Creates the queue or topic with this stored name, with the settings that suit a link with the
 * given options (rpc/link_options.h). The name may be reserved. The broker's current actor becomes
 * the owner. `topic` is NULL except for a JMS subscriber's queue, which gets at most the
 * max-messages and max-messages-memory of that topic. `map` is the metadata of a temporary queue or
 * topic, and otherwise empty. Returns 0 or an error code. */
enum failure link_create(struct broker *b,
                         struct slice name,
                         uint16_t options,
                         const struct queue *topic,
                         struct slice map) MUST_USE;

#endif
