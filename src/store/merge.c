/* Reconstructs a segment from several incomplete copies, for example if each node
 * missed a different range.
 *
 * Each message contains its own location and checksums, so it can be found after a gap.
 * The result is then verified against the manifest. */
#include "base/mem.h"
#include "base/minmax.h"
#include "store/internal.h"

#include <string.h>

void
merge_read(struct segment_store *k,
           const struct stored_segment *s,
           uint32_t offset,
           uint32_t size_bytes,
           uint8_t *out)
{
    uint64_t end = min_u64((uint64_t)offset + size_bytes, s->file_bytes);
    memset(out, 0, size_bytes);
    for (uint32_t at = offset, size; at < end; at += size, out += size) {
        size = (uint32_t)min_u64(end - at, STORE_CHUNK_BYTES);
        if (k->files.read(k->files.ctx, s->listed.name, at, size, out) != ST_OK)
            memset(out, 0, size);
    }
}

/* Advances *offset to the next valid message in a copy of a segment. Returns the total
 * size of the consecutive valid messages that start there, or 0 if there is none. */
static uint32_t
find_valid(const struct segment_store *k,
           const struct stored_segment *s,
           struct slice copy,
           bool needs_body,
           uint32_t *offset)
{
    for (; *offset < copy.size; ++*offset) {
        uint32_t end = *offset;
        uint32_t size;
        while (end < copy.size && (size = k->rules->message_size(
                                       s->listed.name, end,
                                       slice_of(copy.data + end, copy.size - end), needs_body)) > 0)
            end += size;
        if (end > *offset)
            return end - *offset;
    }
    return 0;
}

/* Copies the valid messages of `from`, a copy of the segment, to the same offsets in
 * `to`. */
static void
overlay(const struct segment_store *k,
        const struct stored_segment *s,
        struct slice from,
        bool needs_body,
        uint8_t *to)
{
    for (uint32_t at = 0, size; (size = find_valid(k, s, from, needs_body, &at)) > 0; at += size)
        memcpy(to + at, from.data + at, size);
}

enum status
merge_copy(struct segment_store *k, struct stored_segment *s, struct slice copy)
{
    uint8_t *own = mem_alloc(copy.size);
    uint8_t *best = memcpy(mem_alloc(copy.size), copy.data, copy.size);
    enum status st = ST_OK;
    merge_read(k, s, 0, (uint32_t)copy.size, own);
    /* An intact message takes precedence over a message with a corrupt body. If both
     * copies are equally good, the local copy takes precedence. The peer may have a
     * different message at that offset, from a log entry that the cluster has since lost.
     * The local message would then be the only correct one. */
    overlay(k, s, slice_of(own, copy.size), false, best);
    overlay(k, s, copy, true, best);
    overlay(k, s, slice_of(own, copy.size), true, best);
    for (uint32_t at = 0, size;
         st == ST_OK && (size = find_valid(k, s, slice_of(best, copy.size), false, &at)) > 0;
         at += size)
        st = write_bytes(k, s, at, slice_of(best + at, size), &k->status.fetched_bytes_total);
    mem_free(best);
    mem_free(own);
    return st;
}
