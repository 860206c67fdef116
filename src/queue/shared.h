/* Shared blobs: the copies of a topic's message, one in each subscription, have one blob.
 *
 * Each queue counts all its bytes against its own limit. The node counts them once, and
 * an image has them once. What that takes lies beyond the blob's size, where only the
 * core thread looks. A message has such a blob exactly when it has an envelope. For
 * src/queue alone. */
#ifndef HF_QUEUE_SHARED_H
#define HF_QUEUE_SHARED_H

#include "queue/state.h"

#include <string.h>

struct shared_body {
    uint32_t consumers;           /* messages, also those that only the journal has */
    uint32_t snapshot_generation; /* the last image that has the blob, */
    uint32_t snapshot_queue;      /* with the message of this queue */
};

static inline size_t
share_offset(size_t blob_size)
{
    return (blob_size + _Alignof(struct shared_body) - 1) &
           ~(_Alignof(struct shared_body) - 1);
}

/* NULL: its blob is its own. */
static inline struct shared_body *
share_of(const struct message *m)
{
    return m->fields.envelope_size == 0
               ? NULL
               : (void *)(m->body->data + share_offset(m->body->size));
}

/* The blob for a message of these parts, shared or not. NULL, only if may_fail: no
 * memory. */
static inline struct blob *
message_blob_new(const struct record_publish *p, bool may_fail)
{
    const struct slice parts[] = {p->body, p->key, p->attributes, p->envelope};
    size_t size = p->body.size + p->key.size + p->attributes.size + p->envelope.size;
    size_t room =
        p->envelope.size == 0 ? size : share_offset(size) + sizeof(struct shared_body);
    struct blob *blob = may_fail ? blob_try_new(room) : blob_new(room);
    if (blob == NULL)
        return NULL;
    uint8_t *end = blob->data;
    for (int i = 0; i < 4; end += parts[i++].size)
        if (parts[i].size > 0)
            memcpy(end, parts[i].data, parts[i].size);
    if (room > size)
        memset(end, 0, room - size);
    blob->size = (uint32_t)size;
    return blob;
}

/* m has its fields. Takes the reference. */
static inline void
message_hold_blob(struct state *s, struct message *m, struct blob *blob)
{
    m->body = blob;
    if (m->fields.envelope_size > 0 && share_of(m)->consumers++ == 0)
        s->shared_bytes += blob->size;
}

static inline void
message_drop_blob(struct state *s, struct message *m)
{
    if (m->fields.envelope_size > 0 && m->body != NULL && --share_of(m)->consumers == 0)
        s->shared_bytes -= m->body->size;
    blob_put(m->body);
    m->body = NULL;
}

#endif
