/* Encodes and decodes stored messages. The decoder's input comes from disks and peers, so it
 * never asserts on it. */
#include "queue/backlog/stored_message.h"

#include "base/crc32c.h"
#include "queue/backlog/backlog_fields.h"
#include "queue/index.h"
#include "queue/message/message_history.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/topic/shared.h"

#include <assert.h>

#define CRC_AT           12
#define HISTORY_SIZE_AT  16
#define DELIVERY_SIZE_AT 18
#define MIN_BYTES        (STORED_HEADER_BYTES + SNAPSHOT_MESSAGE_HEADER_BYTES)

/* An optional integer field has its number and a varint. The attributes, and either the envelope or
 * the job id, each have a number and a size. */
#define FIELD_BYTES(number, since, name, min, max) +(2 + (63 - __builtin_clzll(max)) / 7)
#define BLOCK_HEADERS_BYTES                        10

/* Upper bounds on the encoded sizes of a message's optional fields (without the attributes
 * and the envelope themselves), of its delivery details, and of the parts of its history. */
#define OPTIONAL_FIELDS_BYTES (BLOCK_HEADERS_BYTES LATE_FIELDS(FIELD_BYTES))
#define DELIVERY_BYTES        36
#define HISTORY_HEADER_BYTES  5
#define HISTORY_EVENT_BYTES   17

size_t
stored_message_size(const struct message *m)
{
    size_t size = MIN_BYTES + OPTIONAL_FIELDS_BYTES + m->body->size +
                  queue_number_extra_bytes(m->queue->number);
    if (message_was_delivered(m))
        size += DELIVERY_BYTES + queue_number_extra_bytes(m->delivery.source_queue);
    if (m->history != NULL)
        size += HISTORY_HEADER_BYTES + (size_t)m->history->count * HISTORY_EVENT_BYTES +
                msg_history_text(m).size;
    return size;
}

/* Returns the checksum for the header of a stored message. `body` points into `encoded`. */
static uint32_t
header_crc(uint64_t segment, struct slice encoded, struct slice body)
{
    uint8_t id[sizeof segment];
    const uint8_t *after_crc = encoded.data + CRC_AT + sizeof(uint32_t);
    put_u64(id, segment);
    uint32_t crc = crc32c(crc32c(0, id, sizeof id), encoded.data, CRC_AT);
    crc = crc32c(crc, after_crc, (size_t)(body.data - after_crc));
    return crc32c(crc, slice_end(body), (size_t)(slice_end(encoded) - slice_end(body)));
}

size_t
stored_message_put(
    struct bytes *out, const struct message *m, uint64_t segment, uint32_t offset, uint32_t number)
{
    size_t start = out->size;
    (void)bytes_extend(out, STORED_HEADER_BYTES);
    if (m->history != NULL)
        msg_history_encode(out, m->history);
    size_t delivery_at = out->size;
    if (message_was_delivered(m))
        snapshot_delivery_put(out, m);
    size_t fields_at = out->size;
    /* Encode the message without is_damaged, which a node sets if it finds the body
     * corrupt while it replays its log. The encoding must equal the one that the node
     * wrote originally. */
    struct message intact = *m;
    intact.is_damaged = false;
    snapshot_message_put(out, &intact);
    size_t body_at = out->size;
    bytes_put(out, m->body->data, m->fields.body_size + m->fields.key_size);

    uint8_t *header = out->data + start;
    struct slice encoded = slice_of(header, out->size - start);
    assert(encoded.size <= stored_message_size(m));
    put_u32(header, (uint32_t)encoded.size);
    put_u32(header + 4, offset);
    put_u32(header + 8, number);
    put_u16(header + HISTORY_SIZE_AT, (uint16_t)(delivery_at - start - STORED_HEADER_BYTES));
    header[DELIVERY_SIZE_AT] = (uint8_t)(fields_at - delivery_at);
    put_u32(header + CRC_AT,
            header_crc(segment, encoded, slice_of(out->data + body_at, m->fields.body_size)));
    return body_at;
}

/* Returns true if a decoded message is in a state in which it can be paged out. */
static bool
state_is_valid(const struct message *m, uint64_t consumer)
{
    if (consumer != 0 || m->is_damaged || m->order >= RECORD_NUMBER_LIMIT)
        return false;
    if (m->state == MESSAGE_WAITING)
        return m->dead_ms == 0 && m->dead_reason == 0;
    return m->state == MESSAGE_DEAD && m->dead_ms < RECORD_TIME_LIMIT &&
           m->dead_reason >= DEAD_NACK && m->dead_reason < DEAD_REASONS;
}

/* Decodes the part of a stored message that follows its header. */
static bool
decode_contents(struct reader *r, struct stored_message *stored)
{
    struct message *m = &stored->message;
    struct message_position position = {0};
    struct snapshot_message in;
    uint16_t history_size = read_u16(r);
    uint8_t delivery_size = read_u8(r);
    stored->history = read_slice(r, history_size);
    struct reader delivery = reader_of(read_slice(r, delivery_size));
    *m = (struct message){.state = MESSAGE_NONE};
    if (snapshot_message_get(r, m, &position, &in) != ST_OK)
        return false;
    m->state = (enum message_state)in.state;
    m->order = position.order;
    m->ready_ms = position.ready_ms;
    m->dead_ms = position.since;
    m->dead_reason = position.dead_reason;
    m->deliveries = position.deliveries;
    if (delivery_size > 0)
        snapshot_delivery_get(&delivery, m);
    stored->queue = in.queue;
    stored->body = slice_of(in.body_and_key.data, m->fields.body_size);
    stored->key = slice_of(slice_end(stored->body), m->fields.key_size);
    stored->attributes = in.attributes;
    stored->job = in.job;
    stored->envelope = in.envelope;
    if (history_size > 0 && !msg_history_is_valid(stored->history))
        return false;
    m->history_bytes = msg_history_encoded_cost(stored->history);
    return reader_done(&delivery) && state_is_valid(m, in.consumer);
}

enum status
stored_message_decode(struct slice encoded, uint64_t segment, struct stored_message *ret_stored)
{
    struct reader r = reader_of(encoded);
    if (encoded.size < MIN_BYTES || read_u32(&r) != encoded.size)
        return ST_CORRUPT;
    ret_stored->encoded = encoded;
    ret_stored->offset = read_u32(&r);
    ret_stored->number = read_u32(&r);
    uint32_t crc = read_u32(&r);
    return decode_contents(&r, ret_stored) && crc == header_crc(segment, encoded, ret_stored->body)
               ? ST_OK
               : ST_CORRUPT;
}

enum status
stored_message_next(struct slice *bytes, uint64_t segment, struct stored_message *ret_stored)
{
    if (bytes->size < sizeof(uint32_t))
        return ST_AGAIN;
    uint32_t size = get_u32(bytes->data);
    if (size < MIN_BYTES || size > BACKLOG_PAGE_BYTES)
        return ST_CORRUPT;
    if (size > bytes->size)
        return ST_AGAIN;
    if (stored_message_decode(slice_of(bytes->data, size), segment, ret_stored) != ST_OK)
        return ST_CORRUPT;
    *bytes = slice_of(bytes->data + size, bytes->size - size);
    return ST_OK;
}

bool
stored_message_is_intact(const struct stored_message *stored)
{
    return stored->message.fields.body_crc == crc32c(0, stored->body.data, stored->body.size);
}

struct message *
stored_message_load(struct state *s, struct queue *q, const struct stored_message *stored)
{
    const struct record_publish parts = {.body = stored->body,
                                         .key = stored->key,
                                         .attributes = stored->attributes,
                                         .job = stored->job,
                                         .envelope = stored->envelope};
    struct message *m = stored->job.size > 0 ? message_new_unpooled() : message_new(s);
    *m = stored->message;
    m->is_unpooled = stored->job.size > 0;
    m->queue = q;
    m->is_damaged = !stored_message_is_intact(stored);
    message_hold_blob(s, m, message_blob_new(&parts, false));
    if (stored->history.size > 0) {
        struct reader r = reader_of(stored->history);
        enum status status = msg_history_decode(&r, m);
        assert(status == ST_OK && "there is no memory for a message's history");
    }
    return m;
}

void
stored_message_unload(struct state *s, struct message *m)
{
    if (m == NULL)
        return;
    m->state = MESSAGE_NONE;
    message_free(s, m);
}
