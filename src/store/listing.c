/* Builds listings, which are copies of a manifest. The state's queues and a listing's
 * topics are both sorted by queue number, so one pass compares them. */
#include "store/listing.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/backlog/backlog.h"
#include "queue/topic/subscription.h"
#include "queue/trash/trash.h"

#include <stdlib.h>

struct listed_segment
archive_listed(const struct queue *q, const struct archive_segment *segment)
{
    return (struct listed_segment){
        .name = {q->number, segment->start.position},
        .size_bytes = segment->size_bytes,
        .crc = segment->crc,
        .last_ms = segment->last_ms,
    };
}

static void
put_segments(struct bytes *out, const struct queue *q, uint64_t from)
{
    const struct archive_segment *segment;
    while ((segment = topic_segment_at(q->topic, from)) != NULL) {
        const struct listed_segment listed = archive_listed(q, segment);
        bytes_put(out, &listed, sizeof listed);
        from = segment->start.position + segment->size_bytes;
    }
}

static struct listed_topic
topic_listed(const struct queue *q)
{
    const struct topic *t = q->topic;
    return (struct listed_topic){q->number, topic_seek(t, 0).position, t->end.position,
                                 min_u64(topic_needed_from(t), t->end.position)};
}

bool
archive_listing_make(const struct state *s,
                     const struct listed_topic *previous,
                     size_t previous_count,
                     struct store_listing *ret_listing)
{
    struct store_listing l = {.next_queue = s->next_queue};
    struct bytes segments = {0};
    size_t same_count = 0;
    size_t at = 0;
    l.topics = mem_alloc(s->queue_count * sizeof *l.topics);
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->topic == NULL)
            continue;
        const struct listed_topic t = topic_listed(q);
        while (at < previous_count && previous[at].number < t.number)
            at++;
        bool is_previous = at < previous_count && previous[at].number == t.number;
        same_count += is_previous && previous[at].start == t.start && previous[at].end == t.end &&
                      previous[at].needed_from == t.needed_from;
        put_segments(&segments, q,
                     is_previous && previous[at].end > t.start ? previous[at].end : t.start);
        l.topics[l.topic_count++] = t;
    }
    l.segments = (void *)segments.data;
    l.segment_count = segments.size / sizeof *l.segments;
    *ret_listing = l;
    return same_count != previous_count || same_count != l.topic_count;
}

/* Compares queue numbers, or listed topics, which begin with their number. */
static int
compare_numbers_cb(const void *a, const void *b)
{
    return compare_u64(*(const uint64_t *)a, *(const uint64_t *)b);
}

static struct listed_topic *
find_topic(const struct listed_topic *topics, size_t count, uint64_t number)
{
    return count == 0 ? NULL : bsearch(&number, topics, count, sizeof *topics, compare_numbers_cb);
}

bool
archive_listing_make_partial(struct state *s,
                             const struct listed_topic *previous,
                             size_t previous_count,
                             struct store_listing *ret_listing)
{
    struct store_listing l = {.next_queue = s->next_queue, .is_partial = true};
    struct bytes segments = {0};
    uint64_t *numbers = (void *)s->changed_topics.data;
    size_t count = s->changed_topics.size / sizeof *numbers;
    if (count > 0)
        qsort(numbers, count, sizeof *numbers, compare_numbers_cb);
    l.topics = mem_alloc(count * sizeof *l.topics);
    /* After a rollback, a number may be unused again, or may belong to another queue. */
    for (size_t i = 0; i < count && numbers[i] < s->next_queue; i++) {
        const struct queue *q = state_queue(s, numbers[i]);
        struct listed_topic t = {.number = numbers[i], .start = LISTED_DELETED};
        if (i > 0 && numbers[i] == numbers[i - 1])
            continue;
        if (q != NULL && q->topic != NULL) {
            const struct listed_topic *old = find_topic(previous, previous_count, q->number);
            t = topic_listed(q);
            put_segments(&segments, q, max_u64(old == NULL ? 0 : old->end, t.start));
        }
        l.topics[l.topic_count++] = t;
    }
    l.segments = (void *)segments.data;
    l.segment_count = segments.size / sizeof *l.segments;
    *ret_listing = l;
    return l.topic_count > 0;
}

void
archive_listing_make_topic(const struct state *s,
                           uint64_t number,
                           struct store_listing *ret_listing)
{
    const struct queue *q = state_queue(s, number);
    struct bytes segments = {0};
    if (q != NULL && q->topic != NULL)
        put_segments(&segments, q, topic_seek(q->topic, 0).position);
    *ret_listing =
        (struct store_listing){.segments = (void *)segments.data,
                               .segment_count = segments.size / sizeof(struct listed_segment)};
}

void
archive_changes_add_needed(struct state *s,
                           const struct listed_topic *previous,
                           size_t previous_count)
{
    SUBSET_FOREACH (q, s, SUBSET_ARCHIVES) {
        const struct listed_topic *old = find_topic(previous, previous_count, q->number);
        if (old == NULL || old->needed_from != topic_listed(q).needed_from)
            topic_note_change(q);
    }
}

void
archive_changes_clear(struct state *s)
{
    const uint64_t *numbers = (const void *)s->changed_topics.data;
    for (size_t i = 0; i < s->changed_topics.size / sizeof *numbers; i++) {
        const struct queue *q = state_queue(s, numbers[i]);
        if (q != NULL && q->topic != NULL)
            q->topic->is_changed = false;
    }
    bytes_fini(&s->changed_topics);
    s->has_untracked_topics = false;
}

/* The array is copied only if a topic is added or removed. */
void
listed_topics_update(struct listed_topic **topics,
                     size_t *count,
                     const struct store_listing *listing)
{
    size_t old_count = listing->is_partial ? *count : 0;
    bool needs_merge = !listing->is_partial;
    for (size_t i = 0; i < listing->topic_count && !needs_merge; i++) {
        struct listed_topic *old = find_topic(*topics, old_count, listing->topics[i].number);
        needs_merge = (old != NULL) == (listing->topics[i].start == LISTED_DELETED);
        if (old != NULL)
            *old = listing->topics[i];
    }
    if (!needs_merge)
        return;
    struct listed_topic *old = *topics;
    struct listed_topic *merged = mem_alloc((old_count + listing->topic_count) * sizeof *merged);
    size_t at = 0;
    *count = 0;
    for (size_t i = 0; i < listing->topic_count; i++) {
        const struct listed_topic *t = &listing->topics[i];
        while (at < old_count && old[at].number < t->number)
            merged[(*count)++] = old[at++];
        at += at < old_count && old[at].number == t->number;
        if (t->start != LISTED_DELETED)
            merged[(*count)++] = *t;
    }
    while (at < old_count)
        merged[(*count)++] = old[at++];
    mem_free(old);
    *topics = merged;
}

uint64_t
archive_manifest_bytes(const struct state *s)
{
    return s->accounts.sum.bytes[ACCOUNT_ARCHIVE];
}

struct listed_segment
backlog_listed(const struct backlog_segment *g)
{
    return (struct listed_segment){
        .name = {backlog_file_queue(g), g->id},
        .size_bytes = g->size_bytes,
        .crc = g->crc,
        .needed_ms =
            g->stream.kind == BACKLOG_DEAD || backlog_is_stats(g) || g->queue >= BIN_FIRST_NUMBER
                ? UINT64_MAX
                : g->front.ready_ms,
        .is_stats = backlog_is_stats(g),
        .is_binned = g->queue >= BIN_FIRST_NUMBER,
    };
}

void
backlog_listing_make(const struct state *s, struct store_listing *ret_listing)
{
    struct store_listing l = {0};
    l.segments = mem_alloc(backlog_file_count(s) * sizeof *l.segments);
    QUEUE_AND_BIN_FOREACH (q, s)
        for (const struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
             g = backlog_file_after(q, g->id))
            l.segments[l.segment_count++] = backlog_listed(g);
    if (s->trash.segments > 0) /* An adopted segment has the name that its source gave it. */
        listed_segments_sort(l.segments, l.segment_count);
    *ret_listing = l;
}

static int
compare_cb(const void *a, const void *b)
{
    return segment_name_compare(((const struct listed_segment *)a)->name,
                                ((const struct listed_segment *)b)->name);
}

void
listed_segments_sort(struct listed_segment *segments, size_t count)
{
    if (count > 0)
        qsort(segments, count, sizeof *segments, compare_cb);
}

const struct listed_segment *
listed_segments_find(const struct listed_segment *segments, size_t count, struct segment_name name)
{
    const struct listed_segment key = {.name = name};
    return count == 0 ? NULL : bsearch(&key, segments, count, sizeof key, compare_cb);
}
