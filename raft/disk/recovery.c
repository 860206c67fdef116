/* Finds the snapshots at startup, and checks that the log continues the newest snapshot
 * without a gap (rule R9 in docs/internals/raft.md). After all checks have passed, it
 * truncates an incomplete write at the end of the log, fsyncs the log and deletes
 * leftover files. */
#include "raft/disk/internal.h"

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Verifies the header and size of a snapshot file and returns its metadata. Returns
 * ST_CORRUPT, ST_VERSION or ST_IO on failure. */
static enum status
check_header(struct disk *d, const char *name, struct rlog_snapshot_meta *meta)
{
    uint8_t header[SNAPSHOT_FILE_HEADER_BYTES];
    struct stat stat;
    uint64_t cluster;
    char right_name[DISK_NAME_MAX];
    int fd = openat(d->snap_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return ST_IO;
    int rv = disk_read_at(fd, header, sizeof header, 0);
    if (rv == 0)
        rv = fstat(fd, &stat);
    close(fd);
    if (rv != 0)
        return rv < 0 ? ST_IO : ST_CORRUPT;
    enum status st = snapshot_header_get(header, meta, &cluster);
    if (st != ST_OK)
        return st;
    disk_snapshot_name(meta, right_name);
    if (cluster != d->cluster || strcmp(name, right_name) != 0 ||
        (uint64_t)stat.st_size != snapshot_file_bytes(meta->size_bytes))
        return ST_CORRUPT;
    return ST_OK;
}

enum status
disk_verify_snapshot(struct disk *d,
                     const char *name,
                     struct rlog_snapshot_meta *meta,
                     uint64_t *ret_offset)
{
    *ret_offset = 0;
    enum status st = check_header(d, name, meta);
    if (st != ST_OK)
        return st;
    int fd = openat(d->snap_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return ST_IO;
    uint8_t *chunk = mem_alloc(SNAPSHOT_CHUNK_HEADER + SNAPSHOT_CHUNK_BYTES);
    uint64_t left = meta->size_bytes;
    uint32_t crc = 0;
    for (uint64_t i = 0; st == ST_OK && left > 0; i++) {
        uint32_t size = left < SNAPSHOT_CHUNK_BYTES ? (uint32_t)left : SNAPSHOT_CHUNK_BYTES;
        *ret_offset = snapshot_chunk_offset(i);
        int rv = disk_read_at(fd, chunk, SNAPSHOT_CHUNK_HEADER + size, *ret_offset);
        if (rv < 0)
            st = ST_IO;
        else if (rv > 0 || !snapshot_chunk_check(chunk, i, chunk + SNAPSHOT_CHUNK_HEADER, size))
            st = ST_CORRUPT;
        crc = crc32c(crc, chunk + SNAPSHOT_CHUNK_HEADER, size);
        left -= size;
    }
    mem_free(chunk);
    close(fd);
    return st == ST_OK && crc != meta->crc ? ST_CORRUPT : st;
}

unsigned
disk_list_snapshots(struct disk *d, char names[DISK_SNAPSHOTS_MAX][DISK_NAME_MAX])
{
    unsigned count = 0;
    DIR *dir = disk_open_listing(d->snap_fd, ".");
    const struct dirent *entry;
    uint64_t index;
    uint64_t term;
    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        if (!disk_snapshot_parse(entry->d_name, &index, &term))
            continue;
        unsigned at = count;
        while (at > 0 && strcmp(names[at - 1], entry->d_name) < 0)
            at--;
        if (at == DISK_SNAPSHOTS_MAX)
            continue;
        if (count < DISK_SNAPSHOTS_MAX)
            count++;
        memmove(names[at + 1 < DISK_SNAPSHOTS_MAX ? at + 1 : at], names[at],
                (count - at - 1) * sizeof names[0]);
        snprintf(names[at], DISK_NAME_MAX, "%.47s", entry->d_name);
    }
    if (dir != NULL)
        closedir(dir);
    return count;
}

/* Only the newest snapshot must be valid. Older snapshots are only waiting for
 * deletion. */
enum status
disk_find_snapshots(struct disk *d, struct disk_error *e)
{
    char newest[DISK_NAME_MAX] = "";
    DIR *dir = disk_open_listing(d->snap_fd, ".");
    if (dir == NULL)
        return disk_fail(e, "%s: snapshots", d->dir);
    const struct dirent *entry;
    int count = 0;
    while ((entry = readdir(dir)) != NULL) {
        uint64_t index;
        uint64_t term;
        struct rlog_snapshot_meta meta;
        if (!disk_snapshot_parse(entry->d_name, &index, &term))
            continue;
        /* The names have fixed-width hexadecimal numbers, so they sort by index. */
        if (strcmp(entry->d_name, newest) > 0)
            memcpy(newest, entry->d_name, 39);
        if (count < DISK_SNAPSHOTS_MAX / 2 && check_header(d, entry->d_name, &meta) == ST_OK) {
            d->snapshots[count].meta = meta;
            count++;
        }
    }
    closedir(dir);
    if (newest[0] == 0)
        return ST_OK;
    struct rlog_snapshot_meta meta;
    enum status st = check_header(d, newest, &meta);
    if (st != ST_OK) {
        disk_error_set(e, "%s/snapshots/%s: %s", d->dir, newest,
                       st == ST_VERSION ? "written by a newer version"
                                        : "at 0: damaged header or wrong file size");
        disk_error_set_location(e, "snapshots", newest, 0);
        disk_find_members(d, &e->members);
        return st;
    }
    disk_add_snapshot(d, &meta);
    d->rlog.found.snapshot = meta;
    return ST_OK;
}

static const struct disk_scan_entry *
entry_at(const struct disk_scan *s, uint64_t index)
{
    if (index < s->first || index >= s->first + s->count)
        return NULL;
    return &s->entries[index - s->first];
}

static enum status
hole(struct disk *d, struct disk_error *e, const char *what)
{
    disk_error_set(e, "%s/log: %s", d->dir, what);
    disk_error_set_location(e, "", "log", 0);
    return ST_CORRUPT;
}

/* Returns true if the log lists only this node, although the meta files record several voters. A
 * crash cannot cause that, because a standby is synced before its promotion is recorded. Only a
 * rejoining node can get both changes together. */
static bool
has_lost_members(const struct disk *d, const struct rlog_members *members)
{
    return d->meta.voters_crc != 0 && d->meta.rejoin == DISK_REJOIN_NONE && members->count == 1 &&
           members->members[0].id == d->node_id;
}

/* The log must contain the snapshot's last entry or start directly after it (rule R9 in
 * docs/internals/raft.md). A log that ends earlier, or has a different entry at that
 * index, is left over from a snapshot installation and is discarded. A log that starts
 * later is corrupt, because the snapshot that covered the gap is missing. */
enum status
disk_check_continuity(struct disk *d,
                      const struct disk_scan *s,
                      bool *ret_discard,
                      struct disk_error *e)
{
    *ret_discard = false;
    if (s->has_record && s->entries[s->count - 1].term > d->meta.term) {
        (void)hole(d, e, "an entry has a newer term than the meta files");
        disk_error_set_location(e, "", "meta-1", 0);
        return ST_CORRUPT;
    }
    if (has_lost_members(d, &s->members.newest))
        return hole(d, e,
                    "the entries that added the other voters are missing, " DISK_SPLIT_ADVICE);
    const struct rlog_snapshot_meta *m = &d->rlog.found.snapshot;
    if (m->index == 0) {
        if (!s->has_record && d->meta.rejoin != DISK_REJOIN_NONE)
            return ST_OK;
        if (!s->has_record)
            return hole(d, e, "the log is empty, and there is no snapshot");
        if (s->first != 1 || s->entries[0].type != RLOG_CHANGE)
            return hole(d, e, "the log does not begin at entry 1, and there is no snapshot");
        return ST_OK;
    }
    if (!s->has_record)
        return ST_OK;
    if (s->first > m->index + 1)
        return hole(d, e, "entries between the snapshot and the log are missing");
    const struct disk_scan_entry *last = entry_at(s, m->index);
    *ret_discard = s->first != m->index + 1 && (last == NULL || last->term != m->term);
    return ST_OK;
}

/* Finds the segment that contains the log's last intact record, truncates it after that
 * record and fsyncs it. */
static int
settle_tail(struct disk *d, struct disk_scan *s)
{
    char name[DISK_NAME_MAX];
    struct disk_segment *segment = &s->segments[s->tail];
    disk_segment_name(segment->number, name);
    if (s->is_torn)
        log_event(LOG_WARN, "raft.tail_truncated",
                  "segment=%s offset=%" PRIu64 " last_index=%" PRIu64 " consequence=continuing",
                  name, s->tail_offset, s->first + s->count - 1);
    int fd = openat(d->log_fd, name, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return -1;
    int rv = ftruncate(fd, (off_t)s->tail_offset);
    if (rv == 0)
        rv = fsync(fd);
    disk_close_fd(fd);
    segment->bytes = s->tail_offset;
    return rv;
}

static int
settle_segments(struct disk *d, struct disk_scan *s, bool is_discarded)
{
    size_t keep = s->has_record && !is_discarded ? s->tail + 1 : 0;
    for (size_t i = s->segment_count; i-- > keep;)
        if (disk_delete_segment(&d->sys, d->log_fd, s->segments[i].number) != 0)
            return -1;
    if (keep > 0 && settle_tail(d, s) != 0)
        return -1;
    for (size_t i = 0; i < keep; i++)
        disk_add_segment(d, s->segments[i].number, s->segments[i].salt, s->segments[i].bytes);
    return 0;
}

static void
fill_found(struct disk *d, const struct disk_scan *s, bool is_discarded)
{
    struct rlog_found *f = &d->rlog.found;
    f->first_index = f->snapshot.index + 1;
    f->count = 0;
    if (s->has_record && !is_discarded) {
        f->first_index = s->first;
        f->count = s->count;
    }
    d->first = f->first_index;
    d->last = d->first - 1;
    f->entries = mem_calloc(f->count + 1, sizeof *f->entries);
    for (uint64_t i = 0; i < f->count; i++) {
        const struct disk_scan_entry *e = &s->entries[i];
        f->entries[i] = (struct rlog_found_entry){
            .term = e->term, .size = e->location.size, .type = e->type, .is_sync = e->is_sync};
        disk_set_location(d, f->first_index + i, &e->location);
    }
    f->term = d->meta.term;
    f->vote = d->meta.vote;
    f->history = d->meta.history;
}

/* Makes the node start in the recovering state, in which it does not vote, if its
 * process crashed and the log ends in invalid bytes. Those bytes look like an
 * incomplete write, but they may be an acknowledged record that has become corrupt. */
static enum status
require_recovery_if_torn(struct disk *d, const struct disk_scan *s, struct disk_error *e)
{
    if (!s->is_torn || d->boot.is_clean || d->boot.is_crashed)
        return ST_OK;
    d->boot.is_crashed = true;
    return disk_write_boot(d) == ST_OK ? ST_OK : disk_fail(e, "%s: boot", d->dir);
}

enum status
disk_finish_recovery(struct disk *d, struct disk_scan *s, struct disk_error *e)
{
    bool is_discarded = false;
    enum status st = disk_check_continuity(d, s, &is_discarded, e);
    d->members =
        is_discarded ? (struct disk_members){.newest = d->rlog.found.snapshot.members} : s->members;
    d->damage.members = d->members.newest;
    if (st == ST_CORRUPT)
        e->members = d->damage.members;
    if (st == ST_OK)
        st = require_recovery_if_torn(d, s, e);
    if (st != ST_OK)
        return st;
    d->meta.voters_crc = disk_voters_crc(&d->members.newest);
    /* All checks have passed, so the directory may now be modified. */
    unlinkat(d->log_fd, "next.tmp", 0);
    unlinkat(d->snap_fd, disk_temporary_name(false), 0);
    unlinkat(d->snap_fd, disk_temporary_name(true), 0);
    if (is_discarded)
        log_event(LOG_WARN, "raft.discarded",
                  "first_index=%" PRIu64 " last_index=%" PRIu64 " snapshot=%" PRIu64
                  " consequence=continuing",
                  s->first, s->first + s->count - 1, d->rlog.found.snapshot.index);
    if (settle_segments(d, s, is_discarded) != 0)
        return disk_fail(e, "%s: log", d->dir);
    fill_found(d, s, is_discarded);
    d->number_base = is_discarded ? 0 : s->number;
    d->next_segment = s->segment_count == 0 ? 1 : s->segments[s->segment_count - 1].number + 1;
    return ST_OK;
}
