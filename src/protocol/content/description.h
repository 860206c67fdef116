/* Describes a stored message for an operator, who searches it or sees it in a list.
 *
 * A description has more attributes than a consumer of another protocol receives. It adds the
 * remaining properties of both versions of AMQP, the labels of a topic message, the attributes
 * inside an SNS notification, and the headers that Celery stores in the body of an SQS message.
 * The time to build it is linear in the size of the message, but a body above
 * LIMIT_TEXT_MESSAGE_BYTES is neither parsed nor wrapped in a notification. Any thread. */
#ifndef HF_PROTOCOL_CONTENT_DESCRIPTION_H
#define HF_PROTOCOL_CONTENT_DESCRIPTION_H

#include "encoding/publisher_id.h"
#include "protocol/content/content.h"

/* The name under which description_has() finds the routing key. */
#define ROUTING_KEY_NAME "routing-key"

/* The slices point into the stored message or into the description, which must not be copied. */
struct description {
    struct slice body; /* Without an encoding. */
    bool is_text;
    /* A name occurs twice if a header has the name of a property. The header then comes first. */
    const struct attribute *attributes;
    size_t attribute_count;
    size_t delivered_count; /* How many of the first attributes any consumer receives. */
    size_t label_count;     /* How many of the last attributes are the labels of a topic message. */
    /* The name of the task or the type of the message, or empty. It is UTF-8 of at most
     * LIMIT_MESSAGE_NAME_BYTES, without commas and control characters. */
    struct slice name;
    struct slice routing_key; /* The routing key of AMQP 0-9-1, or empty. */

    /* The remaining fields are private. */
    struct content content;
    struct content published; /* The message inside a notification. */
    struct bytes all;         /* The storage of `attributes`. */
    struct bytes envelope;    /* The body after base64 decoding, if that is a JSON object. */
    struct bytes unescaped;
    char message_id[UUID_TEXT_SIZE + 1];
};

/* Initializes d from a message's id, blob and fields, as stored in struct message. */
void description_init(struct description *d,
                      const struct uuid *id,
                      const struct blob *message,
                      const struct message_fields *fields);
/* Frees the memory of a description. Accepts a zeroed one. */
void description_fini(struct description *d);

/* If a body is a task as Celery sends it over SQS, stores the publisher_id_text() of the task's id
 * in `buffer` and returns it. Otherwise returns an empty slice. */
struct slice description_task_id(struct slice body, uint8_t buffer[PUBLISHER_ID_BYTES]);

/* Returns true if a message with these stored parts is literal: if description_contains() finds a
 * text in it, then its stored bytes contain description_literal_part() of that text. That is so
 * unless the description decodes base64, formats a number or resolves an unusual JSON escape. A
 * literal message also stores its publisher's id without an encoding. */
bool description_is_literal(struct slice body,
                            struct slice attributes,
                            const struct message_fields *fields);
/* Returns the longest part of a text that JSON does not need to escape. It may be empty. */
struct slice description_literal_part(struct slice text);

/* Returns true if an attribute before the one at this index has the same name. */
bool description_is_hidden(const struct description *d, size_t index);
/* Returns true if the body or the value of an attribute contains the text, which is not empty. */
bool description_contains(const struct description *d, struct slice text);
/* Returns true if an attribute, or the routing key, has exactly this name and value. */
bool description_has(const struct description *d, struct slice name, struct slice value);

#endif
