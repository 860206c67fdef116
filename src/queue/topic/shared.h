/* Lets the copies of a topic message in all subscriptions share one blob. Internal to
 * src/queue.
 *
 * Each queue counts the blob's full size against its own memory limit. The node's total
 * counts the blob once, and a snapshot stores it once.
 *
 * The bookkeeping (struct shared_body) is stored in the blob's allocation after its
 * blob->size bytes of data, and only the core thread accesses it. Every topic message
 * has a shared blob, and no other message does. A topic message is recognized by its
 * envelope (queue/topic/envelope.h). */
#ifndef HF_QUEUE_SHARED_H
#define HF_QUEUE_SHARED_H

#include "queue/state.h"

#include <string.h>

struct shared_body {
    /* The number of messages that use the blob, including messages that only the undo
     * log retains. */
    uint32_t message_count;
    /* The generation number of the last snapshot that wrote the blob. */
    uint32_t snapshot_generation;
    /* Identifies the one copy of the topic message whose frame contains the blob in the last
     * snapshot. The other copies in that snapshot refer to this queue number and id instead of
     * repeating the data. */
    uint64_t snapshot_queue;
    struct uuid snapshot_id;
};

static inline size_t
share_offset(size_t blob_size)
{
    return (blob_size + _Alignof(struct shared_body) - 1) & ~(_Alignof(struct shared_body) - 1);
}

/* Returns the bookkeeping of the message's shared blob, or NULL if the blob is not
 * shared. */
static inline struct shared_body *
share_of(const struct message *m)
{
    return m->fields.envelope_size == 0 ? NULL
                                        : (void *)(m->body->data + share_offset(m->body->size));
}

/* Allocates a message blob with the body, key, attributes, job id and envelope of p. If memory
 * is exhausted, returns NULL when may_fail is true and aborts otherwise. */
static inline struct blob *
message_blob_new(const struct record_publish *p, bool may_fail)
{
    /* A topic message has no job id. */
    const struct slice parts[] = {p->body, p->key, p->attributes,
                                  p->job.size > 0 ? p->job : p->envelope};
    size_t size = p->body.size + p->key.size + p->attributes.size + parts[3].size;
    size_t capacity =
        p->envelope.size == 0 ? size : share_offset(size) + sizeof(struct shared_body);
    struct blob *blob = may_fail ? blob_try_new(capacity) : blob_new(capacity);
    if (blob == NULL)
        return NULL;
    uint8_t *end = blob->data;
    for (int i = 0; i < 4; end += parts[i++].size)
        if (parts[i].size > 0)
            memcpy(end, parts[i].data, parts[i].size);
    if (capacity > size)
        memset(end, 0, capacity - size);
    blob->size = (uint32_t)size;
    return blob;
}

/* Attaches a blob to m and takes ownership of the reference. m->fields must already be
 * set. */
static inline void
message_hold_blob(struct state *s, struct message *m, struct blob *blob)
{
    m->body = blob;
    if (m->fields.envelope_size > 0 && share_of(m)->message_count++ == 0) {
        s->shared_bytes += blob->size;
        account_add(&s->accounts, m->fields.account, ACCOUNT_SHARED, blob->size);
    }
}

static inline void
message_drop_blob(struct state *s, struct message *m)
{
    if (m->fields.envelope_size > 0 && m->body != NULL && --share_of(m)->message_count == 0) {
        s->shared_bytes -= m->body->size;
        account_add(&s->accounts, m->fields.account, ACCOUNT_SHARED, -(uint64_t)m->body->size);
    }
    blob_put(m->body);
    m->body = NULL;
}

#endif
