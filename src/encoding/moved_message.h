/* Encodes and decodes a message that `holdfastctl migrate` moves between two brokers. The admin command
 * `migrate write` carries a sequence of them. The encoding is never stored.
 *
 *   u8        an enum moved_kind
 *   u8        `attribute_count`
 *   u32       for each slice of struct moved_message in its order: the size, followed by the bytes
 *
 * The data of `migrate write` and of `migrate check` has these fields. A block is a u32 size followed by
 * that many bytes.
 *
 *   block     the virtual host, such as "/", or nothing for the queues of SQS
 *   16 bytes  only in a write: the random id of the tool's invocation
 *   the rest  in a check: a block with the name of each queue. In a write, for each message: a u64
 *             number that increases within the invocation, a block with its queue, and the message.
 *
 * Any thread. */
#ifndef HF_ENCODING_MOVED_MESSAGE_H
#define HF_ENCODING_MOVED_MESSAGE_H

#include "base/bytes.h"

#define MOVED_REQUEST_ITEMS 1000 /* The most messages or names that one request handles. */

/* In a check, the name of a delayed exchange has this prefix. */
#define MOVED_EXCHANGE_PREFIX "exchange:"

enum moved_kind {
    MOVED_AMQP = 1,
    MOVED_SQS = 2,
};

/* The slices are borrowed. Those of the other kind are empty. */
struct moved_message {
    enum moved_kind kind;
    uint8_t attribute_count;
    struct slice body; /* The bytes that the publisher sent, without any escapes. */
    /* For MOVED_AMQP: */
    struct slice exchange;
    struct slice routing_key;
    struct slice properties; /* The property flags and properties of the content header frame. */
    /* For MOVED_SQS. Each may be empty. */
    struct slice attributes;   /* In any order, encoded as in encoding/sqs_block.h. */
    struct slice group;        /* MessageGroupId */
    struct slice dedup;        /* MessageDeduplicationId, which is only shown to consumers. */
    struct slice trace;        /* AWSTraceHeader */
    struct slice sender;       /* SenderId */
    struct slice publisher_id; /* The MessageId at the source. */
    struct slice dead_source;  /* The name of the queue in DeadLetterQueueSourceArn. */
};

/* Appends an encoded message. Its slices must not point into out. */
void moved_message_put(struct bytes *out, const struct moved_message *m);

/* Reads the next message, which borrows from r. Returns false if it is truncated or has an unknown
 * kind. Does not validate the contents of the slices. */
bool moved_message_read(struct reader *r, struct moved_message *ret) MUST_USE;

#endif
