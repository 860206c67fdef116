/* Encodes and decodes the headers of the archive section of a backup. */
#include "backup/archive_format.h"

#include "base/crc32c.h"
#include "queue/topic.h"

#include <string.h>

#define MAGIC       "HFARCHIV"
#define MAGIC_BYTES 8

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
backup_archive_header_put(uint8_t out[BACKUP_ARCHIVE_HEADER_BYTES], uint32_t count)
{
    memcpy(out, MAGIC, MAGIC_BYTES);
    put_u32(out + MAGIC_BYTES, count);
    seal(out, BACKUP_ARCHIVE_HEADER_BYTES);
}

bool
backup_archive_header_get(const uint8_t in[BACKUP_ARCHIVE_HEADER_BYTES],
                          uint32_t *ret_count)
{
    if (memcmp(in, MAGIC, MAGIC_BYTES) != 0 ||
        !is_sealed(in, BACKUP_ARCHIVE_HEADER_BYTES))
        return false;
    *ret_count = get_u32(in + MAGIC_BYTES);
    return true;
}

void
backup_segment_header_put(uint8_t out[BACKUP_SEGMENT_HEADER_BYTES],
                          const struct listed_segment *s)
{
    put_u32(out, s->name.queue);
    put_u64(out + 4, s->name.id);
    put_u32(out + 12, s->size_bytes);
    put_u32(out + 16, s->crc);
    seal(out, BACKUP_SEGMENT_HEADER_BYTES);
}

bool
backup_segment_header_get(const uint8_t in[BACKUP_SEGMENT_HEADER_BYTES],
                          struct listed_segment *ret_segment)
{
    const struct listed_segment s = {.name = {get_u32(in), get_u64(in + 4)},
                                     .size_bytes = get_u32(in + 12),
                                     .crc = get_u32(in + 16)};
    if (!is_sealed(in, BACKUP_SEGMENT_HEADER_BYTES) || s.size_bytes == 0 ||
        s.size_bytes > ARCHIVE_SEGMENT_BYTES + LIMIT_ENTRY_BYTES)
        return false;
    *ret_segment = s;
    return true;
}
