/* Reads segment files into the chunks of a backup stream. */
#include "admin/commands/backup_section.h"

#include "backup/segment_format.h"
#include "base/crc32c.h"

#define CHUNK_BYTES (512u << 10)

struct listed_segment *
backup_section_segments(const struct backup_section *section, size_t *ret_count)
{
    *ret_count = section->segments.size / sizeof(struct listed_segment);
    return (void *)section->segments.data;
}

uint64_t
backup_section_bytes(const struct backup_section *section)
{
    size_t count;
    const struct listed_segment *segments = backup_section_segments(section, &count);
    uint64_t total_bytes = BACKUP_SECTION_HEADER_BYTES;
    for (size_t i = 0; i < count; i++)
        total_bytes += BACKUP_SEGMENT_HEADER_BYTES + segments[i].size_bytes;
    return total_bytes;
}

void
backup_section_fill(struct backup_section *section, struct bytes *out)
{
    size_t count;
    const struct listed_segment *segments = backup_section_segments(section, &count);
    if (!section->has_header)
        backup_section_header_put(bytes_extend(out, BACKUP_SECTION_HEADER_BYTES), section->kind,
                                  (uint32_t)count);
    section->has_header = true;
    section->is_damaged = false;
    if (section->at == count)
        return;
    const struct listed_segment *s = &segments[section->at];
    if (section->offset == 0)
        backup_segment_header_put(bytes_extend(out, BACKUP_SEGMENT_HEADER_BYTES), s);
    uint32_t left = s->size_bytes - section->offset;
    uint32_t size = left < CHUNK_BYTES ? left : CHUNK_BYTES;
    uint8_t *data = bytes_extend(out, size);
    bool is_read =
        section->files.read(section->files.ctx, s->name, section->offset, size, data) == ST_OK;
    if (is_read)
        section->crc = crc32c(section->crc, data, size);
    section->offset += size;
    if (is_read && size < left)
        return;
    section->is_damaged = !is_read || section->crc != s->crc;
    section->offset = section->crc = 0;
    section->at++;
}
