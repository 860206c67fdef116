/* Reconstructs a segment from several incomplete copies, for example if each node
 * missed a different range.
 *
 * Each message contains its own location and checksums, so it can be found after a gap.
 * The result is then verified against the manifest. */
#include "base/mem.h"
#include "queue/topic.h"
#include "store/internal.h"

#include <string.h>

void
merge_read(struct segment_store *k,
           const struct stored_segment *s,
           uint32_t offset,
           uint32_t size_bytes,
           uint8_t *out)
{
    uint64_t end = (uint64_t)offset + size_bytes;
    if (end > s->file_bytes)
        end = s->file_bytes;
    memset(out, 0, size_bytes);
    for (uint32_t at = offset, size; at < end; at += size, out += size) {
        size = (uint32_t)(end - at < STORE_CHUNK_BYTES ? end - at : STORE_CHUNK_BYTES);
        if (k->files.read(k->files.ctx, s->listed.name, at, size, out) != ST_OK)
            memset(out, 0, size);
    }
}

/* Returns the total size of the consecutive intact messages at offset in a copy. */
static uint32_t
count_valid_bytes(const struct stored_segment *s, struct slice copy, uint32_t offset)
{
    struct record_publish publish;
    struct slice rest = slice_of(copy.data + offset, copy.size - offset);
    uint32_t end = offset;
    while (topic_read_message(&rest, &publish) == ST_OK &&
           publish.location.segment == s->listed.name.id &&
           publish.location.offset == end && record_publish_is_intact(&publish))
        end = (uint32_t)(copy.size - rest.size);
    return end - offset;
}

/* Advances *offset to the next intact message in a copy of a segment. Returns the total
 * size of the consecutive intact messages that start there, or 0 if there is none. */
static uint32_t
find_valid(const struct stored_segment *s, struct slice copy, uint32_t *offset)
{
    const uint8_t *at;
    while ((at = memchr(copy.data + *offset, RECORD_PUBLISH, copy.size - *offset)) !=
           NULL) {
        *offset = (uint32_t)(at - copy.data);
        uint32_t size = count_valid_bytes(s, copy, *offset);
        if (size > 0)
            return size;
        ++*offset;
    }
    return 0;
}

/* Copies the intact messages of the local file over the same offsets in `copy`, a
 * peer's copy of the segment. The peer may have a different message there, from a log
 * entry that the cluster has since lost. The local message would then be the only
 * correct one. */
static void
prefer_own(struct segment_store *k, const struct stored_segment *s, struct bytes *copy)
{
    uint8_t *data = mem_alloc(copy->size);
    const struct slice own = slice_of(data, copy->size);
    merge_read(k, s, 0, (uint32_t)own.size, data);
    for (uint32_t at = 0, size; (size = find_valid(s, own, &at)) > 0; at += size)
        memcpy(copy->data + at, own.data + at, size);
    mem_free(data);
}

enum status
merge_copy(struct segment_store *k, struct stored_segment *s, struct bytes *copy)
{
    const struct slice both = slice_of(copy->data, copy->size);
    enum status st = ST_OK;
    prefer_own(k, s, copy);
    for (uint32_t at = 0, size; st == ST_OK && (size = find_valid(s, both, &at)) > 0;
         at += size)
        st = write_bytes(k, s, at, slice_of(both.data + at, size),
                         &k->status.fetched_bytes_total);
    return st;
}
