/* Quarantines a corrupt log, which means moving it to a separate directory. The node
 * then continues with an empty log, and does not vote until it has caught up with a
 * leader (rule GATE_STRICT in docs/internals/raft.md).
 *
 * 1. Create quarantine/ with the reason and copies of the boot and meta files.
 * 2. Record DISK_REJOIN_MOVING in meta. From then on, every start completes the
 *    remaining steps.
 * 3. Move the log and snapshots into quarantine/.
 * 4. Rename quarantine/ to quarantine-DATE/.
 * 5. Create empty log and snapshot directories, and a boot file that records a machine
 *    crash.
 * 6. Record DISK_REJOIN_WAITING in meta, which stays until recovery ends.
 *
 * Each step is idempotent and is durable before the next begins. A file that is missing
 * from its source has already been moved. The term and vote stay in meta, and nothing
 * is deleted. */
#include "raft/disk/internal.h"

#include "base/version.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define SMALL_FILE_BYTES 4096 /* The maximum size of a copied file. */
#define SUFFIX_MAX       99
#define HOUR_SECS        3600
#define PREFIX           "quarantine-"
#define DATE_FORMAT      "%Y%m%dT%H%M%SZ"

static const char *const moved[] = {"log", "snapshots"};
static const char *const copied[] = {"boot", "meta-1", "meta-2"};

static enum status
fail(struct disk *d, struct disk_error *e, const char *what)
{
    return disk_fail(e, "%s: cannot quarantine the log: %s", d->dir, what);
}

static bool
exists(int dir_fd, const char *name)
{
    struct stat stat;
    return fstatat(dir_fd, name, &stat, AT_SYMLINK_NOFOLLOW) == 0;
}

bool
disk_parse_dated_name(const char *name, const char *prefix, int64_t *ret_time)
{
    struct tm tm = {0};
    if (strncmp(name, prefix, strlen(prefix)) != 0)
        return false;
    const char *end = strptime(name + strlen(prefix), DATE_FORMAT, &tm);
    if (end == NULL || (*end != 0 && *end != '-'))
        return false;
    *ret_time = timegm(&tm);
    return true;
}

bool
disk_quarantine_parse(const char *name, int64_t *ret_time)
{
    return disk_parse_dated_name(name, PREFIX, ret_time);
}

static struct tm
now_utc(void)
{
    struct tm tm;
    time_t now = time(NULL);
    return *gmtime_r(&now, &tm);
}

void
disk_make_dated_name(const struct disk *d,
                     const char *prefix,
                     char ret_name[DISK_QUARANTINE_NAME_BYTES])
{
    struct tm tm = now_utc();
    size_t size = (size_t)snprintf(ret_name, DISK_QUARANTINE_NAME_BYTES, "%s", prefix);
    size += strftime(ret_name + size, DISK_QUARANTINE_NAME_BYTES - size, DATE_FORMAT, &tm);
    for (unsigned i = 2; exists(d->dir_fd, ret_name) && i <= SUFFIX_MAX; i++)
        snprintf(ret_name + size, DISK_QUARANTINE_NAME_BYTES - size, "-%u", i);
}

/* The number of quarantines in total and in the last hour, with the oldest and newest
 * names. */
struct quarantines {
    unsigned count;
    unsigned recent;
    char first[DISK_QUARANTINE_NAME_BYTES];
    char last[DISK_QUARANTINE_NAME_BYTES];
};

static int
count_quarantines(struct disk *d, struct quarantines *a)
{
    memset(a, 0, sizeof *a);
    DIR *dir = disk_open_listing(d->dir_fd, ".");
    if (dir == NULL)
        return -1;
    int64_t now = time(NULL);
    const struct dirent *entry;
    while ((entry = readdir(dir)) != NULL) {
        int64_t at;
        if (strlen(entry->d_name) >= sizeof a->first || !disk_quarantine_parse(entry->d_name, &at))
            continue;
        a->count++;
        a->recent += at > now - HOUR_SECS && at <= now + HOUR_SECS;
        if (a->first[0] == 0 || strcmp(entry->d_name, a->first) < 0)
            memcpy(a->first, entry->d_name, strlen(entry->d_name) + 1);
        if (strcmp(entry->d_name, a->last) > 0)
            memcpy(a->last, entry->d_name, strlen(entry->d_name) + 1);
    }
    closedir(dir);
    return 0;
}

enum status
disk_check_quarantines(struct disk *d, bool is_hourly, struct disk_error *e)
{
    struct quarantines a;
    if (count_quarantines(d, &a) != 0)
        return fail(d, e, "listing");
    if (a.count >= DISK_QUARANTINES_MAX) {
        disk_error_set(e,
                       "%s: %u logs are already quarantined, from %s to %s: remove the "
                       "directories that you no longer need",
                       d->dir, a.count, a.first, a.last);
        return ST_RANGE;
    }
    if (is_hourly && a.recent >= DISK_QUARANTINES_PER_HOUR) {
        disk_error_set(e,
                       "%s: %u logs were quarantined within an hour, most recently in "
                       "%s: check the disk for faults",
                       d->dir, a.recent, a.last);
        return ST_AGAIN;
    }
    return ST_OK;
}

static void
copy_small(struct disk *d, int to_fd, const char *name)
{
    uint8_t bytes[SMALL_FILE_BYTES];
    int fd = openat(d->dir_fd, name, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : pread(fd, bytes, sizeof bytes, 0);
    disk_close_fd(fd);
    if (size >= 0)
        (void)disk_replace_file(&d->sys, to_fd, name, bytes, (size_t)size);
}

int
disk_write_reason(
    struct disk *d, int to_fd, const char *name, const char *title, const char *reason)
{
    char date[40];
    char text[DISK_REASON_FILE_BYTES];
    struct tm tm = now_utc();
    strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%SZ", &tm);
    int size = snprintf(text, sizeof text,
                        "%s\ndate: %s\nnode: %" PRIu64 "\nversion: %s" DISK_REASON_LABEL "%.640s\n",
                        title, date, d->node_id, version_text(), reason);
    return disk_replace_file(&d->sys, to_fd, name, text, (size_t)size);
}

/* Writes the reason for the quarantine to the directory to_fd, and copies the boot and
 * meta files there for operators. Failures such as a full disk are ignored, because the
 * reason is also logged. */
static void
write_reason(struct disk *d, int to_fd, const char *reason)
{
    (void)disk_write_reason(d, to_fd, "reason",
                            "This log was quarantined, and the node continued without it.", reason);
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++)
        copy_small(d, to_fd, copied[i]);
}

enum status
disk_name_quarantine(struct disk *d,
                     char ret_name[DISK_QUARANTINE_NAME_BYTES],
                     struct disk_error *e)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    disk_make_dated_name(d, PREFIX, name);
    if (d->sys.renameat(d->dir_fd, "quarantine", d->dir_fd, name) != 0 ||
        d->sys.fsync(d->dir_fd) != 0)
        return fail(d, e, "renaming");
    memcpy(ret_name, name, strlen(name) + 1);
    return ST_OK;
}

/* Moves the log and snapshots into quarantine/, and renames that directory to
 * quarantine-DATE/ (steps 3 and 4 in the file comment). */
static enum status
move_away(struct disk *d, char ret_name[DISK_QUARANTINE_NAME_BYTES], struct disk_error *e)
{
    int fd = openat(d->dir_fd, "quarantine", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return ST_OK; /* The directory was already renamed. */
    if (fd < 0)
        return fail(d, e, "quarantine");
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < sizeof moved / sizeof moved[0]; i++) {
        rv = d->sys.renameat(d->dir_fd, moved[i], fd, moved[i]);
        if (rv != 0 && errno == ENOENT)
            rv = 0; /* The directory was already moved. */
    }
    if (rv == 0)
        rv = d->sys.fsync(fd);
    if (rv == 0)
        rv = d->sys.fsync(d->dir_fd);
    enum status st = rv == 0 ? ST_OK : fail(d, e, "moving");
    close(fd);
    return st == ST_OK ? disk_name_quarantine(d, ret_name, e) : st;
}

enum status
disk_finish_quarantine(struct disk *d,
                       char ret_name[DISK_QUARANTINE_NAME_BYTES],
                       struct disk_error *e)
{
    ret_name[0] = 0;
    enum status st = move_away(d, ret_name, e);
    if (st != ST_OK)
        return st;
    for (size_t i = 0; i < sizeof moved / sizeof moved[0]; i++)
        if (d->sys.mkdirat(d->dir_fd, moved[i], 0700) != 0 && errno != EEXIST)
            return fail(d, e, moved[i]);
    if (d->sys.fsync(d->dir_fd) != 0)
        return fail(d, e, "syncing");
    d->boot = (struct disk_boot){.is_crashed = true};
    d->meta.rejoin = DISK_REJOIN_WAITING;
    if (disk_write_boot(d) != ST_OK || disk_write_meta(d) != ST_OK)
        return fail(d, e, "meta");
    return ST_OK;
}

/* Performs step 1 in the file comment. If a directory named "quarantine" already exists
 * and contains a log or snapshots, it is first given a dated name, so that its contents
 * are preserved. */
enum status
disk_create_quarantine(struct disk *d, const char *reason, struct disk_error *e)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    enum status st = ST_OK;
    if (exists(d->dir_fd, "quarantine/log") || exists(d->dir_fd, "quarantine/snapshots"))
        st = disk_name_quarantine(d, name, e);
    if (st != ST_OK)
        return st;
    if (d->sys.mkdirat(d->dir_fd, "quarantine", 0700) != 0 && errno != EEXIST)
        return fail(d, e, "quarantine");
    int fd = openat(d->dir_fd, "quarantine", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return fail(d, e, "quarantine");
    write_reason(d, fd, reason);
    int rv = d->sys.fsync(fd);
    if (rv == 0)
        rv = d->sys.fsync(d->dir_fd);
    st = rv == 0 ? ST_OK : fail(d, e, "quarantine");
    close(fd);
    return st;
}

static enum status
quarantine(struct disk *d,
           const struct disk_options *o,
           const char *reason,
           char ret_name[DISK_QUARANTINE_NAME_BYTES],
           struct disk_error *e)
{
    enum status st = disk_open_owned(d, o, e);
    if (st == ST_OK && d->meta.rejoin != DISK_REJOIN_MOVING) {
        st = disk_check_quarantines(d, true, e);
        if (st == ST_OK)
            st = disk_create_quarantine(d, reason, e);
        d->meta.rejoin = DISK_REJOIN_MOVING;
        if (st == ST_OK && disk_write_meta(d) != ST_OK)
            st = fail(d, e, "meta");
    }
    return st == ST_OK ? disk_finish_quarantine(d, ret_name, e) : st;
}

enum status
disk_quarantine(const struct disk_options *options,
                const char *reason,
                char ret_name[DISK_QUARANTINE_NAME_BYTES],
                struct disk_error *ret_error)
{
    memset(ret_error, 0, sizeof *ret_error);
    ret_name[0] = 0;
    struct disk *d = disk_new(options);
    enum status st = quarantine(d, options, reason, ret_name, ret_error);
    disk_free(d);
    return st;
}
