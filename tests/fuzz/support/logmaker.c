/* Builds and damages log segments for fuzz_disk.c (see logmaker.h). */
#include "tests/fuzz/support/logmaker.h"

#include "base/crc32c.h"

#include <string.h>

#define TAIL_BYTES 64 /* The zeros after the last record of a segment. */

static uint64_t
salt_of(uint32_t segment)
{
    return UINT64_C(0x1234567800000000) + segment;
}

static void
begin_segment(struct logmaker *m)
{
    struct bytes *b = &m->segments[m->segment_count];
    struct segment_header header = {.number = m->segment_count + 1,
                                    .salt = salt_of(m->segment_count),
                                    .cluster = MAKER_CLUSTER,
                                    .node_id = MAKER_NODE};
    segment_header_put(bytes_extend(b, SEGMENT_HEADER_BYTES), &header);
    m->segment_count++;
}

static void
end_segment(struct logmaker *m)
{
    struct bytes *b = &m->segments[m->segment_count - 1];
    memset(bytes_extend(b, TAIL_BYTES), 0, TAIL_BYTES);
}

static void
put_record(struct logmaker *m, struct record_header *header, const uint8_t *payload)
{
    uint32_t segment = m->segment_count - 1;
    struct bytes *b = &m->segments[segment];
    struct made_record *made =
        &m->records[header->type == RECORD_SYNC_MARKER ? m->count : m->count++];
    header->synced = m->synced;
    header->crc = crc32c(0, payload, header->size);
    *made = (struct made_record){.segment = segment,
                                 .offset = (uint32_t)b->size,
                                 .header = *header,
                                 .is_header_complete = true,
                                 .is_complete = true};
    size_t size = record_bytes(header->size);
    uint8_t *out = bytes_extend(b, size);
    memset(out, 0, size);
    record_header_put(out, header, salt_of(segment));
    if (header->size > 0)
        memcpy(out + DISK_RECORD_HEADER_BYTES, payload, header->size);
}

static void
run_script(struct logmaker *m, struct slice script)
{
    static const uint8_t payload[] = "thirty-one bytes of some payload";
    uint64_t index = 0;
    uint64_t term = 1;
    for (size_t i = 0; i < script.size && m->count < MAKER_RECORDS; i++) {
        uint8_t operation = script.data[i] & 7;
        uint8_t argument = script.data[i] >> 3;
        if (operation == 0) {
            if (m->segment_count == MAKER_SEGMENTS)
                continue;
            end_segment(m);
            begin_segment(m);
        } else if (operation == 1) {
            m->synced = m->count;
        } else if (operation == 2) {
            index -= argument < index ? argument : 0;
            term++;
        } else {
            struct record_header header = {.type = RLOG_COMMAND,
                                           .is_sync = (operation & 1) != 0,
                                           .size = argument,
                                           .number = m->count + 1,
                                           .index = ++index,
                                           .term = term};
            put_record(m, &header, payload);
        }
    }
}

void
logmaker_init(struct logmaker *m, struct slice script)
{
    memset(m, 0, sizeof *m);
    begin_segment(m);
    run_script(m, script);
    m->has_mark = m->count > 0 && script.size % 2 == 1;
    if (m->has_mark) {
        m->synced = m->count;
        struct record_header header = {.type = RECORD_SYNC_MARKER, .number = m->count};
        put_record(m, &header, NULL);
    }
    end_segment(m);
}

void
logmaker_fini(struct logmaker *m)
{
    for (uint32_t i = 0; i < m->segment_count; i++)
        bytes_fini(&m->segments[i]);
}

/* Records that the bytes [from, to) of a segment have changed. */
static void
record_change(struct logmaker *m, uint32_t segment, size_t from, size_t to)
{
    if (from < SEGMENT_HEADER_BYTES) {
        m->is_header_damaged = true;
        m->damaged = segment;
    }
    for (uint32_t i = 0; i < m->count + m->has_mark; i++) {
        struct made_record *made = &m->records[i];
        size_t header = made->offset;
        size_t payload = header + DISK_RECORD_HEADER_BYTES;
        if (made->segment != segment)
            continue;
        if (from < payload && to > header)
            made->is_header_complete = made->is_complete = false;
        if (from < payload + made->header.size && to > payload)
            made->is_complete = false;
    }
}

void
logmaker_damage(struct logmaker *m, const struct damage_at *at)
{
    uint32_t segment = at->segment % m->segment_count;
    struct bytes *b = &m->segments[segment];
    size_t offset = at->offset % b->size;
    switch (at->kind) {
    case DAMAGE_NONE:
        break;
    case DAMAGE_FLIP:
        b->data[offset] ^= (uint8_t)(1u << at->size % 8);
        record_change(m, segment, offset, offset + 1);
        break;
    case DAMAGE_ZERO:
        for (size_t i = offset; i < b->size && i < offset + at->size; i++) {
            if (b->data[i] != 0)
                record_change(m, segment, i, i + 1);
            b->data[i] = 0;
        }
        break;
    case DAMAGE_CUT:
        record_change(m, segment, offset, b->size);
        b->size = offset;
        break;
    }
}

/* Returns true if the record's last byte was written. A killed process leaves only a
 * prefix of a write. */
static bool
is_written_to_its_end(const struct logmaker *m, const struct made_record *made)
{
    const struct bytes *b = &m->segments[made->segment];
    size_t end = made->offset + DISK_RECORD_HEADER_BYTES + made->header.size;
    return made->is_header_complete && made->header.size > 0 && end <= b->size &&
           b->data[end - 1] != 0;
}

/* Returns true if the remaining data proves that the lost record was fsynced. */
static bool
is_known_synced(const struct logmaker *m, const struct made_record *lost, bool crashed)
{
    uint64_t number = lost->header.number;
    if (!crashed && is_written_to_its_end(m, lost))
        return true;
    for (uint32_t i = 0; i < m->count + m->has_mark; i++) {
        const struct made_record *made = &m->records[i];
        bool is_mark = made->header.type == RECORD_SYNC_MARKER;
        if (made->is_header_complete && made->header.synced >= number)
            return true;
        if (is_mark && made->is_header_complete && made->header.number >= number)
            return true;
        bool is_behind = !is_mark && made->is_complete && made->header.number > number;
        if (is_behind && (!crashed || made->segment > lost->segment))
            return true;
    }
    return false;
}

/* Returns true for an unused, preallocated last segment. */
static bool
is_preallocated(const struct logmaker *m, uint32_t segment)
{
    const struct bytes *b = &m->segments[segment];
    size_t at = SEGMENT_HEADER_BYTES;
    while (at < b->size && b->data[at] == 0)
        at++;
    return segment + 1 == m->segment_count && b->size >= SEGMENT_HEADER_BYTES && at >= b->size;
}

uint32_t
logmaker_expected(const struct logmaker *m, bool is_crashed, uint64_t clean_number)
{
    uint32_t kept = 0;
    if (m->is_header_damaged && !is_preallocated(m, m->damaged))
        return UINT32_MAX;
    while (kept < m->count && m->records[kept].is_complete)
        kept++;
    if (kept < clean_number)
        return UINT32_MAX;
    if (kept < m->count && is_known_synced(m, &m->records[kept], is_crashed))
        return UINT32_MAX;
    return kept;
}
