/* Reads and replaces the entries of a stopped node's log.
 *
 * A replacement has the size of the original, so no record moves within its segment, and
 * its index, term and record number stay the same. Appending the replacement instead
 * would truncate all later entries. */
#include "raft/offline/entries.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/offline/internal.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct disk_entries {
    struct disk *disk;
    struct disk_entries_info info;
};

static enum status
open_writable(struct disk *d, const struct disk_options *o, struct disk_error *e)
{
    enum status st = disk_open_owned(d, o, e);
    if (st == ST_OK)
        st = disk_open_dirs(d, e);
    return st == ST_OK ? disk_read_boot(d, o->boot_id, e) : st;
}

/* Records where each entry is, so that disk_read_entry() finds it. */
static void
index_entries(struct disk *d, const struct disk_scan *s)
{
    for (size_t i = 0; i < s->segment_count; i++)
        disk_add_segment(d, s->segments[i].number, s->segments[i].salt, s->segments[i].bytes);
    d->first = s->first;
    d->last = s->first - 1;
    for (uint64_t i = 0; i < s->count; i++)
        disk_set_location(d, s->first + i, &s->entries[i].location);
}

static enum status
scan(struct disk_entries *entries, struct disk_error *e)
{
    struct disk *d = entries->disk;
    const struct rlog_snapshot_meta *snapshot = &d->rlog.found.snapshot;
    struct disk_scan s = {0};
    bool is_discarded = false;
    enum status st = disk_find_snapshots(d, e);
    if (st == ST_OK)
        st = disk_scan_log(d, &s, e);
    if (st == ST_OK)
        st = disk_check_continuity(d, &s, &is_discarded, e);
    d->first = snapshot->index + 1;
    d->last = snapshot->index;
    if (st == ST_OK && s.has_record && !is_discarded)
        index_entries(d, &s);
    entries->info = (struct disk_entries_info){
        .history = d->meta.history,
        .snapshot_index = snapshot->index,
        .snapshot_term = snapshot->term,
        .first_index = d->first,
        .last_index = d->last,
        .commit_index = d->boot.commit,
        .members = s.members.newest,
        .node_id = d->node_id,
    };
    memcpy(entries->info.cluster_id, d->meta.cluster_id, DISK_CLUSTER_ID_BYTES);
    disk_scan_fini(&s);
    return st;
}

enum status
disk_entries_open(const struct disk_options *options,
                  bool is_writable,
                  struct disk_entries **ret_entries,
                  struct disk_error *ret_error)
{
    struct disk_entries *entries = mem_calloc(1, sizeof *entries);
    struct disk_error meta_error;
    memset(ret_error, 0, sizeof *ret_error);
    entries->disk = disk_new(options);
    enum status st = is_writable
                         ? open_writable(entries->disk, options, ret_error)
                         : disk_open_read_only(entries->disk, options, &meta_error, ret_error);
    if (st == ST_OK)
        st = scan(entries, ret_error);
    if (st == ST_OK)
        *ret_entries = entries;
    else
        disk_entries_close(entries);
    return st;
}

void
disk_entries_close(struct disk_entries *entries)
{
    if (entries == NULL)
        return;
    disk_free(entries->disk);
    mem_free(entries);
}

const struct disk_entries_info *
disk_entries_info(const struct disk_entries *entries)
{
    return &entries->info;
}

enum status
disk_entries_read(struct disk_entries *entries, uint64_t index, struct rlog_entry *ret_entry)
{
    return disk_read_entry(entries->disk, index, ret_entry);
}

static const struct disk_location *
location_of(const struct disk *d, const struct rlog_entry *entry)
{
    assert(entry->index >= d->first && entry->index <= d->last);
    return &d->locations[entry->index & d->locations_mask];
}

/* Loads a segment and overwrites the payload of each of its entries that has an element
 * in `replacements`. Writes the result atomically to the directory to_fd. */
static enum status
write_segment(struct disk *d,
              uint64_t number,
              const struct rlog_entry *replacements,
              size_t count,
              int to_fd,
              struct disk_error *e)
{
    struct disk_segment segment = {.number = number};
    char name[DISK_NAME_MAX];
    uint8_t *bytes = NULL;
    disk_segment_name(number, name);
    enum status st = disk_load_segment(d, &segment, &bytes, e);
    if (st == ST_OK)
        st = disk_check_segment(d, &segment, bytes, e);
    for (size_t i = 0; st == ST_OK && i < count; i++) {
        const struct disk_location *location = location_of(d, &replacements[i]);
        struct slice payload = rlog_payload(&replacements[i]);
        struct record_header h;
        if (location->segment != number)
            continue;
        assert(payload.size == location->size);
        if (!disk_get_record(d, &segment, bytes, location->offset, &h)) {
            disk_error_set(e, "%s/log/%s changed while it was being read", d->dir, name);
            st = ST_IO;
            break;
        }
        h.crc = crc32c(0, payload.data, payload.size);
        record_header_put(bytes + location->offset, &h, segment.salt);
        memcpy(bytes + location->offset + DISK_RECORD_HEADER_BYTES, payload.data, payload.size);
    }
    if (st == ST_OK && disk_replace_file(&d->sys, to_fd, name, bytes, segment.bytes) != 0)
        st = disk_fail(e, "%s: cannot write %s", d->dir, name);
    mem_free(bytes);
    return st;
}

/* Writes each segment that contains an entry from `replacements` to the directory
 * to_fd, the newest first. If keeps_originals is set, the segments are copied
 * unchanged. */
static enum status
write_segments(struct disk *d,
               const struct rlog_entry *replacements,
               size_t count,
               bool keeps_originals,
               int to_fd,
               struct disk_error *e)
{
    enum status st = ST_OK;
    uint64_t written = 0;
    for (size_t i = count; st == ST_OK && i-- > 0;) {
        uint64_t number = location_of(d, &replacements[i])->segment;
        if (number != written)
            st = write_segment(d, number, replacements, keeps_originals ? 0 : count, to_fd, e);
        written = number;
    }
    return st;
}

/* Creates the log directory inside the unfinished quarantine directory. Returns its file
 * descriptor, or -1 with errno. */
static int
create_copy_directory(struct disk *d)
{
    int fd = -1;
    int parent_fd = openat(d->dir_fd, "quarantine", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent_fd < 0)
        return -1;
    if (d->sys.mkdirat(parent_fd, "log", 0700) == 0 && d->sys.fsync(parent_fd) == 0)
        fd = openat(parent_fd, "log", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    disk_close_fd(parent_fd);
    return fd;
}

enum status
disk_entries_replace(struct disk_entries *entries,
                     const struct rlog_entry *replacements,
                     size_t count,
                     const char *reason,
                     char ret_quarantine[DISK_QUARANTINE_NAME_BYTES],
                     struct disk_error *ret_error)
{
    struct disk *d = entries->disk;
    enum status st = disk_check_quarantines(d, false, ret_error);
    if (st == ST_OK)
        st = disk_create_quarantine(d, reason, ret_error);
    if (st != ST_OK)
        return st;
    int copy_fd = create_copy_directory(d);
    if (copy_fd < 0)
        return disk_fail(ret_error, "%s: cannot write the quarantine directory", d->dir);
    st = write_segments(d, replacements, count, true, copy_fd, ret_error);
    close(copy_fd);
    if (st == ST_OK)
        st = disk_name_quarantine(d, ret_quarantine, ret_error);
    if (st == ST_OK)
        st = write_segments(d, replacements, count, false, d->log_fd, ret_error);
    disk_forget_fds(d); /* The cached descriptor may refer to a replaced file. */
    return st;
}
