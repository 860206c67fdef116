/* Defines how a queue stores the exchange to which it forwards its dead letters
 * (broker/delivery/forward.h). The target consists of names, because it is looked up for each
 * message. They are attributes of the queue's metadata, so snapshots, backups and moves include them.
 *
 * This header contains only plain data and inline functions. Any thread may call them. */
#ifndef HF_QUEUE_FORWARD_FIELDS_H
#define HF_QUEUE_FORWARD_FIELDS_H

#include "base/text/virtual_host.h"
#include "queue/metadata_fields.h"

#define METADATA_FORWARD_EXCHANGE "deadLetterExchange"
#define METADATA_FORWARD_KEY      "deadLetterRoutingKey"
#define METADATA_FORWARD_STRATEGY "deadLetterStrategy"
/* The strategy with which a queue deletes no dead letter for the lack of a destination. */
#define FORWARD_AT_LEAST_ONCE     "at-least-once"
/* Exists if the declaration has asked for a delivery limit. See queue_dead_route(). */
#define METADATA_DELIVERY_LIMIT   "deliveryLimit"

/* Each text has at most 255 bytes of UTF-8. */
struct forward_target {
    struct slice host;     /* The virtual host of the queue, which the route never leaves. */
    struct slice exchange; /* The original name. If it is empty, the routing key names a queue. */
    struct slice key;
    bool has_key; /* If false, each message keeps its own routing key. */
};

/* Stores the target of the queue with this stored name and metadata in *ret, which borrows from both.
 * Returns false if there is no valid one. */
static inline bool
forward_target_get(const char *queue, struct slice map, struct forward_target *ret)
{
    *ret = (struct forward_target){.has_key = false};
    if (!metadata_find(map, METADATA_ATTRIBUTE, slice_from_text(METADATA_FORWARD_EXCHANGE),
                       &ret->exchange))
        return false;
    ret->host = virtual_host_of(queue);
    ret->has_key =
        metadata_find(map, METADATA_ATTRIBUTE, slice_from_text(METADATA_FORWARD_KEY), &ret->key);
    return ret->host.size <= VIRTUAL_HOST_BYTES && ret->exchange.size <= UINT8_MAX &&
           ret->key.size <= UINT8_MAX;
}

/* Returns true if the queue with this metadata has the strategy FORWARD_AT_LEAST_ONCE. */
static inline bool
forward_is_at_least_once(struct slice map)
{
    return slice_equal_text(metadata_attribute(map, METADATA_FORWARD_STRATEGY),
                            FORWARD_AT_LEAST_ONCE);
}

/* Returns true if each message goes to the queue that its own routing key names. */
static inline bool
forward_target_is_by_key(const struct forward_target *t)
{
    return t->exchange.size == 0 && !t->has_key;
}

/* Writes the stored name of the target's topic to `out`, or that of the queue which t->key names if
 * the exchange is the default one. Returns the name, which is followed by a NUL byte. */
static inline struct slice
forward_target_name(const struct forward_target *t, char out[STORED_NAME_BYTES + 1])
{
    bool is_topic = t->exchange.size > 0;
    return virtual_host_store_name(t->host, is_topic ? t->exchange : t->key, is_topic, out);
}

#endif
