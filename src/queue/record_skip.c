/* Finds and marks records by their headers alone, without decoding their fields. */
#include "queue/record_skip.h"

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

bool
entry_has_skipped(struct slice entry)
{
    struct entry_reader reader;
    struct slice record;
    if (entry_open(&reader, entry) != ST_OK)
        return false;
    while ((record = next_record(&reader)).size > 0)
        if ((record.data[0] & RECORD_SKIPPED) != 0)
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

bool
entry_skip_all(struct blob *entry, uint64_t timestamp_ms)
{
    const size_t headers_bytes = ENTRY_HEADER_BYTES + RECORD_HEADER_BYTES;
    struct bytes headers = {0};
    if (entry->size < headers_bytes)
        return false;
    entry_begin(&headers, timestamp_ms);
    put_u32(headers.data + 4, 1); /* The number of records. */
    bytes_put_u8(&headers, RECORD_SKIPPED | RECORD_NOOP);
    bytes_put_u32(&headers, (uint32_t)(entry->size - headers_bytes));
    memcpy(entry->data, headers.data, headers.size);
    bytes_fini(&headers);
    return true;
}
