/* Copies messages from a topic's archive into a subscription, in steps.
 *
 * One step requests the archive bytes at the cursor, which is the position of the next
 * message to copy. When they have arrived, the next step writes one FEED record with
 * the messages that pass the subscription's filter and fit within its limits. Unused
 * bytes are discarded and read again later, so a stalled backfill uses no memory.
 *
 * Archive files contain only committed messages, so they always lag behind a busy
 * topic. A read that reaches the end of the archive therefore also collects the
 * messages that are published while it is pending. The next step copies those too, so
 * the subscription catches up completely and receives later messages directly from the
 * topic. */
#include "broker/topic/backfill.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/backlog/delay.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/core/time_offset.h"
#include "broker/core/upcalls.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/rewind.h"
#include "broker/operator/task.h"
#include "broker/tenant/filter_pace.h"
#include "broker/tenant/storage_quota.h"
#include "broker/topic/archive.h"
#include "broker/topic/spool.h"
#include "queue/backlog/backlog.h"
#include "queue/import.h"
#include "queue/message/keys.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <assert.h>
#include <string.h>

/* The maximum size of an archive read plus the messages that are appended to it while
 * it is pending. */
#define READING_BYTES  (1u << 20)
#define AGAIN_MAX_MS   200
/* A requested start time may be this far in the future, because the client's clock may
 * be ahead. */
#define CALLER_SKEW_MS 1000
#define STALLED_MS     1000
/* A subscription with more than this in memory has enough work for its consumers. */
#ifndef SHORT_BYTES /* The model test lowers it. */
#define SHORT_BYTES (1u << 20)
#endif
/* The subscriptions of a topic divide this size among them, but each gets at least SHORT_BYTES. */
#ifndef BACKLOGS_BYTES /* The model test lowers it. */
#define BACKLOGS_BYTES (32u << 20)
#endif

/* The leader's state for a subscription that is catching up with its topic. */
struct catch_up {
    struct list_node in_catch_ups; /* The node in leader_queue.backfill.catch_ups. */
    struct timer timer;
    struct backfill backfill;
};

/* --- Subscriptions --- */

/* What a step may still copy, apart from the queue's length limits. The last message may exceed the
 * byte limit, so that a large message cannot block a backfill forever. */
struct capacity {
    uint64_t messages;
    uint64_t bytes;
};

static bool
lacks_disk_space(const struct broker *b, const struct queue *q)
{
    return q->counts.paged > 0 && !disk_space_allows(b, q, 0);
}

bool
subscription_has_full_dlq(const struct broker *b, const struct queue *q)
{
    if (!queue_owns_dlq(q))
        return false;
    /* The lookup is cached, because it would otherwise be repeated for each published message. */
    struct leader_queue *lq = leader_queue_use(q);
    if (lq->backfill.dlq_version != b->state->queue_cache_version) {
        lq->backfill.dlq_version = b->state->queue_cache_version;
        lq->backfill.dlq = queue_dead_target(b->state, q);
    }
    return lq->backfill.dlq != NULL && lacks_disk_space(b, lq->backfill.dlq);
}

/* Returns true if the lag may contain a delayed message that the queue's promotion selects. */
static bool
lag_awaits_promotion(const struct broker *b, const struct subscription *sub)
{
    const struct queue_task *task = task_running(sub->queue, TASK_PROMOTE);
    const struct topic *t = sub->topic->topic;
    if (task == NULL || task->scope == PROMOTE_RETRYING || task->has_text ||
        subscription_lag(sub) == 0)
        return false;
    const struct archive_segment *segment =
        topic_segment_at(t, sub->fields.position.cursor.position);
    for (; segment != NULL && segment < t->segments + t->count; segment++) {
        uint64_t delay_secs =
            max_u64(segment->delay_secs, sub->queue->settings[SETTING_DELAY_SECS]);
        work_charge(b, WORK_VISIT_STEPS);
        if (segment->first_ms < task->before_ms && delay_secs > 0 &&
            segment->last_ms + 1000 * delay_secs > b->clock.time_ms)
            return true;
    }
    return false;
}

/* Returns true if a consumer or a promotion wants a message that the subscription's queue has
 * neither in memory nor on disk. */
static bool
is_starved(const struct broker *b, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    if (lag_awaits_promotion(b, sub))
        return true;
    const struct leader_queue *lq = leader_queue_use(q);
    bool has_demand =
        leader_queue_has_demand(lq) || (leader_queue_is_polled(b, lq) && queue_delivers(q));
    return has_demand && page_in_is_exhausted(b, lq) &&
           (selective_is_starved(lq) ||
            (waiting_ready(q, b->clock.time_ms) == NULL && !keys_search_is_interrupted(q)));
}

uint64_t
subscription_backlog_bytes(const struct queue *q)
{
    uint64_t waiting = q->counts.messages - q->counts.in_flight - q->counts.dead;
    return waiting == 0 ? 0 : waiting * pager_average_bytes(q);
}

uint64_t
subscription_share_bytes(const struct broker *b,
                         const struct subscription *sub,
                         const struct tenant *t)
{
    uint64_t disk_bytes =
        max_u64(disk_space_free_bytes(b, sub->queue), disk_space_small_bytes(b, sub->queue));
    return min_u64(storage_quota_left(b, t), disk_bytes) / 2 /
           sub->topic->topic->subscription_count;
}

/* Returns how many more bytes the memory and the disk allow in the subscription's queue before it
 * reaches a given fill level. The parameter `quarters` gives that level, so 3 means 75 %. */
static uint64_t
capacity_of(const struct broker *b, const struct subscription *sub, unsigned quarters)
{
    const struct queue *q = sub->queue;
    if (subscription_has_full_dlq(b, q) || lacks_disk_space(b, q) ||
        (spool_serves(sub) && spool_replaces_backlog(b, sub)))
        return 0;
    uint64_t bytes =
        excess_u64(memory_queue_max_bytes(b, q) / 4 * quarters,
                   memory_queue_used_bytes(q) + leader_queue_use(q)->clients.presettled_bytes);
    if (!subscription_prefers_archive(sub))
        return bytes;
    uint64_t max_bytes =
        max_u64(BACKLOGS_BYTES / sub->topic->topic->subscription_count, SHORT_BYTES);
    uint64_t left = excess_u64(max_bytes / 4 * quarters, subscription_backlog_bytes(q));
    return min_u64(bytes, left == 0 && is_starved(b, sub) ? SHORT_BYTES : left);
}

static bool
has_capacity(struct capacity capacity)
{
    return capacity.messages > 0 && capacity.bytes > 0;
}

/* Checks the length limits of q for one message in addition to `added`. Any message fits into an
 * empty queue, because it could otherwise block a backfill forever. */
static enum failure
check_limits(const struct broker *b,
             const struct queue *q,
             enum admission_mode mode,
             struct addition added,
             uint64_t length_bytes)
{
    addition_add(&added, 1, min_u64(length_bytes, q->settings[SETTING_MAX_LENGTH_BYTES]));
    return admission_check_limits(b, leader_queue_use(q), mode, &added);
}

enum failure
subscription_admit(const struct broker *b,
                   const struct subscription *sub,
                   enum admission_mode mode,
                   uint64_t length_bytes)
{
    const struct queue *q = sub->queue;
    enum failure code = check_limits(b, q, mode, (struct addition){0}, length_bytes);
    if (code == FAILURE_NONE && capacity_of(b, sub, 4) > leader_queue_use(q)->admitted.memory_bytes)
        return FAILURE_NONE;
    if (lacks_disk_space(b, q))
        return FAILURE_NO_DISK_SPACE;
    return code == FAILURE_QUEUE_MEMORY ||
                   (code == FAILURE_NONE && !subscription_has_full_dlq(b, q))
               ? FAILURE_QUEUE_MEMORY
               : FAILURE_QUEUE_FULL;
}

/* A lag waits in the archive for space. A queue that keeps no waiting message never has any, so it
 * gets its lag like new publishes. */
static enum admission_mode
catch_up_mode(const struct subscription *sub)
{
    return trim_check_keeps(sub->queue->settings, sub->queue) == FAILURE_NONE ? ADMIT_OPERATOR
                                                                              : ADMIT_PUBLISH;
}

static bool
is_below(const struct broker *b, const struct subscription *sub, uint8_t quarters)
{
    struct addition added = {.quarters = quarters};
    return capacity_of(b, sub, quarters) > 0 &&
           check_limits(b, sub->queue, catch_up_mode(sub), added, 1) == FAILURE_NONE;
}

/* Returns the fill level in quarters up to which a backfill runs. Messages that no consumer can take,
 * such as dead letters, may stay above the usual level forever, so it does not apply to a starved queue. */
static uint8_t
fill_level(const struct broker *b, const struct subscription *sub, uint8_t usual)
{
    return is_below(b, sub, usual) || !is_starved(b, sub) ? usual : 4;
}

bool
subscription_may_catch_up(const struct broker *b, const struct subscription *sub)
{
    return is_below(b, sub, fill_level(b, sub, 3));
}

/* The dead letters of a dedicated queue count too. A consumer that rejects every message would
 * otherwise move the whole archive into memory. */
bool
subscription_is_short(const struct broker *b, const struct subscription *sub)
{
    const struct queue *q = sub->queue;
    const struct queue *dlq = dead_letters_queue(b->state, q);
    return q->counts.paged == q->counts.paged_dead &&
           queue_resident_bytes(q) + (dlq == NULL ? 0 : queue_resident_bytes(dlq)) <= SHORT_BYTES;
}

/* Returns how much memory the messages that a backfill copies now may use. */
static uint64_t
admitted_bytes(const struct broker *b, const struct subscription *sub, bool is_catch_up)
{
    const struct queue *q = sub->queue;
    const struct tenant *t = q->tenant;
    uint64_t spare_bytes = memory_available(b, MEMORY_SPARE, t->account, q);
    uint64_t bytes = min_u64(spare_bytes, storage_quota_left(b, t));
    /* Even a starved queue leaves half of its owner's quota, because the owner may also be the
     * publisher, and half of the disk, because each subscription may have another owner. On a full
     * disk, waits_for_disk() applies instead. */
    if (is_catch_up && !b->is_full && subscription_prefers_archive(sub) &&
        !(storage_quota_is_within(b, t, q, 50) &&
          b->state->backlog_bytes < disk_space_free_bytes(b, q) && is_starved(b, sub)))
        bytes = min_u64(
            bytes, excess_u64(subscription_share_bytes(b, sub, t), subscription_backlog_bytes(q)));
    /* A delay queue has no consumers, but passes its messages on to those of other queues. */
    if (!leader_queue_has_consumers(b, leader_queue_read(q)) && !queue_forwards(q))
        return bytes;
    /* Dead letters keep a subscription from urgent memory, but they do not feed its consumers. */
    if (!subscription_is_short(b, sub))
        return q->counts.messages > q->counts.dead
                   ? bytes
                   : max_u64(bytes, min_u64(spare_bytes, storage_quota_left_to_deliver(b, t)));
    enum memory_need need =
        q->counts.in_flight + q->waiting.count == 0 ? MEMORY_PROGRESS : MEMORY_DELIVER;
    return max_u64(bytes, min_u64(memory_available(b, need, t->account, q),
                                  storage_quota_left_to_deliver(b, t)));
}

void
subscription_move(struct broker *b,
                  const struct subscription *sub,
                  const struct subscription_position *position,
                  bool is_sync)
{
    struct leader_queue *lq = sub->queue == NULL ? NULL : leader_queue_use(sub->queue);
    const struct record record = {
        .type = RECORD_SUBSCRIPTION_SEEK,
        .queue = sub->topic->number,
        .subscription = {.queue = sub->fields.queue, .position = *position}};
    batch_apply(b, lq, is_sync, &record);
    if (lq != NULL)
        notifications_schedule(b, lq);
    catch_up_update(b, sub);
}

void
subscription_skip_lag(struct broker *b, const struct subscription *sub, uint64_t count)
{
    struct subscription_position position = sub->fields.position;
    assert(position.is_behind && !position.is_paused);
    position.is_behind = count < subscription_lag(sub);
    position.cursor = topic_seek_sequence(sub->topic->topic, position.cursor.sequence + count);
    subscription_move(b, sub, &position, true);
}

void
subscription_enqueued_cb(void *ctx, struct message *m)
{
    struct leader_queue *lq = leader_queue_use(m->queue);
    m->queue->totals.received++;
    m->queue->totals.received_bytes += m->fields.body_size;
    m->queue->totals.replayed += m->fields.is_replayed;
    delay_message_waits(ctx, lq, m);
    if (leader_queue_has_demand(lq) || queue_has_ttl(m->queue) || trim_has_length_limit(m->queue))
        dispatch_soon(ctx, lq);
}

uint64_t
topic_start_ms(const struct broker *b, const struct queue *topic, uint64_t from_ms)
{
    uint64_t since_ms = topic_replayable_since_ms(topic, b->clock.time_ms);
    uint64_t early_ms =
        import_earliest_archived_ms(topic, broker_earliest_timestamp_ms(b, from_ms));
    return max_u64(early_ms, min_u64(from_ms, since_ms));
}

bool
topic_reaches_back(const struct broker *b, const struct queue *topic, uint64_t from_ms)
{
    uint64_t now_ms = b->clock.time_ms;
    uint64_t since_ms = topic_replayable_since_ms(topic, now_ms);
    bool has_all = since_ms == topic->created_ms;
    if (broker_earliest_timestamp_ms(b, from_ms) > now_ms + CALLER_SKEW_MS)
        return false;
    return from_ms >= since_ms ||
           (has_all && from_ms + DAY_MS * topic->settings[SETTING_ARCHIVE_DAYS] >= now_ms);
}

/* --- Reads --- */

void
backfill_fini(struct broker *b, struct backfill *f)
{
    if (f->read.state == READ_IDLE)
        return;
    read_release(b, &f->read);
    list_remove(&f->in_backfills);
    bytes_fini(&f->tail);
}

/* Requests a read of the topic's archive at this byte position, if a read slot
 * (broker/core/reads.h) is free. If is_ahead is true, the data is not needed yet. Such reads
 * follow each other without a pause, so they never take the last free slot. */
static void
request_read(struct broker *b, struct backfill *f, uint64_t position, bool is_dry, bool is_ahead)
{
    enum read_class class = is_dry ? READ_DRY_REPLAY : READ_BACKFILL;
    if (reads_free_slots(b, class) <= (is_ahead ? 1 : 0))
        return;
    const struct queue *topic = state_queue(b->state, f->topic);
    const struct archive_segment *segment = topic_segment_at(topic->topic, position);
    uint32_t offset = (uint32_t)(position - segment->start.position);
    uint64_t wanted = max_u64(f->need_bytes, ARCHIVE_READ_BYTES);
    f->read.class = class;
    f->read.timer = f->timer;
    f->read.batch =
        segment->last_ms < b->batches.committed_ms ? BATCH_NONE : batch_required_for_read(b);
    f->read.request = (struct segment_read){
        .store = STORE_ARCHIVE,
        .queue = topic->number,
        .segment = segment->start.position,
        .offset = offset,
        .size_bytes = (uint32_t)min_u64(wanted, segment->size_bytes - offset),
        .is_suspect = f->is_suspect,
    };
    read_start(b, &f->read);
    list_push_back(&b->backfills, &f->in_backfills);
}

void
backfills_on_publish(struct broker *b,
                     const struct queue *topic,
                     const struct record_publish *publish)
{
    LIST_FOREACH (node, &b->backfills) {
        struct backfill *f = CONTAINER_OF(node, struct backfill, in_backfills);
        const struct segment_read *read = &f->read.request;
        size_t size = read->size_bytes + f->tail.size;
        if (read->queue == topic->number && read->segment == publish->location.segment &&
            read->offset + size == publish->location.offset &&
            size + publish->encoded.size <= READING_BYTES)
            bytes_put_slice(&f->tail, publish->encoded);
    }
}

/* --- Steps --- */

/* The parameters and results of one step. */
struct step {
    const struct broker *b; /* Set by advance(). */
    struct subscription *sub;
    /* The replay task, or NULL if the subscription is catching up with its topic. */
    const struct queue_task *task;
    bool is_dry; /* True if the messages are only counted. */
    /* True if the subscription has enough free capacity to justify an archive read. */
    bool may_read;
    struct capacity capacity;
    enum admission_mode mode;
    struct addition added;
    uint64_t admitted_bytes; /* The memory that remains for the step's messages. */
    struct cursor cursor;
    uint64_t end_sequence; /* Unless it is 0, the step ends before this message. */
    struct bytes messages;
    uint32_t count;
    struct uuid last_id; /* The id of the last message in `messages`. */
    /* No paged-out message has an id from gap_from to just before gap_until. */
    struct uuid gap_from;
    struct uuid gap_until;
    /* True if the step reached a message after the replay's time range. */
    bool is_past;
};

static bool
repeats_messages(const struct backfill *f)
{
    return (f->timer->kind == TIMER_TASK && !f->is_restore) || f->is_rewound;
}

static bool
has_resident_copy(const struct backfill *f, const struct uuid *id)
{
    const struct message *m = queue_message(f->lq->queue, id);
    return m != NULL && m->state != MESSAGE_DEAD;
}

/* Returns true if the backfill must wait because a live message with this id may still be in the
 * queue, where ids are unique. Skipping the message would leave a gap in its message key's
 * sequence, and replacing the existing message would reorder it.
 *
 * Only a replay or a rewind waits, because it repeats messages. Any other catch-up must not hold
 * back new messages for a copy that may stay for long, so its own copy gets another id. */
static bool
must_wait_for(const struct backfill *f, const struct uuid *id)
{
    return repeats_messages(f) &&
           (has_resident_copy(f, id) || backlog_may_contain(f->lq->queue, id));
}

/* Works like must_wait_for() for the next message of a step, but searches the segments only for
 * the first one. The step then ends at any id that would need another search. */
static bool
must_end_before(const struct backfill *f, struct step *step, const struct uuid *id)
{
    if (!repeats_messages(f))
        return false;
    if (step->count > 0)
        return has_resident_copy(f, id) || uuid_compare(id, &step->gap_from) < 0 ||
               uuid_compare(id, &step->gap_until) >= 0;
    step->gap_from = *id;
    memset(&step->gap_until, 0xff, sizeof step->gap_until);
    SEGMENT_FOREACH (g, f->lq->queue)
        if (g->stream.kind != BACKLOG_DEAD && uuid_compare(&g->min_id, id) > 0 &&
            uuid_compare(&g->min_id, &step->gap_until) < 0)
            step->gap_until = g->min_id;
    work_charge(step->b, 3 * WORK_VISIT_STEPS * f->lq->queue->segments.count);
    return must_wait_for(f, id);
}

/* Returns true if a replay must wait at `cursor`, because the subscription has yet to receive that
 * message for the first time. The first copy then keeps the message's id. */
static bool
is_ahead_of_catch_up(const struct subscription *sub, struct cursor cursor)
{
    return sub->fields.position.is_behind &&
           cursor.sequence >= sub->fields.position.cursor.sequence;
}

/* Returns the time in ms until the backfill may evaluate the subscription's filter
 * again, or 0 if it need not wait. The rate of evaluations is limited for the tenant
 * that owns the subscription's queue (broker/tenant/filter_pace.h). */
static uint64_t
filter_wait_ms(const struct backfill *f, const struct step *step)
{
    if (step->sub->fields.options.language == FILTER_NONE)
        return 0;
    return filter_pace_wait_ms(f->lq->queue->tenant->archive_filter_pace_ns,
                               step->b->clock.mono_ms);
}

static bool
is_wanted(struct backfill *f, const struct step *step, const struct record_publish *publish)
{
    uint64_t steps = 0;
    bool wants = subscription_wants(step->sub, step->task, publish, &steps);
    if (steps > 0)
        filter_pace_charge(&f->lq->queue->tenant->archive_filter_pace_ns, step->b->clock.mono_ms,
                           steps);
    work_charge(step->b, steps);
    return wants;
}

/* Returns true if the step counts the remaining messages of a failed rewind. */
static bool
is_failed_rewind(const struct step *step)
{
    return step->is_dry && step->task == NULL;
}

static bool
next_fits(const struct backfill *f, const struct step *step)
{
    return check_limits(step->b, f->lq->queue, step->mode, step->added, f->next_bytes) ==
           FAILURE_NONE;
}

/* Adds a message to the step. Returns false if the subscription cannot accept it
 * now. */
static bool
add_message(struct backfill *f, struct step *step, const struct record_publish *publish)
{
    if (!step->is_dry) {
        f->next_bytes = publish->fields.body_size;
        if (!has_capacity(step->capacity) || !next_fits(f, step) ||
            (step->task != NULL && !f->is_restore && is_ahead_of_catch_up(step->sub, step->cursor)))
            return false;
        f->next_bytes = 0;
        /* A log record must not add the same message id twice, but an imported archive
         * can contain an id twice. End the record before a message whose id is not
         * greater than the previous id. */
        if (step->count > 0 && uuid_compare(&publish->id, &step->last_id) <= 0)
            return false;
        uint64_t max_bytes =
            message_max_cost_bytes(message_fields_blob_bytes(&publish->fields), true) +
            ENVELOPE_ORIGIN_BYTES + STORED_NAME_BYTES;
        f->refused_bytes = max_bytes > step->admitted_bytes ? max_bytes : 0;
        if (f->refused_bytes > 0)
            return false;
        step->admitted_bytes -= max_bytes;
        step->last_id = publish->id;
        struct uuid id = subscription_copy_id(step->sub, &publish->id);
        if (must_end_before(f, step, &id)) {
            f->awaited = id;
            return false;
        }
        bytes_put_slice(&step->messages, publish->encoded);
        uint64_t cost_bytes = message_fields_blob_bytes(&publish->fields) + MESSAGE_COST_BYTES;
        addition_add(&step->added, cost_bytes, publish->fields.body_size);
        step->capacity.messages--;
        step->capacity.bytes = excess_u64(step->capacity.bytes, cost_bytes);
    }
    step->count++;
    return true;
}

/* Parses the archived messages in `bytes`, and adds those that match the subscription's
 * filter to `step`, the set of messages that the backfill copies next. Advances
 * step->cursor past the parsed messages. Returns:
 * - ST_OK if all bytes were used.
 * - ST_AGAIN if `bytes` ends in the middle of a message.
 * - ST_FULL if the subscription cannot accept the next message, if that message is
 *   after the replay's time range or the failed rewind, or if the tenant's rate limit for
 *   filters is reached.
 * - ST_CORRUPT if a message is corrupt. */
static enum status
scan(struct backfill *f, struct step *step, struct slice bytes)
{
    struct record_publish publish;
    while (bytes.size > 0) {
        enum status status = topic_read_message(&bytes, &publish);
        if (status == ST_AGAIN && bytes.size >= RECORD_HEADER_BYTES)
            f->need_bytes = RECORD_HEADER_BYTES + get_u32(bytes.data + 1);
        if (status != ST_OK)
            return status;
        /* The cursor's position may precede its message (topic_seek_sequence()). */
        uint64_t sequence = envelope_read(publish.envelope).sequence;
        bool is_next = sequence == step->cursor.sequence;
        if (publish.location.segment + publish.location.offset != step->cursor.position ||
            sequence > step->cursor.sequence || !record_publish_is_intact(&publish))
            return ST_CORRUPT;
        step->is_past = step->task != NULL ? publish.fields.received_ms >= step->task->before_ms
                                           : position_ends_before(&step->sub->fields.position,
                                                                  publish.fields.received_ms);
        step->is_past |= step->end_sequence != 0 && sequence >= step->end_sequence;
        if (step->is_past || filter_wait_ms(f, step) > 0 ||
            (is_failed_rewind(step) &&
             sequence >= step->sub->fields.position.rewind.origin.sequence) ||
            (is_next && is_wanted(f, step, &publish) && !add_message(f, step, &publish)))
            return ST_FULL;
        step->cursor.position += publish.encoded.size;
        step->cursor.sequence += is_next;
        work_charge(step->b, WORK_DECISION_STEPS + publish.encoded.size / (8 * WORK_STEP_BYTES));
        f->need_bytes = 0;
    }
    return ST_OK;
}

/* Applies the step's FEED record, which copies its messages into the subscription, and
 * adds the record to the open batch. It needs no fsync, because a power failure loses
 * the messages and the cursor update together. */
static void
decide(struct broker *b, struct backfill *f, const struct step *step)
{
    struct record record;
    record.type = RECORD_FEED;
    record.queue = f->lq->queue->number;
    record.feed = (struct record_feed){
        .topic = f->topic,
        .task = step->task == NULL ? (struct uuid){{0}} : step->task->id,
        .cursor = step->cursor,
        .order = task_next_order(step->task, f->lq->queue, 0),
        .count = step->count,
        .messages = slice_of(step->messages.data, step->messages.size),
    };
    subscription_feed(b->state, &record, batch_begin_now(b, false), subscription_enqueued_cb, b);
    batch_add(b, f->lq, &record);
    f->batch = batch_open_number(b);
    f->progress_ms = b->clock.time_ms;
}

/* Processes a completed read and releases it. Returns the status of scan(), or
 * ST_NOTFOUND if this node did not have the data. */
static enum status
use_reading(struct broker *b, struct backfill *f, struct step *step)
{
    const struct read *r = &f->read;
    uint64_t position = step->cursor.position;
    bool had_asked_complete = f->need_bytes != 0 || r->request.size_bytes < ARCHIVE_READ_BYTES;
    enum status status = r->bytes == NULL ? ST_NOTFOUND : scan(f, step, blob_slice(r->bytes));
    if (status == ST_OK)
        status = scan(f, step, slice_of(f->tail.data, f->tail.size));
    if (step->cursor.position != position && !is_failed_rewind(step))
        decide(b, f, step);
    if (step->cursor.position == position && status == ST_AGAIN && had_asked_complete)
        /* The read should have contained the whole message, so the size in its header
         * is corrupt. */
        status = ST_CORRUPT;
    bytes_fini(&step->messages);
    backfill_fini(b, f);
    return status;
}

/* Returns true if the backfill must wait because the disks are full. A subscription
 * that is catching up and has no waiting messages continues anyway, because the archive
 * segments that it needs cannot be trimmed until it has read them. */
static bool
waits_for_disk(const struct broker *b, const struct backfill *f)
{
    return b->is_full && (f->timer->kind == TIMER_TASK || f->lq->queue->waiting.count > 0);
}

/* Runs one backfill step from step->cursor, which must point to a message in the
 * archive. Returns the delay in ms before the next step, which grows with the time
 * since the last progress. The next step runs earlier if an archive read completes. */
static uint64_t
advance(struct broker *b, struct backfill *f, struct step *step)
{
    uint64_t now_ms = b->clock.time_ms;
    uint64_t pause_ms = min_u64((now_ms - f->progress_ms) / 2, AGAIN_MAX_MS);
    step->b = b;
    step->may_read = step->is_dry || (step->may_read && next_fits(f, step));
    f->is_full = !step->may_read;
    step->admitted_bytes =
        step->is_dry ? UINT64_MAX : admitted_bytes(b, step->sub, step->task == NULL);
    f->lacks_memory = step->admitted_bytes < max_u64(f->refused_bytes, 1);
    if (f->is_full || waits_for_disk(b, f) || f->lacks_memory)
        f->failing_ms = 0; /* The archive is not the cause of this stall. */
    if (f->batch >= b->batches.first || b->is_quiet)
        return 0;
    if (waits_for_disk(b, f) || f->lacks_memory) {
        backfill_fini(b, f); /* Other backfills need the read slot. */
        return AGAIN_MAX_MS;
    }
    if (f->read.state == READ_IDLE && filter_wait_ms(f, step) > 0)
        return filter_wait_ms(f, step);
    if (f->read.state == READ_IDLE && step->may_read && !must_wait_for(f, &f->awaited)) {
        f->awaited = (struct uuid){{0}};
        request_read(b, f, step->cursor.position, step->is_dry, false);
    }
    if (f->read.state != READ_DONE)
        return pause_ms;

    enum status status = use_reading(b, f, step);
    f->is_suspect = status == ST_CORRUPT;
    if (status == ST_CORRUPT || status == ST_NOTFOUND) {
        f->failing_ms = f->failing_ms == 0 ? b->clock.mono_ms : f->failing_ms;
        return AGAIN_MAX_MS;
    }
    f->failing_ms = 0;
    /* Read ahead while the step is being committed. */
    if (status == ST_AGAIN && (step->task == NULL || step->task->rate == 0))
        request_read(b, f, step->cursor.position, step->is_dry, true);
    return 0;
}

const char *
backfill_waits_for(const struct broker *b, const struct backfill *f)
{
    if (b->clock.time_ms < f->progress_ms + STALLED_MS)
        return NULL;
    if (waits_for_disk(b, f))
        return "disk space";
    if (subscription_has_full_dlq(b, f->lq->queue))
        return "a redrive or purge: the dead-letter queue is full";
    if (f->is_ahead)
        return "the subscription, which is catching up";
    if (f->is_full)
        return "a consumer: the subscription is full";
    if (f->lacks_memory)
        return storage_quota_left(b, f->lq->queue->tenant) < max_u64(f->refused_bytes, 1)
                   ? "a consumer: the queue's owner has reached max-stored-bytes"
                   : "memory";
    if (must_wait_for(f, &f->awaited))
        return "a consumer: the next message is still in the subscription";
    return f->failing_ms != 0 ? "an unreadable archive file: see 'archive status'" : NULL;
}

/* Returns the cursor, or the start of the remaining archive if the messages at the
 * cursor were trimmed. */
static struct cursor
next_retained(const struct topic *t, struct cursor cursor)
{
    const struct archive_segment *segment = topic_segment_at(t, cursor.position);
    if (segment == NULL)
        return cursor.position >= t->end.position ? t->end : topic_seek(t, 0);
    cursor.sequence = max_u64(cursor.sequence, segment->start.sequence);
    return cursor;
}

struct backfill_result
backfill_replay(struct broker *b, struct backfill *f, const struct queue_task *task, uint32_t max)
{
    const struct queue *q = f->lq->queue;
    struct subscription *sub = subscription_of_task(b->state, q, task);
    if (sub == NULL)
        return (struct backfill_result){.is_done = true, .failure = FAILURE_NO_SUBSCRIPTION};
    const struct topic *t = sub->topic->topic;
    if (next_retained(t, task->cursor).sequence != task->cursor.sequence)
        return (struct backfill_result){.is_done = true, .failure = FAILURE_ARCHIVE_GONE};
    const struct archive_segment *segment = topic_segment_at(t, task->cursor.position);
    if (segment == NULL || segment->first_ms >= task->before_ms)
        return (struct backfill_result){.is_done = true};
    if (f->failing_ms != 0 && b->clock.mono_ms >= f->failing_ms + TASK_STALL_TIMEOUT_MS)
        return (struct backfill_result){.is_done = true, .failure = FAILURE_ARCHIVE_READ};
    if (trim_check_keeps(q->settings, q) != FAILURE_NONE)
        return (struct backfill_result){.is_done = true, .failure = FAILURE_TARGET_EXPIRES};

    uint64_t ready = delays_count_ready(b, f->lq);
    /* A replay leaves half of the subscription for new messages. */
    uint8_t quarters = fill_level(b, sub, 2);
    struct step step = {
        .sub = sub,
        .task = task,
        .is_dry = task->kind == TASK_DRY_REPLAY,
        .capacity = {min_u64(max, excess_u64(REPLAY_WAITING_MESSAGES, ready)),
                     capacity_of(b, sub, quarters)},
        .mode = ADMIT_OPERATOR,
        .added = {.quarters = quarters},
        .cursor = task->cursor,
    };
    /* Apply REPLAY_WAITING_BYTES only if some messages are ready for delivery.
     * Otherwise the memory of in-flight and delayed messages could stall the replay
     * forever. */
    if (ready > 0)
        step.capacity.bytes =
            min_u64(step.capacity.bytes, excess_u64(REPLAY_WAITING_BYTES, q->counts.memory_bytes));
    f->is_ahead = !step.is_dry && is_ahead_of_catch_up(sub, step.cursor);
    step.may_read = has_capacity(step.capacity) && !f->is_ahead;
    uint64_t pause_ms = advance(b, f, &step);
    return (struct backfill_result){step.is_past, 0, step.count, pause_ms};
}

/* Unlike a replay, it does not wait for consumers, because the queue had these messages before. */
struct backfill_result
backfill_restore(struct broker *b,
                 struct backfill *f,
                 const struct queue_task *task,
                 uint64_t end_sequence,
                 uint32_t max)
{
    const struct queue *q = f->lq->queue;
    if (f->topic != task->topic ||
        f->read.request.segment + f->read.request.offset != task->cursor.position)
        backfill_fini(b, f);
    f->topic = task->topic;
    f->is_restore = true;
    if (trim_check_keeps(q->settings, q) != FAILURE_NONE)
        return (struct backfill_result){.is_done = true, .failure = FAILURE_TARGET_EXPIRES};
    struct step step = {
        .sub = subscription_of_task(b->state, q, task),
        .task = task,
        .capacity = {max, excess_u64(memory_queue_max_bytes(b, q), memory_queue_used_bytes(q))},
        .mode = ADMIT_OPERATOR,
        .cursor = task->cursor,
        .end_sequence = end_sequence,
    };
    step.may_read = has_capacity(step.capacity) && !lacks_disk_space(b, q);
    uint64_t pause_ms = advance(b, f, &step);
    if (b->clock.time_ms < f->progress_ms + TASK_STALL_TIMEOUT_MS)
        return (struct backfill_result){.count = step.count, .pause_ms = pause_ms};
    return (struct backfill_result){.is_done = true,
                                    .failure = f->failing_ms != 0 ? FAILURE_ARCHIVE_READ
                                                                  : FAILURE_TARGET_FULL};
}

/* --- Catch-up --- */

static struct catch_up *
catch_up_of(const struct list_node *node)
{
    return CONTAINER_OF(node, struct catch_up, in_catch_ups);
}

static struct catch_up *
catch_up_find(const struct subscription *sub)
{
    if (sub->queue == NULL)
        return NULL;
    LIST_FOREACH (node, &leader_queue_use(sub->queue)->backfill.catch_ups)
        if (catch_up_of(node)->backfill.topic == sub->topic->number)
            return catch_up_of(node);
    return NULL;
}

static void
catch_up_free(struct broker *b, struct catch_up *catch_up)
{
    if (catch_up == NULL)
        return;
    timer_cancel(b, &catch_up->timer);
    backfill_fini(b, &catch_up->backfill);
    list_remove(&catch_up->in_catch_ups);
    mem_free(catch_up);
}

void
catch_up_drop(struct broker *b, const struct subscription *sub)
{
    catch_up_free(b, catch_up_find(sub));
}

void
catch_up_update(struct broker *b, const struct subscription *sub)
{
    struct catch_up *catch_up = catch_up_find(sub);
    const struct subscription_position *position = &sub->fields.position;
    if (sub->queue == NULL || !position->is_behind || position->is_paused) {
        catch_up_free(b, catch_up);
        return;
    }
    if (catch_up == NULL) {
        struct leader_queue *lq = leader_queue_use(sub->queue);
        catch_up = mem_calloc(1, sizeof *catch_up);
        catch_up->timer.kind = TIMER_CATCH_UP;
        catch_up->timer.owner = catch_up;
        catch_up->timer.tenant = lq->queue->tenant;
        catch_up->backfill =
            (struct backfill){.lq = lq, .topic = sub->topic->number, .timer = &catch_up->timer};
        list_push_back(&lq->backfill.catch_ups, &catch_up->in_catch_ups);
    }
    catch_up->backfill.progress_ms = b->clock.time_ms;
    /* The cursor or the filter may have changed. */
    catch_up->backfill.refused_bytes = 0;
    catch_up->backfill.next_bytes = 0;
    timer_set(b, &catch_up->timer, 0);
}

void
catch_ups_queue_init(struct broker *b, struct leader_queue *lq)
{
    const struct subscription *sub =
        subscription_first_of(b->state, slice_from_text(lq->queue->name));
    list_init(&lq->backfill.catch_ups);
    for (; sub != NULL; sub = subscription_next_of(sub))
        if (sub->fields.position.is_behind)
            catch_up_update(b, sub);
}

void
catch_ups_hurry(struct broker *b, struct leader_queue *lq)
{
    LIST_FOREACH (node, &lq->backfill.catch_ups) {
        catch_up_of(node)->backfill.progress_ms = b->clock.time_ms;
        timer_set(b, &catch_up_of(node)->timer, 0);
    }
}

bool
catch_ups_feed_promotion(const struct broker *b, const struct leader_queue *lq)
{
    LIST_FOREACH (node, &lq->backfill.catch_ups) {
        const struct backfill *f = &catch_up_of(node)->backfill;
        const struct subscription *sub =
            subscription_find(state_queue(b->state, f->topic), slice_from_text(lq->queue->name));
        work_charge(b, WORK_VISIT_STEPS);
        if (backfill_waits_for(b, f) == NULL && lag_awaits_promotion(b, sub))
            return true;
    }
    return false;
}

uint64_t
catch_ups_lag_to_promote(const struct broker *b, const struct queue *q)
{
    uint64_t lag = 0;
    const struct subscription *sub = subscription_first_of(b->state, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub))
        lag += lag_awaits_promotion(b, sub) ? subscription_lag(sub) : 0;
    return lag;
}

void
catch_ups_queue_fini(struct broker *b, struct leader_queue *lq)
{
    LIST_FOREACH_SAFE (node, &lq->backfill.catch_ups)
        catch_up_free(b, catch_up_of(node));
}

void
catch_up_step(struct broker *b, struct catch_up *catch_up)
{
    struct backfill *f = &catch_up->backfill;
    struct subscription *sub =
        subscription_find(state_queue(b->state, f->topic), slice_from_text(f->lq->queue->name));
    assert(sub != NULL && "deleting a subscription must end its catch-up");
    /* An import compares its messages with the cursor, which therefore must not move. */
    if (queue_is_importing(f->lq->queue)) {
        timer_set(b, f->timer, b->clock.time_ms + AGAIN_MAX_MS);
        return;
    }
    const struct topic *t = sub->topic->topic;
    struct subscription_position position = sub->fields.position;
    struct step step = {
        .sub = sub,
        .may_read = subscription_may_catch_up(b, sub),
        .capacity = {UINT64_MAX, capacity_of(b, sub, 4)},
        .mode = catch_up_mode(sub),
    };
    f->is_rewound = position_is_replaying(&position);
    /* A rewind fails if its queue can no longer keep the messages, which are then missed. */
    step.is_dry = f->is_rewound && step.mode != ADMIT_OPERATOR;
    step.cursor = next_retained(t, position.cursor);
    uint64_t missed = step.cursor.sequence - position.cursor.sequence;
    if (missed == 0 && step.cursor.position < t->end.position)
        timer_set(b, f->timer, b->clock.time_ms + advance(b, f, &step));
    bool has_skipped =
        missed > 0 || (step.is_dry && step.cursor.position != position.cursor.position);
    missed += step.is_dry ? step.count : 0;
    position.is_behind = step.cursor.sequence < t->end.sequence;
    if (step.is_past && !has_skipped) {
        rewind_end(b, sub);
        return;
    }
    if (!has_skipped && position.is_behind)
        return;
    position.rewind.has_gap |= missed > 0 && f->is_rewound;
    backfill_fini(b, f);
    position.cursor = step.cursor;
    position.missed += missed;
    subscription_move(b, sub, &position, false);
}

bool
catch_ups_queue_is_idle(const struct leader_queue *lq)
{
    return list_is_empty(&lq->backfill.catch_ups);
}
