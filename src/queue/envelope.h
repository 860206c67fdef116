/* Defines the envelope, which holds the additional fields of a topic message. The
 * envelope is always stored after the message's attributes.
 *
 *   offset size
 *   0      8    sequence number
 *   8      1    size of the kind
 *   9      ...  the kind, then the subject
 *
 * This header contains only plain data, so src/rpc and the protocols may include it. */
#ifndef HF_QUEUE_ENVELOPE_H
#define HF_QUEUE_ENVELOPE_H

#include "base/blob.h"
#include "base/limits.h"
#include "queue/message_fields.h"

#define ENVELOPE_HEADER_BYTES 9
#define ENVELOPE_BYTES        (ENVELOPE_HEADER_BYTES + LIMIT_KIND_BYTES + LIMIT_PATH_BYTES)

/* The message labels that subscription filters match. Both may be empty. */
struct labels {
    /* The publisher's category for the message, such as "article". */
    struct slice kind;
    struct slice
        subject; /* The subject, such as "news/sport". Clients call it `topic`. */
};

struct envelope {
    /* The message's sequence number in its topic, from 1. 0 if this is not a topic
     * message. */
    uint64_t sequence;
    struct labels labels;
};

/* Returns true if the label has at most max_bytes of printable ASCII without space,
 * comma, double quote or backslash. Such a label needs no JSON escaping and can be part
 * of a comma-separated list. */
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
           label_is_valid(labels->subject, LIMIT_PATH_BYTES);
}

/* Decodes an envelope, which borrows from bytes. Returns a zeroed envelope if the input
 * is too short. */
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

/* Decodes the envelope at the end of `body`, which holds a message's body, key,
 * attributes and envelope. */
static inline struct envelope
envelope_of(const struct blob *body, const struct message_fields *f)
{
    return envelope_read(
        slice_of(body->data + body->size - f->envelope_size, f->envelope_size));
}

#endif
