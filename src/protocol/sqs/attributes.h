/* Attributes: those that clients send, and those of messages from other doors. */
#ifndef HF_PROTOCOL_SQS_ATTRIBUTES_H
#define HF_PROTOCOL_SQS_ATTRIBUTES_H

#include "protocol/content/content.h"
#include "protocol/content/sqs_block.h"
#include "protocol/http/hash.h"
#include "protocol/sqs/input.h"

/* Names, types and values; puts the attributes in the order of their names. */
struct sqs_error attributes_check(struct sqs_attributes *set);
/* What they count towards the size of the message; also before they were checked. */
size_t attributes_counted_size(const struct sqs_attributes *set);
/* The value of the one with this name, as a label; empty: there is none. */
struct slice attributes_label(const struct sqs_attributes *set, const char *name);
/* Appends checked attributes as they are hashed. */
void attributes_put(const struct sqs_attributes *set, struct bytes *out);
/* The same for those of another door. A text that XML cannot carry is Binary then; one
 * with such a name is left out. */
void attributes_put_converted(const struct content *content, struct bytes *out);

/* May it stand in a message? Valid UTF-8, and what XML 1.0 can carry. */
bool is_message_text(struct slice text);

#endif
