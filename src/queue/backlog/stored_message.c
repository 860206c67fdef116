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
#include <string.h>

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

/* --- Blanks --- */

/* A blank's filler is its delivery count and the lowest bit of its body's last byte. The count can
 * give a file any CRC-32C of one parity, and the last bit selects the parity. */
#define FILLER_BITS 33
#define CRC_BITS    32

struct blank {
    uint8_t *at;
    uint64_t segment;
    struct stored_message original; /* Its slices point to bytes that are overwritten. */
    struct bytes head;              /* The blank without its body. */
    size_t body_size;
    uint32_t zeros_crc; /* The checksum of the body without its last byte. */
};

/* Encodes b->head without correct sizes and checksums. Keeps only the fields that readers use of a
 * departed message. */
static void
encode_head(struct blank *b, uint32_t deliveries, uint32_t body_crc)
{
    const struct message *original = &b->original.message;
    struct queue queue = {.number = b->original.queue};
    struct message m = {.id = original->id,
                        .queue = &queue,
                        .state = original->state,
                        .order = original->order,
                        .ready_ms = original->ready_ms,
                        .dead_ms = original->dead_ms,
                        .dead_reason = original->dead_reason,
                        .deliveries = deliveries,
                        .fields = message_fields_default(),
                        .body = &(struct blob){}};
    m.fields.priority = original->fields.priority;
    m.fields.received_ms = original->fields.received_ms;
    m.fields.body_crc = body_crc;
    bytes_clear(&b->head);
    (void)stored_message_put(&b->head, &m, b->segment, b->original.offset, b->original.number);
}

/* Writes everything except the zeros of the body, and returns the checksum of the body. */
static uint32_t
put_filler(struct blank *b, uint64_t filler)
{
    const struct slice encoded = b->original.encoded;
    uint8_t *last = b->at + encoded.size - 1;
    *last = (uint8_t)(filler >> CRC_BITS);
    uint32_t body_crc = crc32c(b->zeros_crc, last, 1);
    encode_head(b, (uint32_t)filler, body_crc);
    memcpy(b->at, b->head.data, b->head.size);
    put_u32(b->at, (uint32_t)encoded.size);
    put_u32(b->at + CRC_AT, header_crc(b->segment, encoded, slice_after(encoded, b->head.size)));
    return body_crc;
}

/* Calls put_filler(), and returns `crc` extended over the blank. */
static uint32_t
try_filler(struct blank *b, uint32_t crc, uint64_t filler)
{
    uint32_t body_crc = put_filler(b, filler);
    return crc32c_join(crc32c(crc, b->at, b->head.size), body_crc, b->body_size);
}

/* Chooses the filler with which the blank extends the checksum `before` to `wanted`. A CRC is linear,
 * so Gaussian elimination finds the bits whose effects add up to the difference. */
static void
fit_filler(struct blank *b, uint32_t before, uint32_t wanted)
{
    struct row {
        uint32_t effect;
        uint64_t filler;
    } pivots[CRC_BITS] = {}, row = {};
    const uint32_t base = try_filler(b, before, 0);
    for (unsigned bit = 0; bit <= FILLER_BITS; bit++) { /* The last row is the difference. */
        row.filler = bit < FILLER_BITS ? UINT64_C(1) << bit : 0;
        row.effect = base ^ (bit < FILLER_BITS ? try_filler(b, before, row.filler) : wanted);
        while (row.effect != 0 && pivots[__builtin_ctz(row.effect)].effect != 0) {
            const struct row pivot = pivots[__builtin_ctz(row.effect)];
            row = (struct row){row.effect ^ pivot.effect, row.filler ^ pivot.filler};
        }
        if (row.effect != 0)
            pivots[__builtin_ctz(row.effect)] = row;
    }
    uint32_t fitted = try_filler(b, before, row.filler);
    assert(fitted == wanted);
}

static bool
has_departed(struct departed_messages departed, uint32_t number)
{
    return number < departed.front ||
           (number / 8 < departed.gone.size && (departed.gone.data[number / 8] >> number % 8 & 1));
}

/* Returns true if the message has anything that a client has supplied as text. Its blank then has a
 * body, because it omits all of that. */
static bool
has_contents(const struct stored_message *stored)
{
    return message_fields_blob_bytes(&stored->message.fields) + stored->history.size > 0;
}

size_t
stored_messages_blank(uint8_t *data,
                      size_t size,
                      uint64_t segment,
                      struct departed_messages departed)
{
    struct blank b = {.segment = segment};
    struct stored_message stored;
    struct slice rest = slice_of(data, size);
    size_t end = 0;            /* The end of the last blank. */
    uint32_t original_crc = 0; /* The checksum that the data had up to there. */
    enum status status;
    while ((status = stored_message_next(&rest, segment, &stored)) == ST_OK) {
        if (!has_departed(departed, stored.number) || !has_contents(&stored))
            continue;
        original_crc = crc32c(original_crc, data + end, size - rest.size - end);
        end = size - rest.size;
        b.at = data + end - stored.encoded.size;
        b.original = stored;
        encode_head(&b, 0, 0);
        b.body_size = stored.encoded.size - b.head.size;
        memset(b.at + b.head.size, 0, b.body_size);
        b.zeros_crc = crc32c(0, b.at + b.head.size, b.body_size - 1);
        (void)put_filler(&b, 0);
    }
    if (end > 0)
        fit_filler(&b, crc32c(0, data, (size_t)(b.at - data)), original_crc);
    bytes_fini(&b.head);
    return status == ST_AGAIN ? size - rest.size : 0;
}
