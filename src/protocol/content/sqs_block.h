/* SQS block: what the SQS door keeps with a message, and gives back as it came.
 *
 * One block after the message's body and key (ATTRIBUTES_SQS); other doors read it
 * with kept_read() and convert it:
 *
 *   0   16  MD5 of the body as text, so that a reader can tell whether it is whole
 *   16  u8  size of the sender's access key id, and the id
 *       u8  size of MessageDeduplicationId (0: none), and the id
 *       u16 size of the AWSTraceHeader (0: none), and the text
 *       u8  number of message attributes
 *       ... the attributes, by name, each as it goes into MD5OfMessageAttributes:
 *           u32 size of the name, name, u32 size of the data type, data type,
 *           1 (text) or 2 (binary), u32 size of the value, value; sizes big-endian */
#ifndef HF_PROTOCOL_CONTENT_SQS_BLOCK_H
#define HF_PROTOCOL_CONTENT_SQS_BLOCK_H

#include "base/bytes.h"

#define SQS_BLOCK_TEXT   1
#define SQS_BLOCK_BINARY 2

struct sqs_block {
    const uint8_t *body_md5; /* NULL: not known */
    struct slice sender;
    struct slice dedup;
    struct slice trace;
    uint8_t count;
    struct slice attributes;
};

struct sqs_block_attribute {
    struct slice name;
    struct slice type;
    struct slice value;
    struct slice encoded; /* all of it, as it is hashed */
    bool is_binary;
};

/* Appends the block; sizes are within those of the parameters. */
void sqs_block_put(const struct sqs_block *sqs_block, struct bytes *out);
/* ST_INVALID: this is no such block. Borrowed from it. */
enum status sqs_block_read(struct slice block,
                           struct sqs_block *ret_sqs_block) MUST_USE;
/* The next attribute; false at the end, or where it is damaged. */
bool sqs_block_next(struct slice *rest, struct sqs_block_attribute *ret);

#endif
