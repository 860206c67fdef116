/* Renders a message with the delivery form FORM_SNS as an SNS notification, which is a JSON
 * object that contains the message and its attributes. content_init() does this for every
 * protocol, so the queues store only the published message. */
#ifndef HF_PROTOCOL_CONTENT_NOTIFICATION_H
#define HF_PROTOCOL_CONTENT_NOTIFICATION_H

#include "protocol/content/content.h"

/* Returns the SNS SequenceNumber of a message in a FIFO topic. publish_id is the
 * message id that the publisher received. As on AWS, the number has 20 digits, and
 * differs from the SQS SequenceNumber that the message gets in a subscribed queue. */
static inline uint64_t
notification_sequence(const struct uuid *publish_id)
{
    return UINT64_C(10000000000000000000) + uuid7_sequence(publish_id);
}

/* Appends the SNS notification for a message as JSON text. message_id is the id that
 * the message has in the subscribed queue. `published` is the original message, from a
 * content_init() call with ATTRIBUTES_SQS as the parameter `own`. The result depends
 * only on the arguments, so every delivery of a message has the same body. Any
 * thread. */
void notification_put(struct bytes *out,
                      const struct uuid *message_id,
                      const struct content *published,
                      const struct envelope *envelope,
                      const struct message_fields *fields);

#endif
