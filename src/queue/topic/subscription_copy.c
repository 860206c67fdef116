/* Copies the messages of a topic to the queues of its subscriptions, either when they are
 * published or later from the archive.
 *
 * All copies of a publish share one blob (queue/topic/shared.h). A copy has its own delivery form
 * and delay, and may have its own id. A queue does not deduplicate the copies that it receives,
 * because the topic has already done so and has confirmed the message to its publisher. */
#include "queue/topic/subscription.h"

#include "base/minmax.h"
#include "base/topic_name.h"
#include "filter/bindings.h"
#include "queue/backlog/stored_message.h"
#include "queue/index.h"
#include "queue/message/capacity.h"
#include "queue/metadata_fields.h"
#include "queue/stats_extremes.h"
#include "queue/task.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/shared.h"
#include "queue/topic/topic.h"

#include <assert.h>

#define ORIGIN_ENVELOPE_BYTES (ENVELOPE_BYTES + STORED_NAME_BYTES)

struct queue *
subscription_destination(const struct state *s, const struct subscription *sub)
{
    if (sub->queue != NULL)
        return sub->queue;
    struct slice name = sub->fields.options.fallback;
    struct queue *q = name.size == 0 ? NULL : state_queue_by_name(s, name);
    return q == NULL || q->topic != NULL || queue_is_full_for(q, MESSAGE_COST_BYTES, 1, true) ? NULL
                                                                                              : q;
}

/* While a subscription's queue is missing, its messages go to a fallback queue, which other
 * subscriptions may use too. Such a copy therefore needs an id of its own, even with
 * FORM_NATIVE. */
struct uuid
subscription_copy_id(const struct subscription *sub, const struct uuid *publish_id)
{
    struct uuid id = *publish_id;
    if (sub->fields.options.form == FORM_NATIVE && sub->queue != NULL)
        return id;
    for (int i = SUBSCRIPTION_MASK_AT; i < UUID_SIZE; i++)
        id.b[i] ^= sub->fields.id.b[i];
    return id;
}

/* Adds the origin (queue/topic/envelope.h) to the envelope of a publish. The new envelope is stored
 * in `out`. */
static void
add_origin(struct record_publish *publish,
           const struct queue *topic,
           uint8_t out[ORIGIN_ENVELOPE_BYTES])
{
    struct slice name = name_plain(slice_from_text(topic->name));
    if (topic_is_exchange(topic)) {
        name =
            metadata_original_name(metadata_slice(topic->metadata), slice_from_text(topic->name));
        name.size = min_u64(name.size, TOPIC_NAME_BYTES);
    }
    struct envelope old = envelope_read(publish->envelope);
    publish->envelope = envelope_write(out, old.sequence, &old.labels, &publish->id, name);
    publish->fields.envelope_size = (uint16_t)publish->envelope.size;
}

/* Gives a copy the longer of the publish delay and the delay-secs of its queue. */
static void
set_delay(struct record_publish *copy, const struct record_publish *publish, const struct queue *q)
{
    uint64_t delay_secs = q->settings[SETTING_DELAY_SECS];
    copy->fields.delay_secs = publish->fields.delay_secs;
    copy->fields.delay_rest_ms = publish->fields.delay_rest_ms;
    if (delay_secs > publish->fields.delay_secs && delay_secs <= LIMIT_SCHEDULE_SECS)
        copy->fields.delay_secs = (uint32_t)delay_secs;
}

/* Sets the id, form and delay of the subscription's copy of `publish` for the queue q. */
static void
prepare_copy(struct record_publish *copy,
             const struct record_publish *publish,
             const struct subscription *sub,
             const struct queue *q)
{
    copy->id = subscription_copy_id(sub, &publish->id);
    copy->fields.form = sub->fields.options.form & LATE_MASK(FORM_COUNT - 1);
    set_delay(copy, publish, q);
}

static bool
has_sns_form(const struct topic *t)
{
    for (uint32_t i = 0; i < t->reader_count; i++)
        if (t->readers[i]->fields.options.form == FORM_SNS)
            return true;
    return false;
}

static void
count_missed(struct state *s, struct subscription *sub)
{
    struct subscription_position position = sub->fields.position;
    position.missed++;
    subscription_seek(s, sub, &position);
}

void
route_entry_put(struct bytes *out, struct route_entry entry)
{
    bytes_put_varint(out, entry.queue);
    bytes_put_varint(out, entry.delay_ms);
}

bool
route_entry_next(struct reader *r, struct route_entry *ret_entry)
{
    if (reader_left(r) == 0)
        return false;
    ret_entry->queue = read_varint(r);
    uint64_t delay_ms = read_varint(r);
    ret_entry->delay_ms = (uint32_t)delay_ms;
    r->bad |= delay_ms > UINT32_MAX;
    return !r->bad;
}

bool
route_is_valid(struct slice route)
{
    struct reader r = reader_of(route);
    struct route_entry entry;
    uint32_t count = 0;
    while (count < LIMIT_ROUTE_QUEUES && route_entry_next(&r, &entry))
        count++;
    return count > 0 && reader_done(&r);
}

/* The copy of an exchange needs an origin if nothing else in it names that exchange. */
static bool
route_needs_origin(const struct queue *topic, const struct record_publish *publish)
{
    if (topic_is_exchange(topic))
        return !attributes_have_exchange(publish->fields.attributes_kind);
    struct reader r = reader_of(blob_slice(topic->topic->route));
    for (struct route_entry entry; route_entry_next(&r, &entry);)
        if (entry.form == FORM_SNS)
            return true;
    return false;
}

/* A listed queue can be missing only after an operator has skipped records. */
static void
deliver_route(struct state *s,
              const struct queue *topic,
              const struct record_publish *publish,
              void (*waits_cb)(void *ctx, struct message *m),
              void *ctx)
{
    struct reader r = reader_of(blob_slice(topic->topic->route));
    struct route_entry entry;
    uint8_t envelope[ORIGIN_ENVELOPE_BYTES];
    struct record_publish copy = *publish;
    struct blob *blob = NULL;
    if (route_needs_origin(topic, publish))
        add_origin(&copy, topic, envelope);
    while (route_entry_next(&r, &entry)) {
        struct queue *q = state_queue(s, entry.queue);
        if (q == NULL || q->topic != NULL)
            continue;
        blob = blob == NULL ? message_blob_new(&copy, false) : blob_get(blob);
        set_delay(&copy, publish, q);
        if (topic_is_exchange(topic))
            message_fields_raise_delay(&copy.fields, entry.delay_ms);
        else
            copy.fields.form = entry.form % FORM_COUNT & LATE_MASK(FORM_COUNT - 1);
        struct message *m = queue_publish(s, q, &copy, blob);
        if (waits_cb != NULL)
            waits_cb(ctx, m);
    }
}

void
subscriptions_deliver(struct state *s,
                      const struct queue *topic,
                      const struct record_publish *publish,
                      void (*waits_cb)(void *ctx, struct message *m),
                      void *ctx)
{
    const struct topic *t = topic->topic;
    uint8_t envelope[ORIGIN_ENVELOPE_BYTES];
    struct record_publish copy = *publish;
    if (t->route != NULL) {
        deliver_route(s, topic, publish, waits_cb, ctx);
        if (topic_is_exchange(topic))
            return;
    }
    struct blob *blob = NULL;
    uint64_t fallbacks = 0;
    for (uint32_t i = 0; i < t->reader_count; i++) {
        struct subscription *sub = t->readers[i];
        if (!subscription_is_selected(t, i, t->matches))
            continue;
        struct queue *q = subscription_destination(s, sub);
        if (q == NULL) {
            count_missed(s, sub);
            continue;
        }
        if (blob == NULL && has_sns_form(t))
            add_origin(&copy, topic, envelope);
        blob = blob == NULL ? message_blob_new(&copy, false) : blob_get(blob);
        prepare_copy(&copy, publish, sub, q);
        /* Subscriptions whose own queues are missing may all send their copies to
         * the same fallback queue. Each copy then needs a distinct position in that
         * queue's delivery order. */
        copy.order = publish->order + (q == sub->queue ? 0 : ++fallbacks);
        struct message *m = queue_publish(s, q, &copy, blob);
        if (waits_cb != NULL)
            waits_cb(ctx, m);
    }
}

struct slice
subscription_no_local_notes(const struct uuid *container, char notes[NO_LOCAL_BYTES])
{
    uuid_format(container, mempcpy(notes, NO_LOCAL, sizeof NO_LOCAL - 1));
    return slice_of(notes, NO_LOCAL_BYTES);
}

bool
subscription_rejects_container(const struct subscription *sub, const struct uuid *container)
{
    char notes[NO_LOCAL_BYTES];
    return container != NULL && subscription_is_no_local(sub) &&
           slice_equal(sub->fields.options.notes, subscription_no_local_notes(container, notes));
}

bool
subscription_matches(struct subscription *sub, struct filter_view *view)
{
    return sub->fields.options.language == FILTER_BINDINGS
               ? bindings_match(sub->fields.options.filter, view)
               : predicate_matches(subscription_predicate(sub), view);
}

/* A filter that exceeds its work limit lets the message pass, because the message has already
 * been accepted. */
bool
subscription_wants(struct subscription *sub,
                   const struct queue_task *replay,
                   const struct record_publish *publish,
                   uint64_t *steps)
{
    uint64_t from_ms = replay != NULL ? replay->from_ms : sub->fields.position.from_ms;
    uint64_t origin = sub->fields.position.rewind.origin.sequence;
    /* The start time of a rewind does not apply to the messages by which the subscription lags. */
    if (replay == NULL && origin != 0 && envelope_read(publish->envelope).sequence >= origin)
        from_ms = 0;
    if (topic_is_placeholder(publish) || publish->fields.received_ms < from_ms)
        return false;
    if (replay != NULL && replay->key_size > 0 &&
        !slice_equal(publish->key, slice_of(replay->key, replay->key_size)))
        return false;
    if (sub->fields.options.language == FILTER_NONE)
        return true;
    struct envelope envelope = envelope_read(publish->envelope);
    if (subscription_rejects_container(sub, &envelope.container))
        return false;
    struct message_source source = {
        .kind = envelope.labels.kind,
        .subject = envelope.labels.subject,
        .body = publish->body,
        .attributes = publish->attributes,
        .body_type = publish->fields.type,
        .attributes_kind = publish->fields.attributes_kind,
        .key = publish->key,
        .received_ms = publish->fields.received_ms,
        .priority = message_fields_published_priority(&publish->fields),
        .durability = publish->fields.durability,
    };
    struct filter_view view;
    filter_view_init(&view, source);
    bool passes = subscription_matches(sub, &view);
    *steps += view.steps;
    filter_view_fini(&view);
    return passes;
}

static struct record_publish
copy_archived(const struct subscription *sub,
              const struct record_publish *publish,
              uint8_t envelope[ORIGIN_ENVELOPE_BYTES])
{
    struct record_publish copy = *publish;
    if (sub->fields.options.form == FORM_SNS)
        add_origin(&copy, sub->topic, envelope);
    prepare_copy(&copy, publish, sub, sub->queue);
    return copy;
}

void
subscription_put_copy(struct bytes *out,
                      const struct subscription *sub,
                      const struct record_publish *publish,
                      bool is_task,
                      uint64_t now_ms)
{
    uint8_t envelope[ORIGIN_ENVELOPE_BYTES];
    struct record_publish copy = copy_archived(sub, publish, envelope);
    struct message_position position = {0};
    copy.fields.is_replayed = is_task || envelope_read(publish->envelope).sequence <
                                             sub->fields.position.rewind.origin.sequence;
    position_enter(&position, &copy.fields, sub->queue);
    message_fields_set_level(&copy.fields, position.priority);
    if (copy.fields.is_replayed)
        position_renew_delayed(&position, &copy.fields, now_ms,
                               max_u64(message_fields_ready_ms(&copy.fields), now_ms));
    struct message m = {
        .queue = sub->queue,
        .id = copy.id,
        .fields = copy.fields,
        .state = MESSAGE_WAITING,
        .ready_ms = max_u64(message_fields_ready_ms(&copy.fields), is_task ? now_ms : 0),
        .delivery = position.delivery,
        .body = message_blob_new(&copy, false),
    };
    (void)stored_message_put(out, &m, 0, 0, 0);
    blob_put(m.body);
}

static void
move_cursor(struct state *s, struct subscription *sub, const struct record_feed *feed)
{
    if (uuid_is_zero(&feed->task)) {
        struct subscription_position position = sub->fields.position;
        assert(position.is_behind && "the record feeds a subscription that is not behind");
        position.cursor = feed->cursor;
        subscription_seek(s, sub, &position);
        return;
    }
    task_feed(s, sub->queue, feed);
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
    struct subscription *sub =
        subscription_find(state_queue(s, feed->topic), slice_from_text(q->name));
    struct slice rest = feed->messages;
    struct record_publish publish;
    uint8_t envelope[ORIGIN_ENVELOPE_BYTES];
    assert(sub != NULL && sub->queue == q &&
           "the record feeds a queue that has no subscription to the topic");
    stats_extremes_note(s, q); /* Until the cursor moves, the copies are also part of the lag. */
    for (uint64_t order = feed->order; topic_read_message(&rest, &publish) == ST_OK; order++) {
        struct record_publish copy = copy_archived(sub, &publish, envelope);
        struct message *dead = queue_message(q, &copy.id);
        if (dead != NULL && dead->state == MESSAGE_DEAD)
            message_remove(s, dead, REMOVED_MERGED);
        uint8_t *random_bits = copy.id.b + SUBSCRIPTION_MASK_AT;
        /* bound: the resident copies of one topic message */
        while (queue_message(q, &copy.id) != NULL)
            put_u32(random_bits, get_u32(random_bits) + 1);
        copy.order = order;
        copy.fields.account = q->tenant->account;
        copy.fields.is_replayed =
            !uuid_is_zero(&feed->task) ||
            envelope_read(publish.envelope).sequence < sub->fields.position.rewind.origin.sequence;
        struct blob *blob = message_blob_new(&copy, false);
        struct message *m = copy.fields.is_replayed ? queue_replay(s, q, &copy, blob, now_ms)
                                                    : queue_publish(s, q, &copy, blob);
        if (waits_cb != NULL)
            waits_cb(ctx, m);
    }
    move_cursor(s, sub, feed);
}
