/* Reads segment files into the chunks of a backup stream. */
#include "admin/commands/backup_section.h"

#include "backup/segment_format.h"
#include "base/crc32c.h"
#include "base/minmax.h"
#include "queue/backlog/backlog.h"
#include "store/listing.h"

#include <stdlib.h>

#define CHUNK_BYTES (512u << 10)

struct departure {
    struct segment_name name; /* Must be first, because it is the key for sorting. */
    uint32_t front;
    uint32_t gone_bytes;
    size_t gone_at; /* The offset of the `gone` bitmap in backup_section.bitmaps. */
};

static int
compare_names_cb(const void *a, const void *b)
{
    return segment_name_compare(*(const struct segment_name *)a, *(const struct segment_name *)b);
}

void
backup_section_note_departed(struct backup_section *section, const struct backlog_segment *g)
{
    const struct departure d = {backlog_listed(g).name, g->front.number, g->gone_bytes,
                                section->bitmaps.size};
    if (g->left.messages == g->count)
        return;
    bytes_put(&section->departures, &d, sizeof d);
    bytes_put(&section->bitmaps, g->gone, g->gone_bytes);
}

void
backup_section_sort(struct backup_section *section)
{
    size_t count;
    struct listed_segment *segments = backup_section_segments(section, &count);
    listed_segments_sort(segments, count);
    if (section->departures.size > 0)
        qsort(section->departures.data, section->departures.size / sizeof(struct departure),
              sizeof(struct departure), compare_names_cb);
}

void
backup_section_fini(struct backup_section *section)
{
    bytes_fini(&section->segments);
    bytes_fini(&section->departures);
    bytes_fini(&section->bitmaps);
}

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

/* Appends bytes of the current segment, from `skip` bytes after the section's offset on. */
static bool
read_file(const struct backup_section *section,
          struct segment_name name,
          uint32_t skip,
          uint32_t size,
          struct bytes *out)
{
    return section->files.read(section->files.ctx, name, section->offset + skip, size,
                               bytes_extend(out, size)) == ST_OK;
}

/* Appends the next bytes of s, and returns their number, or 0 if the file is missing or corrupt. */
static uint32_t
read_chunk(const struct backup_section *section, const struct listed_segment *s, struct bytes *out)
{
    const size_t start = out->size;
    const size_t count = section->departures.size / sizeof(struct departure);
    const struct departure *d = count == 0 ? NULL
                                           : bsearch(&s->name, section->departures.data, count,
                                                     sizeof *d, compare_names_cb);
    uint32_t left = s->size_bytes - section->offset;
    uint32_t size = (uint32_t)min_u64(left, CHUNK_BYTES);
    if (!read_file(section, s->name, 0, size, out))
        return 0;
    if (d == NULL)
        return size;
    /* Only whole messages can be blanked, so the chunk must have at least one. */
    uint32_t first_size = size < left ? (uint32_t)min_u64(get_u32(out->data + start), left) : 0;
    if (first_size > size && !read_file(section, s->name, size, first_size - size, out))
        return 0;
    struct departed_messages departed = {.front = d->front};
    if (d->gone_bytes > 0)
        departed.gone = slice_of(section->bitmaps.data + d->gone_at, d->gone_bytes);
    size =
        (uint32_t)stored_messages_blank(out->data + start, out->size - start, s->name.id, departed);
    out->size = start + size;
    return size;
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
    uint32_t size = read_chunk(section, s, out);
    section->crc = crc32c(section->crc, out->data + out->size - size, size);
    section->offset += size;
    if (size > 0 && section->offset < s->size_bytes)
        return;
    section->is_damaged = size == 0 || section->crc != s->crc;
    section->offset = section->crc = 0;
    section->at++;
}
