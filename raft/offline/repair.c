/* Repairs the data directory of a node whose data no other node can restore.
 *
 * A plan is validated by running the startup scan as if the change had been made.
 * Before a plan is executed, the current files are preserved in a quarantine directory,
 * so the repair destroys no data. Hard links suffice for most files, because only the
 * last segment is ever modified. */
#include "raft/offline/check.h"

#include "base/mem.h"
#include "raft/members.h"
#include "raft/offline/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define COPY_BYTES (64u << 10)

/* --- Planning --- */

/* Selects the newest intact snapshot. Newer snapshots will be deleted. */
static void
choose_snapshot(struct disk *d, struct disk_repair *m)
{
    char names[DISK_SNAPSHOTS_MAX][DISK_NAME_MAX];
    unsigned count = disk_list_snapshots(d, names);
    memset(&d->rlog.found.snapshot, 0, sizeof d->rlog.found.snapshot);
    for (unsigned i = 0; i < count; i++) {
        struct rlog_snapshot_meta meta;
        uint64_t offset;
        if (disk_verify_snapshot(d, names[i], &meta, &offset) == ST_OK) {
            d->rlog.found.snapshot = meta;
            m->keep_snapshot = meta.index;
            return;
        }
        if (!m->drops_snapshots)
            snprintf(m->reason, sizeof m->reason, "snapshots/%.47s: damaged at %" PRIu64, names[i],
                     offset);
        m->drops_snapshots = true;
    }
}

/* Finds the highest index and term among all intact records. */
static void
find_highest(struct disk *d, uint64_t *ret_index, uint64_t *ret_term)
{
    struct disk_error e;
    struct disk_scan s = {0};
    if (disk_list_segments(d, &s, &e) != ST_OK)
        return;
    for (size_t i = 0; i < s.segment_count; i++) {
        struct disk_finding f = {.kind = DISK_FILE_SEGMENT};
        uint8_t *bytes = NULL;
        uint64_t last = 0;
        if (disk_load_segment(d, &s.segments[i], &bytes, &e) == ST_OK &&
            disk_check_segment(d, &s.segments[i], bytes, &e) == ST_OK)
            last = disk_walk_segment(d, &s.segments[i], bytes, &f);
        if (f.last_index > *ret_index)
            *ret_index = f.last_index;
        if (last > *ret_index)
            *ret_index = last;
        if (f.term > *ret_term)
            *ret_term = f.term;
        mem_free(bytes);
    }
    disk_scan_fini(&s);
}

/* Runs the startup scan on the log as the planned repair would leave it. ret_last
 * receives the index of the last entry that the node would then have. */
static enum status
try_scan(struct disk *d, uint64_t *ret_last, bool *ret_discard, struct disk_error *e)
{
    struct disk_scan s = {0};
    memset(e, 0, sizeof *e);
    enum status st = disk_scan_log(d, &s, e);
    if (st == ST_OK)
        st = disk_check_continuity(d, &s, ret_discard, e);
    *ret_last = d->rlog.found.snapshot.index;
    if (st == ST_OK && s.has_record && !*ret_discard)
        *ret_last = s.first + s.count - 1;
    if (e->members.count == 0)
        e->members = s.members.newest;
    disk_scan_fini(&s);
    return st;
}

/* Plans to delete old segments if the snapshot covers all the corrupt entries. Returns
 * false if it does not. */
static bool
plan_drop(struct disk *d, struct disk_repair *m)
{
    struct disk_error e;
    struct disk_scan s = {0};
    uint64_t last;
    uint64_t seen = 0;
    uint64_t term = 0;
    bool is_discarded;
    find_highest(d, &seen, &term);
    if (m->keep_snapshot == 0 || disk_list_segments(d, &s, &e) != ST_OK)
        return false;
    for (size_t i = 1; i < s.segment_count && m->drop_below == 0; i++) {
        d->scan_from = s.segments[i].number;
        if (try_scan(d, &last, &is_discarded, &e) == ST_OK && !is_discarded && last >= seen)
            m->drop_below = d->scan_from;
    }
    d->scan_from = 0;
    disk_scan_fini(&s);
    return m->drop_below != 0;
}

/* Selects the location at which the scan failed as the truncation point. Returns false
 * if the error has no such location. */
static bool
find_truncation_point(struct disk *d, const struct disk_error *e, struct disk_repair *m)
{
    struct disk_error other;
    struct disk_scan s = {0};
    if (strncmp(e->file, "log/", 4) == 0 && disk_segment_parse(e->file + 4, &m->truncate_segment)) {
        m->truncate_offset = e->offset < SEGMENT_HEADER_BYTES ? 0 : e->offset;
        return true;
    }
    /* If there is a gap between the snapshot and the log, delete the entire log. */
    if (strcmp(e->file, "log") == 0 && m->keep_snapshot != 0 &&
        disk_list_segments(d, &s, &other) == ST_OK && s.segment_count > 0)
        m->truncate_segment = s.segments[0].number;
    m->truncate_offset = 0;
    disk_scan_fini(&s);
    return m->truncate_segment != 0;
}

static void
plan_truncation(struct disk *d, const struct disk_error *reason, struct disk_repair *m)
{
    struct disk_error e;
    uint64_t last = 0;
    uint64_t seen = 0;
    uint64_t term = 0;
    bool is_discarded;
    find_highest(d, &seen, &term);
    /* Scan as if the boot file recorded a machine crash, as it will after the
     * repair. */
    d->boot = (struct disk_boot){.is_crashed = true};
    m->is_boot =
        reason->file[0] == 0 && try_scan(d, &last, &is_discarded, &e) == ST_OK && !is_discarded;
    if (m->is_boot) {
        m->is_possible = true;
        m->lost_first = last + 1;
        return;
    }
    if (!find_truncation_point(d, reason, m))
        return;
    d->scan_until = m->truncate_segment;
    d->scan_offset = m->truncate_offset;
    m->is_possible = try_scan(d, &last, &is_discarded, &e) == ST_OK;
    d->scan_until = d->scan_offset = 0;
    if (!m->is_possible)
        snprintf(m->reason, sizeof m->reason, "%.300s", e.text);
    m->lost_first = last + 1;
    m->lost_last = seen > last ? seen : last + 1;
}

static void
plan_log(struct disk *d, struct disk_repair *m, struct rlog_members *ret_members)
{
    struct disk_error e;
    uint64_t last;
    bool is_discarded;
    enum status st = try_scan(d, &last, &is_discarded, &e);
    *ret_members = e.members;
    m->is_possible = st == ST_OK;
    if (st == ST_OK)
        return;
    snprintf(m->reason, sizeof m->reason, "%.319s", e.text);
    if (st == ST_CORRUPT && plan_drop(d, m))
        m->is_possible = true;
    else if (st == ST_CORRUPT)
        plan_truncation(d, &e, m);
}

/* Plans to recreate the corrupt meta files with a term above all terms in the log and
 * the snapshot. The node's last vote is lost, so this is safe only if it is the
 * cluster's only member and cannot have voted for another node. */
static void
plan_meta(struct disk *d, const struct disk_options *o, struct disk_repair *m)
{
    uint64_t index = 0;
    find_highest(d, &index, &m->term);
    if (d->rlog.found.snapshot.term > m->term)
        m->term = d->rlog.found.snapshot.term;
    m->term++;
    m->is_meta = true;
    if (o->node_id == 0 || (d->node_id != 0 && o->node_id != d->node_id) ||
        (d->node_id != 0 && get_u64(o->cluster_id) != d->cluster)) {
        m->is_possible = false;
        snprintf(m->reason, sizeof m->reason,
                 "both meta files are damaged: pass the node's configuration with "
                 "--config so that they can be recreated");
    }
}

/* Returns true if the repaired log would make the node one of an earlier set of voters. A former
 * majority, such as the node alone, could then elect a leader without the current voters. */
static bool
undoes_change_of_voters(struct disk *d, const struct disk_repair *m)
{
    struct disk_error e;
    uint64_t last;
    bool is_discarded;
    if (d->meta.voters_crc == 0 || (m->lost_first == 0 && !m->drops_snapshots))
        return false;
    d->scan_from = m->drop_below;
    d->scan_until = m->truncate_segment;
    d->scan_offset = m->truncate_offset;
    (void)try_scan(d, &last, &is_discarded, &e);
    d->scan_from = d->scan_until = d->scan_offset = 0;
    const struct rlog_member *self = rlog_members_find(&e.members, d->node_id);
    return self != NULL && self->is_voter && disk_voters_crc(&e.members) != d->meta.voters_crc;
}

static enum status
plan(struct disk *d, const struct disk_options *o, struct disk_repair *m, struct disk_error *e)
{
    struct disk_error meta_error;
    struct rlog_members members = {0};
    enum status st = disk_open_read_only(d, o, &meta_error, e);
    if (st != ST_OK)
        return st;
    choose_snapshot(d, m);
    plan_log(d, m, &members);
    if (meta_error.text[0] != 0)
        plan_meta(d, o, m);
    bool is_lone = members.count == 1;
    if (members.count > 1 && meta_error.text[0] == 0)
        m->by_others = rlog_members_can_spare(&members, d->node_id);
    if (members.count == 0 || (m->is_meta && !is_lone)) {
        m->is_possible = false;
        snprintf(m->reason, sizeof m->reason, "%s",
                 members.count == 0
                     ? "the cluster's members cannot be read from the log or a snapshot"
                     : "both meta files are damaged: this node's last vote is unknown, "
                       "and it is not the only voter");
    }
    if (m->is_possible && !m->by_others && undoes_change_of_voters(d, m)) {
        m->is_possible = false;
        snprintf(m->reason, sizeof m->reason,
                 "a repair would undo a change of the voters, " DISK_SPLIT_ADVICE);
    }
    return ST_OK;
}

enum status
disk_repair_plan(const struct disk_options *options,
                 struct disk_repair *ret_repair,
                 struct disk_error *ret_error)
{
    memset(ret_repair, 0, sizeof *ret_repair);
    memset(ret_error, 0, sizeof *ret_error);
    struct disk *d = disk_new(options);
    enum status st = plan(d, options, ret_repair, ret_error);
    disk_free(d);
    return st;
}

/* --- Execution --- */

static int
copy_file(int from_fd, const char *name, int to_fd)
{
    uint8_t *buffer = mem_alloc(COPY_BYTES);
    int in = openat(from_fd, name, O_RDONLY | O_CLOEXEC);
    int out = openat(to_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t n = in < 0 || out < 0 ? -1 : 1;
    off_t at = 0;
    while (n > 0) { /* The file size bounds this loop. */
        n = pread(in, buffer, COPY_BYTES, at);
        if (n > 0 && pwrite(out, buffer, (size_t)n, at) != n)
            n = -1;
        at += n > 0 ? n : 0;
    }
    if (n == 0 && fsync(out) != 0)
        n = -1;
    int error = errno;
    disk_close_fd(in);
    disk_close_fd(out);
    mem_free(buffer);
    errno = error;
    return (int)n;
}

/* Hard-links all files of the directory from_fd into the directory `path`. The file
 * whose name is in `written` is copied instead, because the repair will modify it. A
 * file that cannot be linked is also copied. */
static int
preserve_dir(struct disk *d, int from_fd, const char *path, const char *written)
{
    int rv = -1;
    int to_fd = -1;
    if (mkdirat(d->dir_fd, path, 0700) == 0)
        to_fd = openat(d->dir_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = disk_open_listing(from_fd, ".");
    if (to_fd >= 0 && dir != NULL)
        rv = 0;
    const struct dirent *entry;
    while (rv == 0 && (entry = readdir(dir)) != NULL) {
        if (entry->d_name[0] == '.')
            continue;
        if (strcmp(entry->d_name, written) == 0 ||
            linkat(from_fd, entry->d_name, to_fd, entry->d_name, 0) != 0)
            rv = copy_file(from_fd, entry->d_name, to_fd);
    }
    if (rv == 0)
        rv = fsync(to_fd);
    int error = errno;
    if (dir != NULL)
        closedir(dir);
    disk_close_fd(to_fd);
    errno = error;
    return rv;
}

static enum status
preserve_all(struct disk *d,
             const struct disk_repair *m,
             char ret_quarantine[DISK_QUARANTINE_NAME_BYTES],
             struct disk_error *e)
{
    char written[DISK_NAME_MAX] = "";
    if (m->truncate_segment != 0)
        disk_segment_name(m->truncate_segment, written);
    enum status st = disk_check_quarantines(d, false, e);
    if (st == ST_OK)
        st = disk_create_quarantine(d, m->reason, e);
    if (st == ST_OK && (preserve_dir(d, d->log_fd, "quarantine/log", written) != 0 ||
                        preserve_dir(d, d->snap_fd, "quarantine/snapshots", "") != 0))
        st = disk_fail(e, "%s: repair failed: copying", d->dir);
    return st == ST_OK ? disk_name_quarantine(d, ret_quarantine, e) : st;
}

/* Deletes and truncates segments, newest first. A crash therefore leaves a prefix of
 * the log that is still detected as corrupt. */
static int
truncate_log(struct disk *d, const struct disk_repair *m)
{
    struct disk_error e;
    struct disk_scan s = {0};
    char name[DISK_NAME_MAX];
    int rv = disk_list_segments(d, &s, &e) == ST_OK ? 0 : -1;
    for (size_t i = s.segment_count; rv == 0 && i-- > 0;) {
        uint64_t number = s.segments[i].number;
        bool is_dropped = number < m->drop_below;
        if (m->truncate_segment != 0)
            is_dropped = number > m->truncate_segment ||
                         (number == m->truncate_segment && m->truncate_offset == 0);
        if (is_dropped)
            rv = disk_delete_segment(&d->sys, d->log_fd, number);
    }
    disk_scan_fini(&s);
    if (rv != 0 || m->truncate_segment == 0 || m->truncate_offset == 0)
        return rv;
    disk_segment_name(m->truncate_segment, name);
    int fd = openat(d->log_fd, name, O_RDWR | O_CLOEXEC);
    rv = fd < 0 ? -1 : ftruncate(fd, (off_t)m->truncate_offset);
    if (rv == 0)
        rv = fsync(fd);
    disk_close_fd(fd);
    return rv;
}

static int
drop_snapshots(struct disk *d, const struct disk_repair *m)
{
    char names[DISK_SNAPSHOTS_MAX][DISK_NAME_MAX];
    unsigned count = m->drops_snapshots ? disk_list_snapshots(d, names) : 0;
    for (unsigned i = 0; i < count; i++) {
        uint64_t index = 0;
        uint64_t term;
        (void)disk_snapshot_parse(names[i], &index, &term);
        if (index > m->keep_snapshot && unlinkat(d->snap_fd, names[i], 0) != 0)
            return -1;
    }
    return fsync(d->snap_fd);
}

static enum status
repair(struct disk *d,
       const struct disk_options *o,
       const struct disk_repair *m,
       char ret_quarantine[DISK_QUARANTINE_NAME_BYTES],
       struct disk_error *e)
{
    struct disk_error ignored;
    enum status st = disk_open_directory(d, e);
    if (st == ST_OK)
        st = disk_lock(d, e);
    if (st == ST_OK)
        st = disk_open_dirs(d, e);
    if (st == ST_OK && disk_read_meta(d, &ignored) != ST_OK && !m->is_meta) {
        *e = ignored;
        st = ST_CORRUPT;
    }
    if (st == ST_OK)
        st = preserve_all(d, m, ret_quarantine, e);
    if (st != ST_OK)
        return st;
    if (m->is_meta) {
        d->meta = (struct disk_meta){.node_id = o->node_id, .term = m->term};
        memcpy(d->meta.cluster_id, o->cluster_id, DISK_CLUSTER_ID_BYTES);
    }
    /* Acknowledged entries may be lost, so the node must start in the recovering
     * state. */
    d->boot = (struct disk_boot){.is_crashed = true};
    if (disk_write_boot(d) != ST_OK || disk_write_meta(d) != ST_OK || drop_snapshots(d, m) != 0 ||
        truncate_log(d, m) != 0)
        return disk_fail(e, "%s: repair failed: writing", d->dir);
    return ST_OK;
}

enum status
disk_repair_apply(const struct disk_options *options,
                  const struct disk_repair *repair_plan,
                  char ret_quarantine[DISK_QUARANTINE_NAME_BYTES],
                  struct disk_error *ret_error)
{
    memset(ret_error, 0, sizeof *ret_error);
    ret_quarantine[0] = 0;
    struct disk *d = disk_new(options);
    enum status st = repair(d, options, repair_plan, ret_quarantine, ret_error);
    disk_free(d);
    return st;
}
