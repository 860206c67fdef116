/* Lists the encodings in which the body and the attributes of a message are stored. */
#ifndef HF_ENCODING_KINDS_H
#define HF_ENCODING_KINDS_H

#include <stdbool.h>

/* The encoding of a message body. */
enum body_type {
    BODY_TEXT = 1,   /* The contents of a JSON string, without the quotes. */
    BODY_BINARY = 2, /* Binary data, encoded as base64. */
    BODY_AMQP = 3,   /* All sections of an AMQP 1.0 message, as received. */
    /* Bytes that the publisher has declared to be text. They may not be valid UTF-8. */
    BODY_RAW_TEXT = 4,
    BODY_RAW_BINARY = 5, /* Binary data without an encoding. */
};

/* Returns true if a body of this type is stored without an encoding. */
static inline bool
body_is_raw(enum body_type type)
{
    return type >= BODY_RAW_TEXT;
}

/* Returns the type that clients see for a stored body. Clients see BODY_RAW_TEXT as BODY_TEXT, and
 * BODY_RAW_BINARY as BODY_BINARY. */
static inline enum body_type
body_public_type(enum body_type type)
{
    return type == BODY_RAW_TEXT ? BODY_TEXT : type == BODY_RAW_BINARY ? BODY_BINARY : type;
}

/* The encoding of a message's attributes. A BODY_AMQP message has its attributes inside
 * the body. */
enum attributes_kind {
    ATTRIBUTES_NONE,
    ATTRIBUTES_JSON,    /* A JSON object of strings, from the WebSocket protocol. */
    ATTRIBUTES_SQS,     /* See encoding/sqs_block.h. */
    ATTRIBUTES_SMQ,     /* See encoding/smq_block.h. */
    ATTRIBUTES_AMQP091, /* See encoding/amqp091_block.h. */
};
#define ATTRIBUTES_KIND_MAX ATTRIBUTES_AMQP091

/* Returns true if attributes of this kind name the exchange to which the message was published. */
static inline bool
attributes_have_exchange(enum attributes_kind kind)
{
    return kind == ATTRIBUTES_AMQP091;
}

#endif
