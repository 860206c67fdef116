/* Converts between the JSON of an SQS message and struct moved_message. A received message is not read
 * into a tree, because a body that Holdfast returns can contain NUL. */
#ifndef HF_CTL_COMMANDS_MIGRATE_SQS_MESSAGE_H
#define HF_CTL_COMMANDS_MIGRATE_SQS_MESSAGE_H

#include "base/json/json_walk.h"
#include "encoding/moved_message.h"

/* A message of a response to ReceiveMessage. The slices are valid until the next one is read. */
struct sqs_received {
    struct moved_message message;
    struct slice handle;
    bool is_redelivered;
    bool is_malformed; /* True if the reading has ended because the response is invalid. */
    /* Private: */
    struct json_walk walk;
    bool has_list;
    struct bytes texts;
    struct bytes attributes;
};

/* Begins to read a response, which must be valid UTF-8 and outlive *r. */
void sqs_received_init(struct sqs_received *r, struct slice response);

/* Reads the next message. Returns false at the end. */
bool sqs_received_next(struct sqs_received *r);

/* Frees the buffers. */
void sqs_received_fini(struct sqs_received *r);

/* Returns true if all the texts of a message are UTF-8. */
bool sqs_message_is_text(const struct moved_message *m);

/* Writes a message for which sqs_message_is_text() is true as members of a SendMessageBatch entry. The
 * target neither delays it again nor merges it with another message. */
void sqs_message_put(struct json_writer *w, const struct moved_message *m, bool is_fifo);

#endif
