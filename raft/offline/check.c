/* Checks a data directory. The verdict, which states whether the node would start,
 * comes from the same scan that a real start runs. That scan stops at the first fault,
 * so each file is then also checked individually. */
#include "raft/offline/check.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/offline/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

struct check {
    struct disk *d;
    void (*found_cb)(void *ctx, const struct disk_finding *finding);
    void *ctx;
    struct disk_verdict *v;
};

static struct disk_finding
finding_of(enum disk_file_kind kind, const char *dir, const char *name)
{
    struct disk_finding f = {.kind = kind};
    snprintf(f.file, sizeof f.file, "%s%s%s", dir, dir[0] != 0 ? "/" : "", name);
    return f;
}

static void
report_finding(struct check *c, const struct disk_finding *f)
{
    c->v->damaged_files += f->is_damaged;
    c->found_cb(c->ctx, f);
}

static enum status
lock_shared(struct disk *d, struct disk_error *e)
{
    d->lock_fd = openat(d->dir_fd, "lock", O_RDONLY | O_CLOEXEC);
    if (d->lock_fd < 0)
        return ST_OK; /* The directory has never been opened. */
    if (flock(d->lock_fd, LOCK_SH | LOCK_NB) == 0)
        return ST_OK;
    disk_error_set(e, "%s: in use by a running node", d->dir);
    return ST_EXISTS;
}

/* --- Meta and boot files --- */

static void
mark_damaged(struct disk_finding *f, enum status st)
{
    f->is_damaged = true;
    snprintf(f->detail, sizeof f->detail, "%s",
             st == ST_NOTFOUND  ? "missing"
             : st == ST_VERSION ? "written by a newer version"
             : st == ST_IO      ? strerror(errno)
                                : "damaged: checksum mismatch");
}

static void
check_meta(struct check *c)
{
    static const char *const names[2] = {"meta-1", "meta-2"};
    for (int i = 0; i < 2; i++) {
        uint8_t bytes[META_BYTES];
        struct disk_meta m;
        struct disk_finding f = finding_of(DISK_FILE_META, "", names[i]);
        enum status st = disk_read_file(c->d->dir_fd, names[i], bytes, sizeof bytes);
        if (st == ST_OK)
            st = disk_meta_get(bytes, &m);
        if (st == ST_OK) {
            f.term = m.term;
            f.size_bytes = sizeof bytes;
            snprintf(f.detail, sizeof f.detail,
                     "node %" PRIu64 ", term %" PRIu64 ", vote %" PRIu64 ", sequence %" PRIu64 "%s",
                     m.node_id, m.term, m.vote, m.sequence,
                     m.rejoin == DISK_REJOIN_NONE      ? ""
                     : m.rejoin == DISK_REJOIN_JOINING ? ", joining"
                                                       : ", rejoining");
        } else {
            mark_damaged(&f, st);
        }
        report_finding(c, &f);
    }
}

static void
check_boot(struct check *c)
{
    uint8_t bytes[BOOT_BYTES];
    struct disk_boot b;
    struct disk_finding f = finding_of(DISK_FILE_BOOT, "", "boot");
    enum status st = disk_read_file(c->d->dir_fd, "boot", bytes, sizeof bytes);
    if (st == ST_OK)
        st = disk_boot_get(bytes, &b);
    if (st == ST_OK)
        snprintf(f.detail, sizeof f.detail, "%s%s",
                 b.is_clean ? "clean stop" : "running, or killed",
                 b.is_crashed ? ", recovery not completed" : "");
    else
        mark_damaged(&f, st);
    report_finding(c, &f);
}

/* --- Segments --- */

/* Counts the intact records after an invalid region. */
static uint64_t
count_later(const struct disk *d,
            const struct disk_segment *segment,
            const uint8_t *bytes,
            uint64_t offset,
            uint64_t *ret_last_index)
{
    uint64_t count = 0;
    struct record_header h;
    for (; offset + DISK_RECORD_HEADER_BYTES <= segment->bytes; offset += 8) {
        if (bytes[offset + 12] == 0 || !disk_get_record(d, segment, bytes, offset, &h) ||
            h.type == RECORD_SYNC_MARKER)
            continue;
        count++;
        if (h.index > *ret_last_index)
            *ret_last_index = h.index;
        offset += record_bytes(h.size) - 8;
    }
    return count;
}

uint64_t
disk_walk_segment(const struct disk *d,
                  const struct disk_segment *segment,
                  const uint8_t *bytes,
                  struct disk_finding *f)
{
    uint64_t offset = SEGMENT_HEADER_BYTES;
    uint64_t last = 0;
    struct record_header h = {0};
    while (disk_get_record(d, segment, bytes, offset, &h) && h.type != RECORD_SYNC_MARKER) {
        if (f->records++ == 0)
            f->first_index = h.index;
        f->last_index = h.index;
        f->term = h.term;
        offset += record_bytes(h.size);
    }
    bool is_marked = disk_get_record(d, segment, bytes, offset, &h);
    uint64_t rest = offset + (is_marked ? DISK_RECORD_HEADER_BYTES : 0);
    uint64_t later = count_later(d, segment, bytes, rest, &last);
    if (f->records > 0)
        snprintf(f->detail, sizeof f->detail,
                 "%" PRIu64 " records, entries %" PRIu64 " to %" PRIu64, f->records, f->first_index,
                 f->last_index);
    else
        snprintf(f->detail, sizeof f->detail, "no records");
    f->has_offset = later > 0 || !disk_is_zero(bytes + rest, segment->bytes - rest);
    f->offset = offset;
    size_t size = strlen(f->detail);
    if (later > 0) {
        f->is_damaged = true;
        snprintf(f->detail + size, sizeof f->detail - size,
                 "; damage at %" PRIu64 ", %" PRIu64 " intact records after it", offset, later);
    } else if (f->has_offset) {
        snprintf(f->detail + size, sizeof f->detail - size, "; invalid data from offset %" PRIu64,
                 offset);
    }
    return last;
}

/* Marks a file as corrupt if the startup scan failed in that file, or accepted one of
 * its records despite corrupt message bodies. This applies even if the file appears
 * valid when it is checked alone. */
static void
apply_verdict(const struct check *c, struct disk_finding *f)
{
    if (c->v->status != ST_OK && strcmp(c->v->error.file, f->file) == 0) {
        const char *what = strstr(c->v->error.text, ": at ");
        f->is_damaged = f->has_offset = true;
        f->offset = c->v->error.offset;
        size_t size = strlen(f->detail);
        snprintf(f->detail + size, sizeof f->detail - size, "%s%.80s", size > 0 ? "; " : "",
                 what != NULL ? what + 2 : c->v->error.text);
    }
    for (uint32_t i = 0; i < c->d->salvaged_count; i++) {
        char name[DISK_NAME_MAX];
        disk_segment_name(c->d->salvaged[i].segment, name);
        if (strcmp(f->file + 4, name) != 0)
            continue;
        f->is_damaged = f->has_offset = true;
        f->offset = c->d->salvaged[i].offset;
        size_t size = strlen(f->detail);
        snprintf(f->detail + size, sizeof f->detail - size,
                 "; at %" PRIu64 ": damaged body of a message", f->offset);
    }
}

static enum status
check_segments(struct check *c, struct disk_error *e)
{
    struct disk_scan s = {0};
    enum status st = disk_list_segments(c->d, &s, e);
    for (size_t i = 0; st == ST_OK && i < s.segment_count; i++) {
        char name[DISK_NAME_MAX];
        struct disk_error reason;
        uint8_t *bytes = NULL;
        disk_segment_name(s.segments[i].number, name);
        struct disk_finding f = finding_of(DISK_FILE_SEGMENT, "log", name);
        st = disk_load_segment(c->d, &s.segments[i], &bytes, &reason);
        if (st == ST_OK)
            st = disk_check_segment(c->d, &s.segments[i], bytes, &reason);
        f.size_bytes = s.segments[i].bytes;
        if (st == ST_OK)
            (void)disk_walk_segment(c->d, &s.segments[i], bytes, &f);
        if (c->v->status == ST_OK)
            /* The node would start, so invalid bytes in this segment are not
             * corruption. They are incomplete records that were never acknowledged, and
             * the start truncates them. */
            f.is_damaged = false;
        else if (st != ST_OK && bytes != NULL &&
                 disk_is_zero(bytes + SEGMENT_HEADER_BYTES,
                              s.segments[i].bytes - SEGMENT_HEADER_BYTES))
            snprintf(f.detail, sizeof f.detail, "no records; damaged header");
        if (st != ST_OK)
            f.is_damaged = true;
        if (st != ST_OK && f.detail[0] == 0)
            snprintf(f.detail, sizeof f.detail, "%.190s", reason.text);
        apply_verdict(c, &f);
        report_finding(c, &f);
        mem_free(bytes);
        st = st == ST_NOMEM ? st : ST_OK;
    }
    disk_scan_fini(&s);
    return st;
}

/* --- Snapshots --- */

static enum status
check_snapshot(struct check *c, const char *name, uint64_t newest)
{
    struct rlog_snapshot_meta meta;
    struct disk_finding f = finding_of(DISK_FILE_SNAPSHOT, "snapshots", name);
    uint64_t term;
    (void)disk_snapshot_parse(name, &f.last_index, &term);
    enum status st = disk_verify_snapshot(c->d, name, &meta, &f.offset);
    f.term = term;
    if (st == ST_OK) {
        f.size_bytes = meta.size_bytes;
        snprintf(f.detail, sizeof f.detail,
                 "up to entry %" PRIu64 ", term %" PRIu64 ", %" PRIu64 " bytes%s", meta.index,
                 meta.term, meta.size_bytes,
                 meta.index != newest ? "; obsolete, will be deleted" : "");
    } else {
        f.is_damaged = f.has_offset = true;
        snprintf(f.detail, sizeof f.detail, "damaged at %" PRIu64 ": %s", f.offset,
                 f.offset == 0 ? "invalid header or wrong file size" : "invalid chunk");
    }
    report_finding(c, &f);
    return st;
}

static void
check_snapshots(struct check *c)
{
    char names[DISK_SNAPSHOTS_MAX][DISK_NAME_MAX];
    unsigned count = disk_list_snapshots(c->d, names);
    for (unsigned i = 0; i < count; i++) {
        uint64_t index = 0;
        uint64_t term;
        (void)disk_snapshot_parse(names[0], &index, &term);
        enum status st = check_snapshot(c, names[i], index);
        /* The startup scan does not read snapshot data, so it can succeed although the
         * newest snapshot is corrupt. The node would then fail to load that snapshot,
         * so report that it would not start. */
        if (i == 0 && st != ST_OK && c->v->status == ST_OK) {
            c->v->status = st;
            disk_error_set(&c->v->error, "%s/snapshots/%s: damaged chunk", c->d->dir, names[i]);
            disk_error_set_location(&c->v->error, "snapshots", names[i], 0);
        }
        if (st == ST_OK && c->v->snapshot_index == 0)
            (void)disk_snapshot_parse(names[i], &c->v->snapshot_index, &term);
    }
}

static void
check_quarantines(struct check *c)
{
    DIR *dir = disk_open_listing(c->d->dir_fd, ".");
    const struct dirent *entry;
    int64_t at;
    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        if (!disk_quarantine_parse(entry->d_name, &at))
            continue;
        struct disk_finding f = finding_of(DISK_FILE_QUARANTINE, "", "");
        snprintf(f.file, sizeof f.file, "%.60s", entry->d_name);
        snprintf(f.detail, sizeof f.detail, "quarantined; not needed by the node");
        report_finding(c, &f);
    }
    if (dir != NULL)
        closedir(dir);
}

/* --- Verdict --- */

/* Reads the node id and cluster id from the first valid segment header, for use when
 * both meta files are corrupt. */
static void
guess_owner(struct disk *d)
{
    struct disk_error e;
    struct disk_scan s = {0};
    if (disk_list_segments(d, &s, &e) == ST_OK)
        for (size_t i = 0; i < s.segment_count && d->node_id == 0; i++) {
            struct segment_header header;
            uint8_t *bytes = NULL;
            if (disk_load_segment(d, &s.segments[i], &bytes, &e) == ST_OK &&
                segment_header_get(bytes, &header) == ST_OK) {
                d->node_id = header.node_id;
                d->cluster = header.cluster;
            }
            mem_free(bytes);
        }
    disk_scan_fini(&s);
    d->meta.term = DISK_TERM_UNKNOWN;
}

enum status
disk_open_read_only(struct disk *d,
                    const struct disk_options *o,
                    struct disk_error *ret_meta_error,
                    struct disk_error *e)
{
    d->is_read_only = true;
    enum status st = disk_open_directory(d, e);
    if (st == ST_OK)
        st = lock_shared(d, e);
    if (st != ST_OK)
        return st;
    memset(ret_meta_error, 0, sizeof *ret_meta_error);
    enum status meta = disk_read_meta(d, ret_meta_error);
    if (meta == ST_OK) {
        d->node_id = d->meta.node_id;
        d->cluster = get_u64(d->meta.cluster_id);
    } else if (meta != ST_CORRUPT) {
        *e = *ret_meta_error;
        return meta;
    }
    st = disk_open_dirs(d, e);
    if (st == ST_OK && meta != ST_OK)
        guess_owner(d);
    return st == ST_OK ? disk_read_boot(d, o->boot_id, e) : st;
}

static void
fill_verdict(struct check *c, const struct disk_scan *s)
{
    struct disk *d = c->d;
    struct disk_verdict *v = c->v;
    v->node_id = d->node_id;
    v->term = d->meta.term == DISK_TERM_UNKNOWN ? 0 : d->meta.term;
    v->vote = d->meta.vote;
    v->history = d->meta.history;
    v->is_crashed = d->boot.is_crashed;
    v->is_rejoining = d->meta.rejoin != DISK_REJOIN_NONE;
    v->damaged_bodies = d->salvaged_count;
    v->members = v->status == ST_OK           ? s->members.newest
                 : v->error.members.count > 0 ? v->error.members
                                              : d->rlog.found.snapshot.members;
    if (v->status != ST_OK || !s->has_record)
        return;
    v->is_torn = s->is_torn;
    v->first_index = s->first;
    v->last_index = s->first + s->count - 1;
    v->last_term = s->count > 0 ? s->entries[s->count - 1].term : d->rlog.found.snapshot.term;
}

static enum status
check_directory(struct check *c, const struct disk_options *o)
{
    struct disk_verdict *v = c->v;
    struct disk_error meta_error;
    struct disk_scan s = {0};
    bool is_discarded;
    enum status st = disk_open_read_only(c->d, o, &meta_error, &v->error);
    if (st != ST_OK)
        return st;
    v->status = disk_find_snapshots(c->d, &v->error);
    if (v->status == ST_OK)
        v->status = disk_scan_log(c->d, &s, &v->error);
    if (v->status == ST_OK)
        v->status = disk_check_continuity(c->d, &s, &is_discarded, &v->error);
    if (meta_error.text[0] != 0) {
        v->status = ST_CORRUPT;
        v->error = meta_error;
    }
    fill_verdict(c, &s);
    disk_scan_fini(&s);
    if (v->status != ST_OK && v->status != ST_CORRUPT && v->status != ST_VERSION &&
        v->status != ST_DENIED)
        return v->status;
    check_meta(c);
    check_boot(c);
    st = check_segments(c, &v->error);
    check_snapshots(c);
    check_quarantines(c);
    return st;
}

enum status
disk_check(const struct disk_options *options,
           void (*found_cb)(void *ctx, const struct disk_finding *finding),
           void *ctx,
           struct disk_verdict *ret_verdict)
{
    memset(ret_verdict, 0, sizeof *ret_verdict);
    struct disk *d = disk_new(options);
    struct check c = {d, found_cb, ctx, ret_verdict};
    enum status st = check_directory(&c, options);
    disk_free(d);
    return st;
}
