/* Renders a message with the delivery form FORM_SNS as an SNS notification, which is a JSON
 * object that contains the message and its attributes. content_init() does this for every
 * protocol, so the queues store only the published message. */
#ifndef HF_PROTOCOL_CONTENT_NOTIFICATION_H
#define HF_PROTOCOL_CONTENT_NOTIFICATION_H

#include "protocol/content/content.h"

/* Returns the SequenceNumber of a FIFO topic's message, given the id that its publisher received.
 * As on AWS, the number has 20 digits and differs from the SequenceNumber of the copy in a queue. */
static inline uint64_t
notification_sequence(const struct uuid *publish_id)
{
    return UINT64_C(10000000000000000000) + uuid7_sequence(publish_id);
}

/* Appends the notification as JSON text. message_id is the id of the copy in its queue. `published` is the message as it was published, converted
 * with ATTRIBUTES_SQS as the encoding that needs no conversion. The result depends only on the
 * arguments, so every delivery of a message has the same body. Any thread. */
void notification_put(struct bytes *out,
                      const struct uuid *message_id,
                      const struct content *published,
                      const struct envelope *envelope);

#endif
