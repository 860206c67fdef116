/* Renders a message with the delivery form FORM_SNS as an SNS notification, which is a JSON
 * object that contains the message and its attributes. content_init() does this for every
 * protocol, so the queues store only the published message. */
#ifndef HF_PROTOCOL_CONTENT_NOTIFICATION_H
#define HF_PROTOCOL_CONTENT_NOTIFICATION_H

#include "protocol/content/content.h"

/* Appends the notification as JSON text. message_id is the id of the copy in its queue. `published` is the message as it was published, converted
 * with ATTRIBUTES_SQS as the encoding that needs no conversion. The result depends only on the
 * arguments, so every delivery of a message has the same body. Any thread. */
void notification_put(struct bytes *out,
                      const struct uuid *message_id,
                      const struct content *published,
                      const struct envelope *envelope);

#endif
