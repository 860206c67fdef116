/* Verifies segment files against the manifest, which is the replicated list of segments
 * with their sizes and checksums.
 *
 * A segment that is suspected to be corrupt is verified immediately. In addition, a
 * background scrub slowly verifies all files in descending order of their names. It runs
 * after startup and again one day after each pass. Both read one buffer in each step, so
 * that they barely delay the store's jobs.
 *
 * Files are rarely deleted alone. If one has shrunk or disappeared, a size check therefore
 * visits all files, without reading them. */
#include "base/crc32c.h"
#include "base/minmax.h"
#include "store/internal.h"

#define SCRUB_BYTES_PER_MS 4096
/* The scrub waits at least this long between two files. */
#define SCRUB_FILE_MS      10
#define SCRUB_PAUSE_MS     86400000
#define WANTED_MS          10000

/* Adds the next buffer of the file to the verification's checksum. Returns false if the
 * file cannot be read. */
static bool
read_next(struct segment_store *k, struct verification *v)
{
    uint32_t size = (uint32_t)min_u64(v->listed.size_bytes - v->offset, sizeof k->buffer);
    if (size > 0 &&
        k->files.read(k->files.ctx, v->listed.name, v->offset, size, k->buffer) != ST_OK)
        return false;
    v->crc = crc32c(v->crc, k->buffer, size);
    v->offset += size;
    return true;
}

bool
check_file(struct segment_store *k, const struct listed_segment *listed)
{
    struct verification v = {.listed = *listed};
    while (v.offset < listed->size_bytes)
        if (!read_next(k, &v))
            return false;
    return v.crc == listed->crc;
}

/* Updates the state of a segment after a verification. is_matching tells whether the
 * file matched the manifest entry `listed`. Returns true if the segment is intact. */
static bool
conclude(struct segment_store *k,
         struct stored_segment *s,
         const struct listed_segment *listed,
         bool is_matching)
{
    bool is_short = s->file_bytes < s->end;
    if (!is_short && is_matching) {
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
        if (!k->files.is_incomplete(k->files.ctx, s->listed.name)) {
            k->status.damaged_total++;
            segment_event(k, s, k->rules->damaged_event,
                          "the segment will be fetched from another node");
        }
        segment_enter(k, s, SEGMENT_MISSING);
    }
    return false;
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
    return conclude(k, s, listed, s->file_bytes >= s->end && check_file(k, listed));
}

void
check_stop(struct segment_store *k, const struct stored_segment *s)
{
    if (k->verification.segment == s)
        k->verification.segment = NULL;
}

struct blob *
check_and_read(struct segment_store *k, const struct segment_read *read)
{
    struct segment_name name = {read->queue, read->segment};
    struct stored_segment *s = segment_find(k, name);
    if (s == NULL || read->size_bytes == 0 || (uint64_t)read->offset + read->size_bytes > s->end)
        return NULL;
    s->wanted_until_ms = k->now_ms + WANTED_MS;
    /* A reader is waiting for the segment, so move it to the front of the fetch queue. */
    if (s->state == SEGMENT_MISSING)
        segment_enter(k, s, SEGMENT_MISSING);
    struct blob *bytes = k->rules->may_read(k, s, read) ? blob_try_new(read->size_bytes) : NULL;
    if (bytes == NULL)
        return NULL;
    if (s->state == SEGMENT_LOST && k->rules->pads_lost) {
        merge_read(k, s, read->offset, read->size_bytes, bytes->data);
        return bytes;
    }
    if (k->files.read(k->files.ctx, name, read->offset, read->size_bytes, bytes->data) == ST_OK)
        return bytes;
    blob_put(bytes);
    segment_mark_suspect(k, s, read->offset + read->size_bytes);
    return NULL;
}

/* Advances the background verification of a segment by one buffer, and starts it if
 * necessary. */
static void
verify_some(struct segment_store *k, struct stored_segment *s)
{
    struct verification *v = &k->verification;
    if (v->segment != s)
        *v = (struct verification){.segment = s, .listed = s->listed};
    bool is_read = read_next(k, v);
    if (is_read && v->offset < v->listed.size_bytes)
        return;
    v->segment = NULL;
    segment_measure(k, s);
    (void)conclude(k, s, &v->listed, is_read && v->crc == v->listed.crc);
}

/* Returns the next segment of the scrub, or NULL at the end of a pass. */
static struct stored_segment *
next_to_scrub(struct segment_store *k)
{
    struct stored_segment *last = k->is_scrubbing ? segment_from(k, k->scrubbed) : NULL;
    struct stored_segment *s =
        segment_of(last != NULL ? tree_prev(&last->in_segments) : tree_last(&k->segments));
    k->is_scrubbing = s != NULL;
    if (s != NULL)
        k->scrubbed = s->listed.name;
    return s;
}

static bool
can_verify(const struct stored_segment *s)
{
    return s->verified_from <= s->listed.size_bytes;
}

static void
scrub(struct segment_store *k)
{
    struct stored_segment *s = next_to_scrub(k);
    if (s == NULL) {
        k->scrub_at_ms = k->now_ms + SCRUB_PAUSE_MS;
        return;
    }
    k->scrub_at_ms = k->now_ms + SCRUB_FILE_MS + s->listed.size_bytes / SCRUB_BYTES_PER_MS;
    if (s->state == SEGMENT_INTACT && can_verify(s))
        verify_some(k, s);
}

/* Advances the size check by one file. Returns false if no size check is due. The order is
 * descending, because the segment that is found last is fetched first. */
static bool
check_next_size(struct segment_store *k)
{
    struct stored_segment *s = NULL;
    if (k->is_checking_sizes) {
        const struct stored_segment *after = segment_from(k, k->size_checked);
        s = segment_of(after == NULL ? tree_last(&k->segments) : tree_prev(&after->in_segments));
    }
    if (s == NULL && k->needs_size_check) {
        k->needs_size_check = false;
        s = segment_of(tree_last(&k->segments));
    }
    k->is_checking_sizes = s != NULL;
    if (s != NULL)
        k->size_checked = s->listed.name;
    if (s != NULL && s->state == SEGMENT_INTACT) {
        segment_measure(k, s);
        if (s->file_bytes < s->end)
            (void)conclude(k, s, &s->listed, false);
    }
    return s != NULL;
}

uint64_t
check_step(struct segment_store *k)
{
    if (k->verification.segment != NULL) {
        verify_some(k, k->verification.segment);
        return k->now_ms;
    }
    LIST_FOREACH (node, &k->suspects) {
        struct stored_segment *s = CONTAINER_OF(node, struct stored_segment, in_work);
        if (can_verify(s)) {
            verify_some(k, s);
            return k->now_ms;
        }
    }
    if (!k->view.is_current)
        return STORE_NEVER;
    if (check_next_size(k))
        return k->now_ms;
    if (k->now_ms < k->scrub_at_ms)
        return k->scrub_at_ms;
    scrub(k);
    return k->now_ms;
}
