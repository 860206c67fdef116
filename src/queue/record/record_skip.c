/* Finds and marks records by their headers alone, and builds placeholders for skipped
 * publishes to topics. */
#include "queue/record/record_skip.h"

#include "base/mem.h"
#include "queue/topic/envelope.h"
#include "queue/topic/topic.h"

#include <assert.h>
#include <string.h>

/* Returns the next record, or an empty slice if no complete record is left. */
static struct slice
next_record(struct entry_reader *r)
{
    const uint8_t *start = r->reader.at;
    (void)read_u8(&r->reader);
    uint32_t size = read_u32(&r->reader);
    (void)read_slice(&r->reader, size);
    if (r->left == 0 || r->reader.bad)
        return slice_of(NULL, 0);
    r->left--;
    return slice_of(start, RECORD_HEADER_BYTES + (size_t)size);
}

struct slice
entry_record_at(struct slice entry, uint32_t position)
{
    struct entry_reader reader;
    struct slice record = slice_of(NULL, 0);
    if (entry_open(&reader, entry) != ST_OK)
        return record;
    for (uint32_t i = 0; i < position; i++) {
        record = next_record(&reader);
        if (record.size == 0)
            break;
    }
    return record;
}

static bool
is_placeholder(struct slice record)
{
    struct record_publish publish;
    struct reader r = reader_of(record);
    /* Skip the record header and the queue number, which precede the message id. */
    (void)read_slice(&r, RECORD_HEADER_BYTES);
    (void)queue_number_read(&r);
    read_copy(&r, publish.id.b, UUID_SIZE);
    return record.data[0] == RECORD_PUBLISH && !r.bad && topic_is_placeholder(&publish);
}

bool
entry_has_skipped(struct slice entry)
{
    struct entry_reader reader;
    struct slice record;
    if (entry_open(&reader, entry) != ST_OK)
        return false;
    while ((record = next_record(&reader)).size > 0)
        if ((record.data[0] & RECORD_SKIPPED) != 0 || is_placeholder(record))
            return true;
    return false;
}

void
entry_mark_skipped(struct blob *entry, struct slice record)
{
    entry->data[record.data - entry->data] |= RECORD_SKIPPED;
}

bool
entry_skip_record(struct blob *entry, uint32_t position)
{
    struct slice record = entry_record_at(blob_slice(entry), position);
    if (record.size == 0 || (record.data[0] & RECORD_SKIPPED) != 0)
        return false;
    entry_mark_skipped(entry, record);
    return true;
}

/* Marks the records after the entry header without using that header. Returns their number,
 * or 0 if the bytes are not a sequence of records of known types. */
static uint32_t
mark_all(struct blob *entry)
{
    struct entry_reader reader = {
        .reader =
            reader_of(slice_of(entry->data + ENTRY_HEADER_BYTES, entry->size - ENTRY_HEADER_BYTES)),
        .left = UINT32_MAX,
    };
    uint32_t count = 0;
    for (; reader_left(&reader.reader) > 0; count++) {
        struct slice record = next_record(&reader);
        int type = record.size == 0 ? 0 : record.data[0] & ~RECORD_SKIPPED;
        if (type == 0 || type >= RECORD_TYPE_COUNT)
            return 0;
        entry_mark_skipped(entry, record);
    }
    return count;
}

bool
entry_skip_all(struct blob *entry, uint64_t timestamp_ms)
{
    const size_t headers_bytes = ENTRY_HEADER_BYTES + RECORD_HEADER_BYTES;
    struct bytes headers = {0};
    if (entry->size < headers_bytes)
        return false;
    uint32_t count = mark_all(entry);
    entry_begin(&headers, FORMAT_VERSION_FIRST, timestamp_ms);
    put_u32(headers.data + 4, count == 0 ? 1 : count);
    if (count == 0) {
        bytes_put_u8(&headers, RECORD_SKIPPED | RECORD_NOOP);
        bytes_put_u32(&headers, (uint32_t)(entry->size - headers_bytes));
    }
    memcpy(entry->data, headers.data, headers.size);
    bytes_fini(&headers);
    return true;
}

/* --- Placeholders --- */

/* Returns true if the PUBLISH record's sequence number and archive offset are both
 * beyond the end of the topic, which shows that earlier publishes are missing. A
 * placeholder for the record would then be at the wrong offset in the archive. */
static bool
follows_gap(const struct topic *t, struct slice fields)
{
    struct record_publish publish;
    struct reader r = reader_of(fields);
    (void)queue_number_read(&r);
    return record_publish_get(&r, fields.data, &publish) == ST_OK && publish.location.is_archived &&
           publish.location.segment + publish.location.offset > t->end.position &&
           envelope_read(publish.envelope).sequence > t->end.sequence;
}

/* Returns the archive location for the placeholder of a skipped publish. Whether a
 * message starts a new segment depends on the time at which it was accepted, and
 * that field of the skipped record may be corrupt. The location stored in the record
 * is therefore preferred to a computed one, provided that it is at the end of the
 * archive. */
static struct archive_location
placeholder_location(const struct queue *q, struct slice fields, uint64_t timestamp_ms)
{
    struct archive_location next = topic_next_location(q, timestamp_ms);
    struct archive_location own;
    if (!record_publish_find_location(fields, &own) ||
        own.segment + own.offset != q->topic->end.position)
        return next;
    const struct archive_segment *last = topic_segment_at(q->topic, q->topic->end.position - 1);
    return own.offset == 0 || (last != NULL && last->start.position == own.segment) ? own : next;
}

/* Encodes an entry whose only record is a placeholder with padding as its body. */
static void
encode_placeholder(struct bytes *out,
                   const struct queue *q,
                   struct archive_location location,
                   struct slice padding)
{
    uint8_t envelope[ENVELOPE_HEADER_BYTES] = {0};
    struct record record = {.type = RECORD_PUBLISH,
                            .queue = q->number,
                            .publish = {.order = 1, .fields = message_fields_default()}};
    struct record_publish *publish = &record.publish;
    put_u64(envelope, q->topic->end.sequence);
    record_publish_set_body(publish, slice_of(NULL, 0), padding);
    /* Use the time of the topic's last message, because times must not decrease and no
     * later record is older than that. */
    publish->fields.received_ms = q->topic->last_ms;
    publish->fields.envelope_size = sizeof envelope;
    publish->envelope = slice_of(envelope, sizeof envelope);
    publish->location = location;
    bytes_clear(out);
    entry_begin(out, FORMAT_VERSION_FIRST, 0);
    entry_add(out, &record);
}

void
entry_put_placeholder(struct blob *entry,
                      struct slice record,
                      const struct state *s,
                      uint64_t timestamp_ms)
{
    struct slice fields =
        slice_of(record.data + RECORD_HEADER_BYTES, record.size - RECORD_HEADER_BYTES);
    if (record.data[0] != (RECORD_SKIPPED | RECORD_PUBLISH) || fields.size < sizeof(uint32_t))
        return;
    const struct queue *q = state_queue(s, queue_number_of(fields));
    if (q == NULL || q->topic == NULL || follows_gap(q->topic, fields))
        return;
    struct archive_location location = placeholder_location(q, fields, timestamp_ms);
    struct bytes out = {0};
    uint8_t *zeros = mem_calloc(1, record.size);
    encode_placeholder(&out, q, location, slice_of(zeros, 0));
    size_t min_bytes = out.size - ENTRY_HEADER_BYTES;
    if (min_bytes <= record.size) {
        encode_placeholder(&out, q, location, slice_of(zeros, record.size - min_bytes));
        assert(out.size == ENTRY_HEADER_BYTES + record.size);
        memcpy(entry->data + (record.data - entry->data), out.data + ENTRY_HEADER_BYTES,
               record.size);
    }
    mem_free(zeros);
    bytes_fini(&out);
}
