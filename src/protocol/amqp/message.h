/* Message: between AMQP's sections and the engine's fields. A message that came by AMQP
 * is kept as it came, and leaves so but for the counts in its header. Pure. */
#ifndef HF_PROTOCOL_AMQP_MESSAGE_H
#define HF_PROTOCOL_AMQP_MESSAGE_H

#include "protocol/amqp/door.h"
#include "protocol/amqp/error.h"
#include "protocol/content/amqp_sections.h"

#define AMQP_HEADER_BYTES 32 /* the most that amqp_put_header() writes */

/* A publish of the message, whose sections were read; its body is the caller's. With an
 * error there is none. */
struct amqp_error amqp_message_publish(const struct amqp_options *options,
                                       struct slice message,
                                       const struct amqp_sections *sections,
                                       struct publish_fields *ret_publish);

struct amqp_header {
    bool is_durable;
    uint8_t priority;
    uint32_t ttl_ms; /* 0: none */
};

/* Makes the body of a delivery that came by another door BODY_AMQP. False: no memory. */
bool amqp_message_convert(struct delivery *d) MUST_USE;
/* Of BODY_AMQP: its header, and all behind it, borrowed from the delivery. */
struct slice amqp_message_split(const struct delivery *d,
                                struct amqp_header *ret_header);
/* deliveries: with this one. */
void amqp_put_header(struct bytes *out,
                     const struct amqp_header *header,
                     uint32_t deliveries);

#endif
