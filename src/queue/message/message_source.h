/* Presents a stored message to the filters of src/filter. */
#ifndef HF_QUEUE_MESSAGE_SOURCE_H
#define HF_QUEUE_MESSAGE_SOURCE_H

#include "filter/view.h"
#include "queue/model.h"
#include "queue/topic/envelope.h"

/* Returns the parts of a message, which are borrowed from the arguments. data holds the
 * message's body, key and attributes, in this order and with the sizes in f. The
 * result has no id and no deliveries. */
static inline struct message_source
message_source_of(const uint8_t *data, const struct message_fields *f, const struct labels *labels)
{
    return (struct message_source){
        .kind = labels->kind,
        .subject = labels->subject,
        .body = slice_of(data, f->body_size),
        .attributes = slice_of(data + f->body_size + f->key_size, f->attributes_size),
        .body_type = f->type,
        .attributes_kind = f->attributes_kind,
        .key = slice_of(data + f->body_size, f->key_size),
        .received_ms = f->received_ms,
        .priority = message_fields_published_priority(f),
        .durability = f->durability,
    };
}

/* Returns the parts of a message in a queue, which are borrowed from m. */
static inline struct message_source
message_source_of_stored(const struct message *m)
{
    struct envelope envelope = envelope_of(m->body, &m->fields);
    struct message_source source = message_source_of(m->body->data, &m->fields, &envelope.labels);
    source.id = &m->id;
    source.deliveries = m->deliveries;
    return source;
}

#endif
