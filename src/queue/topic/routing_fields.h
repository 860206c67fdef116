/* Defines the properties of an exchange, which is a topic that routes by bindings
 * (decision "exchanges"). They are in its metadata, so snapshots, backups and moves include them.
 *
 * This header contains only plain data and inline functions. Any thread may call them. */
#ifndef HF_QUEUE_ROUTING_FIELDS_H
#define HF_QUEUE_ROUTING_FIELDS_H

#include "base/bytes.h"

/* A routing_type_name(), or ROUTING_DELAYED_NAME if METADATA_DELAYED_TYPE has that name. */
#define METADATA_ROUTING_TYPE    "type"
#define METADATA_DELAYED_TYPE    "x-delayed-type"
#define METADATA_INTERNAL        "internal"
/* The original and the stored name of the alternate exchange. */
#define METADATA_ALTERNATE       "alternate-exchange"
#define METADATA_ALTERNATE_TOPIC "alternateTopic"

#define ROUTING_DELAYED_NAME  "x-delayed-message"
/* The name by which commands and replies refer to the exchange whose name is empty. */
#define DEFAULT_EXCHANGE_NAME "amq.default"

enum routing_type {
    ROUTING_NONE, /* An ordinary topic. */
    ROUTING_DIRECT,
    ROUTING_FANOUT,
    ROUTING_PATTERN,
    ROUTING_HEADERS,
    ROUTING_TYPES,
};

/* The decoded attributes. All fields are zero for an ordinary topic. */
struct topic_routing {
    uint8_t type;     /* An enum routing_type. */
    bool is_internal; /* True if clients may not publish to the exchange. */
    bool is_delayed;
    /* The stored name of the exchange that gets the messages for which no binding matches, or
     * empty. That exchange need not exist. The name borrows from the metadata. */
    struct slice alternate;
};

/* Returns the name by which clients know a type. It is empty for ROUTING_NONE. */
static inline const char *
routing_type_name(enum routing_type type)
{
    static const char *const names[ROUTING_TYPES] = {"", "direct", "fanout", "topic", "headers"};
    return names[type];
}

/* Returns the type with this name, or ROUTING_NONE. */
static inline enum routing_type
routing_type_parse(struct slice name)
{
    for (enum routing_type type = ROUTING_DIRECT; type < ROUTING_TYPES; type++)
        if (slice_equal(name, slice_from_text(routing_type_name(type))))
            return type;
    return ROUTING_NONE;
}

/* Returns the type of a standard exchange, given its original name, and otherwise ROUTING_NONE.
 * Every virtual host has these exchanges, but stores each only from its first binding. */
static inline enum routing_type
routing_standard_type(struct slice name)
{
    if (!slice_begins_with(name, "amq."))
        return ROUTING_NONE;
    struct slice type = slice_of(name.data + 4, name.size - 4);
    return slice_equal(type, slice_from_text("match")) ? ROUTING_HEADERS : routing_type_parse(type);
}

#endif
