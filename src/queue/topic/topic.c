/* Maintains the archive manifest of a topic, and copies published messages to its
 * subscriptions. */
#include "queue/topic/topic.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "queue/import.h"
#include "queue/message/dedup.h"
#include "queue/message/producer.h"
#include "queue/metadata.h"
#include "queue/metadata_fields.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/undo_records.h"

#include <assert.h>
#include <string.h>

#define HOUR_MS      3600000u
/* A topic with a low archive size limit uses smaller segments, so that a full archive
 * has at least this many. Trimming the oldest segment then retains most of the data. */
#define SEGMENTS_MIN 8

static uint64_t
end_of(const struct archive_segment *segment)
{
    return segment->start.position + segment->size_bytes;
}

/* Returns the first segment that ends after position and has messages at or after
 * from_ms and `sequence`, or NULL. */
static const struct archive_segment *
search(const struct topic *t, uint64_t position, uint64_t from_ms, uint64_t sequence)
{
    uint32_t low = t->first;
    uint32_t high = t->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (end_of(&t->segments[middle]) <= position || t->segments[middle].last_ms < from_ms ||
            t->segments[middle].start.sequence + t->segments[middle].count <= sequence)
            low = middle + 1;
        else
            high = middle;
    }
    return low == t->count ? NULL : &t->segments[low];
}

/* A topic with this name that has messages or subscriptions is an ordinary one. */
bool
topic_is_default_exchange(const struct queue *q)
{
    return q->topic != NULL && topic_archive_bytes(q->topic) == 0 &&
           q->topic->subscription_count == 0 &&
           slice_equal_text(virtual_host_split(slice_from_text(q->name)).name,
                            DEFAULT_EXCHANGE_NAME);
}

const struct archive_segment *
topic_segment_at(const struct topic *t, uint64_t position)
{
    const struct archive_segment *segment = search(t, position, 0, 0);
    return segment != NULL && segment->start.position <= position ? segment : NULL;
}

struct cursor
topic_seek(const struct topic *t, uint64_t from_ms)
{
    const struct archive_segment *segment = search(t, 0, from_ms, 0);
    return segment == NULL ? t->end : segment->start;
}

struct cursor
topic_seek_sequence(const struct topic *t, uint64_t sequence)
{
    const struct archive_segment *segment = search(t, 0, 0, sequence);
    if (segment == NULL)
        return t->end;
    return (struct cursor){segment->start.position, max_u64(sequence, segment->start.sequence)};
}

uint64_t
topic_replayable_since_ms(const struct queue *q, uint64_t now_ms)
{
    const struct topic *t = q->topic;
    uint64_t from_ms = excess_u64(now_ms, q->settings[SETTING_ARCHIVE_DAYS] * 24 * HOUR_MS);
    const struct archive_segment *recent = search(t, 0, import_earliest_archived_ms(q, from_ms), 0);
    uint32_t index = recent == NULL ? t->count : (uint32_t)(recent - t->segments);
    return index == t->first ? t->since_ms
                             : max_u64(t->since_ms, t->segments[index - 1].last_ms + 1);
}

uint64_t
topic_archive_bytes(const struct topic *t)
{
    return t->first == t->count ? 0 : t->end.position - t->segments[t->first].start.position;
}

struct archive_location
topic_next_location(const struct queue *q, uint64_t received_ms)
{
    return topic_next_location_within(q->topic, q->settings[SETTING_ARCHIVE_MAX_BYTES],
                                      received_ms);
}

struct archive_location
topic_next_location_within(const struct topic *t, uint64_t max_bytes, uint64_t received_ms)
{
    const struct archive_segment *last = t->first == t->count ? NULL : &t->segments[t->count - 1];
    if (max_bytes == 0)
        return (struct archive_location){.is_archived = false};
    /* Start a new segment if the last segment's last_ms differs from the topic's, which
     * can happen after topic_set_position(). topic_undo() needs the two to be equal,
     * because it restores the segment's value from the topic's. */
    if (last == NULL || last->last_ms != t->last_ms || last->size_bytes >= ARCHIVE_SEGMENT_BYTES ||
        last->size_bytes >= max_bytes / SEGMENTS_MIN ||
        last->first_ms / HOUR_MS != received_ms / HOUR_MS ||
        last->start.sequence + last->count != t->end.sequence)
        return (struct archive_location){true, 0, t->end.position};
    return (struct archive_location){true, last->size_bytes, last->start.position};
}

bool
entry_next_archived(struct entry_reader *r, struct archived_record *ret_record)
{
    struct slice fields;
    while (entry_next_of(r, RECORD_PUBLISH, &fields)) {
        if (!record_publish_find_location(fields, &ret_record->location))
            continue;
        ret_record->topic = queue_number_of(fields);
        ret_record->encoded =
            slice_of(fields.data - RECORD_HEADER_BYTES, fields.size + RECORD_HEADER_BYTES);
        return true;
    }
    return false;
}

/* --- State operations --- */

/* A rollback needs no call. Either the change is still recorded, or the listing that contains it is
 * discarded. */
void
topic_note_change(struct queue *q)
{
    struct state *s = q->state;
    if (q->topic->is_changed)
        return;
    q->topic->is_changed = s->changed_topics.size / sizeof q->number < LIMIT_QUEUES;
    if (q->topic->is_changed)
        bytes_put(&s->changed_topics, &q->number, sizeof q->number);
    else
        s->has_untracked_topics = true;
}

void
topic_load_routing(struct queue *q)
{
    struct slice map = metadata_slice(q->metadata);
    struct slice name = metadata_attribute(map, METADATA_ROUTING_TYPE);
    bool is_delayed = slice_equal(name, slice_from_text(ROUTING_DELAYED_NAME));
    if (is_delayed)
        name = metadata_attribute(map, METADATA_DELAYED_TYPE);
    struct topic_routing *routing = &q->topic->routing;
    *routing = (struct topic_routing){.type = (uint8_t)routing_type_parse(name)};
    if (routing->type == ROUTING_NONE)
        return;
    routing->is_delayed = is_delayed;
    routing->is_internal = metadata_attribute(map, METADATA_INTERNAL).size > 0;
    routing->alternate = metadata_attribute(map, METADATA_ALTERNATE_TOPIC);
}

/* Creating a topic needs no undo record. The same log entry creates the topic's queue,
 * so a rollback removes it entirely. */
void
topic_create(struct state *s, struct queue *q)
{
    assert(q->counts.messages == 0);
    assert(q->topic == NULL && !q->is_dedicated &&
           "the queue is already a topic or a dedicated queue");
    s->has_had_topic = true;
    q->topic = mem_calloc(1, sizeof *q->topic);
    subscriptions_init_topic(q->topic);
    subscriptions_connect(s, q, true);
    topic_load_routing(q);
    q->topic->account = q->tenant->account;
    q->topic->end.sequence = 1;
    q->topic->since_ms = q->topic->last_ms = q->created_ms;
}

/* Charges the topic's tenant for `count` more manifest entries. The count may be negated. */
static void
charge_manifest(struct accounts *accounts, const struct topic *t, uint64_t count)
{
    account_add(accounts, t->account, ACCOUNT_SEGMENTS, count * ARCHIVE_SEGMENT_COST_BYTES);
}

/* Adds the bytes in segments[from] to segments[to - 1] to the storage usage of the
 * tenants that published them if sign is 1. Subtracts them if sign is UINT64_MAX. */
static void
charge_segments(
    struct accounts *accounts, const struct topic *t, uint32_t from, uint32_t to, uint64_t sign)
{
    charge_manifest(accounts, t, sign * (to - from));
    for (uint32_t i = from; i < to; i++)
        charges_apply(accounts, t->segments[i].charges, ACCOUNT_ARCHIVE, sign);
}

void
topic_free(struct state *s, struct topic *t)
{
    if (t == NULL)
        return;
    charge_segments(&s->accounts, t, t->first, t->count, UINT64_MAX);
    for (uint32_t i = 0; i < t->count; i++)
        mem_free(t->segments[i].charges);
    mem_free(t->segments);
    subscriptions_drop(s, t);
    mem_free(t->readers);
    mem_free(t->filter_slots);
    blob_put(t->route);
    mem_free(t);
}

static struct undo_record *
undo_topic(struct state *s, struct topic *t)
{
    struct undo_record *undo = undo_log_add(s, UNDO_TOPIC);
    if (undo == NULL)
        return NULL;
    undo->topic.topic = t;
    undo->topic.accounts = &s->accounts;
    undo->topic.end = t->end;
    undo->topic.last_ms = t->last_ms;
    undo->topic.since_ms = t->since_ms;
    undo->topic.crc = t->count == 0 ? 0 : t->segments[t->count - 1].crc;
    undo->topic.delay_secs = t->count == 0 ? 0 : t->segments[t->count - 1].delay_secs;
    return undo;
}

static void
add_segment(struct accounts *accounts, struct topic *t, const struct archive_segment *segment)
{
    charge_manifest(accounts, t, 1);
    if (t->count == t->capacity) {
        t->capacity = t->capacity == 0 ? 4 : 2 * t->capacity;
        t->segments = mem_realloc(t->segments, t->capacity * sizeof *segment);
    }
    t->segments[t->count++] = *segment;
}

static void
add_to_manifest(struct state *s, struct topic *t, const struct record_publish *publish)
{
    if (publish->location.offset == 0)
        add_segment(&s->accounts, t,
                    &(struct archive_segment){.start = t->end, .first_ms = t->last_ms});
    assert(t->count > t->first);
    struct archive_segment *last = &t->segments[t->count - 1];
    assert(last->start.position == publish->location.segment &&
           last->size_bytes == publish->location.offset &&
           "the record's archive location is not the end of the archive");
    last->last_ms = t->last_ms;
    last->count++;
    last->size_bytes += (uint32_t)publish->encoded.size;
    last->crc = crc32c(last->crc, publish->encoded.data, publish->encoded.size);
    uint64_t delay_ms = message_fields_ready_ms(&publish->fields) - publish->fields.received_ms;
    last->delay_secs = (uint32_t)max_u64(last->delay_secs, (delay_ms + 999) / 1000);
    charges_add(&last->charges, publish->fields.account, (uint32_t)publish->encoded.size);
    account_add(&s->accounts, publish->fields.account, ACCOUNT_ARCHIVE, publish->encoded.size);
    t->end.position = end_of(last);
}

void
topic_set_matches(struct topic *t, struct slice matches)
{
    assert(t != NULL && "the MATCHES record refers to a queue that is not a topic");
    memcpy(t->matches, matches.data, matches.size);
}

void
topic_set_route(struct topic *t, struct slice route)
{
    assert(t != NULL && "the ROUTE record refers to a queue that is not a topic");
    blob_put(t->route);
    t->route = blob_copy(route);
}

void
topic_publish(struct state *s,
              struct queue *q,
              const struct record_publish *publish,
              void (*waits_cb)(void *ctx, struct message *m),
              void *ctx)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    struct topic *t = q->topic;
    struct envelope envelope = envelope_read(publish->envelope);
    assert(envelope.sequence == t->end.sequence && publish->fields.received_ms >= t->last_ms &&
           "the record's sequence number or time is out of order");
    struct undo_record *undo = undo_topic(s, t);
    if (undo != NULL)
        undo->topic.account = publish->fields.account;
    t->last_ms = publish->fields.received_ms;
    if (publish->location.is_archived) {
        add_to_manifest(s, t, publish);
        subset_add(q, SUBSET_ARCHIVES);
        topic_note_change(q);
    } else {
        t->since_ms = t->last_ms + 1;
    }
    t->end.sequence++;
    queue_request_scan(q);
    if (!topic_is_placeholder(publish)) {
        if (publish->dedup.size > 0)
            dedup_add(s, q, publish);
        if (publish->producer.seq != 0)
            producer_add_publish(s, q, publish);
        subscriptions_deliver(s, q, publish, waits_cb, ctx);
    }
    memset(t->matches, 0, sizeof t->matches);
    blob_put(t->route);
    t->route = NULL;
}

/* The corrupt body is the last part of the segment, and a CRC is linear. XORing the
 * segment's CRC with the CRCs of the corrupt and the original body therefore gives the
 * CRC of the intact segment. */
void
topic_record_damage(struct topic *t, const struct record_publish *publish)
{
    t->segments[t->count - 1].crc ^=
        crc32c(0, publish->body.data, publish->body.size) ^ publish->fields.body_crc;
}

bool
topic_position_fits(const struct topic *t, const struct record_topic_position *position)
{
    return t != NULL &&
           ((t->first == t->count && t->subscription_count == 0) ||
            (position->sequence >= t->end.sequence && position->last_ms >= t->last_ms));
}

void
topic_set_position(struct state *s, struct topic *t, const struct record_topic_position *position)
{
    assert(topic_position_fits(t, position) && "the record moves a topic backwards");
    (void)undo_topic(s, t);
    /* The archive has every message from since_ms on. If this cluster has already
     * deleted the oldest imported segments, since_ms must therefore not decrease. */
    bool is_trimmed = topic_seek(t, 0).position > 0;
    t->since_ms =
        min_u64(max_u64(position->since_ms, is_trimmed ? t->since_ms : 0), position->last_ms + 1);
    t->end.sequence = position->sequence;
    t->last_ms = position->last_ms;
}

static void
remove_dropped(struct topic *t, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        mem_free(t->segments[i].charges);
    t->first -= count;
    t->count -= count;
    memmove(t->segments, t->segments + count, t->count * sizeof *t->segments);
    if (t->count < t->capacity / 4) {
        t->capacity = 2 * t->count + 1;
        t->segments = mem_realloc(t->segments, t->capacity * sizeof *t->segments);
    }
}

void
topic_trim(struct state *s, struct queue *q, uint32_t count)
{
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    struct topic *t = q->topic;
    assert(t != NULL && count > 0 && count <= t->count - t->first &&
           "the record trims segments that do not exist");
    struct undo_record *undo = undo_topic(s, t);
    charge_segments(&s->accounts, t, t->first, t->first + count, UINT64_MAX);
    t->first += count;
    topic_note_change(q);
    if (t->since_ms <= t->segments[t->first - 1].last_ms)
        t->since_ms = t->segments[t->first - 1].last_ms + 1;
    if (undo != NULL)
        undo->topic.dropped = count;
    else
        remove_dropped(t, count);
}

/* --- Undo log --- */

void
topic_commit_undo(const struct undo_record *undo)
{
    if (undo->topic.dropped > 0)
        remove_dropped(undo->topic.topic, undo->topic.dropped);
}

void
topic_undo(const struct undo_record *undo)
{
    struct topic *t = undo->topic.topic;
    if (t->end.position != undo->topic.end.position) {
        struct archive_segment *last = &t->segments[t->count - 1];
        uint64_t change = undo->topic.end.position - t->end.position;
        charges_add(&last->charges, undo->topic.account, (uint32_t)change);
        account_add(undo->topic.accounts, undo->topic.account, ACCOUNT_ARCHIVE, change);
        last->size_bytes = (uint32_t)(undo->topic.end.position - last->start.position);
        last->last_ms = undo->topic.last_ms;
        last->crc = undo->topic.crc;
        last->delay_secs = undo->topic.delay_secs;
        if (--last->count == 0) {
            t->count--;
            charge_manifest(undo->topic.accounts, t, UINT64_MAX);
        }
    }
    charge_segments(undo->topic.accounts, t, t->first - undo->topic.dropped, t->first, 1);
    t->first -= undo->topic.dropped;
    t->end = undo->topic.end;
    t->last_ms = undo->topic.last_ms;
    t->since_ms = undo->topic.since_ms;
}

/* --- Snapshot and digest --- */

void
snapshot_topic_put(struct bytes *out, const struct topic *t)
{
    cursor_encode(out, (struct cursor){topic_seek(t, 0).position, t->end.sequence});
    bytes_put_u64(out, t->last_ms);
    bytes_put_u64(out, t->since_ms);
}

void
snapshot_segment_put(struct bytes *out, const struct archive_segment *segment)
{
    cursor_encode(out, segment->start);
    bytes_put_u64(out, segment->first_ms);
    bytes_put_u64(out, segment->last_ms);
    bytes_put_u32(out, segment->count);
    bytes_put_u32(out, segment->size_bytes);
    bytes_put_u32(out, segment->crc);
    charges_encode(out, segment->charges);
    if (segment->delay_secs != 0)
        bytes_put_u32(out, segment->delay_secs);
}

/* The loaded archive starts empty, and each segment frame advances its end. */
enum status
snapshot_topic_get(struct state *s, struct queue *q, struct reader *r)
{
    if (q == NULL || q->topic != NULL || q->is_dedicated || q->counts.messages > 0)
        return ST_CORRUPT;
    topic_create(s, q);
    struct topic *t = q->topic;
    t->end = cursor_decode(r);
    t->last_ms = read_u64(r);
    t->since_ms = read_u64(r);
    bool is_valid = reader_done(r) && t->end.sequence > 0 && t->last_ms < RECORD_TIME_LIMIT &&
                    t->since_ms <= t->last_ms + 1;
    return is_valid ? ST_OK : ST_CORRUPT;
}

struct archive_segment
snapshot_segment_get_fields(struct reader *r)
{
    struct archive_segment segment = {.start = cursor_decode(r)};
    segment.first_ms = read_u64(r);
    segment.last_ms = read_u64(r);
    segment.count = read_u32(r);
    segment.size_bytes = read_u32(r);
    segment.crc = read_u32(r);
    return segment;
}

enum status
snapshot_segment_get(struct queue *q, struct reader *r)
{
    struct topic *t = q == NULL ? NULL : q->topic;
    struct archive_segment segment = snapshot_segment_get_fields(r);
    segment.charges = charges_decode(r, segment.size_bytes);
    if (reader_left(r) > 0) {
        segment.delay_secs = read_u32(r);
        r->bad |= segment.delay_secs == 0 || segment.delay_secs > LIMIT_SCHEDULE_SECS + 1;
    }
    if (t == NULL || !reader_done(r) || segment.start.position != t->end.position ||
        segment.count == 0 || segment.count > segment.size_bytes ||
        segment.size_bytes > ARCHIVE_SEGMENT_BYTES + LIMIT_ENTRY_BYTES ||
        segment.start.sequence + segment.count > t->end.sequence ||
        segment.first_ms > segment.last_ms || segment.last_ms > t->last_ms) {
        mem_free(segment.charges);
        return ST_CORRUPT;
    }
    charges_apply(q->accounts, segment.charges, ACCOUNT_ARCHIVE, 1);
    add_segment(q->accounts, t, &segment);
    subset_add(q, SUBSET_ARCHIVES);
    t->end.position = end_of(&segment);
    return ST_OK;
}

uint64_t
digest_topic(uint64_t h, const struct topic *t)
{
    struct bytes all = {0};
    snapshot_topic_put(&all, t);
    for (uint32_t i = t->first; i < t->count; i++)
        snapshot_segment_put(&all, &t->segments[i]);
    return digest_mix_and_free(h, &all);
}

bool
topic_has_revoked_route(const struct queue *q)
{
    return metadata_has(metadata_slice(q->metadata), METADATA_HAS_REVOKED_ROUTE);
}
