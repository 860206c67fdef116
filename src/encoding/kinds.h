/* Lists the encodings in which the body and the attributes of a message are stored. */
#ifndef HF_ENCODING_KINDS_H
#define HF_ENCODING_KINDS_H

/* The encoding of a message body. */
enum body_type {
    BODY_TEXT = 1,   /* The contents of a JSON string, without the quotes. */
    BODY_BINARY = 2, /* Binary data, encoded as base64. */
    BODY_AMQP = 3,   /* All sections of an AMQP 1.0 message, as received. */
};

/* The encoding of a message's attributes. A BODY_AMQP message has its attributes inside
 * the body. */
enum attributes_kind {
    ATTRIBUTES_NONE,
    ATTRIBUTES_JSON, /* A JSON object of strings, from the WebSocket protocol. */
    ATTRIBUTES_SQS,  /* See encoding/sqs_block.h. */
    ATTRIBUTES_SMQ,  /* See encoding/smq_block.h. */
};

#endif
