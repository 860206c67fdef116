/* Encodes and decodes the import stream and the log records of an import, and applies those
 * records. */
#include "queue/import.h"

#include "base/minmax.h"
#include "base/topic_name.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/index.h"
#include "queue/jobs/schedule.h"
#include "queue/message/dedup.h"
#include "queue/message/leased.h"
#include "queue/message/ledger.h"
#include "queue/message/outcomes.h"
#include "queue/message/producer.h"
#include "queue/metadata.h"
#include "queue/record/format_version.h"
#include "queue/record/record_check.h"
#include "queue/record/record_codec.h"
#include "queue/task.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"

#include <assert.h>

#define SOURCE_MAX_BYTES 256
/* Imported counters must be below this limit, so that they can keep growing without reaching
 * RECORD_NUMBER_LIMIT. */
#define COUNTER_LIMIT    (RECORD_NUMBER_LIMIT / 4)

/* --- Fields that frames and records share --- */

static void
code_published(struct record_codec c, struct record_published *published)
{
    code_uuid(c, &published->id);
    CODE_U64(c, published->received_ms);
    CODE_U64(c, published->producer);
    CODE_U64(c, published->seq);
    code_rest(c, &published->dedup);
}

static bool
published_is_valid(const struct record_published *published)
{
    return published->received_ms < RECORD_TIME_LIMIT && published->seq <= LIMIT_PRODUCER_SEQ &&
           published->dedup.size <= DEDUP_BYTES;
}

static void
code_position(struct record_codec c, struct record_topic_position *position)
{
    CODE_U64(c, position->sequence);
    CODE_U64(c, position->last_ms);
    CODE_U64(c, position->since_ms);
}

static bool
position_is_valid(const struct record_topic_position *position)
{
    return position->sequence > 0 && position->sequence < COUNTER_LIMIT &&
           position->last_ms < RECORD_TIME_LIMIT && position->since_ms <= position->last_ms + 1;
}

/* --- The header --- */

/* Appends a frame's type and a placeholder for its size. Returns the offset of the frame. */
static size_t
begin_frame(struct bytes *out, enum import_frame_type type)
{
    bytes_put_u8(out, (uint8_t)type);
    bytes_put_u32(out, 0);
    return out->size - IMPORT_FRAME_HEADER_BYTES;
}

static void
end_frame(struct bytes *out, size_t start)
{
    assert(!out->exceeds_version);
    put_u32(out->data + start + 1, (uint32_t)(out->size - start - IMPORT_FRAME_HEADER_BYTES));
}

static void
put_queue(struct bytes *out, const struct import_queue *q)
{
    bytes_put_block(out, q->create.name);
    bytes_put_block(out, q->create.owner);
    bytes_put_block(out, q->dead_letter_queue);
    bytes_put_block(out, q->metadata);
    bytes_put_u64(out, q->messages);
    bytes_put_u8(out, q->is_paused);
    bytes_put_u8(out, (uint8_t)q->create.tier);
    settings_put(out, q->create.tier, q->create.settings);
    for (int i = 0; i < ROLE_COUNT; i++) {
        login_secret_encode(out, &q->create.logins[i]);
        login_secret_encode(out, &q->previous_logins[i].login);
        bytes_put_u64(out, q->previous_logins[i].until_ms);
    }
    ledger_removed_put(out, q->removed);
}

void
import_header_put(struct bytes *out, const struct import_header *header)
{
    size_t start = begin_frame(out, IMPORT_HEADER);
    out->version = (uint8_t)header->format_version;
    bytes_put_u32(out, header->format_version);
    bytes_put_block(out, header->source);
    bytes_put_u64(out, header->origin_ms);
    bytes_put_u64(out, header->time_ms);
    bytes_put_u64(out, header->time_offset_ms);
    bytes_put_u64(out, header->past_offset.ms);
    bytes_put_u64(out, header->past_offset.before_ms);
    bytes_put_u8(out, header->count);
    for (uint8_t i = 0; i < header->count; i++)
        put_queue(out, &header->queues[i]);
    end_frame(out, start);
}

static bool
settings_are_valid(const uint64_t *settings)
{
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        const struct setting_info *info = setting_info(id);
        /* Accept values down to 1 for the settings that the base WebSocket protocol
         * defines. A queue can have such a value, because the defaults in the
         * configuration file may be below a setting's usual minimum. */
        uint64_t min = id < SETTING_BASE_COUNT && info->min > 1 ? 1 : info->min;
        if (setting_effective(settings, id) < min || settings[id] > setting_hard_max(id))
            return false;
    }
    return true;
}

static enum status
get_queue(struct reader *r, struct import_queue *q)
{
    q->create.name = read_block(r, STORED_NAME_BYTES);
    q->create.owner = read_block(r, LIMIT_ACCESS_ID_BYTES);
    q->dead_letter_queue = read_block(r, LIMIT_QUEUE_NAME_BYTES);
    q->create.metadata = q->metadata = read_block(r, IMPORT_FRAME_MAX_BYTES);
    q->messages = read_u64(r);
    uint8_t is_paused = read_u8(r);
    uint8_t tier = read_u8(r);
    if (r->bad || is_paused > 1 || tier > TIER_DEV)
        return ST_CORRUPT;
    q->is_paused = is_paused != 0;
    q->create.tier = (enum queue_tier)tier;
    enum status status = settings_get(r, q->create.tier, q->create.settings);
    if (status != ST_OK)
        return status;
    for (int i = 0; i < ROLE_COUNT; i++) {
        login_secret_decode(r, &q->create.logins[i]);
        login_secret_decode(r, &q->previous_logins[i].login);
        /* The number of a key means nothing in another cluster. */
        if (q->create.logins[i].issuer != KEY_NONE ||
            q->previous_logins[i].login.issuer != KEY_NONE)
            r->bad = true;
        q->previous_logins[i].until_ms = read_u64(r);
        if (q->previous_logins[i].until_ms >= RECORD_TIME_LIMIT)
            return ST_CORRUPT;
    }
    ledger_removed_get(r, q->removed);
    bool is_valid = !r->bad && q->messages < COUNTER_LIMIT &&
                    (q->create.owner.size == 0 || record_is_access_id(q->create.owner)) &&
                    metadata_is_valid(q->metadata) && settings_are_valid(q->create.settings);
    return is_valid ? ST_OK : ST_CORRUPT;
}

/* Returns true if `dlq` is the name NAME.dlq for the queue `name`. */
static bool
is_dlq_name(struct slice dlq, struct slice name)
{
    return !name_is_topic(name) && dlq.size > name.size &&
           slice_equal(slice_of(dlq.data, name.size), name) &&
           slice_equal(slice_of(dlq.data + name.size, dlq.size - name.size),
                       slice_from_text(SUBSCRIPTION_DLQ_SUFFIX));
}

enum status
import_header_get(struct slice frame, struct import_header *ret_header)
{
    struct reader r = reader_of(frame);
    uint8_t type = read_u8(&r);
    uint32_t size = read_u32(&r);
    if (r.bad || type != IMPORT_HEADER || size != reader_left(&r))
        return ST_CORRUPT;
    ret_header->format_version = read_u32(&r);
    if (ret_header->format_version > FORMAT_VERSION_CURRENT)
        return ST_VERSION;
    if (ret_header->format_version < FORMAT_VERSION_FIRST)
        return ST_CORRUPT;
    r.version = (uint8_t)ret_header->format_version;
    ret_header->source = read_block(&r, SOURCE_MAX_BYTES);
    ret_header->origin_ms = read_u64(&r);
    ret_header->time_ms = read_u64(&r);
    ret_header->time_offset_ms = read_u64(&r);
    ret_header->past_offset.ms = read_u64(&r);
    ret_header->past_offset.before_ms = read_u64(&r);
    ret_header->count = read_u8(&r);
    if (ret_header->count < 1 || ret_header->count > 2)
        return ST_CORRUPT;
    for (uint8_t i = 0; i < ret_header->count; i++) {
        enum status status = get_queue(&r, &ret_header->queues[i]);
        if (status != ST_OK)
            return status;
    }
    bool has_valid_names = ret_header->count == 1 || is_dlq_name(ret_header->queues[1].create.name,
                                                                 ret_header->queues[0].create.name);
    return reader_done(&r) && has_valid_names ? ST_OK : ST_CORRUPT;
}

/* --- The other frames --- */

static bool
has_topic(enum import_frame_type type)
{
    return type == IMPORT_UNREAD || type == IMPORT_BINDING || type == IMPORT_REPLAY;
}

static void
code_topic(struct record_codec c, struct import_frame *frame)
{
    CODE_U64(c, frame->topic.origin_ms);
    CODE_U64(c, frame->topic.created_ms);
    CODE_U64(c, frame->topic.end_sequence);
    CODE_U64(c, frame->topic.last_ms);
    CODE_U64(c, frame->topic.backup_ms);
    CODE_U64(c, frame->sequence);
    CODE_U64(c, frame->missed);
    if (frame->type == IMPORT_UNREAD)
        CODE_U8(c, frame->unread);
}

static bool
get_topic(struct reader *r, struct import_frame *frame)
{
    code_topic(DECODER(r), frame);
    return frame->topic.end_sequence < COUNTER_LIMIT &&
           frame->sequence <= frame->topic.end_sequence && frame->missed < COUNTER_LIMIT;
}

void
import_frame_put(struct bytes *out, const struct import_frame *frame)
{
    size_t start = begin_frame(out, frame->type);
    bytes_put_u8(out, (uint8_t)max_u64(out->version, FORMAT_VERSION_FIRST));
    bytes_put_block(out, frame->name);
    if (has_topic(frame->type))
        code_topic(ENCODER(out), (struct import_frame *)frame);
    if (frame->type == IMPORT_MESSAGE || frame->type == IMPORT_UNREAD) {
        bytes_put_u8(out, frame->message.queue);
        bytes_put_u64(out, frame->message.segment);
        bytes_put_slice(out, frame->message.stored.encoded);
    } else if (frame->type == IMPORT_PRODUCER) {
        record_producer_put(out, &frame->producer);
    } else if (frame->type == IMPORT_PUBLISHED) {
        code_published(ENCODER(out), (struct record_published *)&frame->published);
    } else if (frame->type == IMPORT_OUTCOMES) {
        bytes_put_slice(out, frame->outcomes);
    } else if (frame->type == IMPORT_POSITION) {
        code_position(ENCODER(out), (struct record_topic_position *)&frame->position);
    } else if (frame->type == IMPORT_ARCHIVED) {
        bytes_put_slice(out, frame->archived.encoded);
    } else if (frame->type == IMPORT_SCHEDULE) {
        schedule_encode(out, RECORD_SCHEDULE_SET, &frame->schedule);
    } else if (frame->type == IMPORT_REPLAY) {
        task_encode(out, &frame->replay);
    } else if (frame->type == IMPORT_BINDING) {
        subscription_encode(out, RECORD_SUBSCRIPTION_SET, &frame->binding);
    }
    end_frame(out, start);
}

/* Walks by message id start after the zero id. The random bits do not count, because a copy can
 * get other ones. */
static bool
is_message_id(const struct uuid *id)
{
    return get_u64(id->b) != 0;
}

/* Decodes an IMPORT_MESSAGE frame, and returns false if it is invalid. A corrupt body
 * is accepted only if the message was dead-lettered as corrupt (DEAD_DAMAGED). The
 * delivery count must be at most INT32_MAX, so that later deliveries cannot overflow
 * it. An overflow could make the count smaller than delivery.deliveries_before, and a
 * snapshot with such a message cannot be loaded. */
static bool
get_message(struct reader *r, struct import_frame *frame)
{
    struct stored_message *stored = &frame->message.stored;
    frame->message.queue = read_u8(r);
    frame->message.segment = read_u64(r);
    return !r->bad && frame->message.queue < 2 &&
           stored_message_decode(read_slice(r, reader_left(r)), frame->message.segment, stored) ==
               ST_OK &&
           format_has(r->version, message_fields_version(&stored->message.fields)) &&
           is_message_id(&stored->message.id) && stored->message.deliveries <= INT32_MAX &&
           (stored->message.dead_reason == DEAD_DAMAGED || stored_message_is_intact(stored));
}

static bool
get_archived(struct reader *r, struct record_publish *publish)
{
    struct slice rest = read_slice(r, reader_left(r));
    return topic_read_message(&rest, publish) == ST_OK && rest.size == 0 &&
           (is_message_id(&publish->id) || topic_is_placeholder(publish)) &&
           format_has(r->version, message_fields_version(&publish->fields)) &&
           publish->envelope.size > 0 && record_publish_is_intact(publish);
}

/* Decodes the fields that are specific to frame->type. Returns false if they are
 * invalid. */
static bool
get_fields(struct reader *r, struct import_frame *frame)
{
    if (has_topic(frame->type) && !get_topic(r, frame))
        return false;
    switch (frame->type) {
    case IMPORT_UNREAD:
        return get_message(r, frame) && frame->message.queue == 0 && frame->unread <= UNREAD_REPLAY;
    case IMPORT_REPLAY:
        task_decode(r, &frame->replay);
        return !r->bad && frame->replay.kind == TASK_REPLAY &&
               frame->replay.state == TASK_RUNNING && frame->replay.from_ms < RECORD_TIME_LIMIT;
    case IMPORT_MESSAGE:
        return get_message(r, frame);
    case IMPORT_PRODUCER:
        record_producer_get(r, &frame->producer);
        return record_producer_is_valid(&frame->producer) &&
               frame->producer.generation < COUNTER_LIMIT;
    case IMPORT_PUBLISHED:
        code_published(DECODER(r), &frame->published);
        return published_is_valid(&frame->published);
    case IMPORT_OUTCOMES:
        frame->outcomes = read_slice(r, reader_left(r));
        return outcomes_are_valid(frame->outcomes);
    case IMPORT_POSITION:
        code_position(DECODER(r), &frame->position);
        return position_is_valid(&frame->position);
    case IMPORT_ARCHIVED:
        return get_archived(r, &frame->archived);
    case IMPORT_BINDING:
        subscription_decode(r, RECORD_SUBSCRIPTION_SET, &frame->binding);
        return !r->bad && frame->binding.position.missed < COUNTER_LIMIT &&
               record_subscription_is_valid(RECORD_SUBSCRIPTION_SET, &frame->binding);
    case IMPORT_SCHEDULE:
        schedule_decode(r, RECORD_SCHEDULE_SET, &frame->schedule);
        return !r->bad && schedule_is_valid(RECORD_SCHEDULE_SET, &frame->schedule);
    case IMPORT_DEAD_SOURCE:
        return true;
    case IMPORT_HEADER:
        break;
    }
    return false;
}

enum status
import_frame_next(struct slice *bytes, uint32_t max_version, struct import_frame *ret_frame)
{
    struct reader r = reader_of(*bytes);
    uint8_t type = read_u8(&r);
    uint32_t size = read_u32(&r);
    uint8_t version = read_u8(&r);
    if (r.bad)
        return ST_AGAIN;
    if (version > max_version)
        return ST_VERSION;
    if (type <= IMPORT_HEADER || type > IMPORT_OUTCOMES || version < FORMAT_VERSION_FIRST ||
        size < sizeof version || size > IMPORT_FRAME_MAX_BYTES)
        return ST_CORRUPT;
    struct reader contents = reader_of(read_slice(&r, size - sizeof version));
    if (r.bad)
        return ST_AGAIN;
    contents.version = version;
    ret_frame->type = (enum import_frame_type)type;
    ret_frame->name = read_block(&contents, STORED_NAME_BYTES);
    if (contents.bad || !get_fields(&contents, ret_frame) || !reader_done(&contents))
        return ST_CORRUPT;
    *bytes = slice_of(r.at, reader_left(&r));
    return ST_OK;
}

const struct queue_task *
import_task_of(const struct queue *q)
{
    const struct queue_task *task;
    for (uint32_t age = 0; (task = task_by_age(q, age)) != NULL; age++)
        if (task->kind == TASK_IMPORT)
            break;
    return task;
}

uint64_t
import_origin_ms(const struct queue *topic)
{
    const struct queue_task *task = import_task_of(topic);
    return task != NULL ? task->import.origin_ms : topic->created_ms;
}

uint64_t
import_shifted_ms(const struct queue_task *task, uint64_t time_ms)
{
    return time_ms == 0
               ? 0
               : time_ms + min_u64(task->shift_ms, excess_u64(RECORD_TIME_LIMIT - 1, time_ms));
}

uint64_t
import_earliest_archived_ms(const struct queue *topic, uint64_t time_ms)
{
    const struct queue_task *task = import_task_of(topic);
    if (task == NULL)
        return time_ms;
    uint64_t early_ms = excess_u64(time_ms, task->shift_ms);
    if (early_ms < task->before_ms)
        early_ms = excess_u64(early_ms, task->import.past_offset_ms);
    return task->state == TASK_RUNNING || early_ms <= task->import.last_ms ? early_ms : time_ms;
}

static void
add_past_offset(struct import_past_offset *sum, uint64_t ms, uint64_t before_ms)
{
    if (ms == 0)
        return;
    sum->ms += ms;
    sum->before_ms = max_u64(sum->before_ms, before_ms);
}

struct import_past_offset
import_past_offset_of(const struct state *s, const struct queue *topic)
{
    const struct queue_task *task = import_task_of(topic);
    struct import_past_offset sum = {0};
    if (topic->created_ms <= s->time_offset.stepped_to_ms)
        add_past_offset(&sum, s->time_offset.stepped_ms, s->time_offset.stepped_to_ms + 1);
    if (task != NULL) {
        add_past_offset(&sum, task->shift_ms, task->import.last_ms + task->shift_ms + 1);
        add_past_offset(&sum, task->import.past_offset_ms, task->before_ms + task->shift_ms);
    }
    return sum;
}

static void
shift_message(const struct queue_task *task, struct message *m)
{
    m->fields.received_ms = import_shifted_ms(task, m->fields.received_ms);
    m->ready_ms = import_shifted_ms(task, m->ready_ms);
    m->dead_ms = import_shifted_ms(task, m->dead_ms);
    m->delivery.first_ms = import_shifted_ms(task, m->delivery.first_ms);
}

/* --- Records --- */

void
import_record_code(struct record_codec c, struct record *record)
{
    if (record->type == RECORD_IMPORT_PUBLISHED) {
        CODE_U64(c, record->published.account);
        code_published(c, &record->published);
    } else if (record->type == RECORD_TOPIC_POSITION) {
        code_position(c, &record->position);
    } else {
        CODE_U64(c, record->import.order);
        CODE_QUEUE_NUMBER(c, record->import.source_queue);
        CODE_U64(c, record->import.segment);
        code_rest(c, &record->import.stored);
    }
}

bool
import_record_is_valid(const struct record *record)
{
    struct stored_message stored;
    if (record->type == RECORD_IMPORT_PUBLISHED)
        return record->published.account <= ACCOUNT_ID_MAX &&
               published_is_valid(&record->published);
    if (record->type == RECORD_TOPIC_POSITION)
        return position_is_valid(&record->position);
    return record->import.order < RECORD_NUMBER_LIMIT &&
           stored_message_decode(record->import.stored, record->import.segment, &stored) == ST_OK;
}

struct message *
import_message(struct state *s, struct queue *q, const struct record_import *fields)
{
    struct stored_message stored;
    enum status status = stored_message_decode(fields->stored, fields->segment, &stored);
    assert(status == ST_OK && q->topic == NULL &&
           "the record imports an invalid message, or imports a message into a topic");
    (void)status;
    const struct queue_task *task = import_task_of(q);
    if (task != NULL)
        shift_message(task, &stored.message);
    stored.message.order = fields->order;
    /* A move leaves no other copy behind, so its receipt handles stay valid. They can be from a
     * queue that the message has left in the source cluster. */
    if (task != NULL && task->import.is_move)
        raise_max_id(&s->max_untracked_id, &stored.message.id);
    else if (stored.message.delivery.lease > 0)
        stored.message.delivery.lease = lease_number_first(q, fields->order);
    stored.message.delivery.source_queue = fields->source_queue;
    stored.message.fields.account = q->tenant->account;
    ledger_add(s, q, &(struct ledger){.entered = 1});
    return backlog_make_resident(s, q, &stored);
}

void
import_published(struct state *s, struct queue *q, const struct record_published *fields)
{
    struct record_publish publish = {
        .id = fields->id,
        .fields = message_fields_default(),
        .dedup = fields->dedup,
        .producer = {.producer = fields->producer, .seq = fields->seq},
    };
    publish.fields.received_ms = fields->received_ms;
    publish.fields.account = fields->account;
    if (fields->dedup.size > 0)
        dedup_add(s, q, &publish);
    if (fields->seq != 0)
        producer_add_publish(s, q, &publish);
}
