/* Maintains the disk reserve and monitors the free space.
 *
 * The reserve consists of segment-sized files that are allocated while space is
 * available. When the disk is full, they let the log continue with acks, deletes and
 * elections. They also provide space for the snapshot that releases old segments.
 *
 * If a segment cannot be created, a reserve file is renamed to become that segment, so
 * no other process can claim the space in between. For a snapshot, a reserve file is
 * deleted.
 *
 * The disk counts as full if the reserve has been used, or if the segment after the
 * next would need it. To avoid flapping, that state ends only when the reserve is
 * complete and there is space for two segments.
 *
 * disk_open() uses the reserve before the threads start. Afterwards, only the
 * background thread uses it. */
#include "raft/disk/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SMALL_DISK_BYTES      (UINT64_C(1) << 30)
#define SEGMENT_MIN_BYTES     (1u << 20)
/* At least this many segments must fit in the file system. */
#define SEGMENTS_PER_DISK_MIN 8
/* A node that has run out of inodes keeps freeing a few, such as those of temporary files. */
#define INODES_MIN            16
#define RESERVE_FILES_MAX     4
#define RESERVE_FILES_MIN     1 /* The number of reserve files on a small file system. */

static void
name_of(uint32_t i, char out[DISK_NAME_MAX])
{
    snprintf(out, DISK_NAME_MAX, "reserve-%u", i + 1);
}

/* Returns the free disk space in bytes, or UINT64_MAX if it is unknown. Also updates
 * d->lacks_inodes. */
static uint64_t
free_bytes(struct disk *d)
{
    struct statvfs s;
    if (d->sys.fstatvfs(d->dir_fd, &s) != 0)
        return UINT64_MAX;
    /* A file system without a fixed number of inodes reports a total of 0. */
    atomic_store(&d->lacks_inodes, s.f_files != 0 && s.f_favail < INODES_MIN);
    /* On Btrfs, f_bfree includes space that even root cannot use for data. */
    return (uint64_t)s.f_bavail * s.f_frsize;
}

static void
update_reserve_bytes(struct disk *d)
{
    uint64_t count = (uint64_t)__builtin_popcount(d->reserve);
    atomic_store(&d->reserve_bytes, count * d->segment_bytes);
}

void
disk_reserve_open(struct disk *d, bool is_size_free)
{
    struct statvfs s;
    struct stat stat;
    char name[DISK_NAME_MAX];
    d->reserve_want = RESERVE_FILES_MAX;
    if (d->sys.fstatvfs(d->dir_fd, &s) == 0) {
        uint64_t total = (uint64_t)s.f_blocks * s.f_frsize;
        if (total < SMALL_DISK_BYTES)
            d->reserve_want = RESERVE_FILES_MIN;
        while (is_size_free && d->segment_bytes > SEGMENT_MIN_BYTES &&
               d->segment_bytes > total / SEGMENTS_PER_DISK_MIN)
            d->segment_bytes /= 2;
        d->capacity_bytes = total;
    }
    atomic_store(&d->free_bytes, free_bytes(d));
    d->reserve = 0;
    for (uint32_t i = 0; i < RESERVE_FILES_MAX; i++) {
        name_of(i, name);
        if (fstatat(d->dir_fd, name, &stat, AT_SYMLINK_NOFOLLOW) != 0)
            continue;
        if (i < d->reserve_want && S_ISREG(stat.st_mode) &&
            (uint64_t)stat.st_size == d->segment_bytes)
            d->reserve |= 1u << i;
        else
            unlinkat(d->dir_fd, name, 0);
    }
    update_reserve_bytes(d);
}

/* Marks one reserve file as used in the bitmap d->reserve, and writes its file name to
 * `name`. Returns false if no reserve file is left. */
static bool
pop_reserve_file(struct disk *d, char name[DISK_NAME_MAX])
{
    for (uint32_t i = 0; i < RESERVE_FILES_MAX; i++)
        if ((d->reserve & 1u << i) != 0) {
            d->reserve &= ~(1u << i);
            update_reserve_bytes(d);
            name_of(i, name);
            return true;
        }
    return false;
}

int
disk_reserve_segment(struct disk *d)
{
    char name[DISK_NAME_MAX];
    if (!pop_reserve_file(d, name)) {
        errno = ENOSPC;
        return -1;
    }
    if (renameat(d->dir_fd, name, d->log_fd, "next.tmp") != 0)
        return -1;
    return openat(d->log_fd, "next.tmp", O_RDWR | O_CLOEXEC);
}

bool
disk_reserve_release(struct disk *d)
{
    char name[DISK_NAME_MAX];
    if (!pop_reserve_file(d, name))
        return false;
    atomic_store(&d->is_full, true);
    unlinkat(d->dir_fd, name, 0);
    /* The space of the deleted file becomes available with this fsync. */
    return fsync(d->dir_fd) == 0;
}

/* Allocates space by writing zeros, for file systems without fallocate. */
static int
write_zeros(int fd, uint64_t bytes)
{
    static const uint8_t zeros[64 << 10];
    for (uint64_t at = 0; at < bytes;) {
        size_t size = bytes - at < sizeof zeros ? (size_t)(bytes - at) : sizeof zeros;
        ssize_t n = pwrite(fd, zeros, size, (off_t)at);
        if (n <= 0 && errno != EINTR)
            return -1;
        at += n > 0 ? (uint64_t)n : 0;
    }
    return 0;
}

static int
create_reserve_file(struct disk *d, uint32_t i)
{
    char name[DISK_NAME_MAX];
    name_of(i, name);
    int fd = openat(d->dir_fd, "reserve.tmp", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -1;
    int rv = d->sys.fallocate(fd, 0, 0, (off_t)d->segment_bytes);
    if (rv != 0 && (errno == EOPNOTSUPP || errno == ENOSYS))
        rv = write_zeros(fd, d->segment_bytes);
    if (rv == 0)
        rv = fsync(fd);
    if (rv == 0)
        rv = renameat(d->dir_fd, "reserve.tmp", d->dir_fd, name);
    int error = errno;
    close(fd);
    if (rv != 0)
        unlinkat(d->dir_fd, "reserve.tmp", 0);
    errno = error;
    return rv;
}

/* Creates the missing reserve files. Returns false if the reserve is still
 * incomplete. */
static bool
refill(struct disk *d)
{
    for (uint32_t i = 0; i < d->reserve_want; i++) {
        if ((d->reserve & 1u << i) != 0)
            continue;
        if (free_bytes(d) < d->segment_bytes)
            return false;
        disk_begin_busy(d, DISK_BUSY_STEP); /* Each file is a step. */
        if (create_reserve_file(d, i) != 0) {
            if (disk_errno_status(errno) != ST_FULL)
                disk_report_failure(d, "creating the disk reserve", errno);
            return false;
        }
        d->reserve |= 1u << i;
        update_reserve_bytes(d);
    }
    return true;
}

void
disk_reserve_refill(struct disk *d, bool is_log_waiting)
{
    /* True if a write of the log is waiting for space. */
    bool is_starved = atomic_load(&d->is_starved);
    if (is_starved && free_bytes(d) < d->segment_bytes)
        (void)disk_reserve_release(d);
    /* Do not recreate reserve files while the log is waiting for disk space, because
     * the log has priority. */
    bool is_complete = !is_starved && !is_log_waiting && refill(d);
    uint64_t min = d->segment_bytes * (atomic_load(&d->is_full) ? 2 : 1);
    uint64_t available = free_bytes(d);
    atomic_store(&d->free_bytes, available);
    atomic_store(&d->is_full, !is_complete || available < min);
}
