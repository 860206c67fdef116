/* Validates and encodes SQS message attributes, and converts the attributes of messages
 * from other protocols. */
#ifndef HF_PROTOCOL_SQS_ATTRIBUTES_H
#define HF_PROTOCOL_SQS_ATTRIBUTES_H

#include "encoding/sqs_block.h"
#include "protocol/content/content.h"
#include "protocol/http/hash.h"
#include "protocol/sqs/input.h"

/* Validates the count, names, types and values of the attributes, and sorts them by
 * name. Returns FAULT_PARAMETER if an attribute is invalid or duplicated. */
struct sqs_error attributes_check(struct sqs_attributes *set);
/* Returns the bytes that the attributes add to the message size. May be called before
 * attributes_check(). */
size_t attributes_counted_size(const struct sqs_attributes *set);
/* Returns the value of the named attribute for use as a label, which is the kind or
 * subject of a message that is published to a topic. Returns an empty slice if there is
 * no such attribute, and LABEL_BAD if its value is binary. */
struct slice attributes_label(const struct sqs_attributes *set, const char *name);
/* Appends validated attributes in the encoding that MD5OfMessageAttributes is computed
 * from. */
void attributes_put(const struct sqs_attributes *set, struct bytes *out);
/* Appends the attributes of a message from another protocol, encoded as by
 * attributes_put(). A value that XML cannot represent gets the type Binary. An
 * attribute whose name XML cannot represent is omitted. */
void attributes_put_converted(const struct content *content, struct bytes *out);

/* Returns true if SQS allows the text in a message. It must be valid UTF-8 that XML 1.0
 * can represent. */
bool is_message_text(struct slice text);

#endif
