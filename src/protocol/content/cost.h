/* Estimates the time that converting a message takes (protocol/content/content.h). Any thread. */
#ifndef HF_PROTOCOL_CONTENT_COST_H
#define HF_PROTOCOL_CONTENT_COST_H

#include "base/blob.h"
#include "rpc/rpc.h"

/* Returns the size of a plain body whose conversion takes about as long as that of the message.
 * That is the message's size, plus a fixed amount for each AMQP header value that becomes text. The
 * parameters are those of content_init(). */
uint64_t content_cost_bytes(const struct blob *message,
                            const struct message_fields *fields,
                            enum attributes_kind own);

#endif
