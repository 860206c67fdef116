/* Publishes to topics. The PUBLISH record does not list the receiving subscriptions,
 * because every node derives them from the subscriptions' filters. Only the leader
 * knows which subscriptions are full. It marks those as behind in separate records
 * before the PUBLISH, so that they skip the message and later catch up from the
 * archive. */
#include "broker/fanout.h"

#include "broker/archive.h"
#include "broker/audit.h"
#include "broker/backfill.h"
#include "broker/internal.h"
#include "queue/subscription.h"
#include "queue/topic.h"

#include <assert.h>
#include <string.h>

static struct subscription *
subscription_at(const struct list_node *node)
{
    return CONTAINER_OF(node, struct subscription, in_topic);
}

/* If the topic has an archive, a full subscription catches up later. Without an archive
 * it would lose the message, so the publish is rejected. */
unsigned
fanout_check(const struct broker *b,
             const struct leader_queue *lq,
             const struct publish_fields *publish)
{
    struct labels labels = publish_labels(publish);
    if (publish->has_bad_labels)
        return FAILURE_LABELS;
    if (b->is_full)
        return FAILURE_NO_DISK_SPACE;
    if (lq->queue->settings[SETTING_ARCHIVE_MAX_BYTES] > 0)
        return 0;
    LIST_FOREACH (node, &lq->queue->topic->subscriptions) {
        const struct subscription *sub = subscription_at(node);
        if (subscription_matches(sub, &labels) &&
            !subscription_has_capacity(b, sub->queue))
            return FAILURE_QUEUE_FULL;
    }
    return 0;
}

/* A subscription falls behind at most once per request, with one SUBSCRIPTION_SET record. */
uint64_t
fanout_max_bytes(const struct queue *topic)
{
    return (uint64_t)topic->topic->subscription_count *
           (BATCH_RECORD_FIXED_BYTES + LIMIT_KINDS_BYTES + LIMIT_PATH_BYTES);
}

/* Finds the subscriptions whose filter matches `labels`, and marks the full ones as
 * behind, so that they catch up from the archive later. Returns the message's position
 * in the delivery order, which is after all earlier messages of the subscriptions that
 * receive it now. */
static uint64_t
leave_full_ones_behind(struct broker *b,
                       const struct topic *t,
                       const struct labels *labels)
{
    uint64_t order = 1;
    LIST_FOREACH (node, &t->subscriptions) {
        const struct subscription *sub = subscription_at(node);
        if (!subscription_matches(sub, labels))
            continue;
        if (subscription_has_capacity(b, sub->queue)) {
            order = sub->queue->next_order > order ? sub->queue->next_order : order;
            continue;
        }
        struct subscription_fields fields = sub->fields;
        fields.is_behind = true;
        fields.cursor = t->end;
        subscription_apply(b, sub->queue, &fields, false);
    }
    return order;
}

static struct slice
write_envelope(uint8_t out[ENVELOPE_BYTES],
               uint64_t sequence,
               const struct labels *labels)
{
    put_u64(out, sequence);
    out[ENVELOPE_HEADER_BYTES - 1] = (uint8_t)labels->kind.size;
    uint8_t *end =
        mempcpy(out + ENVELOPE_HEADER_BYTES, labels->kind.data, labels->kind.size);
    end = mempcpy(end, labels->subject.data, labels->subject.size);
    return slice_of(out, (size_t)(end - out));
}

void
fanout_publish(struct broker *b,
               struct leader_queue *lq,
               const struct publish_fields *requested,
               const struct record_publish *publish,
               const struct labels *labels)
{
    struct queue *q = lq->queue;
    const struct topic *t = q->topic;
    uint8_t envelope[ENVELOPE_BYTES];
    struct record record;
    struct record_publish *p = &record.publish;
    record.type = RECORD_PUBLISH;
    record.queue = q->number;
    *p = *publish;
    /* Topic messages are always logged, because the archive is built from the log. */
    if (p->fields.durability == 0)
        p->fields.durability = 1;
    /* Keep acceptance times from decreasing if the previous leader's clock was
     * ahead. */
    if (p->fields.received_ms < t->last_ms)
        p->fields.received_ms = t->last_ms;
    p->order = leave_full_ones_behind(b, t, labels);
    p->envelope = write_envelope(envelope, t->end.sequence, labels);
    p->fields.envelope_size = (uint16_t)p->envelope.size;
    p->location = topic_next_location(q, p->fields.received_ms);

    batch_begin(b, p->fields.durability == 2);
    p->encoded = batch_add(b, lq, &record);
    reply_log_add_body_ref(b, requested, p->encoded, p->fields.body_size);
    topic_publish(b->state, q, p, subscription_enqueued_cb, b);
    backfills_on_publish(b, q, p);
    b->batches.copies += t->subscription_count;
    if (p->location.is_archived)
        disk_space_archived(b, q, p->encoded.size);
    if (topic_archive_bytes(t) > q->settings[SETTING_ARCHIVE_MAX_BYTES])
        fanout_trim(b, lq);
}

/* --- Archive limits --- */

/* The record is synced, because nodes delete files when it commits and a power failure
 * must not undo it. */
uint64_t
fanout_drop_segments(struct broker *b, struct queue *q, uint32_t count)
{
    uint64_t before = topic_archive_bytes(q->topic);
    struct record record;
    record.type = RECORD_TOPIC_TRIM;
    record.queue = q->number;
    record.count = count;
    batch_begin(b, true);
    topic_trim(b->state, q, count);
    batch_add(b, leader_queue_of(q), &record);
    uint64_t dropped_bytes = before - topic_archive_bytes(q->topic);
    b->disk.archived_bytes -= (int64_t)dropped_bytes;
    return dropped_bytes;
}

void
fanout_trim(struct broker *b, struct leader_queue *lq)
{
    struct queue *q = lq->queue;
    const struct topic *t = q->topic;
    uint32_t count = 0;
    for (; count < t->count - t->first && count < LIMIT_BULK_MESSAGES; count++) {
        const struct archive_segment *segment = &t->segments[t->first + count];
        if (t->end.position - segment->start.position <=
                q->settings[SETTING_ARCHIVE_MAX_BYTES] &&
            segment->last_ms + DAY_MS * q->settings[SETTING_ARCHIVE_DAYS] >=
                b->clock.time_ms)
            break;
    }
    if (count > 0)
        fanout_drop_segments(b, q, count);
}

void
broker_drop_segments(struct broker *b, uint32_t topic, uint32_t count)
{
    struct queue *q = state_queue(b->state, topic);
    uint64_t before = topic_archive_bytes(q->topic);
    assert(b->is_leading && count > 0);
    batch_pin(b);
    for (; count > LIMIT_BULK_MESSAGES; count -= LIMIT_BULK_MESSAGES)
        fanout_drop_segments(b, q, LIMIT_BULK_MESSAGES);
    fanout_drop_segments(b, q, count);
    audit_trim(b, q, EVENT_DROP, before - topic_archive_bytes(q->topic));
    batch_unpin(b);
}
