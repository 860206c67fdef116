/* Derives the overflow from the positions of the subscriptions, so it has no replicated state. */
#include "broker/overflow.h"

#include "base/mem.h"
#include "broker/fanout.h"
#include "broker/internal.h"
#include "queue/tenant.h"
#include "queue/topic.h"

#include <stdlib.h>

/* The parts of the disk for all overflows, and for the backlogs of all JMS subscribers. */
#define OVERFLOW_DIVISOR 4
#define BACKLOGS_DIVISOR 32

static uint64_t
total_max_bytes(const struct broker *b)
{
    return disk_space_total_bytes(b, STORE_ARCHIVE) / OVERFLOW_DIVISOR;
}

bool
overflow_replaces_backlog(const struct broker *b, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    return !leader_queue_has_demand(leader_queue_of(q)) &&
           q->counts.memory_bytes * b->state->subscriber_count >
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
    return total_max_bytes(b);
}

/* --- The limit for all topics together --- */

static uint64_t
overflow_bytes(const struct queue *q)
{
    return q->topic != NULL && q->settings[SETTING_ARCHIVE_MAX_BYTES] == 0
               ? topic_archive_bytes(q->topic)
               : 0;
}

bool
overflow_archived(struct broker *b, const struct queue *topic, uint64_t size_bytes)
{
    if (overflow_bytes(topic) == 0)
        return false;
    b->disk.overflow_bytes += size_bytes;
    return b->disk.overflow_bytes > total_max_bytes(b);
}

static int
compare_by_owner(const void *left, const void *right)
{
    const struct queue *x = *(const struct queue *const *)left;
    const struct queue *y = *(const struct queue *const *)right;
    if (x->tenant->account != y->tenant->account)
        return x->tenant->account < y->tenant->account ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* Returns the topic with the largest overflow among those of the owner whose overflows are the
 * largest in sum. The topics must be sorted by owner, and one of them must have an overflow. */
static struct queue *
find_largest(struct queue *const *topics, size_t count)
{
    struct queue *result = NULL;
    uint64_t most_bytes = 0;
    for (size_t i = 0; i < count;) {
        struct queue *largest = topics[i];
        uint64_t owner_bytes = 0;
        for (; i < count && topics[i]->tenant == largest->tenant; i++) {
            owner_bytes += overflow_bytes(topics[i]);
            if (overflow_bytes(topics[i]) > overflow_bytes(largest))
                largest = topics[i];
        }
        if (owner_bytes > most_bytes) {
            most_bytes = owner_bytes;
            result = largest;
        }
    }
    return result;
}

/* Drops the segments that no subscriber needs, which would otherwise remain until the topic's next
 * expiry step. It stops early only if the turn is over, so nothing unread is trimmed before them. */
static void
drop_unneeded(struct broker *b, struct queue *const *topics, size_t count)
{
    for (size_t i = 0; i < count && work_may_continue(b);) {
        uint64_t before_bytes = overflow_bytes(topics[i]);
        fanout_trim(b, leader_queue_of(topics[i]));
        uint64_t dropped_bytes = before_bytes - overflow_bytes(topics[i]);
        b->disk.overflow_bytes -= dropped_bytes;
        if (dropped_bytes > 0)
            work_charge(b, WORK_DECISION_STEPS);
        else
            i++;
    }
}

bool
overflow_trim(struct broker *b)
{
    struct queue **topics = mem_alloc(b->state->queue_count * sizeof *topics);
    size_t count = 0;
    uint64_t max_bytes = total_max_bytes(b);
    b->disk.overflow_bytes = 0;
    LIST_FOREACH (node, &b->state->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (overflow_bytes(q) > 0) {
            b->disk.overflow_bytes += overflow_bytes(q);
            topics[count++] = q;
        }
    }
    if (b->disk.overflow_bytes > max_bytes) {
        drop_unneeded(b, topics, count);
        qsort(topics, count, sizeof *topics, compare_by_owner);
    }
    while (b->disk.overflow_bytes > max_bytes && work_may_continue(b)) {
        struct queue *q = find_largest(topics, count);
        b->disk.overflow_bytes -= disk_space_trim_segment(b, q, count);
    }
    mem_free(topics);
    return b->disk.overflow_bytes > max_bytes;
}
