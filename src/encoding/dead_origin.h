/* Reads the origin that the broker has stored in the attributes of a forwarded dead letter. See
 * queue/message/origin.h for its meaning. Any thread. */
#ifndef HF_ENCODING_DEAD_ORIGIN_H
#define HF_ENCODING_DEAD_ORIGIN_H

#include "base/bytes.h"

struct dead_origin {
    struct slice name; /* Borrowed from the message. It is empty if there is no origin. */
    uint8_t reason;    /* An enum dead_reason. */
};

/* Returns the origin in stored attributes, without validating it. attributes_have_exchange() must be
 * true for their kind. O(1). */
struct dead_origin dead_origin_read(struct slice attributes);

#endif
