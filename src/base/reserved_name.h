/* Defines the names of the queues and topics that the broker creates for AMQP links
 * (decision "temporary queues"), delayed exchanges and the trash. Clients and operators cannot create a queue
 * or topic with such a name, so the name alone tells every node and thread which rules apply. Each such
 * object belongs to the virtual host of its link or exchange. The functions take stored names
 * (base/text/virtual_host.h), and any thread may call them. */
#ifndef HF_BASE_RESERVED_NAME_H
#define HF_BASE_RESERVED_NAME_H

#include "base/text/virtual_host.h"

#define RESERVED_PREFIX        "_amqp."
#define TEMPORARY_QUEUE_PREFIX RESERVED_PREFIX "temp."
#define TEMPORARY_TOPIC_PREFIX RESERVED_PREFIX "temp-topic."
/* The queues of non-durable and durable subscribers to a topic. */
#define SUBSCRIBER_PREFIX      RESERVED_PREFIX "sub."
#define DURABLE_PREFIX         RESERVED_PREFIX "durable."
#define HOLDING_PREFIX         RESERVED_PREFIX "delayed."
#define BIN_PREFIX             RESERVED_PREFIX "trash."

static inline bool
name_is_reserved(struct slice name)
{
    return slice_begins_with(virtual_host_split(name).name, RESERVED_PREFIX);
}

/* Returns true for a temporary queue or temporary topic. */
static inline bool
name_is_temporary(struct slice name)
{
    return slice_begins_with(virtual_host_split(name).name,
                             name_is_topic(name) ? TEMPORARY_TOPIC_PREFIX : TEMPORARY_QUEUE_PREFIX);
}

/* Returns true for the queue of a durable subscriber. */
static inline bool
name_is_durable(struct slice name)
{
    return !name_is_topic(name) && slice_begins_with(virtual_host_split(name).name, DURABLE_PREFIX);
}

/* Returns true for the queue of a durable or non-durable subscriber. */
static inline bool
name_is_subscriber(struct slice name)
{
    return name_is_durable(name) ||
           (!name_is_topic(name) &&
            slice_begins_with(virtual_host_split(name).name, SUBSCRIBER_PREFIX));
}

/* Returns true for the holding queue of a delayed exchange (queue/topic/holding.h). */
static inline bool
name_is_holding(struct slice name)
{
    return !name_is_topic(name) && slice_begins_with(virtual_host_split(name).name, HOLDING_PREFIX);
}

/* Returns true for a bin of the trash (queue/trash/trash.h). */
static inline bool
name_is_bin(struct slice name)
{
    return !name_is_topic(name) && slice_begins_with(virtual_host_split(name).name, BIN_PREFIX);
}

/* Returns true for a queue that gets its messages only from its own topic or exchange. */
static inline bool
name_has_fixed_source(struct slice name)
{
    return name_is_subscriber(name) || name_is_holding(name);
}

/* What a queue or topic exists for. Only names that do not denote an object yet need the functions
 * above, because queue.purpose and subscription.is_subscriber store the result. */
enum queue_purpose {
    PURPOSE_ORDINARY,
    PURPOSE_TEMPORARY,
    PURPOSE_HOLDING,
    PURPOSE_BIN,
    PURPOSE_SUBSCRIBER, /* This and the next value are the queues of subscribers to a topic. */
    PURPOSE_DURABLE_SUBSCRIBER,
};

static inline enum queue_purpose
name_purpose(struct slice name)
{
    if (name_is_subscriber(name))
        return name_is_durable(name) ? PURPOSE_DURABLE_SUBSCRIBER : PURPOSE_SUBSCRIBER;
    if (name_is_holding(name))
        return PURPOSE_HOLDING;
    if (name_is_bin(name))
        return PURPOSE_BIN;
    return name_is_reserved(name) ? PURPOSE_TEMPORARY : PURPOSE_ORDINARY;
}

/* Returns a static text that tells operators the purpose of a reserved name, or NULL for any other
 * name. */
static inline const char *
reserved_name_purpose(struct slice name)
{
    if (name_is_temporary(name))
        return "temporary";
    if (name_is_holding(name))
        return "delayed messages";
    if (name_is_durable(name))
        return "durable subscriber";
    return name_is_subscriber(name) ? "non-durable subscriber" : NULL;
}

#endif
