/* Encodes and decodes the SQS block, which is the metadata that the SQS and SNS APIs store with
 * a message.
 *
 * The block is stored after the message's body and key, as attributes of the kind
 * ATTRIBUTES_SQS. The SQS API returns its contents unchanged. Other protocols parse it
 * with sqs_block_read() and convert the attributes.
 *
 * The block has these fields, in order:
 *
 *   16 bytes  MD5 of the unescaped body, with which a consumer verifies the body
 *   u8        size of the sender's access key id, followed by the id
 *   u8        size of MessageDeduplicationId (0 if absent), followed by the id
 *   u16       size of AWSTraceHeader (0 if absent), followed by its text. The size has its
 *             highest bit set if the message was published through SNS, and its next bit if the
 *             message has a publisher's id.
 *   u8        only with that bit: size of the publisher's id, followed by the id
 *   u8        only for SNS: size of the publisher's region, followed by the region
 *   u16       only for SNS: size of the Subject (0 if absent), followed by its text
 *   u8        number of message attributes
 *   the rest  the message attributes, sorted by name
 *
 * Each attribute is encoded as SQS specifies for computing MD5OfMessageAttributes, with
 * big-endian sizes:
 *
 *   u32       size of the name, followed by the name
 *   u32       size of the data type, followed by the data type
 *   u8        1 for a text value, or 2 for a binary value
 *   u32       size of the value, followed by the value */
#ifndef HF_ENCODING_SQS_BLOCK_H
#define HF_ENCODING_SQS_BLOCK_H

#include "base/bytes.h"

/* The account in all ARNs and queue URLs. Holdfast has no accounts. */
#define AWS_ACCOUNT "000000000000"

#define SQS_BLOCK_TEXT   1
#define SQS_BLOCK_BINARY 2

struct sqs_block {
    const uint8_t *body_md5; /* NULL if unknown. */
    struct slice sender;
    struct slice dedup;
    struct slice trace;
    struct slice publisher_id; /* See encoding/publisher_id.h. It may be empty. */
    struct slice region;       /* Empty unless the message was published through SNS. */
    struct slice subject;      /* The Subject of SNS. It is stored only together with a region. */
    uint8_t count;
    struct slice attributes;
};

struct sqs_block_attribute {
    struct slice name;
    struct slice type;
    struct slice value;
    /* The complete encoded attribute, which is the input to the MD5. */
    struct slice encoded;
    bool is_binary;
};

/* Appends the encoded block to out. Each size must fit its length field, and body_md5
 * must not be NULL. */
void sqs_block_put(const struct sqs_block *sqs_block, struct bytes *out);
/* Parses a block. The slices in the result are borrowed from block. Returns ST_INVALID
 * if the block is truncated. */
enum status sqs_block_read(struct slice block, struct sqs_block *ret_sqs_block) MUST_USE;
/* Parses the next attribute and advances rest. Returns false at the end or if the
 * attribute is corrupt. */
bool sqs_block_next(struct slice *rest, struct sqs_block_attribute *ret);

#endif
