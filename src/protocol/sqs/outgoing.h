/* Converts a validated message from SendMessage or from an SNS Publish to the form in which the
 * broker stores it. Network threads only. */
#ifndef HF_PROTOCOL_SQS_OUTGOING_H
#define HF_PROTOCOL_SQS_OUTGOING_H

#include "protocol/sqs/attributes.h"

/* A message to send. Its texts are unescaped and borrowed. */
struct outgoing {
    struct slice body;
    /* The body with JSON escapes if the request has it in that form. Otherwise NULL data. */
    struct slice wire;
    struct slice group;
    /* True if the destination is a FIFO queue or topic. If the client has given no
     * deduplication id (block.dedup.data is NULL), a FIFO message gets the SHA-256 of
     * its body as that id. The broker accepts this generated id only if
     * ContentBasedDeduplication is enabled. */
    bool is_fifo;
    const struct sqs_attribute *attributes; /* block.count attributes, sorted by name. */
    /* The SQS fields to store with the message, such as its sender and deduplication
     * id. outgoing_fill() ignores block.body_md5 and block.attributes, and computes
     * them. */
    struct sqs_block block;
    struct labels labels;
};

/* The per-thread objects that outgoing_fill() uses. It overwrites both buffers. */
struct outgoing_tools {
    struct hasher *hasher;
    struct bytes *scratch;
    struct bytes *block;
};

/* Stores the message in the zeroed *send, except for its delay and its counted size. Stores the
 * MD5 of the body in ret_body_md5. If the message has attributes and ret_attributes_md5 is not
 * NULL, stores their MD5 there. Returns false if memory is exhausted. */
bool outgoing_fill(const struct outgoing *m,
                   const struct outgoing_tools *tools,
                   struct api_send *send,
                   uint8_t ret_body_md5[MD5_BYTES],
                   uint8_t *ret_attributes_md5) MUST_USE;

#endif
