/* Implements the filters, state operations and encoding of subscriptions. */
#include "queue/subscription.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/digest.h"
#include "queue/record_check.h"
#include "queue/shared.h"
#include "queue/task.h"
#include "queue/topic.h"
#include "queue/undo_records.h"

#include <assert.h>

/* Returns the first kind of a comma-separated list. Advances *kinds to the next kind,
 * or sets it to NULL at the end. */
static struct slice
take_kind(const char **kinds)
{
    struct slice kind = slice_of(*kinds, strcspn(*kinds, ","));
    *kinds = (*kinds)[kind.size] == ',' ? *kinds + kind.size + 1 : NULL;
    return kind;
}

bool
filter_is_valid(const struct filter *filter)
{
    for (const char *rest = filter->kinds[0] == '\0' ? NULL : filter->kinds;
         rest != NULL;) {
        struct slice kind = take_kind(&rest);
        if (kind.size == 0 || !label_is_valid(kind, LIMIT_KIND_BYTES))
            return false;
    }
    return label_is_valid(slice_from_text(filter->prefix), LIMIT_PATH_BYTES);
}

bool
filter_passes(const struct filter *filter, const struct labels *labels)
{
    if (filter->prefix[0] != '\0' &&
        !slice_begins_with(labels->subject, filter->prefix))
        return false;
    if (filter->kinds[0] == '\0')
        return true;
    for (const char *rest = filter->kinds; rest != NULL;)
        if (slice_equal(take_kind(&rest), labels->kind))
            return true;
    return false;
}

bool
subscription_matches(const struct subscription *sub, const struct labels *labels)
{
    return !sub->fields.is_behind && filter_passes(&sub->fields.filter, labels);
}

uint64_t
subscription_lag(const struct subscription *sub)
{
    return sub->fields.is_behind
               ? sub->topic->topic->end.sequence - sub->fields.cursor.sequence
               : 0;
}

struct queue *
subscription_of_dlq(const struct state *s, const struct queue *q)
{
    const char *suffix = strrchr(q->name, '.');
    struct queue *owner =
        suffix == NULL
            ? NULL
            : state_queue_by_name(s, slice_of(q->name, (size_t)(suffix - q->name)));
    return owner != NULL && owner->subscription != NULL &&
                   queue_dead_target(s, owner) == q
               ? owner
               : NULL;
}

uint64_t
topic_needed_from(const struct topic *t)
{
    uint64_t from = TOPIC_NOT_NEEDED;
    LIST_FOREACH (node, &t->subscriptions) {
        const struct subscription *sub =
            CONTAINER_OF(node, struct subscription, in_topic);
        const struct queue_task *replay = task_running(sub->queue, TASK_REPLAY);
        if (sub->fields.is_behind)
            from = min_u64(from, sub->fields.cursor.position);
        if (replay != NULL)
            from = min_u64(from, replay->cursor.position);
    }
    if (from >= t->end.position)
        return from == TOPIC_NOT_NEEDED ? from : t->end.position;
    const struct archive_segment *segment = topic_segment_at(t, from);
    /* No segment contains `from` if the topic's retention limits have already dropped
     * that part of the archive. */
    return segment != NULL ? segment->start.position : topic_seek(t, 0).position;
}

const char *
subscription_state_name(const struct subscription *sub)
{
    return sub->fields.is_paused ? "paused" : sub->fields.is_behind ? "behind" : "live";
}

/* --- State operations --- */

/* Returns true if the given subscription fields for q are consistent with the state. A
 * topic must have a lower queue number than its subscriptions, because snapshots and
 * state_free() process queues by number. */
static bool
fits(const struct state *s,
     const struct queue *q,
     const struct subscription_fields *fields)
{
    const struct queue *topic = state_queue(s, fields->topic);
    return topic != NULL && topic->topic != NULL && topic->number < q->number &&
           q->topic == NULL && fields->cursor.position <= topic->topic->end.position &&
           fields->cursor.sequence <= topic->topic->end.sequence &&
           (q->subscription == NULL || q->subscription->topic == topic);
}

void
subscription_set(struct state *s,
                 struct queue *q,
                 const struct subscription_fields *fields)
{
    assert(fits(s, q, fields) && "the record has an invalid topic or cursor");
    /* Creating the subscription needs no undo record, because a rollback removes its
     * entire queue. */
    if (q->subscription == NULL) {
        q->subscription = mem_calloc(1, sizeof *q->subscription);
        q->subscription->queue = q;
        q->subscription->all_bytes = &s->subscription_bytes;
        q->subscription->topic = state_queue(s, fields->topic);
        index_add_subscription(q->subscription);
    }
    struct undo_record *undo = undo_log_add(s, UNDO_SUBSCRIPTION);
    if (undo != NULL) {
        undo->subscription.fields = &q->subscription->fields;
        undo->subscription.old = mem_alloc(sizeof *fields);
        *undo->subscription.old = q->subscription->fields;
    }
    q->subscription->fields = *fields;
}

static void
move_cursor(struct state *s, struct queue *q, const struct record_feed *feed)
{
    if (uuid_is_zero(&feed->task)) {
        struct subscription_fields fields = q->subscription->fields;
        assert(fields.is_behind &&
               "the record feeds a subscription that is not behind");
        fields.cursor = feed->cursor;
        subscription_set(s, q, &fields);
        return;
    }
    const struct queue_task *running = task_by_id(q, &feed->task);
    assert(running != NULL && running->state == TASK_RUNNING &&
           task_is_replay(running->kind) &&
           "the record refers to a replay that is not running");
    struct queue_task task = *running;
    task.cursor = feed->cursor;
    task_count(s, q, &task, feed->count);
}

void
subscription_feed(struct state *s,
                  const struct record *record,
                  uint64_t now_ms,
                  void (*waits_cb)(void *ctx, struct message *m),
                  void *ctx)
{
    const struct record_feed *feed = &record->feed;
    struct queue *q = state_queue(s, record->queue);
    struct slice rest = feed->messages;
    struct record_publish publish;
    assert(q->subscription != NULL &&
           "the record feeds a queue that is not a subscription");
    for (uint64_t order = feed->order; topic_read_message(&rest, &publish) == ST_OK;
         order++) {
        struct message *dead = queue_message(q, &publish.id);
        if (dead != NULL) {
            assert(dead->state == MESSAGE_DEAD &&
                   "the message id is already in the queue");
            message_remove(s, dead);
        }
        publish.order = order;
        publish.fields.is_replayed = !uuid_is_zero(&feed->task);
        struct blob *blob = message_blob_new(&publish, false);
        struct message *m = publish.fields.is_replayed
                                ? queue_replay(s, q, &publish, blob, now_ms)
                                : queue_publish(s, q, &publish, blob);
        if (waits_cb != NULL)
            waits_cb(ctx, m);
    }
    move_cursor(s, q, feed);
}

/* --- Encoding --- */

static void
put_text(struct bytes *out, const char *text)
{
    bytes_put_u8(out, (uint8_t)strlen(text));
    bytes_put_text(out, text);
}

/* Reads a string that is preceded by its size. ret_text must be zeroed. */
static void
get_text(struct reader *r, char ret_text[UINT8_MAX + 1])
{
    uint8_t size = read_u8(r);
    read_copy(r, ret_text, size);
    if (strlen(ret_text) != size)
        r->bad = true;
}

void
subscription_encode(struct bytes *out, const struct subscription_fields *fields)
{
    bytes_put_u32(out, fields->topic);
    bytes_put_u8(out, (uint8_t)(fields->is_behind + fields->is_paused));
    cursor_encode(out, fields->cursor);
    bytes_put_u64(out, fields->from_ms);
    bytes_put_u64(out, fields->missed);
    bytes_put_u32(out, fields->day);
    bytes_put_u32(out, fields->replays);
    bytes_put_u32(out, fields->redrives);
    put_text(out, fields->filter.kinds);
    put_text(out, fields->filter.prefix);
}

void
subscription_decode(struct reader *r, struct subscription_fields *ret_fields)
{
    struct subscription_fields fields = {.topic = read_u32(r)};
    uint8_t state = read_u8(r);
    fields.is_behind = state >= 1;
    fields.is_paused = state == 2;
    fields.cursor = cursor_decode(r);
    fields.from_ms = read_u64(r);
    fields.missed = read_u64(r);
    fields.day = read_u32(r);
    fields.replays = read_u32(r);
    fields.redrives = read_u32(r);
    get_text(r, fields.filter.kinds);
    get_text(r, fields.filter.prefix);
    if (state > 2 || !record_subscription_is_valid(&fields))
        r->bad = true;
    *ret_fields = fields;
}

enum status
snapshot_subscription_get(struct state *s, struct queue *q, struct reader *r)
{
    struct subscription_fields fields;
    subscription_decode(r, &fields);
    if (!reader_done(r) || q == NULL || q->subscription != NULL || !fits(s, q, &fields))
        return ST_CORRUPT;
    subscription_set(s, q, &fields);
    return ST_OK;
}

uint64_t
digest_subscription(uint64_t h, const struct subscription *sub)
{
    struct bytes all = {0};
    subscription_encode(&all, &sub->fields);
    return digest_mix_and_free(h, &all);
}
