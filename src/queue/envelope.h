/* Envelope: what a message of a topic has beside the fields of every message. It stands
 * after the attributes, wherever those are.
 *
 *   offset size
 *   0      8    sequence number
 *   8      1    size of the kind
 *   9      ...  the kind, then the path
 *
 * Plain data, for src/rpc and the doors too. */
#ifndef HF_QUEUE_ENVELOPE_H
#define HF_QUEUE_ENVELOPE_H

#include "base/blob.h"
#include "base/limits.h"
#include "queue/message_fields.h"

#define ENVELOPE_HEADER_BYTES 9
#define ENVELOPE_BYTES        (ENVELOPE_HEADER_BYTES + LIMIT_KIND_BYTES + LIMIT_PATH_BYTES)

/* What the filters of subscriptions look at. Both may be empty. */
struct labels {
    struct slice kind; /* "article" */
    struct slice path; /* "news/sport"; clients call it `topic` */
};

struct envelope {
    uint64_t sequence; /* one counter a topic, from 1; 0: the message is of no topic */
    struct labels labels;
};

/* Printable ASCII without blank, comma, quote and backslash: so a label needs no escape
 * in JSON, and a comma can part several. */
static inline bool
label_is_valid(struct slice label, size_t max_bytes)
{
    for (size_t i = 0; i < label.size; i++) {
        uint8_t c = label.data[i];
        if (c <= ' ' || c > '~' || c == ',' || c == '"' || c == '\\')
            return false;
    }
    return label.size <= max_bytes;
}

static inline bool
labels_are_valid(const struct labels *labels)
{
    return label_is_valid(labels->kind, LIMIT_KIND_BYTES) &&
           label_is_valid(labels->path, LIMIT_PATH_BYTES);
}

/* Borrows from the bytes. All zero when they are too few. */
static inline struct envelope
envelope_read(struct slice bytes)
{
    if (bytes.size < ENVELOPE_HEADER_BYTES ||
        bytes.data[8] > bytes.size - ENVELOPE_HEADER_BYTES)
        return (struct envelope){.sequence = 0};
    struct slice kind = slice_of(bytes.data + ENVELOPE_HEADER_BYTES, bytes.data[8]);
    struct slice path =
        slice_of(kind.data + kind.size, bytes.size - ENVELOPE_HEADER_BYTES - kind.size);
    return (struct envelope){get_u64(bytes.data), {kind, path}};
}

/* Of a message whose blob is as in struct message. */
static inline struct envelope
envelope_of(const struct blob *body, const struct message_fields *f)
{
    return envelope_read(
        slice_of(body->data + body->size - f->envelope_size, f->envelope_size));
}

#endif
