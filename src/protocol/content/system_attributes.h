/* Defines the system attributes, which are metadata that the server adds when it
 * delivers a message from a topic. All protocols deliver the same attributes, each
 * under names in its own style. */
#ifndef HF_PROTOCOL_CONTENT_SYSTEM_ATTRIBUTES_H
#define HF_PROTOCOL_CONTENT_SYSTEM_ATTRIBUTES_H

#include "rpc/rpc.h"

enum system_attribute_id {
    SYSTEM_ATTRIBUTE_SEQUENCE,
    SYSTEM_ATTRIBUTE_KIND,
    SYSTEM_ATTRIBUTE_PATH,
    SYSTEM_ATTRIBUTE_ACCEPTED,
    SYSTEM_ATTRIBUTE_REPLAYED,
    SYSTEM_ATTRIBUTE_DEAD_DELIVERIES,
    SYSTEM_ATTRIBUTE_DEAD_REASON,
    SYSTEM_ATTRIBUTE_DEAD_TIME,
    SYSTEM_ATTRIBUTE_COUNT,
};

enum system_attribute_type {
    SYSTEM_ATTRIBUTE_IS_NUMBER,
    SYSTEM_ATTRIBUTE_IS_TIME, /* A number of milliseconds since 1970. */
    SYSTEM_ATTRIBUTE_IS_TEXT,
    SYSTEM_ATTRIBUTE_IS_TRUE, /* The text "true". */
};

/* The type of a system attribute and its name in each protocol. */
struct system_attribute_info {
    enum system_attribute_type type;
    const char *websocket;
    /* The name in SQS and SMQ, or NULL if these APIs already report the value for every
     * message. */
    const char *sqs;
    const char *amqp;
};

/* A system attribute's value, which is either number or text. The unused field is
 * zero. */
struct system_attribute {
    enum system_attribute_id id;
    uint64_t number;
    struct slice text;
};

/* Returns the type of a system attribute and its name in each protocol. */
const struct system_attribute_info *system_attribute_info(enum system_attribute_id id);
/* Fills in a message's system attributes and returns their count, which is 0 if the
 * message did not come from a topic. message and fields are as stored in struct
 * message. Texts are borrowed from the arguments. */
size_t system_attributes_of(const struct blob *message,
                            const struct message_fields *fields,
                            const struct dead_letter_info *dead_letter,
                            struct system_attribute ret_system_attributes[SYSTEM_ATTRIBUTE_COUNT]);
/* Returns the routing key of an AMQP message, for a protocol that delivers it as the subject. Returns an
 * empty slice if the key is not UTF-8, or if the message has none or has a subject of its own. */
struct slice system_routing_key(const struct blob *message, const struct message_fields *fields);

#endif
