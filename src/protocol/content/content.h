/* Content: a message that came in at any door, in a form that every door can send.
 *
 * A message is kept in the encoding of the door that it came by, so that it leaves there
 * unchanged and at no cost. Only a door that sends another one's message converts, on
 * its own thread, by way of this form. holdfast-amqp(7) has the table. Pure. */
#ifndef HF_PROTOCOL_CONTENT_CONTENT_H
#define HF_PROTOCOL_CONTENT_CONTENT_H

#include "base/blob.h"
#include "rpc/rpc.h"

#define CONTENT_ATTRIBUTES 1024 /* so many are converted: the first ones */

enum attribute_type {
    ATTRIBUTE_TEXT,   /* UTF-8 */
    ATTRIBUTE_NUMBER, /* decimal */
    ATTRIBUTE_BINARY,
};

struct attribute {
    struct slice name; /* UTF-8, not empty */
    struct slice value;
    enum attribute_type type;
};

/* Slices are borrowed from the message, or lie in the rooms. */
struct content {
    struct slice body;
    uint8_t type; /* BODY_TEXT or BODY_BINARY */
    struct slice key;
    struct slice own; /* attributes of the reader's own kind, as they are kept */
    struct attribute *attributes; /* those of another kind: by name, each once */
    size_t attribute_count;
    struct bytes body_buffer;
    struct bytes text_buffer;
};

/* message, fields: as in struct message. Never fails: what cannot be read is passed on
 * as bytes. Allocates only where it converts; content_fini() frees that. */
void content_init(struct content *c,
                  const struct blob *message,
                  const struct message_fields *fields,
                  enum attributes_kind own);
/* For doors whose publishers give labels as the attributes kind and topic: adds these to
 * the converted attributes, unless there is one of that name. */
void content_add_labels(struct content *c, const struct labels *labels);
void content_fini(struct content *c);

#endif
