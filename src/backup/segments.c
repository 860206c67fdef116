/* Verifies the segments in a backup (segment_format.h) against the manifests in its state,
 * and copies them into a new data directory or another backup. Only one segment is in memory
 * at a time. */
#include "backup/data_files.h"
#include "backup/load.h"
#include "backup/segment_format.h"
#include "base/crc32c.h"
#include "base/text/plural.h"
#include "queue/backlog/backlog.h"
#include "queue/topic/bookmark.h"
#include "queue/topic/subscription.h"
#include "store/disk/dir.h"
#include "store/listing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define INCOMPLETE "unexpected end of file: the backup is incomplete"

struct carried {
    struct segment_name name; /* Must be first, because it is the bsearch() key. */
    uint64_t offset;          /* The offset of the segment's data in the backup. */
};

struct reading {
    struct loaded_backup *loaded;
    struct bytes bytes;   /* The bytes of the last read. */
    enum store_kind kind; /* The store of the current section. */
    struct segment_name last;
    char reason[BACKUP_REASON_BYTES];
};

/* --- Reading --- */

static const char *
read_next(struct reading *r, size_t size)
{
    FILE *file = r->loaded->file;
    r->loaded->file_bytes += r->bytes.size;
    bytes_clear(&r->bytes);
    r->bytes.size = fread(bytes_extend(&r->bytes, size), 1, size, file);
    if (r->bytes.size == size)
        return NULL;
    return ferror(file) ? strerror(errno) : INCOMPLETE;
}

/* Looks up the named segment in the manifests of the backup's state. Returns false if
 * no manifest lists it. */
static bool
find_listed(const struct reading *r, struct segment_name name, struct listed_segment *ret_listed)
{
    const struct queue *q = state_queue(r->loaded->state, name.queue);
    if (q == NULL)
        return false;
    if (r->kind == STORE_BACKLOG) {
        const struct backlog_segment *g = backlog_find(q, name.id);
        if (g != NULL)
            *ret_listed = backlog_listed(g);
        return g != NULL;
    }
    const struct archive_segment *segment =
        q->topic == NULL ? NULL : topic_segment_at(q->topic, name.id);
    if (segment != NULL)
        *ret_listed = archive_listed(q, segment);
    return segment != NULL;
}

/* Verifies the segment that was just read and records its offset. Returns an error text
 * or NULL. */
static const char *
check_segment(struct reading *r, const struct listed_segment *s)
{
    struct loaded_backup *l = r->loaded;
    struct listed_segment wanted;
    char file[SEGMENT_FILE_BYTES];
    if (segment_name_compare(r->last, s->name) >= 0)
        return "the segments are out of order";
    r->last = s->name;
    if (crc32c(0, r->bytes.data, s->size_bytes) != s->crc) {
        segment_name_format(s->name, file);
        (void)snprintf(r->reason, sizeof r->reason, "%s segment %s is corrupt in the backup",
                       store_kind_name(r->kind), file);
        return r->reason;
    }
    if (!find_listed(r, s->name, &wanted))
        return NULL;
    if (wanted.name.id != s->name.id || wanted.size_bytes != s->size_bytes || wanted.crc != s->crc)
        return "this segment does not match the backup's manifest";
    bytes_put(&l->segment_offsets[r->kind], &(struct carried){s->name, l->file_bytes},
              sizeof(struct carried));
    return NULL;
}

static const char *
read_section(struct reading *r, uint32_t count)
{
    const char *reason;
    r->last = (struct segment_name){0, 0};
    for (; count > 0; count--) {
        struct listed_segment s;
        if ((reason = read_next(r, BACKUP_SEGMENT_HEADER_BYTES)) != NULL)
            return reason;
        if (!backup_segment_header_get(r->bytes.data, &s))
            return "a segment header is corrupt";
        if ((reason = read_next(r, s.size_bytes)) != NULL ||
            (reason = check_segment(r, &s)) != NULL)
            return reason;
    }
    return NULL;
}

/* Reads all sections. Returns NULL on success, or a text that describes the error at offset
 * loaded->file_bytes. */
static const char *
read_sections(struct reading *r)
{
    bool *has_section = r->loaded->has_section;
    for (;;) { /* Each store can have only one section, which bounds this loop. */
        uint32_t count = 0;
        const char *reason = read_next(r, BACKUP_SECTION_HEADER_BYTES);
        if (r->bytes.size == 0 && feof(r->loaded->file))
            return NULL;
        if (has_section[STORE_ARCHIVE])
            return "unexpected data follows the last segment";
        if (reason != NULL || !backup_section_header_get(r->bytes.data, &r->kind, &count) ||
            has_section[r->kind])
            return "the data here is not a backlog or archive section";
        has_section[r->kind] = true;
        if ((reason = read_section(r, count)) != NULL)
            return reason;
    }
}

int
backup_read_segments(const struct backup_options *o, struct loaded_backup *l)
{
    struct reading r = {.loaded = l};
    const char *reason = read_sections(&r);
    bytes_fini(&r.bytes);
    if (reason == NULL && l->info.has_archives && !l->has_section[STORE_ARCHIVE])
        reason = INCOMPLETE;
    return reason == NULL ? EXIT_DONE
                          : backup_fail(o, EXIT_FAILED, "%s: at offset %llu: %s", backup_name(o),
                                        (unsigned long long)l->file_bytes, reason);
}

/* --- Finding segments --- */

static int
compare_cb(const void *a, const void *b)
{
    return segment_name_compare(*(const struct segment_name *)a, *(const struct segment_name *)b);
}

uint64_t
backup_segment_offset(const struct loaded_backup *l, enum store_kind kind, struct segment_name name)
{
    const struct bytes *offsets = &l->segment_offsets[kind];
    size_t count = offsets->size / sizeof(struct carried);
    const struct carried *carried =
        count == 0 ? NULL : bsearch(&name, offsets->data, count, sizeof *carried, compare_cb);
    return carried == NULL ? 0 : carried->offset;
}

/* Returns the archive position from which the backup must contain the segments of topic q. */
static uint64_t
required_from(const struct loaded_backup *l, const struct queue *q)
{
    return l->info.has_archives ? 0 : topic_needed_from(q->topic);
}

int
backup_check_segments(const struct backup_options *o, const struct loaded_backup *l)
{
    LIST_FOREACH (node, &l->state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        unsigned long long segments = 0;
        unsigned long long messages = 0;
        for (const struct backlog_segment *g = backlog_file_after(q, 0); g != NULL;
             g = backlog_file_after(q, g->id)) {
            if (backup_segment_offset(l, STORE_BACKLOG, backlog_listed(g).name) != 0)
                continue;
            segments++;
            messages += backlog_message_count(g);
        }
        uint32_t first = q->topic == NULL ? 0 : backup_first_archive_segment(l, q);
        uint64_t from = first == 0 ? 0 : required_from(l, q);
        for (; first > 0 && q->topic->segments[first - 1].start.position >= from; first--) {
            segments++;
            messages += q->topic->segments[first - 1].count;
        }
        if (segments > 0)
            return backup_fail(o, EXIT_FAILED,
                               "%s: the backup is incomplete: it lacks %llu %s segments "
                               "with %llu message%s of %s '%s'",
                               backup_name(o), segments, q->topic != NULL ? "archive" : "backlog",
                               messages, plural(messages), q->topic != NULL ? "topic" : "queue",
                               name_plain_text(q->name));
    }
    return EXIT_DONE;
}

uint32_t
backup_first_archive_segment(const struct loaded_backup *l, const struct queue *q)
{
    uint32_t first = q->topic->count;
    while (first > 0 &&
           backup_segment_offset(l, STORE_ARCHIVE,
                                 archive_listed(q, &q->topic->segments[first - 1]).name) != 0)
        first--;
    return first;
}

uint64_t
backup_archive_bytes(const struct loaded_backup *l, const struct queue *q)
{
    const struct topic *t = q->topic;
    uint32_t first = backup_first_archive_segment(l, q);
    return first == t->count ? 0 : t->end.position - t->segments[first].start.position;
}

/* --- Copying --- */

int
backup_check_seekable(const struct backup_options *o, const struct loaded_backup *l)
{
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        if (l->segment_offsets[kind].size > 0 && ftello(l->file) < 0)
            return backup_fail(o, EXIT_USAGE,
                               "%s is a pipe, but a restore reads the backup twice: save it to a "
                               "file first",
                               backup_name(o));
    return EXIT_DONE;
}

/* Overwrites the messages that have left a backlog segment, which an erasure must not outlast. */
static bool
blank_departed(const struct state *state, struct segment_name name, struct bytes *contents)
{
    const struct backlog_segment *g = backlog_find_file(state, name.queue, name.id);
    const struct departed_messages departed = {.front = g->front.number,
                                               .gone = slice_of(g->gone, g->gone_bytes)};
    return g->left.messages == g->count ||
           stored_messages_blank(contents->data, contents->size, name.id, departed) ==
               contents->size;
}

/* Replaces the contents of `out` with a verified segment. Returns false on failure. */
static bool
read_segment(const struct loaded_backup *l,
             enum store_kind kind,
             const struct listed_segment *s,
             struct bytes *out)
{
    if (l->files != NULL)
        return data_files_read(l->files, kind, s, out) &&
               (kind != STORE_BACKLOG || blank_departed(l->state, s->name, out));
    bytes_clear(out);
    uint8_t *data = bytes_extend(out, s->size_bytes);
    return fseeko(l->file, (off_t)backup_segment_offset(l, kind, s->name), SEEK_SET) == 0 &&
           fread(data, s->size_bytes, 1, l->file) == 1 && crc32c(0, data, s->size_bytes) == s->crc;
}

int
backup_each_segment(const struct backup_options *o,
                    const struct loaded_backup *l,
                    enum store_kind kind,
                    int (*put)(void *ctx, const struct listed_segment *s, struct slice bytes),
                    void *ctx)
{
    struct store_listing listing;
    struct bytes buffer = {0};
    int code = 0;
    if (kind == STORE_BACKLOG)
        backlog_listing_make(l->state, &listing);
    else
        (void)archive_listing_make(l->state, NULL, 0, &listing);
    for (size_t i = 0; i < listing.segment_count && code == 0; i++) {
        const struct listed_segment *s = &listing.segments[i];
        char file[SEGMENT_FILE_BYTES];
        segment_name_format(s->name, file);
        if (read_segment(l, kind, s, &buffer))
            code = put(ctx, s, slice_of(buffer.data, buffer.size));
        else if (l->files != NULL)
            code = backup_fail(o, EXIT_FAILED,
                               "%s/%s/%s is corrupt: use another node's disk, or back up the rest "
                               "with --force",
                               backup_name(o), store_kind_name(kind), file);
        else
            code = backup_fail(o, EXIT_FAILED, "%s: cannot reread the segments to copy them",
                               backup_name(o));
    }
    bytes_fini(&buffer);
    store_listing_fini(&listing);
    return code;
}

/* A restore fsyncs this many files one by one, and all further files at once. */
#define SYNC_FILES_MAX 64

struct destination {
    const struct backup_options *options;
    enum store_kind kind;
    struct store_files files;
    uint64_t file_count;
};

static int
check_written(const struct destination *d, enum status st)
{
    return st == ST_OK
               ? EXIT_DONE
               : backup_fail(d->options, EXIT_FAILED, "%s/%s: %s", d->options->config->data_dir,
                             store_kind_name(d->kind), status_name(st));
}

static int
write_segment(void *ctx, const struct listed_segment *s, struct slice bytes)
{
    struct destination *d = ctx;
    enum status st = d->files.write(d->files.ctx, s->name, 0, bytes);
    if (st == ST_OK && ++d->file_count <= SYNC_FILES_MAX)
        st = d->files.sync(d->files.ctx, s->name);
    return check_written(d, st);
}

uint32_t
backup_trim_archives(struct loaded_backup *l)
{
    uint32_t remaining = 0;
    LIST_FOREACH (node, &l->state->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->topic == NULL)
            continue;
        uint64_t from = required_from(l, q);
        uint32_t count = 0;
        while (count < q->topic->count && q->topic->segments[count].start.position < from)
            count++;
        if (count > 0)
            topic_trim(l->state, q, count);
        remaining += q->topic->count;
    }
    return remaining;
}

uint64_t
backup_restored_last_ms(const struct queue *q)
{
    const struct topic *t = q->topic;
    return t->last_ms + (t->count > 0 && t->segments[t->count - 1].last_ms == t->last_ms);
}

int
backup_restore_segments(const struct backup_options *o, struct loaded_backup *l)
{
    int code = EXIT_DONE;
    (void)backup_trim_archives(l);
    LIST_FOREACH (node, &l->state->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->topic != NULL) {
            q->topic->last_ms = backup_restored_last_ms(q);
            bookmark_renumber(l->state, q);
        }
    }
    for (enum store_kind kind = 0; kind < STORE_KINDS && code == EXIT_DONE; kind++) {
        struct destination d = {o, kind, store_dir(o->config->data_dir, kind), 0};
        code = backup_each_segment(o, l, kind, write_segment, &d);
        if (code == EXIT_DONE && d.file_count > SYNC_FILES_MAX)
            code = check_written(&d, d.files.sync_all(d.files.ctx));
        if (code == EXIT_DONE)
            code = check_written(&d, d.files.sync_names(d.files.ctx));
    }
    return code;
}
