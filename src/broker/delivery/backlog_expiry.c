/* A pass reads each partly expired segment of a queue once, in the order of segment ids.
 *
 * The time ranges in the manifest do not shrink when messages leave. After it has read
 * a segment, the leader therefore stores the earliest times of the remaining messages
 * in the manifest entry (struct backlog_leader_fields). It reads the segment again only
 * when one of those messages expires or the segment grows. */
#include "broker/delivery/backlog_expiry.h"

#include "base/mem.h"
#include "broker/backlog/backlog_reader.h"
#include "broker/backlog/page_records.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/withdraw.h"

#define CHUNK_BYTES    (256u << 10)
#define QUIET_RETRY_MS 2

/* The two times that determine when a message expires, or bounds on those times. */
struct expiry_times {
    uint64_t retained_ms; /* The start of the retention period. */
    uint64_t ttl_end_ms;  /* The end of the time to live, or UINT64_MAX. */
};

struct backlog_expiry {
    /* Reads the segment that is being checked. Between two segments, reader.segment is
     * the id of the segment that was checked last. */
    struct backlog_reader reader;
    bool is_reading;
    /* The earliest retention start and the earliest time-to-live end of the messages
     * that were read so far and stay in the segment. The leader remembers both times,
     * so that later passes can skip the segment until a message may have expired. */
    struct expiry_times earliest;
};

/* Returns when a message in the segment g with these times expires. */
static uint64_t
expires_ms(const struct queue *q, const struct backlog_segment *g, struct expiry_times times)
{
    /* Such a queue expires its messages in order, and must not drop them (broker/delivery/trim.h). */
    if (times.ttl_end_ms != UINT64_MAX && queue_forwards(q))
        times.ttl_end_ms = UINT64_MAX;
    return queue_deadline_ms(
        q, g->stream.kind == BACKLOG_DEAD,
        (struct message_clocks){times.retained_ms, CLOCK_STOPPED, times.ttl_end_ms, 0});
}

static struct expiry_times
earliest_of(const struct backlog_segment *g)
{
    const struct backlog_leader_fields *own = &g->leader;
    return own->checked_bytes == g->size_bytes
               ? (struct expiry_times){own->min_retained_ms, own->min_ttl_end_ms}
               : (struct expiry_times){g->min_retained_ms, g->min_ttl_end_ms};
}

uint64_t
backlog_expiry_deadline_ms(const struct queue *q)
{
    uint64_t at_ms = UINT64_MAX;
    SEGMENT_FOREACH (g, q)
        at_ms = min_u64(at_ms, expires_ms(q, g, earliest_of(g)));
    return at_ms;
}

static struct expiry_times
times_of(const struct message *m)
{
    return (struct expiry_times){message_retained_since_ms(m), message_own_ttl_end_ms(m)};
}

/* Returns the first segment with an id above `after` that may contain an expired
 * message, or NULL. */
static struct backlog_segment *
next_due(const struct queue *q, uint64_t after, uint64_t now_ms)
{
    struct backlog_segment *g = backlog_after(q, after);
    while (g != NULL && expires_ms(q, g, earliest_of(g)) > now_ms)
        g = backlog_after(q, g->id);
    return g;
}

static void
drop_expired(struct broker *b, struct leader_queue *lq)
{
    struct queue *q = lq->queue;
    struct bytes ids = {0};
    uint32_t count = 0;
    SEGMENT_FOREACH (g, q) {
        struct expiry_times latest = {g->max_retained_ms, g->max_ttl_end_ms};
        if (expires_ms(q, g, latest) > b->clock.time_ms)
            continue;
        bytes_put(&ids, &g->id, sizeof g->id);
        if (++count == BACKLOG_PAGE_MESSAGES)
            break;
    }
    if (count > 0) {
        (void)pager_drop_segments(b, lq, (const void *)ids.data, count, REMOVED_EXPIRED);
        notifications_schedule(b, lq);
    }
    bytes_fini(&ids);
}

void
backlog_expiry_begin(struct broker *b, struct leader_queue *lq)
{
    if (trim_is_offering(b, lq))
        return;
    work_charge(b, WORK_VISIT_STEPS * lq->queue->segments.count);
    drop_expired(b, lq);
    if (lq->backlog_expiry != NULL || next_due(lq->queue, 0, b->clock.time_ms) == NULL)
        return;
    lq->backlog_expiry = mem_calloc(1, sizeof *lq->backlog_expiry);
    struct timer *timer = queue_timer(lq, TIMER_BACKLOG_EXPIRY);
    backlog_reader_init(&lq->backlog_expiry->reader, READ_BACKGROUND, timer);
    timer_set(b, timer, b->clock.time_ms);
}

void
backlog_expiry_end(struct broker *b, struct leader_queue *lq)
{
    if (lq->backlog_expiry == NULL)
        return;
    backlog_reader_release(b, &lq->backlog_expiry->reader);
    queue_timer_cancel(b, lq, TIMER_BACKLOG_EXPIRY);
    mem_free(lq->backlog_expiry);
    lq->backlog_expiry = NULL;
}

bool
backlog_expiry_catch_up(struct broker *b, struct leader_queue *lq, uint64_t time_ms)
{
    if (trim_is_pending(lq))
        return true;
    if (lq->queue->counts.segment_bytes > EXPIRY_SMALL_BYTES)
        return false;
    backlog_expiry_begin(b, lq);
    return next_due(lq->queue, 0, time_ms) != NULL;
}

/* --- Reading a segment --- */

static void
include(struct expiry_times *earliest, struct expiry_times times)
{
    earliest->retained_ms = min_u64(earliest->retained_ms, times.retained_ms);
    earliest->ttl_end_ms = min_u64(earliest->ttl_end_ms, times.ttl_end_ms);
}

/* Decodes the available messages of g, and adds the expired ones to the builder and
 * their ids to `ids`. Returns the reader's last result, or READER_END if no later
 * message can have expired. */
static enum reader_result
find_expired(struct broker *b,
             struct leader_queue *lq,
             const struct backlog_segment *g,
             struct page_in_builder *builder,
             struct bytes *ids)
{
    struct backlog_expiry *pass = lq->backlog_expiry;
    uint64_t now_ms = b->clock.time_ms;
    uint64_t ttl_end_ms = earliest_of(g).ttl_end_ms;
    for (;;) { /* bound: the messages of one chunk */
        struct stored_message stored;
        enum reader_result result = backlog_reader_next(b, &pass->reader, g, &stored);
        if (result != READER_MESSAGE)
            return result;
        const struct message *m = &stored.message;
        bool is_there = backlog_has_message(g, stored.number);
        bool is_wanted = is_there && expires_ms(lq->queue, g, times_of(m)) <= now_ms;
        if (!page_in_add(builder, g, &stored, is_wanted) || (is_there && !is_wanted))
            include(&pass->earliest, times_of(m));
        else if (is_wanted)
            bytes_put(ids, &m->id, sizeof m->id);
        /* If the file is sorted by id, all later messages were accepted after this one.
         * A retention period never starts before a message is accepted, so this
         * message's acceptance time is a lower bound for all of them. */
        struct expiry_times later = {m->fields.received_ms, ttl_end_ms};
        if (g->ids_ascend && expires_ms(lq->queue, g, later) > now_ms) {
            include(&pass->earliest, later);
            return READER_END;
        }
    }
}

/* Deletes the resident messages with these ids if they have expired. Expiry must be
 * checked again, because a replay may have added a newer message with the same id.
 * Page-in then keeps that message and discards the expired copy. */
static void
remove_expired(struct broker *b, struct leader_queue *lq, const struct bytes *ids)
{
    const struct queue *q = lq->queue;
    for (size_t at = 0; at < ids->size; at += sizeof(struct uuid)) {
        struct message *m = queue_message(q, (const struct uuid *)(ids->data + at));
        if (m != NULL && message_is_expired(m, b->clock.time_ms))
            expiry_remove(b, lq, m);
        else if (m != NULL && m->state == MESSAGE_DEAD &&
                 queue_retention_end_ms(q, true, m->dead_ms) <= b->clock.time_ms)
            (void)withdraw_message(b, lq, m, REMOVED_EXPIRED);
    }
}

/* Processes the available messages of g. Returns true if the pass must wait for more
 * data from the disk. */
static bool
read_segment(struct broker *b, struct leader_queue *lq, struct backlog_segment *g)
{
    struct backlog_expiry *pass = lq->backlog_expiry;
    struct page_in_builder builder;
    struct bytes ids = {0};
    page_in_begin(&builder, g, pager_available(b, g, MEMORY_DELETE));
    enum reader_result result = find_expired(b, lq, g, &builder, &ids);
    if (result == READER_END) {
        g->leader.checked_bytes = g->size_bytes;
        g->leader.min_retained_ms = pass->earliest.retained_ms;
        g->leader.min_ttl_end_ms = pass->earliest.ttl_end_ms;
    }
    /* An unreadable segment is left to the next pass. */
    pass->is_reading = result == READER_WAIT;
    pager_page_in(b, lq, &builder);
    remove_expired(b, lq, &ids);
    bytes_fini(&ids);
    return pass->is_reading;
}

void
backlog_expiry_step(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    struct backlog_expiry *pass = lq->backlog_expiry;
    struct timer *timer = queue_timer(lq, TIMER_BACKLOG_EXPIRY);
    uint64_t now_ms = b->clock.time_ms;
    if (b->is_quiet) {
        timer_set(b, timer, now_ms + QUIET_RETRY_MS);
        return;
    }
    struct backlog_segment *g = pass->is_reading ? backlog_find(q, pass->reader.segment) : NULL;
    if (g == NULL) {
        g = next_due(q, pass->reader.segment, now_ms);
        if (g == NULL) {
            backlog_expiry_end(b, lq);
            return;
        }
        pass->earliest = (struct expiry_times){RECORD_TIME_LIMIT, UINT64_MAX};
        backlog_reader_seek(b, &pass->reader, g, g->front.offset, CHUNK_BYTES);
    }
    uint32_t offset = pass->reader.offset;
    if (!read_segment(b, lq, g))
        timer_set(b, timer, now_ms);
    uint32_t read_bytes = pass->reader.offset - offset;
    if (read_bytes == 0 || q->counts.segment_bytes <= EXPIRY_SMALL_BYTES)
        return;
    /* Give up the read slot during the pause. */
    backlog_reader_release(b, &pass->reader);
    b->backlog_expiry_ms = max_u64(b->backlog_expiry_ms, now_ms);
    b->backlog_expiry_ms += read_bytes / EXPIRY_BYTES_PER_MS + 1;
    timer_set(b, timer, b->backlog_expiry_ms);
}

bool
backlog_expiry_queue_is_idle(const struct leader_queue *lq)
{
    return lq->backlog_expiry == NULL;
}
