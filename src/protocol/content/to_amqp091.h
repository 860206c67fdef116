/* Gives any stored message the body and the properties of an AMQP 0-9-1 message. Deliveries need
 * this form, and so does a dead letter that is forwarded to an exchange. Any thread. */
#ifndef HF_PROTOCOL_CONTENT_TO_AMQP091_H
#define HF_PROTOCOL_CONTENT_TO_AMQP091_H

#include "protocol/content/content.h"

/* Initializes c like content_init_raw(), and appends the message's encoded properties to out. The
 * table new_headers is merged into the headers. The caller must call content_fini(). Returns false
 * if the headers may lack an attribute because of a size limit. */
bool content_to_amqp091(struct content *c,
                        const struct uuid *id,
                        const struct blob *message,
                        const struct message_fields *fields,
                        struct slice new_headers,
                        struct bytes *out);

#endif
