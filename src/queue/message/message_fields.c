/* Encodes and decodes messages in records and snapshots. Encoders assert on their
 * input, which the leader produced. Decoders validate their input, which comes from
 * disks and peers. */
#include "queue/message/message_fields.h"

#include "base/crc32c.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "encoding/amqp_sections.h"
#include "queue/index.h"
#include "queue/message/message_history.h"
#include "queue/record/record_check.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_format.h"

#include <assert.h>
#include <string.h>

/* Optional fields with this field number or above are byte strings instead of integers.
 * Each is encoded as its field number, its size and its bytes, and is omitted if it is
 * empty. They follow the integer fields (LATE_FIELDS). */
#define LATE_BLOCKS     128
#define LATE_ATTRIBUTES 128
/* The deduplication id, which only log records contain. Snapshots have separate frames
 * for these ids. */
#define LATE_DEDUP      129
#define LATE_ENVELOPE   130
#define LATE_LOCATION   131 /* The archive location, which only log records contain. */
/* The producer and the sequence number, which only log records contain. */
#define LATE_PRODUCER   132
#define LATE_JOB        133
#define LATE_SOURCE     134 /* The dead-letter source, which only log records contain. */
#define SOURCE_SINCE    3

#define QUORUM_RANK_MAX 31 /* The highest priority of a quorum queue in RabbitMQ 4.3. */

#define LOCATION_BYTES 12
#define PRODUCER_BYTES 24
/* The size of a publish record from the message id to the CRC of the body. */
#define FIXED_BYTES    48
/* Offsets in a PUBLISH record, counted from the last 4 bytes of its queue number. The count of
 * optional fields is at LATE_COUNT_AT, and the first optional field is at LATE_AT. */
#define LATE_COUNT_AT  43
#define LATE_AT        56

struct late_blocks {
    struct slice attributes;
    struct slice dedup;
    struct slice envelope;
    struct slice location;
    struct slice producer;
    struct slice job;
    struct slice source;
};

#define IS_WRITTEN(f, name) ((f)->name != message_fields_default().name)

static inline bool
is_within(uint64_t value, uint64_t min, uint64_t max)
{
    return value >= min && value <= max;
}

static uint8_t
count_late(const struct message_fields *f)
{
    uint8_t count = 0;
#define COUNT(number, since, name, min, max) count = (uint8_t)(count + IS_WRITTEN(f, name));
    LATE_FIELDS(COUNT)
    return count;
}

static void
put_late(struct bytes *out, const struct message_fields *f)
{
#define PUT(number, since, name, min, max)                                                         \
    if (IS_WRITTEN(f, name)) {                                                                     \
        bytes_put_u8(out, number);                                                                 \
        bytes_put_varint(out, f->name);                                                            \
    }
    LATE_FIELDS(PUT)
}

static uint8_t
count_blocks(const struct late_blocks *blocks)
{
    return (uint8_t)((blocks->attributes.size > 0) + (blocks->dedup.size > 0) +
                     (blocks->envelope.size > 0) + (blocks->location.size > 0) +
                     (blocks->job.size > 0));
}

static void
put_block(struct bytes *out, uint8_t number, struct slice block)
{
    if (block.size == 0)
        return;
    bytes_put_u8(out, number);
    bytes_put_varint(out, block.size);
    bytes_put_slice(out, block);
}

static void
put_blocks(struct bytes *out, const struct late_blocks *blocks)
{
    put_block(out, LATE_ATTRIBUTES, blocks->attributes);
    put_block(out, LATE_DEDUP, blocks->dedup);
    if (blocks->envelope.size == 0)
        return;
    put_block(out, LATE_ENVELOPE, blocks->envelope);
    put_block(out, LATE_LOCATION, blocks->location);
}

static enum status
get_block(struct reader *r, uint8_t number, uint64_t size, struct late_blocks *blocks)
{
    struct slice block = read_slice(r, size);
    if (r->bad || size == 0)
        return ST_CORRUPT;
    if (number == LATE_ATTRIBUTES)
        blocks->attributes = block;
    else if (number == LATE_DEDUP)
        blocks->dedup = block;
    else if (number == LATE_ENVELOPE)
        blocks->envelope = block;
    else if (number == LATE_LOCATION)
        blocks->location = block;
    else if (number == LATE_PRODUCER)
        blocks->producer = block;
    else if (number == LATE_JOB)
        blocks->job = block;
    else if (number == LATE_SOURCE)
        blocks->source = block;
    else
        return ST_VERSION;
    return ST_OK;
}

/* Decodes the next optional field, whose number must be above *last. Returns ST_VERSION
 * for an unknown field. Such a field comes from a later format version, and skipping it
 * would lose data that was confirmed to a client. */
static enum status
get_late(struct reader *r, uint8_t *last, struct message_fields *f, struct late_blocks *blocks)
{
    uint8_t number = read_u8(r);
    uint64_t value = read_varint(r);
    if (r->bad || number <= *last)
        return ST_CORRUPT;
    *last = number;
    if (number >= LATE_BLOCKS)
        return get_block(r, number, value, blocks);
#define GET(its_number, since, name, min, max)                                                     \
    if (number == its_number) {                                                                    \
        f->name = value & LATE_MASK(max);                                                          \
        return value <= max && IS_WRITTEN(f, name) ? ST_OK : ST_CORRUPT;                           \
    }
    LATE_FIELDS(GET)
    return ST_VERSION;
}

/* Decodes count optional fields. Continues after an unknown field, so that the caller
 * can still verify the checksum. */
static enum status
get_all_late(struct reader *r, uint8_t count, struct message_fields *f, struct late_blocks *blocks)
{
    *blocks = (struct late_blocks){.dedup.size = 0};
    if (count == 0)
        return ST_OK;
    enum status all = ST_OK;
    uint8_t last = 0;
    for (; count > 0 && all != ST_CORRUPT; count--) {
        enum status status = get_late(r, &last, f, blocks);
        if (status != ST_OK)
            all = status;
    }
    f->attributes_size = (uint32_t)blocks->attributes.size;
    f->envelope_size = (uint16_t)blocks->envelope.size;
    f->job_size = (uint8_t)blocks->job.size;
    if (blocks->job.size > JOB_STORED_BYTES)
        return ST_CORRUPT;
    return blocks->location.size == 0 || blocks->location.size == LOCATION_BYTES ? all : ST_CORRUPT;
}

bool
message_fields_are_valid(const struct message_fields *f)
{
#define CHECK(number, since, name, min, max)                                                       \
    if (!is_within(f->name, min, max))                                                             \
        return false;
    LATE_FIELDS(CHECK)
    if (f->job_size > 0 && (!is_within(f->job_size, JOB_HASH_BYTES + 1, JOB_STORED_BYTES) ||
                            f->durability == 0 || f->envelope_size > 0 || f->ttl_kind != TTL_TOTAL))
        return false;
    if (f->rank_kind == RANK_PRIORITY && !is_within(f->rank, 1, MESSAGE_PRIORITIES))
        return false;
    return f->received_ms < RECORD_TIME_LIMIT && f->delay_secs <= LIMIT_SCHEDULE_SECS &&
           f->key_size <= LIMIT_KEY_BYTES && is_within(f->type, BODY_TEXT, BODY_RAW_BINARY) &&
           f->durability <= 2 && (f->attributes_kind != 0) == (f->attributes_size != 0);
}

void
message_fields_set_wait_ttl(struct message_fields *f, uint64_t ttl_ms)
{
    assert(ttl_ms <= WAIT_TTL_MAX_MS);
    f->ttl_kind = ttl_ms < UINT32_MAX ? TTL_WAIT : TTL_WAIT_SECS;
    f->ttl_ms = (uint32_t)(ttl_ms < UINT32_MAX ? ttl_ms + 1 : (ttl_ms + 999) / 1000);
}

void
message_fields_set_rank(struct message_fields *f, uint8_t rank)
{
    f->rank = rank;
    f->rank_kind = RANK_ASCENDING;
}

uint8_t
message_fields_published_priority(const struct message_fields *f)
{
    return f->rank_kind == RANK_ASCENDING  ? amqp_queue_priority(f->rank)
           : f->rank_kind == RANK_PRIORITY ? f->rank
                                           : f->priority;
}

/* Spreads the ranks from 0 to `max` over the levels. The small ranks and `max` each keep a level of
 * their own. */
static uint8_t
level_of_rank(uint64_t rank, uint64_t max)
{
    const uint64_t small = 11;
    uint64_t top = min_u64(max, MESSAGE_PRIORITIES - 1);
    uint64_t step = min_u64(rank, max);
    if (max > top && step > small)
        step = small + (step - small) * (top - small) / (max - small);
    return (uint8_t)(max_u64(message_fields_default().priority, top + 1) - step);
}

uint8_t
message_fields_level(const struct message_fields *f, uint64_t max_priority)
{
    const uint8_t normal = message_fields_default().priority;
    const uint8_t priority = message_fields_published_priority(f);
    bool is_ascending = f->rank_kind == RANK_ASCENDING;
    uint8_t rank = is_ascending ? f->rank : amqp_priority_of(priority);
    /* The default priority is rank 4 in a quorum queue, and the same as rank 0 in all others. */
    if (max_priority == MAX_PRIORITY_QUORUM)
        return level_of_rank(rank, QUORUM_RANK_MAX);
    if (max_priority == MAX_PRIORITY_NONE)
        return is_ascending ? level_of_rank(rank, normal - 1) : priority;
    return level_of_rank(is_ascending || priority < normal ? rank : 0, max_priority);
}

void
message_fields_set_level(struct message_fields *f, uint8_t level)
{
    if (f->rank_kind != RANK_ASCENDING) {
        uint8_t priority = message_fields_published_priority(f);
        f->rank_kind = priority == level ? RANK_UNUSED : RANK_PRIORITY;
        f->rank = priority == level ? 0 : priority;
    }
    f->priority = level;
}

static void
put_producer(struct bytes *out, const struct producer_sequence *sequence)
{
    uint8_t block[PRODUCER_BYTES];
    put_u64(block, sequence->producer);
    put_u64(block + 8, sequence->seq);
    put_u64(block + 16, sequence->forgotten);
    put_block(out, LATE_PRODUCER, slice_of(block, sizeof block));
}

static void
put_source(struct bytes *out, uint64_t queue)
{
    uint8_t block[sizeof queue];
    (void)format_puts(out, SOURCE_SINCE, true);
    put_u64(block, queue);
    put_block(out, LATE_SOURCE, slice_of(block, sizeof block));
}

/* Decodes a block that is not empty. Returns false if it is invalid. */
static bool
get_producer(struct slice block, struct producer_sequence *ret_sequence)
{
    if (block.size != PRODUCER_BYTES)
        return false;
    *ret_sequence = (struct producer_sequence){get_u64(block.data), get_u64(block.data + 8),
                                               get_u64(block.data + 16)};
    return ret_sequence->seq != 0;
}

void
record_publish_set_body(struct record_publish *publish, struct slice key, struct slice body)
{
    publish->key = key;
    publish->body = body;
    publish->fields.key_size = (uint8_t)key.size;
    publish->fields.body_size = (uint32_t)body.size;
    publish->fields.body_crc = crc32c(0, body.data, body.size);
    publish->job = publish->dedup = publish->envelope = slice_of(NULL, 0);
    publish->location.is_archived = false;
    publish->producer.seq = 0;
    publish->dead_source = 0;
    publish->fields.envelope_size = 0;
    publish->fields.job_size = 0;
    record_publish_set_attributes(publish, 0, slice_of(NULL, 0));
}

void
record_publish_set_attributes(struct record_publish *publish, uint8_t kind, struct slice attributes)
{
    publish->attributes = attributes;
    publish->fields.attributes_size = (uint32_t)attributes.size;
    publish->fields.attributes_kind = attributes.size > 0 ? kind : 0;
}

bool
record_publish_is_intact(const struct record_publish *publish)
{
    return publish->fields.body_crc == crc32c(0, publish->body.data, publish->body.size);
}

/* The header checksum covers everything from the queue number to the end of the message
 * key, except the checksum itself. The body has its own checksum. */
void
record_publish_put(struct bytes *out, size_t fields_at, const struct record_publish *publish)
{
    const struct message_fields *f = &publish->fields;
    uint8_t location[LOCATION_BYTES];
    struct late_blocks blocks = {.attributes = publish->attributes,
                                 .dedup = publish->dedup,
                                 .envelope = publish->envelope,
                                 .job = publish->job};
    bool has_producer = publish->producer.seq != 0;
    bool has_source = publish->dead_source != 0;
    if (publish->location.is_archived) {
        put_u64(location, publish->location.segment);
        put_u32(location + 8, publish->location.offset);
        blocks.location = slice_of(location, sizeof location);
    }
    uint8_t *fixed = bytes_extend(out, FIXED_BYTES);
    memcpy(fixed, publish->id.b, UUID_SIZE);
    put_u64(fixed + 16, publish->order);
    put_u64(fixed + 24, f->received_ms);
    put_u32(fixed + 32, f->delay_secs);
    fixed[36] = f->type;
    fixed[37] = f->durability;
    fixed[38] = f->key_size;
    fixed[39] = (uint8_t)(count_late(f) + count_blocks(&blocks) + has_producer + has_source);
    put_u32(fixed + 40, f->body_size);
    put_u32(fixed + 44, f->body_crc);
    size_t crc_at = out->size;
    uint32_t crc = crc32c(0, out->data + fields_at, crc_at - fields_at);
    bytes_put_u32(out, 0);
    (void)format_puts(out, message_fields_version(f), true);
    put_late(out, f);
    put_blocks(out, &blocks);
    if (has_producer)
        put_producer(out, &publish->producer);
    put_block(out, LATE_JOB, publish->job);
    if (has_source)
        put_source(out, publish->dead_source);
    bytes_put_slice(out, publish->key);
    size_t after_at = crc_at + sizeof crc;
    put_u32(out->data + crc_at, crc32c(crc, out->data + after_at, out->size - after_at));
    bytes_put_slice(out, publish->body);
}

enum status
record_publish_get(struct reader *r, const uint8_t *fields, struct record_publish *ret_publish)
{
    struct message_fields *f = &ret_publish->fields;
    struct late_blocks blocks;
    *f = message_fields_default();
    read_copy(r, ret_publish->id.b, UUID_SIZE);
    ret_publish->order = read_u64(r);
    f->received_ms = read_u64(r);
    f->delay_secs = read_u32(r);
    f->type = read_u8(r);
    f->durability = read_u8(r);
    f->key_size = read_u8(r);
    uint8_t late_count = read_u8(r);
    f->body_size = read_u32(r);
    f->body_crc = read_u32(r);
    uint32_t crc = r->bad ? 0 : crc32c(0, fields, (size_t)(r->at - fields));
    uint32_t header_crc = read_u32(r);
    const uint8_t *rest = r->at;
    enum status status = get_all_late(r, late_count, f, &blocks);
    ret_publish->attributes = blocks.attributes;
    ret_publish->job = blocks.job;
    ret_publish->dedup = blocks.dedup;
    ret_publish->envelope = blocks.envelope;
    ret_publish->location =
        (struct archive_location){.is_archived = blocks.location.size == LOCATION_BYTES};
    if (ret_publish->location.is_archived) {
        ret_publish->location.segment = get_u64(blocks.location.data);
        ret_publish->location.offset = get_u32(blocks.location.data + 8);
    }
    ret_publish->producer.seq = 0;
    if (blocks.producer.size > 0 && !get_producer(blocks.producer, &ret_publish->producer))
        status = ST_CORRUPT;
    ret_publish->dead_source =
        blocks.source.size == sizeof(uint64_t) ? get_u64(blocks.source.data) : 0;
    if (blocks.source.size > 0 && ret_publish->dead_source == 0)
        status = ST_CORRUPT;
    ret_publish->key = read_slice(r, f->key_size);
    crc = r->bad ? 0 : crc32c(crc, rest, (size_t)(r->at - rest));
    ret_publish->body = read_slice(r, f->body_size);
    ret_publish->encoded =
        slice_of(fields - RECORD_HEADER_BYTES, RECORD_HEADER_BYTES + (size_t)(r->at - fields));
    return !r->bad && crc == header_crc ? status : ST_CORRUPT;
}

bool
record_publish_find_location(struct slice fields, struct archive_location *ret_location)
{
    size_t extra_bytes = queue_number_extra_bytes(queue_number_of(fields));
    fields = slice_of(fields.data + extra_bytes, fields.size - extra_bytes);
    if (fields.size < LATE_AT)
        return false;
    struct reader r = {.at = fields.data + LATE_AT, .end = slice_end(fields)};
    for (uint8_t count = fields.data[LATE_COUNT_AT]; count > 0; count--) {
        uint8_t number = read_u8(&r);
        uint64_t value = read_varint(&r);
        struct slice block = read_slice(&r, number >= LATE_BLOCKS ? value : 0);
        if (number == LATE_LOCATION && block.size == LOCATION_BYTES) {
            *ret_location =
                (struct archive_location){true, get_u32(block.data + 8), get_u64(block.data)};
            return true;
        }
    }
    return false;
}

void
snapshot_message_put(struct bytes *out, const struct message *m)
{
    const struct message_fields *f = &m->fields;
    const struct late_blocks blocks = {.attributes = message_attributes(m),
                                       .envelope = message_envelope(m),
                                       .job = message_job_id(m)};
    size_t before = out->size;
    assert(f->durability > 0 && m->state != MESSAGE_NONE);
    queue_number_put(out, m->queue->number);
    bytes_put(out, m->id.b, UUID_SIZE);
    bytes_put_u8(out, (uint8_t)m->state);
    bytes_put_u8(out, m->state == MESSAGE_DEAD ? m->dead_reason : 0);
    bytes_put_u8(out, f->type);
    bytes_put_u8(out, f->durability);
    bytes_put_u64(out, m->order);
    bytes_put_u64(out, m->ready_ms);
    bytes_put_u64(out, f->received_ms);
    bytes_put_u64(out, m->state == MESSAGE_WAITING ? 0 : m->unacked_order);
    bytes_put_u64(out, m->state == MESSAGE_UNACKED  ? m->consumer->number
                       : m->state == MESSAGE_LEASED ? credential_pack(m->credential)
                                                    : 0);
    bytes_put_u32(out, f->delay_secs);
    bytes_put_u32(out, m->deliveries);
    bytes_put_u32(out, f->body_crc);
    bytes_put_u8(out, f->key_size);
    bytes_put_u8(out, (uint8_t)(count_late(f) + count_blocks(&blocks)));
    bytes_put_u16(out, m->is_damaged);
    assert(out->size - before ==
           SNAPSHOT_MESSAGE_HEADER_BYTES + queue_number_extra_bytes(m->queue->number));
    put_late(out, f);
    put_blocks(out, &blocks);
    put_block(out, LATE_JOB, blocks.job);
}

enum status
snapshot_message_get(struct reader *r,
                     struct message *m,
                     struct message_position *ret_position,
                     struct snapshot_message *ret_rest)
{
    struct message_fields *f = &m->fields;
    struct late_blocks blocks;
    *f = message_fields_default();
    ret_rest->queue = queue_number_read(r);
    read_copy(r, m->id.b, UUID_SIZE);
    ret_rest->state = read_u8(r);
    ret_position->dead_reason = read_u8(r);
    f->type = read_u8(r);
    f->durability = read_u8(r);
    ret_position->order = read_u64(r);
    ret_position->ready_ms = read_u64(r);
    f->received_ms = read_u64(r);
    ret_position->since = read_u64(r);
    ret_rest->consumer = read_u64(r);
    f->delay_secs = read_u32(r);
    ret_position->deliveries = read_u32(r);
    f->body_crc = read_u32(r);
    f->key_size = read_u8(r);
    uint8_t late_count = read_u8(r);
    uint16_t is_damaged = read_u16(r);
    enum status status = get_all_late(r, late_count, f, &blocks);
    if (status != ST_OK)
        return status;
    ret_rest->attributes = blocks.attributes;
    ret_rest->job = blocks.job;
    ret_rest->envelope = blocks.envelope;
    ret_rest->body_and_key = read_slice(r, reader_left(r));
    m->is_damaged = is_damaged != 0;
    if (r->bad || is_damaged > 1 || blocks.dedup.size > 0 || blocks.location.size > 0 ||
        blocks.producer.size > 0 || blocks.source.size > 0 ||
        f->key_size > ret_rest->body_and_key.size)
        return ST_CORRUPT;
    f->body_size = (uint32_t)ret_rest->body_and_key.size - f->key_size;
    bool is_valid = message_fields_are_valid(f) && f->durability > 0 &&
                    record_envelope_is_valid(blocks.envelope, f) &&
                    ret_rest->state > MESSAGE_NONE && ret_rest->state <= MESSAGE_LEASED &&
                    ret_position->ready_ms < 2 * RECORD_TIME_LIMIT;
    return is_valid ? ST_OK : ST_CORRUPT;
}

/* The flags in the encoded delivery details. */
#define DELIVERY_BLOCKED     1
#define DELIVERY_LOST_JOB_ID 2
#define DELIVERY_FLAGS       (DELIVERY_BLOCKED | DELIVERY_LOST_JOB_ID)

static uint8_t
delivery_flags(const struct delivery_info *delivery)
{
    return (uint8_t)((delivery->is_blocked ? DELIVERY_BLOCKED : 0) |
                     (delivery->has_lost_job_id ? DELIVERY_LOST_JOB_ID : 0));
}

/* Returns true if the encoded delivery details end with the retry count, the flags and the
 * loss counts. */
static bool
has_failure_details(const struct delivery_info *delivery)
{
    return delivery->retries != 0 || delivery_flags(delivery) != 0 ||
           delivery->shared_losses != 0 || delivery->solo_losses != 0 || delivery->excused != 0 ||
           delivery->postponed_secs != 0;
}

bool
message_was_delivered(const struct message *m)
{
    return m->delivery.first_ms != 0 || m->delivery.lease != 0 || m->delivery.source_queue != 0 ||
           m->delivery.deliveries_before != 0 || m->delivery.renewed_secs != 0 ||
           has_failure_details(&m->delivery);
}

void
snapshot_delivery_put(struct bytes *out, const struct message *m)
{
    bytes_put_u64(out, m->delivery.first_ms);
    bytes_put_u32(out, m->delivery.lease);
    queue_number_put(out, m->delivery.source_queue);
    bytes_put_u32(out, m->delivery.deliveries_before);
    if (m->delivery.renewed_secs != 0 || has_failure_details(&m->delivery))
        bytes_put_u32(out, m->delivery.renewed_secs);
    if (has_failure_details(&m->delivery)) {
        bytes_put_u16(out, m->delivery.retries);
        bytes_put_u8(out, delivery_flags(&m->delivery));
        bytes_put_u8(out, m->delivery.shared_losses);
        bytes_put_u8(out, m->delivery.solo_losses);
    }
    if (m->delivery.excused != 0 || m->delivery.postponed_secs != 0)
        bytes_put_u8(out, m->delivery.excused);
    if (m->delivery.postponed_secs != 0)
        bytes_put_u32(out, m->delivery.postponed_secs);
    if (m->delivery.postponed_secs != 0 && m->delivery.renewed_rounding_ms != 0)
        bytes_put_u16(out, m->delivery.renewed_rounding_ms);
}

void
snapshot_delivery_get(struct reader *r, struct message *m)
{
    m->delivery.first_ms = read_u64(r);
    m->delivery.lease = read_u32(r);
    m->delivery.source_queue = queue_number_read(r);
    m->delivery.deliveries_before = read_u32(r);
    if (reader_left(r) > 0)
        m->delivery.renewed_secs = read_u32(r);
    uint8_t flags = 0;
    if (reader_left(r) > 0) {
        m->delivery.retries = read_u16(r);
        flags = read_u8(r);
        m->delivery.is_blocked = (flags & DELIVERY_BLOCKED) != 0;
        m->delivery.has_lost_job_id = (flags & DELIVERY_LOST_JOB_ID) != 0;
        m->delivery.shared_losses = read_u8(r);
        m->delivery.solo_losses = read_u8(r);
    }
    if (reader_left(r) > 0)
        m->delivery.excused = read_u8(r);
    if (reader_left(r) > 0)
        m->delivery.postponed_secs = read_u32(r);
    const uint64_t rounding_ms = reader_left(r) > 0 ? read_u16(r) : 0;
    m->delivery.renewed_rounding_ms = rounding_ms & 0x3ff;
    if (m->delivery.deliveries_before > m->deliveries || (flags & ~DELIVERY_FLAGS) != 0 ||
        rounding_ms > (m->delivery.renewed_secs != 0 && m->delivery.postponed_secs != 0 ? 1000 : 0))
        r->bad = true;
}

static uint64_t
mix_msg_history(uint64_t h, const struct msg_history *msg_history)
{
    h = digest_mix(h, (uint64_t)msg_history->dropped << 32 | msg_history->count);
    for (uint8_t i = 0; i < msg_history->count; i++) {
        const struct msg_history_event *e = &msg_history->events[i];
        h = digest_mix(digest_mix(digest_mix(h, e->at_ms), e->session), e->kind);
    }
    return msg_history->text == NULL ? h : digest_mix_bytes(h, blob_slice(msg_history->text));
}

uint64_t
digest_message(const struct message *m)
{
    const struct message_fields *f = &m->fields;
    uint64_t small = (uint64_t)m->state | (uint64_t)f->type << 8 | (uint64_t)f->durability << 16 |
                     m->queue->number << 32;
    uint64_t h = digest_mix_id(digest_mix(DIGEST_SEED, small), &m->id);
    h = digest_mix(h, m->order);
    h = digest_mix(h, m->ready_ms);
    h = digest_mix(h, f->received_ms);
    h = digest_mix(h, (uint64_t)f->delay_secs << 32 | m->deliveries);
    h = digest_mix(h, (uint64_t)f->body_crc << 32 | f->body_size);
    if (f->key_size > 0)
        h = digest_mix_bytes(h, message_key(m));
    if (f->attributes_size > 0)
        h = digest_mix_bytes(h, message_attributes(m));
    if (f->job_size > 0)
        h = digest_mix_bytes(h, message_job_id(m));
    if (f->envelope_size > 0)
        h = digest_mix_bytes(h, message_envelope(m));
    if (m->state == MESSAGE_UNACKED)
        h = digest_mix(digest_mix(h, m->consumer->number), m->unacked_order);
    if (m->state == MESSAGE_DEAD)
        h = digest_mix(digest_mix(h, m->dead_reason), m->dead_ms);
    if (m->state == MESSAGE_LEASED)
        h = digest_mix(digest_mix(h, m->until_ms), credential_pack(m->credential));
    if (message_was_delivered(m)) {
        h = digest_mix(digest_mix(h, m->delivery.first_ms), m->delivery.deliveries_before);
        h = digest_mix(h, (uint64_t)m->delivery.lease << 32 ^ m->delivery.source_queue);
        if (m->delivery.renewed_secs != 0)
            h = digest_mix(h, (uint64_t)m->delivery.renewed_rounding_ms << 32 |
                                  m->delivery.renewed_secs);
        if (m->delivery.postponed_secs != 0)
            h = digest_mix(h, (uint64_t)m->delivery.postponed_secs << 32);
        if (has_failure_details(&m->delivery))
            h = digest_mix(h, (uint64_t)m->delivery.retries << 40 |
                                  (uint64_t)delivery_flags(&m->delivery) << 32 |
                                  (uint64_t)m->delivery.excused << 16 |
                                  (uint64_t)m->delivery.shared_losses << 8 |
                                  m->delivery.solo_losses);
    }
#define MIX(number, since, name, min, max)                                                         \
    if (IS_WRITTEN(f, name))                                                                       \
        h = digest_mix(h, (uint64_t)number << 56 | f->name);
    LATE_FIELDS(MIX)
    return m->history == NULL ? h : mix_msg_history(h, m->history);
}
