/* Scans the log segments at startup without changing them.
 *
 * The records of all segments form one numbered stream, and the scan stops at the first
 * invalid record. If there is evidence that the record was synced, it is corrupt and
 * the node refuses to open the log. Otherwise it is a torn tail, which will be
 * truncated. The evidence can be any of these:
 * - An earlier or later record or sync marker whose synced number includes the record.
 * - A later segment with records, because a segment is synced before the next is used.
 * - The record number of a clean stop in the boot file.
 * - If the machine has not crashed, an intact later record or the last byte of the
 *   record's payload. A killed process leaves only a prefix of its writes.
 *
 * Record numbers have no gaps. Invalid bytes after the last record of a segment are
 * therefore harmless if the next segment continues with the next number.
 *
 * A segment file is complete and synced before it is renamed, so an invalid segment
 * header is corruption. The exception is an empty, preallocated segment at the end.
 *
 * In a cluster with only one member, a record with a corrupt payload is accepted if
 * salvage_cb finds that only message bodies are affected. */
#include "raft/disk/internal.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/members.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Holdfast never writes a larger segment, so a larger file is not loaded into
 * memory. */
#define SEGMENT_BYTES_MAX (1u << 30)

void
disk_scan_fini(struct disk_scan *s)
{
    mem_free(s->entries);
    mem_free(s->segments);
    memset(s, 0, sizeof *s);
}

static enum status
corrupt(struct disk *d, struct disk_error *e, uint64_t segment, uint64_t offset, const char *what)
{
    char name[DISK_NAME_MAX];
    disk_segment_name(segment, name);
    disk_error_set(e, "%s/log/%s: at %" PRIu64 ": %s", d->dir, name, offset, what);
    disk_error_set_location(e, "log", name, offset);
    return ST_CORRUPT;
}

/* Describes a corrupt record in `e` and returns ST_CORRUPT. Also stores the record's
 * location in `s`, so that salvage() can check whether the record is still usable. */
static enum status
bad_record(struct disk *d,
           struct disk_scan *s,
           struct disk_error *e,
           uint64_t segment,
           uint64_t offset,
           const char *what)
{
    s->has_bad = true;
    s->bad_segment = segment;
    s->bad_offset = offset;
    return corrupt(d, e, segment, offset, what);
}

static int
compare_segments(const void *a, const void *b)
{
    const struct disk_segment *x = a;
    const struct disk_segment *y = b;
    return x->number < y->number ? -1 : x->number > y->number;
}

static bool
is_skipped(const struct disk *d, uint64_t number)
{
    if (number < d->scan_from)
        return true;
    return d->scan_until != 0 &&
           (number > d->scan_until || (number == d->scan_until && d->scan_offset == 0));
}

enum status
disk_list_segments(struct disk *d, struct disk_scan *s, struct disk_error *e)
{
    size_t capacity = 0;
    DIR *dir = disk_open_listing(d->log_fd, ".");
    if (dir == NULL) {
        disk_error_set(e, "%s/log: %s", d->dir, strerror(errno));
        return ST_IO;
    }
    const struct dirent *entry;
    while ((entry = readdir(dir)) != NULL) {
        uint64_t number;
        if (!disk_segment_parse(entry->d_name, &number) || is_skipped(d, number))
            continue;
        if (s->segment_count == capacity) {
            capacity = capacity == 0 ? 16 : capacity * 2;
            s->segments = mem_realloc(s->segments, capacity * sizeof *s->segments);
        }
        s->segments[s->segment_count++] = (struct disk_segment){.number = number};
    }
    closedir(dir);
    if (s->segment_count > 0)
        qsort(s->segments, s->segment_count, sizeof *s->segments, compare_segments);
    return ST_OK;
}

enum status
disk_load_segment(struct disk *d,
                  struct disk_segment *segment,
                  uint8_t **ret_bytes,
                  struct disk_error *e)
{
    char name[DISK_NAME_MAX];
    struct stat stat;
    disk_segment_name(segment->number, name);
    int fd = openat(d->log_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &stat) != 0) {
        disk_error_set(e, "%s/log/%s: %s", d->dir, name, strerror(errno));
        disk_close_fd(fd);
        return ST_IO;
    }
    if (stat.st_size < SEGMENT_HEADER_BYTES || stat.st_size > SEGMENT_BYTES_MAX) {
        close(fd);
        return corrupt(d, e, segment->number, 0, "invalid segment size");
    }
    size_t size = (size_t)stat.st_size;
    uint8_t *bytes = mem_try_alloc(size);
    mem_load_step();
    if (bytes == NULL) {
        close(fd);
        disk_error_set(e, "%s/log/%s: out of memory", d->dir, name);
        return ST_NOMEM;
    }
    int rv = disk_read_at(fd, bytes, size, 0);
    close(fd);
    if (rv != 0) {
        disk_error_set(e, "%s/log/%s: %s", d->dir, name,
                       rv < 0 ? strerror(errno) : "the file was truncated while it was being read");
        mem_free(bytes);
        return ST_IO;
    }
    if (segment->number == d->scan_until && size > d->scan_offset)
        size = d->scan_offset;
    segment->bytes = size;
    *ret_bytes = bytes;
    return ST_OK;
}

enum status
disk_check_segment(struct disk *d,
                   struct disk_segment *segment,
                   const uint8_t *bytes,
                   struct disk_error *e)
{
    struct segment_header header;
    enum status st = segment_header_get(bytes, &header);
    if (st == ST_VERSION) {
        corrupt(d, e, segment->number, 0, "written by a newer version");
        return st;
    }
    if (st != ST_OK || header.number != segment->number)
        return corrupt(d, e, segment->number, 0, "damaged segment header");
    if (header.cluster != d->cluster || header.node_id != d->node_id) {
        corrupt(d, e, segment->number, 0, "belongs to another node or cluster");
        return ST_DENIED;
    }
    segment->salt = header.salt;
    return ST_OK;
}

static bool
get_header(const struct disk_segment *segment,
           const uint8_t *bytes,
           uint64_t offset,
           struct record_header *h)
{
    return offset + DISK_RECORD_HEADER_BYTES <= segment->bytes &&
           record_header_get(bytes + offset, segment->salt, h) &&
           offset + DISK_RECORD_HEADER_BYTES + h->size <= segment->bytes;
}

bool
disk_get_record(const struct disk *d,
                const struct disk_segment *segment,
                const uint8_t *bytes,
                uint64_t offset,
                struct record_header *h)
{
    if (!get_header(segment, bytes, offset, h))
        return false;
    return crc32c(0, bytes + offset + DISK_RECORD_HEADER_BYTES, h->size) == h->crc ||
           disk_is_salvaged(d, segment->number, offset);
}

bool
disk_is_salvaged(const struct disk *d, uint64_t segment, uint64_t offset)
{
    for (uint32_t i = 0; i < d->salvaged_count; i++)
        if (d->salvaged[i].segment == segment && d->salvaged[i].offset == offset)
            return true;
    return false;
}

static void
add_entry(struct disk_scan *s,
          const struct record_header *h,
          const struct disk_segment *segment,
          uint64_t offset)
{
    if (s->count == s->capacity) {
        s->capacity = s->capacity == 0 ? 1024 : s->capacity * 2;
        s->entries = mem_realloc(s->entries, s->capacity * sizeof *s->entries);
    }
    s->entries[s->count++] = (struct disk_scan_entry){
        .location = {.segment = segment->number, .offset = (uint32_t)offset, .size = h->size},
        .term = h->term,
        .type = h->type,
        .is_sync = h->is_sync,
    };
}

/* Returns true if the entry is a configuration that is newer than the snapshot. */
static bool
decode_change(const struct disk *d,
              uint64_t index,
              enum rlog_type type,
              struct slice payload,
              struct rlog_members *ret_members)
{
    return type == RLOG_CHANGE && index > d->rlog.found.snapshot.index &&
           rlog_members_decode(payload, ret_members) == ST_OK;
}

void
disk_track_members(const struct disk *d,
                   struct disk_members *m,
                   uint64_t index,
                   enum rlog_type type,
                   struct slice payload)
{
    struct rlog_members members;
    if (index <= m->index) {
        m->newest = m->previous;
        m->index = 0;
    }
    if (!decode_change(d, index, type, payload, &members))
        return;
    m->previous = m->newest;
    m->newest = members;
    m->index = index;
}

/* Adds the entry of an intact record to the scan. Returns NULL, or an error message if
 * the record is inconsistent. */
static const char *
accept_record(struct disk_scan *s,
              const struct record_header *h,
              const struct disk_segment *segment,
              uint64_t offset)
{
    if (s->has_record && h->number != s->number + 1)
        return "record out of sequence";
    if (h->number == 0 || h->index == 0 || h->term == 0 || h->synced >= h->number)
        return "invalid record header";
    /* A record can replace entries whose segment has since been deleted. */
    if (!s->has_record || h->index < s->first)
        s->first = h->index;
    if (h->index > s->first + s->count)
        return "entry out of sequence";
    s->count = h->index - s->first; /* Drop the entries that this record replaces. */
    if (s->count > 0 && s->entries[s->count - 1].term > h->term)
        return "term out of sequence";
    s->has_record = true;
    s->number = h->number;
    add_entry(s, h, segment, offset);
    return NULL;
}

/* Returns true if there is evidence that the record after the last intact one was
 * completely written or synced. offset is the end of the intact records. */
static bool
is_known_durable(struct disk *d,
                 const struct disk_scan *s,
                 const struct disk_segment *segment,
                 const uint8_t *bytes,
                 uint64_t offset)
{
    uint64_t next = s->number + 1;
    struct record_header h;
    if (s->marked >= next)
        return true;
    /* If the invalid record has a nonzero last byte and the machine has not crashed,
     * the record was written completely. It is then corrupt, and not an interrupted
     * write. */
    if (!d->boot.is_crashed && get_header(segment, bytes, offset, &h) && h.size > 0 &&
        h.type != RECORD_SYNC_MARKER && h.number == next &&
        bytes[offset + DISK_RECORD_HEADER_BYTES + h.size - 1] != 0)
        return true;
    for (; offset + DISK_RECORD_HEADER_BYTES <= segment->bytes; offset += 8) {
        if (bytes[offset + 12] == 0 || !record_header_get(bytes + offset, segment->salt, &h))
            continue;
        if (h.synced >= next || (h.type == RECORD_SYNC_MARKER && h.number >= next))
            return true;
        if (!d->boot.is_crashed && h.type != RECORD_SYNC_MARKER && h.number > next &&
            disk_get_record(d, segment, bytes, offset, &h))
            return true;
    }
    return false;
}

bool
disk_is_zero(const uint8_t *bytes, uint64_t size)
{
    for (uint64_t i = 0; i < size; i++)
        if (bytes[i] != 0)
            return false;
    return true;
}

/* Scans a segment's records up to the first that is not intact, and stores the offset
 * at which they end in ret_end. Returns ST_CORRUPT if a record's number, index or term
 * cannot follow those of the previous record. */
static enum status
scan_records(struct disk *d,
             struct disk_scan *s,
             size_t i,
             const uint8_t *bytes,
             uint64_t *ret_end,
             struct disk_error *e)
{
    struct disk_segment *segment = &s->segments[i];
    struct record_header h;
    uint64_t offset = SEGMENT_HEADER_BYTES;
    while (disk_get_record(d, segment, bytes, offset, &h)) {
        if (h.synced > s->marked)
            s->marked = h.synced;
        if (h.type == RECORD_SYNC_MARKER)
            /* A sync marker is always last, because the next record would overwrite
             * it. */
            break;
        if (s->is_torn && h.number != s->number + 1)
            return bad_record(d, s, e, s->segments[s->tail].number, s->tail_offset,
                              "damaged record, followed by intact records");
        s->is_torn = false;
        const char *wrong = accept_record(s, &h, segment, offset);
        if (wrong != NULL)
            return corrupt(d, e, segment->number, offset, wrong);
        disk_track_members(d, &s->members, h.index, h.type,
                           slice_of(bytes + offset + DISK_RECORD_HEADER_BYTES, h.size));
        offset += record_bytes(h.size);
        s->tail = i;
        s->tail_offset = offset;
    }
    *ret_end = offset;
    return ST_OK;
}

static enum status
scan_segment(struct disk *d, struct disk_scan *s, size_t i, struct disk_error *e)
{
    struct disk_segment *segment = &s->segments[i];
    struct record_header h;
    uint8_t *bytes = NULL;
    uint64_t end = 0;
    enum status st = disk_load_segment(d, segment, &bytes, e);
    if (st != ST_OK)
        return st;
    st = disk_check_segment(d, segment, bytes, e);
    if (st == ST_CORRUPT && i + 1 == s->segment_count &&
        disk_is_zero(bytes + SEGMENT_HEADER_BYTES, segment->bytes - SEGMENT_HEADER_BYTES)) {
        mem_free(bytes);
        return ST_OK; /* The segment is preallocated and unused. */
    }
    if (st == ST_OK)
        st = scan_records(d, s, i, bytes, &end, e);
    if (st == ST_OK && is_known_durable(d, s, segment, bytes, end)) {
        uint64_t number = s->is_torn ? s->segments[s->tail].number : segment->number;
        st = bad_record(d, s, e, number, s->is_torn ? s->tail_offset : end, "damaged record");
    }
    /* If the rest of the segment is neither zeros nor a valid record, it is a torn
     * tail: the remains of an interrupted write. */
    if (st == ST_OK && end < segment->bytes && !disk_is_zero(bytes + end, segment->bytes - end) &&
        !disk_get_record(d, segment, bytes, end, &h) && !s->is_torn) {
        s->is_torn = true;
        s->tail = i;
        s->tail_offset = end;
    }
    mem_free(bytes);
    return st;
}

static void
report_progress(const struct disk *d, size_t done, const struct disk_scan *s)
{
    if (d->progress_cb != NULL)
        d->progress_cb(d->progress_ctx, done, s->segment_count);
}

static enum status
scan_all(struct disk *d, struct disk_scan *s, struct disk_error *e)
{
    *s = (struct disk_scan){.members.newest = d->rlog.found.snapshot.members};
    enum status st = disk_list_segments(d, s, e);
    report_progress(d, 0, s);
    for (size_t i = 0; st == ST_OK && i < s->segment_count; i++) {
        st = scan_segment(d, s, i, e);
        report_progress(d, i + 1, s);
    }
    if (st != ST_OK || !d->boot.is_clean || s->number >= d->boot.number)
        return st;
    if (s->is_torn)
        (void)bad_record(d, s, e, s->segments[s->tail].number, s->tail_offset, "");
    disk_error_set(
        e, "%s/log: ends at record %" PRIu64 ", but the last clean stop was at record %" PRIu64,
        d->dir, s->number, d->boot.number);
    return ST_CORRUPT;
}

static bool
has_recorded_voters(const struct disk *d, const struct rlog_members *members)
{
    return d->meta.voters_crc != 0 && disk_voters_crc(members) == d->meta.voters_crc;
}

/* Looks for configurations in all intact records of a segment, even behind damage. */
static void
search_members(const struct disk *d,
               struct disk_segment *segment,
               const uint8_t *bytes,
               struct rlog_members *best)
{
    struct record_header h;
    struct rlog_members members;
    segment->salt = segment_header_salt(bytes);
    for (uint64_t at = SEGMENT_HEADER_BYTES; at + DISK_RECORD_HEADER_BYTES <= segment->bytes;
         at += 8)
        if (bytes[at + 12] == RLOG_CHANGE && disk_get_record(d, segment, bytes, at, &h) &&
            decode_change(d, h.index, h.type,
                          slice_of(bytes + at + DISK_RECORD_HEADER_BYTES, h.size), &members) &&
            (has_recorded_voters(d, &members) || !has_recorded_voters(d, best)))
            *best = members;
}

void
disk_find_members(struct disk *d, struct rlog_members *ret_members)
{
    struct disk_error e;
    struct disk_scan s = {0};
    size_t count = disk_list_segments(d, &s, &e) == ST_OK ? s.segment_count : 0;
    *ret_members = d->rlog.found.snapshot.members;
    for (size_t i = 0; i < count; i++) {
        uint8_t *bytes = NULL;
        if (disk_load_segment(d, &s.segments[i], &bytes, &e) == ST_OK)
            search_members(d, &s.segments[i], bytes, ret_members);
        mem_free(bytes);
    }
    disk_scan_fini(&s);
}

/* Returns true if this node is the only member. Also returns true if it was when it wrote the
 * corrupt record, unless the members in `newest` can now restore its data. */
static bool
is_only_copy(const struct disk *d, const struct disk_scan *s, const struct rlog_members *newest)
{
    return newest->count == 1 ||
           (s->members.newest.count == 1 && !rlog_members_can_spare(newest, d->node_id));
}

/* Accepts the corrupt record if only its message bodies are affected. Returns true if it was
 * accepted. */
static bool
salvage(struct disk *d, const struct disk_scan *s)
{
    struct disk_error e;
    struct disk_segment segment = {.number = s->bad_segment};
    struct record_header h;
    uint8_t *bytes = NULL;
    if (d->salvage_cb == NULL || d->salvaged_count == DISK_SALVAGED_MAX ||
        disk_load_segment(d, &segment, &bytes, &e) != ST_OK)
        return false;
    const uint8_t *payload = bytes + s->bad_offset + DISK_RECORD_HEADER_BYTES;
    bool is_valid = disk_check_segment(d, &segment, bytes, &e) == ST_OK &&
                    get_header(&segment, bytes, s->bad_offset, &h) && h.type == RLOG_COMMAND &&
                    d->salvage_cb(slice_of(payload, h.size), h.crc);
    if (is_valid)
        d->salvaged[d->salvaged_count++] =
            (struct disk_salvaged){s->bad_segment, s->bad_offset, h.index};
    mem_free(bytes);
    return is_valid;
}

enum status
disk_scan_log(struct disk *d, struct disk_scan *s, struct disk_error *e)
{
    mem_load_begin();
    enum status st = scan_all(d, s, e);
    if (st != ST_OK)
        disk_find_members(d, &e->members);
    /* DISK_SALVAGED_MAX bounds this loop. */
    while (st == ST_CORRUPT && s->has_bad && is_only_copy(d, s, &e->members) && salvage(d, s)) {
        disk_scan_fini(s);
        st = scan_all(d, s, e);
    }
    mem_load_end();
    if (st != ST_OK)
        disk_scan_fini(s);
    return st;
}
