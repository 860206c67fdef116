/* Builds listings, which are copies of a manifest. The state's queues and a listing's
 * topics are both sorted by queue number, so one pass compares them. */
#include "store/listing.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/backlog/backlog.h"
#include "queue/topic/subscription.h"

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
        const struct listed_topic t = {
            q->number, topic_seek(q->topic, 0).position, q->topic->end.position,
            min_u64(topic_needed_from(q->topic), q->topic->end.position)};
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

uint64_t
archive_manifest_bytes(const struct state *s)
{
    uint64_t all = 0;
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        all += q->topic == NULL ? 0 : topic_archive_bytes(q->topic);
    }
    return all;
}

struct listed_segment
backlog_listed(const struct backlog_segment *g)
{
    return (struct listed_segment){
        .name = {g->queue, g->id},
        .size_bytes = g->size_bytes,
        .crc = g->crc,
        .needed_ms =
            g->stream.kind == BACKLOG_DEAD || backlog_is_stats(g) ? UINT64_MAX : g->front.ready_ms,
        .is_stats = backlog_is_stats(g),
    };
}

void
backlog_listing_make(const struct state *s, struct store_listing *ret_listing)
{
    struct store_listing l = {0};
    l.segments = mem_alloc(backlog_file_count(s) * sizeof *l.segments);
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        for (const struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
             g = backlog_file_after(q, g->id))
            l.segments[l.segment_count++] = backlog_listed(g);
    }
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
