/* Feeders. A step asks for the bytes at the cursor; the next one, when they are there, makes
 * one FEED record of the messages that are wanted and have room. Bytes that are left over are
 * read again later, so a feeder that waits holds no memory.
 *
 * Files have only what is committed, and a busy topic is always further. So a reading that
 * reaches the topic's end also gathers what is published while it is under way. The step that
 * takes both stands at the very end, and the subscription is live from the next record on. */
#include "broker/backfill.h"

#include "broker/audit.h"
#include "broker/delay.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/task.h"
#include "queue/subscription.h"
#include "queue/topic.h"

#include <assert.h>

#define READING_BYTES  (1u << 20) /* with its tail, at most */
#define DRY_READINGS   2
#define AGAIN_MOST_MS  200
#define CALLER_SKEW_MS 1000 /* the caller's "now" may be this far in the future */
#define STALLED_MS     1000
#define CROWDED_BYTES  (1u << 20)

/* --- Subscriptions --- */

/* How much more a subscription takes. The last message may go beyond the bytes: so none is
 * too long for ever. */
struct room {
    uint64_t messages;
    uint64_t bytes;
};

static uint64_t
least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t
left_of(uint64_t most, uint64_t used)
{
    return most - least(most, used);
}

/* Up to so many quarters of its limits. The archive can keep a backlog as well as memory can:
 * so when half of the node's is used, a subscription gets little of the rest. */
static struct room
room_of(const struct broker *b, const struct queue *q, unsigned quarters)
{
    uint64_t kept = broker_kept_bytes(b);
    uint64_t most_bytes = q->settings[SETTING_MAX_MESSAGES_MEMORY];
    if (kept > b->messages_most / 2) {
        /* Dead letters always find room: a broken handler would fill the node by them. */
        const struct queue *dlq = queue_dead_target(b->state, q);
        bool is_dying = dlq != NULL && dlq->counts.memory_bytes > CROWDED_BYTES;
        most_bytes = is_dying ? 0 : least(most_bytes, CROWDED_BYTES);
    }
    return (struct room){
        left_of((q->settings[SETTING_MAX_MESSAGES] * quarters + 3) / 4,
                q->counts.messages),
        least(left_of(most_bytes / 4 * quarters,
                      q->counts.memory_bytes + part_of(q)->taken_bytes),
              left_of(b->messages_most, kept)),
    };
}

static bool
is_room(struct room room)
{
    return room.messages > 0 && room.bytes > 0;
}

bool
subscription_has_room(const struct broker *b, const struct queue *q)
{
    return is_room(room_of(b, q, 4));
}

void
subscription_decide(struct broker *b,
                    const struct queue *q,
                    const struct subscription_fields *fields,
                    bool is_sync)
{
    struct part *part = part_of(q);
    struct record record;
    record.type = RECORD_SUBSCRIPTION_SET;
    record.queue = q->number;
    record.subscription = *fields;
    batch_begin(b, is_sync);
    subscription_set(b->state, part->queue, fields);
    batch_add(b, part, &record);
    notices_schedule(b, part);
    part->feeder.going_ms = b->clock.time_ms;
    timer_set(b, &part->timers[TIMER_CATCH_UP], 0);
}

void
subscription_waits_cb(void *ctx, struct message *m)
{
    struct part *part = part_of(m->queue);
    m->queue->totals.received++;
    m->queue->totals.received_bytes += m->fields.body_size;
    m->queue->totals.replayed += m->fields.is_replayed;
    delay_message_waits(ctx, part, m);
    if (part_is_wanted(part))
        dispatch_soon(ctx, part);
}

bool
topic_reaches_back(const struct broker *b, const struct queue *topic, uint64_t from_ms)
{
    uint64_t now_ms = b->clock.time_ms;
    bool has_all = topic->topic->since_ms == topic->created_ms;
    if (from_ms > now_ms + CALLER_SKEW_MS)
        return false;
    return from_ms >= topic->topic->since_ms ||
           (has_all &&
            from_ms + DAY_MS * topic->settings[SETTING_ARCHIVE_DAYS] >= now_ms);
}

/* --- Readings --- */

void
feeder_fini(struct feeder *f)
{
    if (f->reading == NULL)
        return;
    blob_put(f->reading->bytes);
    bytes_fini(&f->reading->tail);
    *f->reading = (struct reading){.feeder = NULL};
    f->reading = NULL;
}

/* Which of the broker's readings a feeder may take. One that reads ahead keeps its reading, so
 * half are left to others. Neither a consumer nor a daily limit holds dry runs back, so all
 * of them share a few. */
struct share {
    unsigned first;
    unsigned end;
};

static struct share
share_of(bool is_dry, bool is_ahead)
{
    unsigned first = is_dry ? ARCHIVE_READS - DRY_READINGS : 0;
    unsigned count = ARCHIVE_READS - first;
    return (struct share){first, first + (is_ahead ? count / 2 : count)};
}

/* Takes a reading, if one is free. */
static void
ask(struct broker *b, struct feeder *f, uint64_t position, struct share share)
{
    const struct queue *topic = f->part->queue->subscription->topic;
    const struct archive_segment *segment = topic_segment_at(topic->topic, position);
    for (unsigned i = share.first; i < share.end && f->reading == NULL; i++)
        if (b->readings[i].feeder == NULL)
            f->reading = &b->readings[i];
    if (f->reading == NULL)
        return;
    uint32_t offset = (uint32_t)(position - segment->start.position);
    uint32_t wanted =
        f->need_bytes > ARCHIVE_READ_BYTES ? f->need_bytes : ARCHIVE_READ_BYTES;
    f->reading->feeder = f;
    f->reading->batch =
        segment->last_ms < b->batches.committed_ms ? TAG_NONE : batch_read_tag(b);
    f->reading->read = (struct archive_read){
        .id = ++b->reads,
        .topic = topic->number,
        .segment = segment->start.position,
        .offset = offset,
        .size_bytes = (uint32_t)least(wanted, segment->size_bytes - offset),
        .is_suspect = f->is_suspect,
    };
}

bool
broker_take_archive_read(struct broker *b, struct archive_read *ret_read)
{
    for (struct reading *r = b->readings; r < b->readings + ARCHIVE_READS; r++) {
        if (r->feeder == NULL || r->is_taken || r->batch >= b->batches.first)
            continue;
        r->is_taken = true;
        *ret_read = r->read;
        return true;
    }
    return false;
}

void
broker_archive_was_read(struct broker *b, uint64_t id, struct blob *bytes)
{
    for (struct reading *r = b->readings; r < b->readings + ARCHIVE_READS; r++) {
        if (r->feeder == NULL || r->read.id != id)
            continue;
        assert(!r->is_answered && (bytes == NULL || bytes->size == r->read.size_bytes));
        r->is_answered = true;
        r->bytes = bytes;
        timer_set(b, r->feeder->timer, 0);
        return;
    }
    blob_put(bytes);
}

void
feeders_hear(struct broker *b,
             const struct queue *topic,
             const struct record_publish *publish)
{
    for (struct reading *r = b->readings; r < b->readings + ARCHIVE_READS; r++) {
        size_t size = r->read.size_bytes + r->tail.size;
        if (r->read.topic == topic->number &&
            r->read.segment == publish->place.segment &&
            r->read.offset + size == publish->place.offset &&
            size + publish->encoded.size <= READING_BYTES)
            bytes_put_slice(&r->tail, publish->encoded);
    }
}

/* --- Steps --- */

/* What a step wants, and what it has found. */
struct step {
    const struct queue_run *run; /* NULL: the subscription catches up */
    bool is_dry;
    bool may_read; /* there is room enough to make it worth while */
    uint64_t from_ms;
    struct room room;
    struct cursor cursor;
    struct bytes messages;
    uint32_t count;
    bool is_past; /* it has come to a message beyond the run's range */
};

/* An id is in a queue once. To pass over the message would leave a gap in its key, and to
 * replace the other one would take that out of its order: so the feeder waits. */
static bool
is_in_queue(const struct queue *q, const struct uuid *id)
{
    const struct message *m = queue_message(q, id);
    return m != NULL && m->place != PLACE_DEAD;
}

static bool
is_wanted(const struct queue *q,
          const struct step *step,
          const struct record_publish *publish)
{
    const struct queue_run *run = step->run;
    struct labels labels = envelope_read(publish->envelope).labels;
    if (run != NULL && run->key_size > 0 &&
        !slice_equal(publish->key, slice_of(run->key, run->key_size)))
        return false;
    return publish->fields.received_ms >= step->from_ms &&
           filter_passes(&q->subscription->fields.filter, &labels);
}

/* False: not now. */
static bool
take(struct feeder *f, struct step *step, const struct record_publish *publish)
{
    if (!step->is_dry) {
        if (!is_room(step->room))
            return false;
        if (is_in_queue(f->part->queue, &publish->id)) {
            f->awaited = publish->id;
            return false;
        }
        bytes_put_slice(&step->messages, publish->encoded);
        step->room.messages--;
        step->room.bytes =
            left_of(step->room.bytes,
                    message_fields_blob_bytes(&publish->fields) + MESSAGE_COST_BYTES);
    }
    step->count++;
    return true;
}

/* ST_OK: it has passed all the bytes. ST_AGAIN: they end inside a message. ST_FULL: it has
 * stopped at a message. ST_CORRUPT. */
static enum status
scan(struct feeder *f, struct step *step, struct slice bytes)
{
    struct record_publish publish;
    while (bytes.size > 0) {
        enum status status = topic_read_message(&bytes, &publish);
        if (status == ST_AGAIN && bytes.size >= RECORD_HEAD_BYTES)
            f->need_bytes = RECORD_HEAD_BYTES + get_u32(bytes.data + 1);
        if (status != ST_OK)
            return status;
        if (publish.place.segment + publish.place.offset != step->cursor.position ||
            envelope_read(publish.envelope).sequence != step->cursor.sequence ||
            !record_publish_is_whole(&publish))
            return ST_CORRUPT;
        step->is_past =
            step->run != NULL && publish.fields.received_ms >= step->run->before_ms;
        if (step->is_past ||
            (is_wanted(f->part->queue, step, &publish) && !take(f, step, &publish)))
            return ST_FULL;
        step->cursor.position += publish.encoded.size;
        step->cursor.sequence++;
        f->need_bytes = 0;
    }
    return ST_OK;
}

/* Not synced: a power cut takes the messages and the cursor back together. */
static void
decide(struct broker *b, struct feeder *f, const struct step *step)
{
    struct record record;
    record.type = RECORD_FEED;
    record.queue = f->part->queue->number;
    record.feed = (struct record_feed){
        .run = step->run == NULL ? (struct uuid){{0}} : step->run->id,
        .cursor = step->cursor,
        .order = f->part->queue->next_order,
        .count = step->count,
        .messages = slice_of(step->messages.data, step->messages.size),
    };
    subscription_feed(b->state, &record, batch_begin_now(b, false),
                      subscription_waits_cb, b);
    batch_add(b, f->part, &record);
    f->batch = batch_open_number(b);
    f->going_ms = b->clock.time_ms;
}

/* Gives the status of the scan; ST_NOTFOUND: the node did not have the bytes. */
static enum status
use_reading(struct broker *b, struct feeder *f, struct step *step)
{
    const struct reading *r = f->reading;
    uint64_t position = step->cursor.position;
    bool had_asked_whole =
        f->need_bytes != 0 || r->read.size_bytes < ARCHIVE_READ_BYTES;
    enum status status =
        r->bytes == NULL ? ST_NOTFOUND : scan(f, step, blob_slice(r->bytes));
    if (status == ST_OK)
        status = scan(f, step, slice_of(r->tail.data, r->tail.size));
    if (step->cursor.position != position)
        decide(b, f, step);
    else if (status == ST_AGAIN && had_asked_whole)
        status = ST_CORRUPT; /* the size of the message is wrong */
    bytes_fini(&step->messages);
    feeder_fini(f);
    return status;
}

/* The cursor is at a message of the archive. Gives the pause: the longer it has not got on, the
 * longer. An answer to its read ends the pause. */
static uint64_t
go_on(struct broker *b, struct feeder *f, struct step *step)
{
    uint64_t now_ms = b->clock.time_ms;
    uint64_t pause_ms = least((now_ms - f->going_ms) / 2, AGAIN_MOST_MS);
    f->lacks_room = !step->may_read;
    if (f->lacks_room || b->is_full || b->is_memory_short)
        f->failing_ms = 0; /* it is not the archive that it waits for */
    if (f->batch >= b->batches.first || b->is_quiet)
        return 0;
    if (b->is_full || b->is_memory_short)
        return AGAIN_MOST_MS;
    if (f->reading == NULL && step->may_read &&
        !is_in_queue(f->part->queue, &f->awaited)) {
        f->awaited = (struct uuid){{0}};
        ask(b, f, step->cursor.position, share_of(step->is_dry, false));
    }
    if (f->reading == NULL || !f->reading->is_answered)
        return pause_ms;

    enum status status = use_reading(b, f, step);
    f->is_suspect = status == ST_CORRUPT;
    if (status == ST_CORRUPT || status == ST_NOTFOUND) {
        f->failing_ms = f->failing_ms == 0 ? now_ms : f->failing_ms;
        return AGAIN_MOST_MS;
    }
    f->failing_ms = 0;
    /* The disk reads while the step is committed. */
    if (status == ST_AGAIN && (step->run == NULL || step->run->rate == 0))
        ask(b, f, step->cursor.position, share_of(step->is_dry, true));
    return 0;
}

const char *
feeder_waits_for(const struct broker *b, const struct feeder *f)
{
    if (b->clock.time_ms < f->going_ms + STALLED_MS)
        return NULL;
    if (b->is_full || b->is_memory_short)
        return b->is_full ? "room on the disks" : "memory";
    if (f->lacks_room)
        return "a consumer: the subscription has no room for more";
    if (is_in_queue(f->part->queue, &f->awaited))
        return "a consumer: the next message is still in the subscription";
    return f->failing_ms != 0 ? "a file of the archive: see 'archive status'" : NULL;
}

/* The cursor itself; or, when the archive no longer has what comes next, the first place
 * after that. */
static struct cursor
next_kept(const struct topic *t, struct cursor cursor)
{
    const struct archive_segment *segment = topic_segment_at(t, cursor.position);
    if (segment == NULL)
        return cursor.position >= t->end.position ? t->end : topic_seek(t, 0);
    return segment->start.position == cursor.position ? segment->start : cursor;
}

struct feed_result
feeder_replay(struct broker *b,
              struct feeder *f,
              const struct queue_run *run,
              uint32_t most)
{
    const struct queue *q = f->part->queue;
    const struct topic *t = q->subscription->topic->topic;
    if (next_kept(t, run->cursor).sequence != run->cursor.sequence)
        return (struct feed_result){.is_done = true, .failure = FAILURE_ARCHIVE_GONE};
    const struct archive_segment *segment = topic_segment_at(t, run->cursor.position);
    if (segment == NULL || segment->first_ms >= run->before_ms)
        return (struct feed_result){.is_done = true};
    if (f->failing_ms != 0 && b->clock.time_ms >= f->failing_ms + RUN_PATIENCE_MS)
        return (struct feed_result){.is_done = true, .failure = FAILURE_ARCHIVE_READ};

    uint64_t ready = q->waiting.count - f->part->delayed;
    struct step step = {
        .run = run,
        .is_dry = run->kind == RUN_DRY_REPLAY,
        .from_ms = run->from_ms,
        .room = room_of(b, q, 2), /* the other half is for new messages */
        .cursor = run->cursor,
    };
    step.room.messages =
        least(least(step.room.messages, most), left_of(REPLAY_WAITING_MESSAGES, ready));
    /* What consumers hold, or what is delayed, does not stop it for good. */
    if (ready > 0)
        step.room.bytes = least(step.room.bytes,
                                left_of(REPLAY_WAITING_BYTES, q->counts.memory_bytes));
    step.may_read = step.is_dry || is_room(step.room);
    uint64_t pause_ms = go_on(b, f, &step);
    return (struct feed_result){step.is_past, 0, step.count, pause_ms};
}

void
feeder_catch_up(struct broker *b, struct part *part)
{
    const struct queue *q = part->queue;
    const struct topic *t = q->subscription->topic->topic;
    struct subscription_fields fields = q->subscription->fields;
    struct feeder *f = &part->feeder;
    if (!fields.is_behind || fields.is_paused) {
        feeder_fini(f);
        return;
    }
    struct step step = {
        /* Else it would be full again at once, and behind. */
        .may_read = is_room(room_of(b, q, 3)),
        .from_ms = fields.from_ms,
        .room = room_of(b, q, 4),
        .cursor = next_kept(t, fields.cursor),
    };
    uint64_t missed = step.cursor.sequence - fields.cursor.sequence;
    if (missed == 0 && step.cursor.position < t->end.position)
        timer_set(b, f->timer, b->clock.time_ms + go_on(b, f, &step));
    fields.is_behind = step.cursor.sequence < t->end.sequence;
    if (missed == 0 && fields.is_behind)
        return;
    feeder_fini(f);
    fields.cursor = step.cursor;
    fields.missed += missed;
    subscription_decide(b, q, &fields, false);
}
