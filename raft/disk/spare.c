/* Keeps the files of trimmed log segments as spares, and turns them into new segments.
 *
 * A new file costs much more than its creation. The kernel must allocate its pages, each
 * fsync must record which of its blocks are now written, and its deletion must free the
 * pages and blocks again. Overwriting a spare avoids all of that.
 *
 * A reused segment still contains the records of its earlier use. The startup scan cannot
 * mistake them for log entries, because every segment has its own checksum salt. It does
 * not mistake them for a torn tail either, because an end marker follows the last record
 * (raft/disk/format.h).
 *
 * Spares exist only while the log is growing and disk space is plentiful. Only the
 * background thread uses them. */
#include "raft/disk/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define SPARES_MAX        8
/* Spares are kept only while the free disk space could hold this many segments. */
#define FREE_SEGMENTS_MIN 64
/* All spares are deleted if none was added or used for this time. */
#define UNUSED_MAX_US     (UINT64_C(60) * 1000000)

static void
name_of(uint32_t i, char out[DISK_NAME_MAX])
{
    snprintf(out, DISK_NAME_MAX, "spare-%u.tmp", i + 1);
}

static bool
is_space_plentiful(const struct disk *d)
{
    return !atomic_load(&d->is_full) &&
           disk_free_bytes(d) / d->segment_bytes >= FREE_SEGMENTS_MIN;
}

bool
disk_spare_keep(struct disk *d, const char *segment_name)
{
    struct stat stat;
    char name[DISK_NAME_MAX];
    if (d->spare_count == SPARES_MAX || !is_space_plentiful(d) ||
        fstatat(d->log_fd, segment_name, &stat, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    /* A file with a second hard link may be part of an operator's copy of the data
     * directory, so it must not be overwritten. */
    if ((uint64_t)stat.st_size != d->segment_bytes || stat.st_nlink != 1)
        return false;
    name_of(d->spare_count, name);
    if (renameat(d->log_fd, segment_name, d->dir_fd, name) != 0)
        return false;
    d->spare_count++;
    d->spare_used_us = disk_micros_now();
    return true;
}

int
disk_spare_segment(struct disk *d, const struct segment_header *header)
{
    char name[DISK_NAME_MAX];
    uint8_t marker[DISK_RECORD_HEADER_BYTES];
    if (d->spare_count == 0) {
        errno = ENOENT;
        return -1;
    }
    name_of(--d->spare_count, name);
    d->spare_used_us = disk_micros_now();
    if (renameat(d->dir_fd, name, d->log_fd, "next.tmp") != 0)
        return -1;
    int fd = openat(d->log_fd, "next.tmp", O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return -1;
    unused_marker_put(marker);
    if (disk_write_at(&d->sys, fd, marker, sizeof marker, SEGMENT_HEADER_BYTES) == 0)
        return disk_finish_segment(&d->sys, d->log_fd, fd, header);
    int error = errno;
    close(fd);
    errno = error;
    return -1;
}

void
disk_spare_delete_all(struct disk *d)
{
    char name[DISK_NAME_MAX];
    for (uint32_t i = 0; i < SPARES_MAX; i++) {
        name_of(i, name);
        unlinkat(d->dir_fd, name, 0);
    }
    d->spare_count = 0;
}

void
disk_spare_expire(struct disk *d)
{
    if (d->spare_count > 0 && (disk_micros_now() - d->spare_used_us > UNUSED_MAX_US ||
                               !is_space_plentiful(d)))
        disk_spare_delete_all(d);
}
