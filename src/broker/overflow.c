/* Derives the overflow from the positions of the subscriptions, so it has no state of its own. */
#include "broker/overflow.h"

#include "broker/internal.h"
#include "queue/topic.h"

/* The parts of the disk for one topic's overflow, and for the backlogs of all its subscribers. */
#define OVERFLOW_DIVISOR 4
#define BACKLOGS_DIVISOR 32

bool
overflow_replaces_backlog(const struct broker *b, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    return !leader_queue_has_demand(leader_queue_of(q)) &&
           q->counts.memory_bytes * sub->topic->topic->subscription_count >
               disk_space_total_bytes(b, STORE_BACKLOG) / BACKLOGS_DIVISOR;
}

uint64_t
overflow_needed_from(const struct queue *topic)
{
    const struct topic *t = topic->topic;
    uint64_t from = TOPIC_NOT_NEEDED;
    for (uint32_t i = 0; i < t->subscription_count; i++) {
        const struct subscription *sub = t->subscriptions[i];
        if (sub->fields.position.is_behind && overflow_serves(sub))
            from = min_u64(from, sub->fields.position.cursor.position);
    }
    return from;
}

uint64_t
overflow_archive_max_bytes(const struct broker *b, const struct queue *topic)
{
    uint64_t max_bytes = topic->settings[SETTING_ARCHIVE_MAX_BYTES];
    if (max_bytes > 0 || overflow_needed_from(topic) == TOPIC_NOT_NEEDED)
        return max_bytes;
    return disk_space_total_bytes(b, STORE_ARCHIVE) / OVERFLOW_DIVISOR;
}
