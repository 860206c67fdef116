/* Message: between AMQP's sections and the engine's fields. A message that came by AMQP
 * is kept as it came, and leaves so but for the counts in its header and, from a
 * topic, for the annotations that say so (protocol/content/system_attributes.h). Pure. */
#ifndef HF_PROTOCOL_AMQP_MESSAGE_H
#define HF_PROTOCOL_AMQP_MESSAGE_H

#include "protocol/amqp/amqp.h"
#include "protocol/amqp/error.h"
#include "protocol/content/amqp_sections.h"

#define AMQP_HEADER_BYTES 32 /* the most that amqp_put_header() writes */

/* A publish of the message, whose sections were read; its body is the caller's. With an
 * error there is none. */
struct amqp_error amqp_message_publish(const struct amqp_options *options,
                                       struct slice message,
                                       const struct amqp_sections *sections,
                                       bool is_for_topic,
                                       struct publish_fields *ret_publish);

struct amqp_header {
    bool is_durable;
    uint8_t priority;
    uint32_t ttl_ms; /* 0: none */
};

/* It came by another door, or through a topic. */
static inline bool
amqp_message_needs_copy(const struct delivery *d)
{
    return d->fields.type != BODY_AMQP || d->fields.envelope_size > 0;
}

/* Gives such a delivery the BODY_AMQP that is to be sent. False: no memory. */
bool amqp_message_convert(struct delivery *d) MUST_USE;
/* Of BODY_AMQP: its header, and all after it, borrowed from the delivery. */
struct slice amqp_message_split(const struct delivery *d,
                                struct amqp_header *ret_header);
/* deliveries: with this one. */
void amqp_put_header(struct bytes *out,
                     const struct amqp_header *header,
                     uint32_t deliveries);

#endif
