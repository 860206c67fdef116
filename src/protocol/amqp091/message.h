/* Converts between AMQP 0-9-1 messages and stored messages.
 *
 * A message that was published with 0-9-1 is stored as a raw body and a block
 * (encoding/amqp091_block.h), and is delivered unchanged. Any other message is converted through
 * protocol/content. Any thread. */
#ifndef HF_PROTOCOL_AMQP091_MESSAGE_H
#define HF_PROTOCOL_AMQP091_MESSAGE_H

#include "encoding/amqp091_block.h"
#include "protocol/amqp/delay.h"
#include "protocol/content/content.h"

/* Fills in *ret_publish, which must be zeroed. p is the decoded form of block->properties.
 * body.size is at most LIMIT_MESSAGE_BYTES. If body.data is NULL, the caller copies the body to the
 * start of ret_publish->body afterwards.
 *
 * On success, the caller owns ret_publish->body. Returns ST_INVALID if the expiration is invalid,
 * and ST_NOMEM if memory is exhausted. */
enum status amqp091_message_publish(const struct amqp091_block *block,
                                    const struct amqp091_properties *p,
                                    struct slice body,
                                    struct publish_fields *ret_publish) MUST_USE;

#define AMQP091_DELAY_RULE                                                                         \
    "the header '" AMQP_DELIVERY_TIME_NAME "' must be an integer in milliseconds since 1970, at "  \
    "most 100 years from now"

/* Applies the header with a delivery time, if there is one. Returns false if it breaks
 * AMQP091_DELAY_RULE. */
bool amqp091_message_delay(struct slice headers,
                           uint64_t wall_ms,
                           struct publish_fields *publish) MUST_USE;

/* Appends the routing keys in the array of a header CC or BCC, in the form of amqp091_block.cc. */
void amqp091_message_put_keys(struct bytes *out, struct slice array);

/* A stored message in the form in which a consumer receives it. */
struct amqp091_message {
    struct amqp091_block block;
    struct slice body;
    /* The remaining fields are private. `content` is set only if `properties` is not empty. */
    struct bytes properties;
    struct content content;
};

/* Initializes m from a delivery of any protocol's message, and borrows from d and queue.
 *
 * A message from another protocol gets the default exchange, and `queue` as its routing key. The
 * table new_headers, which is usually empty, is merged into the headers. The function allocates
 * memory only if it converts or edits the message. */
void amqp091_message_init(struct amqp091_message *m,
                          const struct delivery *d,
                          struct slice queue,
                          struct slice new_headers);
/* Frees the memory of a conversion. */
void amqp091_message_fini(struct amqp091_message *m);

#endif
