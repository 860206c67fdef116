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
    uint32_t binned_count; /* How many of them are in the trash. */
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

/* Adds the blob of the topic message m to the counters if sign is 1, and subtracts it if sign is
 * UINT64_MAX. Its publisher is charged until all copies are in the trash. */
static inline void
share_charge(struct state *s, const struct message *m, uint64_t sign)
{
    const struct shared_body *share = share_of(m);
    s->shared_bytes += sign * m->body->size;
    account_add(&s->accounts, share->binned_count == share->message_count ? 0 : m->fields.account,
                ACCOUNT_SHARED, sign * m->body->size);
}

/* Adds to the counts of the shared blob of m, if it has one. UINT32_MAX subtracts 1. */
static inline void
share_count(struct state *s, const struct message *m, uint32_t messages, uint32_t binned)
{
    struct shared_body *share = share_of(m);
    if (share == NULL)
        return;
    bool keeps_account = share->message_count > share->binned_count &&
                         share->message_count + messages > share->binned_count + binned;
    if (!keeps_account && share->message_count > 0)
        share_charge(s, m, UINT64_MAX);
    share->message_count += messages;
    share->binned_count += binned;
    if (!keeps_account && share->message_count > 0)
        share_charge(s, m, 1);
}

/* Attaches a blob to m and takes ownership of the reference. m->fields must already be
 * set. */
static inline void
message_hold_blob(struct state *s, struct message *m, struct blob *blob)
{
    m->body = blob;
    share_count(s, m, 1, 0);
}

static inline void
message_drop_blob(struct state *s, struct message *m)
{
    if (m->body != NULL)
        share_count(s, m, UINT32_MAX, 0);
    blob_put(m->body);
    m->body = NULL;
}

#endif
