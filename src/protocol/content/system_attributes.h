/* Facts: what the server tells a consumer about a message of a topic, beside what its
 * publisher wrote. Every door tells the same ones, each under names of its own style.
 * Pure. */
#ifndef HF_PROTOCOL_CONTENT_SYSTEM_ATTRIBUTES_H
#define HF_PROTOCOL_CONTENT_SYSTEM_ATTRIBUTES_H

#include "rpc/rpc.h"

enum fact_id {
    FACT_SEQUENCE,
    FACT_KIND,
    FACT_PATH,
    FACT_ACCEPTED,
    FACT_REPLAYED,
    FACT_DEAD_DELIVERIES,
    FACT_DEAD_REASON,
    FACT_DEAD_TIME,
    FACT_COUNT,
};

enum fact_type {
    FACT_IS_NUMBER,
    FACT_IS_TIME, /* a number: milliseconds since 1970 */
    FACT_IS_TEXT,
    FACT_IS_TRUE, /* the text "true" */
};

struct fact_info {
    enum fact_type type;
    const char *websocket;
    const char *pull; /* SQS and SMQ; NULL: they tell it of every message anyway */
    const char *amqp;
};

/* A number or a text; the other one is zero. */
struct fact {
    enum fact_id id;
    uint64_t number;
    struct slice text;
};

const struct fact_info *fact_info(enum fact_id id);
/* Gives how many there are: none for a message of no topic. message, fields: as in
 * struct message; texts are borrowed from it. */
size_t facts_of(const struct blob *message,
                const struct message_fields *fields,
                const struct death *death,
                struct fact ret_facts[FACT_COUNT]);

#endif
