/* Encodes and decodes the headers of the segment sections of a backup. */
#include "backup/segment_format.h"

#include "base/crc32c.h"
#include "queue/backlog/backlog_fields.h"
#include "queue/topic/topic.h"

#include <string.h>

#define MAGIC_BYTES       8
#define SEGMENT_MAX_BYTES (ARCHIVE_SEGMENT_BYTES + LIMIT_ENTRY_BYTES)

_Static_assert(BACKLOG_SEGMENT_BYTES + BACKLOG_PAGE_BYTES <= SEGMENT_MAX_BYTES,
               "a backup must accept the largest backlog segment");

static const char *const MAGICS[STORE_KINDS] = {
    [STORE_ARCHIVE] = "HFARCHIV", [STORE_BACKLOG] = "HFBACKLG"};

/* Stores the checksum of the preceding header bytes in the last four bytes of the
 * header. */
static void
seal(uint8_t *header, size_t size)
{
    put_u32(header + size - 4, crc32c(0, header, size - 4));
}

static bool
is_sealed(const uint8_t *header, size_t size)
{
    return get_u32(header + size - 4) == crc32c(0, header, size - 4);
}

void
backup_section_header_put(uint8_t out[BACKUP_SECTION_HEADER_BYTES],
                          enum store_kind kind,
                          uint32_t count)
{
    memcpy(out, MAGICS[kind], MAGIC_BYTES);
    put_u32(out + MAGIC_BYTES, count);
    seal(out, BACKUP_SECTION_HEADER_BYTES);
}

bool
backup_section_header_get(const uint8_t in[BACKUP_SECTION_HEADER_BYTES],
                          enum store_kind *ret_kind,
                          uint32_t *ret_count)
{
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++) {
        if (memcmp(in, MAGICS[kind], MAGIC_BYTES) != 0)
            continue;
        *ret_kind = kind;
        *ret_count = get_u32(in + MAGIC_BYTES);
        return is_sealed(in, BACKUP_SECTION_HEADER_BYTES);
    }
    return false;
}

void
backup_segment_header_put(uint8_t out[BACKUP_SEGMENT_HEADER_BYTES], const struct listed_segment *s)
{
    put_u64(out, s->name.queue);
    put_u64(out + 8, s->name.id);
    put_u32(out + 16, s->size_bytes);
    put_u32(out + 20, s->crc);
    seal(out, BACKUP_SEGMENT_HEADER_BYTES);
}

bool
backup_segment_header_get(const uint8_t in[BACKUP_SEGMENT_HEADER_BYTES],
                          struct listed_segment *ret_segment)
{
    const struct listed_segment s = {.name = {get_u64(in), get_u64(in + 8)},
                                     .size_bytes = get_u32(in + 16),
                                     .crc = get_u32(in + 20)};
    if (!is_sealed(in, BACKUP_SEGMENT_HEADER_BYTES) || s.size_bytes == 0 ||
        s.size_bytes > SEGMENT_MAX_BYTES)
        return false;
    *ret_segment = s;
    return true;
}
