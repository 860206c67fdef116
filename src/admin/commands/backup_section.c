/* Reads segment files into the chunks of a backup stream. */
#include "admin/commands/backup_section.h"

#include "backup/segment_format.h"
#include "base/crc32c.h"

#include <string.h>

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
        backup_section_header_put(bytes_extend(out, BACKUP_SECTION_HEADER_BYTES),
                                  section->kind, (uint32_t)count);
    section->has_header = true;
    section->is_damaged = false;
    if (section->at == count)
        return;
    const struct listed_segment *s = &segments[section->at++];
    uint8_t *header = bytes_extend(out, BACKUP_SEGMENT_HEADER_BYTES + s->size_bytes);
    uint8_t *data = header + BACKUP_SEGMENT_HEADER_BYTES;
    backup_segment_header_put(header, s);
    if (section->files.read(section->files.ctx, s->name, 0, s->size_bytes, data) !=
        ST_OK)
        memset(data, 0, s->size_bytes);
    section->is_damaged = crc32c(0, data, s->size_bytes) != s->crc;
}
