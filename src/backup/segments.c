/* Verifies the archive segments in a backup (archive_format.h) against the manifests in
 * its state, and copies them into a new data directory. */
#include "backup/archive_format.h"
#include "backup/load.h"
#include "base/crc32c.h"
#include "store/disk/dir.h"
#include "store/listing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct carried {
    struct segment_name name; /* Must be first, because it is the bsearch() key. */
    uint64_t offset;          /* The offset of the segment's data in the backup. */
};

struct reading {
    struct loaded_backup *loaded;
    FILE *file;
    struct bytes bytes; /* The bytes of the last read. */
    struct segment_name last;
    char reason[BACKUP_REASON_BYTES];
};

static const char *
read_next(struct reading *r, size_t size)
{
    r->loaded->file_bytes += r->bytes.size;
    bytes_clear(&r->bytes);
    r->bytes.size = fread(bytes_extend(&r->bytes, size), 1, size, r->file);
    if (r->bytes.size == size)
        return NULL;
    return ferror(r->file) ? strerror(errno)
                           : "unexpected end of file: the backup is incomplete";
}

/* Verifies the segment that was just read and records its offset. Returns an error text
 * or NULL.
 *
 * Segments are copied after the snapshot is taken. A segment can therefore be longer
 * than the manifest states, or be absent from the manifest. */
static const char *
check_segment(struct reading *r, const struct listed_segment *s)
{
    struct loaded_backup *l = r->loaded;
    const struct queue *q = state_queue(l->state, s->name.queue);
    const struct archive_segment *wanted =
        q == NULL || q->topic == NULL ? NULL : topic_segment_at(q->topic, s->name.id);
    char file[SEGMENT_FILE_BYTES];
    if (segment_name_compare(r->last, s->name) >= 0)
        return "the segments are out of order";
    r->last = s->name;
    if (crc32c(0, r->bytes.data, s->size_bytes) != s->crc) {
        segment_name_format(s->name, file);
        (void)snprintf(r->reason, sizeof r->reason,
                       "segment %s is corrupt in the backup or on the node; run "
                       "'holdfastctl archive verify'",
                       file);
        return r->reason;
    }
    if (wanted == NULL)
        return NULL;
    if (wanted->start.position != s->name.id || wanted->size_bytes > s->size_bytes ||
        crc32c(0, r->bytes.data, wanted->size_bytes) != wanted->crc)
        return "this segment does not match the backup's manifest";
    bytes_put(&l->segment_offsets, &(struct carried){s->name, l->file_bytes},
              sizeof(struct carried));
    return NULL;
}

/* Reads the archive section. Returns NULL on success, or a text that describes the
 * error at offset loaded->file_bytes. */
static const char *
read_all(struct reading *r, bool is_required)
{
    uint32_t count = 0;
    const char *reason = read_next(r, BACKUP_ARCHIVE_HEADER_BYTES);
    if (r->bytes.size == 0 && feof(r->file))
        return is_required ? reason : NULL;
    if (reason != NULL || !backup_archive_header_get(r->bytes.data, &count))
        return "the data after the end record is not an archive section";
    for (; count > 0; count--) {
        struct listed_segment s;
        if ((reason = read_next(r, BACKUP_SEGMENT_HEADER_BYTES)) != NULL)
            return reason;
        if (!backup_segment_header_get(r->bytes.data, &s))
            return "a segment header is corrupt";
        if ((reason = read_next(r, s.size_bytes)) != NULL ||
            (s.name.queue != 0 && (reason = check_segment(r, &s)) != NULL))
            return reason;
    }
    return read_next(r, 1) == NULL ? "unexpected data follows the last segment" : NULL;
}

int
backup_read_segments(const struct backup_options *o, struct loaded_backup *l)
{
    struct reading r = {.loaded = l, .file = l->file};
    /* The archive section may be missing if a new backup is being extracted from this
     * one (o->to). holdfastctl runs the extraction before it appends that section. */
    const char *reason = read_all(&r, l->info.has_archives && o->to == NULL);
    bytes_fini(&r.bytes);
    return reason == NULL
               ? EXIT_DONE
               : backup_fail(o, EXIT_FAILED, "%s: at offset %llu: %s", backup_name(o),
                             (unsigned long long)l->file_bytes, reason);
}

static int
compare_cb(const void *a, const void *b)
{
    return segment_name_compare(*(const struct segment_name *)a,
                                *(const struct segment_name *)b);
}

static const struct carried *
find(const struct loaded_backup *l, const struct queue *q, uint32_t index)
{
    const struct segment_name name = {q->number,
                                      q->topic->segments[index].start.position};
    size_t count = l->segment_offsets.size / sizeof(struct carried);
    return count == 0 ? NULL
                      : bsearch(&name, l->segment_offsets.data, count,
                                sizeof(struct carried), compare_cb);
}

/* Returns the index, in the topic's manifest, of the first segment to restore. An
 * archive cannot have gaps, so the restored archive starts after the newest segment
 * that the backup lacks. */
static uint32_t
first_carried(const struct loaded_backup *l, const struct queue *q)
{
    uint32_t first = q->topic->count;
    while (first > 0 && find(l, q, first - 1) != NULL)
        first--;
    return first;
}

uint64_t
backup_archive_bytes(const struct loaded_backup *l, const struct queue *q)
{
    const struct topic *t = q->topic;
    uint32_t first = first_carried(l, q);
    return first == t->count ? 0 : t->end.position - t->segments[first].start.position;
}

static enum status
copy(const struct loaded_backup *l,
     const struct queue *q,
     uint32_t index,
     const struct store_files *files)
{
    const struct listed_segment s = archive_listed(q, &q->topic->segments[index]);
    struct blob *bytes = blob_new(s.size_bytes);
    enum status st = ST_CORRUPT;
    if (fseeko(l->file, (off_t)find(l, q, index)->offset, SEEK_SET) == 0 &&
        fread(bytes->data, s.size_bytes, 1, l->file) == 1 &&
        crc32c(0, bytes->data, s.size_bytes) == s.crc)
        st = files->write(files->ctx, s.name, 0, blob_slice(bytes));
    blob_put(bytes);
    return st == ST_OK ? files->sync(files->ctx, s.name) : st;
}

int
backup_restore_segments(const struct backup_options *o, struct loaded_backup *l)
{
    const struct store_files files = store_dir(o->config->data_dir, STORE_ARCHIVE);
    enum status st = ST_OK;
    LIST_FOREACH (node, &l->state->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->topic == NULL)
            continue;
        uint32_t missing = first_carried(l, q);
        if (missing > 0)
            topic_trim(l->state, q, missing);
        for (uint32_t i = 0; i < q->topic->count && st == ST_OK; i++)
            st = copy(l, q, i, &files);
    }
    if (st == ST_OK)
        st = files.sync_names(files.ctx);
    if (st == ST_CORRUPT)
        return backup_fail(o, EXIT_FAILED,
                           "%s: cannot reread the archive segments to copy them",
                           backup_name(o));
    return st == ST_OK ? EXIT_DONE
                       : backup_fail(o, EXIT_FAILED, "%s/archive: %s",
                                     o->config->data_dir, status_name(st));
}
