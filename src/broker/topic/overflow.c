/* Derives the overflow from the positions of the subscriptions, so it has no replicated state. */
#include "broker/topic/overflow.h"

#include "base/mem.h"
#include "broker/internal.h"
#include "broker/topic/backfill.h"
#include "broker/topic/fanout.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/topic.h"

#include <stdlib.h>

/* The parts of the disk for all overflows, and for the backlogs of all JMS subscribers. */
#define OVERFLOW_DIVISOR 4
#define BACKLOGS_DIVISOR 32
/* A subscriber counts as reading for this long after an ack or a leader change. */
#define READING_MS       60000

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
        if (sub->fields.position.is_behind)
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

static bool
is_reading(const struct broker *b, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    const struct leader_queue *lq = leader_queue_read(q);
    return (lq->acked_ms != 0 && b->clock.time_ms < lq->acked_ms + READING_MS) ||
           (q->counts.in_flight == 0 && leader_queue_has_demand(lq) &&
            (q->counts.messages == 0 || subscription_may_catch_up(b, sub)));
}

static bool
is_abandoned(const struct broker *b, const struct subscription *sub)
{
    return sub->queue == NULL || (name_is_subscriber(sub->fields.queue) &&
                                  (sub->fields.position.is_paused || !is_reading(b, sub)));
}

/* Returns the size of the topic's oldest segments that only abandoned subscriptions need. */
static uint64_t
abandoned_bytes(const struct broker *b, const struct queue *topic)
{
    const struct topic *t = topic->topic;
    uint64_t from = t->end.position;
    if (queue_is_importing(topic))
        return 0; /* Its subscriptions are imported last. */
    for (uint32_t i = 0; i < t->subscription_count; i++) {
        const struct subscription *sub = t->subscriptions[i];
        if (sub->fields.position.is_behind && !is_abandoned(b, sub))
            from = min_u64(from, sub->fields.position.cursor.position);
    }
    if (from == t->end.position)
        return topic_archive_bytes(t);
    const struct archive_segment *needed = topic_segment_at(t, from);
    return needed == NULL ? 0 : needed->start.position - t->segments[t->first].start.position;
}

struct candidate {
    struct queue *topic;
    uint64_t abandoned_bytes;
};

static int
compare_by_owner(const void *left, const void *right)
{
    const struct queue *x = ((const struct candidate *)left)->topic;
    const struct queue *y = ((const struct candidate *)right)->topic;
    if (x->tenant->account != y->tenant->account)
        return x->tenant->account < y->tenant->account ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* Returns the largest candidate of the owner whose candidates are the largest in sum. They must be
 * sorted by owner, and one of them must have abandoned bytes. */
static struct candidate *
find_largest(struct candidate *candidates, size_t count)
{
    struct candidate *result = NULL;
    uint64_t most_bytes = 0;
    for (struct candidate *c = candidates; c < candidates + count;) {
        struct candidate *largest = c;
        uint64_t owner_bytes = 0;
        for (; c < candidates + count && c->topic->tenant == largest->topic->tenant; c++) {
            owner_bytes += c->abandoned_bytes;
            if (c->abandoned_bytes > largest->abandoned_bytes)
                largest = c;
        }
        if (owner_bytes > most_bytes) {
            most_bytes = owner_bytes;
            result = largest;
        }
    }
    return result;
}

/* Drops the segments that no subscriber needs, which would otherwise remain until the topic's next
 * expiry step. It stops early only if the turn is over, so nothing unread is trimmed before
 * them. */
static void
drop_unneeded(struct broker *b, struct queue *topic)
{
    uint64_t before_bytes = UINT64_MAX;
    while (overflow_bytes(topic) < before_bytes && work_may_continue(b)) {
        before_bytes = overflow_bytes(topic);
        fanout_trim(b, leader_queue_of(topic));
        if (overflow_bytes(topic) < before_bytes)
            work_charge(b, WORK_DECISION_STEPS);
    }
}

bool
overflow_trim(struct broker *b)
{
    uint64_t max_bytes = total_max_bytes(b);
    b->disk.overflow_bytes = b->state->accounts.sum.bytes[ACCOUNT_ARCHIVE];
    if (b->disk.overflow_bytes <= max_bytes)
        return false;
    struct candidate *candidates = mem_alloc(b->state->queue_count * sizeof *candidates);
    size_t count = 0;
    b->disk.overflow_bytes = 0;
    SUBSET_FOREACH (q, b->state, SUBSET_ARCHIVES) {
        if (overflow_bytes(q) == 0)
            continue;
        drop_unneeded(b, q);
        candidates[count] = (struct candidate){q, abandoned_bytes(b, q)};
        b->disk.overflow_bytes += candidates[count++].abandoned_bytes;
    }
    qsort(candidates, count, sizeof *candidates, compare_by_owner);
    while (b->disk.overflow_bytes > max_bytes && work_may_continue(b)) {
        struct candidate *c = find_largest(candidates, count);
        uint64_t size_bytes = disk_space_trim_segment(b, c->topic, count);
        c->abandoned_bytes -= size_bytes;
        b->disk.overflow_bytes -= size_bytes;
    }
    mem_free(candidates);
    return b->disk.overflow_bytes > max_bytes;
}
