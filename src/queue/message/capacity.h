/* Compares the size of a queue with the length limits in its settings. The leader's admission
 * (broker/publish/admission.h) counts all messages. Applying a record counts only durable ones,
 * because it must have the same result on every node. */
#ifndef HF_QUEUE_CAPACITY_H
#define HF_QUEUE_CAPACITY_H

#include "queue/message/dedup.h"

/* The amounts that the length limits restrict. */
struct queue_size {
    uint64_t messages;      /* For max-messages. */
    uint64_t memory_bytes;  /* For max-messages-memory. */
    uint64_t waiting;       /* For max-length. */
    uint64_t waiting_bytes; /* For max-length-bytes. See message_length_bytes(). */
};

static inline bool
queue_drops_head(const struct queue *q)
{
    return q->settings[SETTING_ON_OVERFLOW] == ON_OVERFLOW_DROP_HEAD;
}

/* Returns the first limit of q that `size` exceeds, or SETTING_COUNT. max-messages and
 * max-messages-memory count as `quarters` quarters of their values. */
static inline enum setting_id
queue_exceeded_limit(const struct queue *q, struct queue_size size, unsigned quarters)
{
    if (size.messages > (q->settings[SETTING_MAX_MESSAGES] * quarters + 3) / 4)
        return SETTING_MAX_MESSAGES;
    if (size.memory_bytes > q->settings[SETTING_MAX_MESSAGES_MEMORY] * quarters / 4)
        return SETTING_MAX_MESSAGES_MEMORY;
    if (size.waiting > q->settings[SETTING_MAX_LENGTH])
        return SETTING_MAX_LENGTH;
    return size.waiting_bytes > q->settings[SETTING_MAX_LENGTH_BYTES] ? SETTING_MAX_LENGTH_BYTES
                                                                      : SETTING_COUNT;
}

/* Returns true if the queue's durable messages and deduplication ids leave no space for a message
 * with this message_cost_bytes() and message_length_bytes(). Delayed messages count as waiting.
 * If may_displace is set, a queue with on-overflow=drop-head has space at its length limits. */
static inline bool
queue_is_full_for(const struct queue *q,
                  uint64_t cost_bytes,
                  uint64_t length_bytes,
                  bool may_displace)
{
    const struct queue_counts *c = &q->counts;
    struct queue_size size = {c->durable + 1,
                              queue_memory_bytes(q) - c->volatile_bytes + cost_bytes, 0, 0};
    if (!may_displace || !queue_drops_head(q)) {
        size.waiting = q->waiting.count + c->paged - c->paged_dead - c->volatile_waiting + 1;
        size.waiting_bytes = c->waiting_bytes - c->volatile_waiting_bytes + length_bytes;
    }
    return queue_exceeded_limit(q, size, 4) != SETTING_COUNT;
}

#endif
