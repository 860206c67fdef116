/* Facts: what the server tells a consumer about a message of a topic, beside what its
 * publisher wrote. Every door tells the same ones, each under names of its own style.
 * Pure. */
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
    SYSTEM_ATTRIBUTE_IS_TIME, /* a number: milliseconds since 1970 */
    SYSTEM_ATTRIBUTE_IS_TEXT,
    SYSTEM_ATTRIBUTE_IS_TRUE, /* the text "true" */
};

struct system_attribute_info {
    enum system_attribute_type type;
    const char *websocket;
    const char *sqs; /* SQS and SMQ; NULL: they tell it of every message anyway */
    const char *amqp;
};

/* A number or a text; the other one is zero. */
struct system_attribute {
    enum system_attribute_id id;
    uint64_t number;
    struct slice text;
};

const struct system_attribute_info *system_attribute_info(enum system_attribute_id id);
/* Gives how many there are: none for a message of no topic. message, fields: as in
 * struct message; texts are borrowed from it. */
size_t system_attributes_of(
    const struct blob *message,
    const struct message_fields *fields,
    const struct dead_letter_info *death,
    struct system_attribute ret_system_attributes[SYSTEM_ATTRIBUTE_COUNT]);

#endif
