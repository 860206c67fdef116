/* Verifies archive files against the manifest, which is the replicated list of segments
 * with their sizes and checksums.
 *
 * A segment that is suspected to be corrupt is verified immediately. Any other
 * unverified segment is verified before its first read.
 *
 * In addition, a background scrub slowly verifies all files, starting with the newest
 * of each topic. It runs after startup and again one day after each pass. */
#include "base/crc32c.h"
#include "store/internal.h"

#define SCRUB_BYTES_PER_MS 4096
/* The scrub waits at least this long between two files. */
#define SCRUB_FILE_MS      10
#define SCRUB_PAUSE_MS     86400000
#define WANTED_MS          10000

bool
check_file(struct segment_store *k, const struct listed_segment *listed)
{
    uint32_t crc = 0;
    for (uint32_t at = 0; at < listed->size_bytes;) {
        uint32_t size = listed->size_bytes - at;
        if (size > sizeof k->buffer)
            size = sizeof k->buffer;
        if (k->files.read(k->files.ctx, listed->name, at, size, k->buffer) != ST_OK)
            return false;
        crc = crc32c(crc, k->buffer, size);
        at += size;
    }
    return crc == listed->crc;
}

bool
check_segment(struct segment_store *k,
              struct stored_segment *s,
              const struct listed_segment *listed)
{
    if (s->verified_from > listed->size_bytes)
        /* The unverified bytes extend beyond the part of the file that this manifest
         * entry's checksum covers, so verification must wait for a newer manifest
         * entry. */
        return false;
    segment_measure(k, s);
    bool is_short = s->file_bytes < s->end;
    if (!is_short && check_file(k, listed)) {
        if (s->state != SEGMENT_INTACT)
            write_sync_soon(k, s);
        if (k->view.is_current && s->file_bytes > s->end)
            segment_truncate(k, s, s->end);
        s->verified_from = 0;
        segment_enter(k, s, SEGMENT_INTACT);
        return true;
    }
    if (s->state < SEGMENT_MISSING) {
        s->verified_from = is_short ? s->end : listed->size_bytes;
        k->status.damaged_total++;
        segment_event(k, s, "archive.damaged",
                      "the segment will be fetched from another node");
        segment_enter(k, s, SEGMENT_MISSING);
    }
    return false;
}

/* Returns true if the requested byte range may be returned to the broker. Verifies the
 * segment first if necessary (invariant K1 in store.h). */
static bool
may_read(struct segment_store *k,
         struct stored_segment *s,
         const struct segment_read *read)
{
    if (read->is_suspect && s->state < SEGMENT_MISSING &&
        s->verified_from <= read->offset)
        segment_mark_suspect(k, s, read->offset + read->size_bytes);
    if (read->offset >= s->verified_from && !read->is_suspect)
        return true;
    if (s->state < SEGMENT_MISSING)
        return check_segment(k, s, &s->listed);
    if (s->state == SEGMENT_LOST)
        return !read->is_suspect;
    /* The segment is already missing. Setting that state again moves it to the front of
     * the fetch queue, because a reader is waiting for it. */
    segment_enter(k, s, SEGMENT_MISSING);
    return false;
}

struct blob *
check_and_read(struct segment_store *k, const struct segment_read *read)
{
    struct segment_name name = {read->queue, read->segment};
    struct stored_segment *s = segment_find(k, name);
    if (s == NULL || read->size_bytes == 0 ||
        (uint64_t)read->offset + read->size_bytes > s->end)
        return NULL;
    s->wanted_until_ms = k->now_ms + WANTED_MS;
    struct blob *bytes = may_read(k, s, read) ? blob_try_new(read->size_bytes) : NULL;
    if (bytes == NULL || k->files.read(k->files.ctx, name, read->offset,
                                       read->size_bytes, bytes->data) == ST_OK)
        return bytes;
    blob_put(bytes);
    segment_mark_suspect(k, s, read->offset + read->size_bytes);
    return NULL;
}

static void
scrub(struct segment_store *k)
{
    struct stored_segment *last = k->is_scrubbing ? segment_from(k, k->scrubbed) : NULL;
    struct stored_segment *s = segment_of(last != NULL ? tree_prev(&last->in_segments)
                                                       : tree_last(&k->segments));
    k->is_scrubbing = s != NULL;
    if (s == NULL) {
        k->scrub_at_ms = k->now_ms + SCRUB_PAUSE_MS;
        return;
    }
    k->scrubbed = s->listed.name;
    k->scrub_at_ms =
        k->now_ms + SCRUB_FILE_MS + s->listed.size_bytes / SCRUB_BYTES_PER_MS;
    if (s->state == SEGMENT_INTACT)
        (void)check_segment(k, s, &s->listed);
}

uint64_t
check_step(struct segment_store *k)
{
    LIST_FOREACH (node, &k->suspects) {
        struct stored_segment *s = CONTAINER_OF(node, struct stored_segment, in_work);
        if (s->verified_from <= s->listed.size_bytes) {
            (void)check_segment(k, s, &s->listed);
            return k->now_ms;
        }
    }
    if (!k->view.is_current)
        return STORE_NEVER;
    if (k->now_ms < k->scrub_at_ms)
        return k->scrub_at_ms;
    scrub(k);
    return k->now_ms;
}
