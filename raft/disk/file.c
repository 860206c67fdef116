/* Provides file names, complete reads and writes, and atomic file replacement for the
 * data directory. */
#include "raft/disk/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

void
disk_error_set(struct disk_error *e, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(e->text, sizeof e->text, format, args);
    va_end(args);
}

enum status
disk_fail(struct disk_error *e, const char *format, ...)
{
    int error = errno;
    va_list args;
    va_start(args, format);
    vsnprintf(e->text, sizeof e->text, format, args);
    va_end(args);
    size_t size = strlen(e->text);
    snprintf(e->text + size, sizeof e->text - size, ": %s", strerror(error));
    return disk_errno_status(error);
}

void
disk_error_set_location(struct disk_error *e, const char *dir, const char *name, uint64_t at)
{
    snprintf(e->file, sizeof e->file, "%s%s%s", dir, dir[0] != 0 ? "/" : "", name);
    e->offset = at;
}

enum status
disk_errno_status(int error)
{
    return error == ENOSPC || error == EDQUOT ? ST_FULL : ST_IO;
}

void
disk_segment_name(uint64_t number, char out[DISK_NAME_MAX])
{
    snprintf(out, DISK_NAME_MAX, "%016" PRIx64 ".seg", number);
}

void
disk_snapshot_name(const struct rlog_snapshot_meta *m, char out[DISK_NAME_MAX])
{
    snprintf(out, DISK_NAME_MAX, "%016" PRIx64 "-%016" PRIx64 ".snap", m->index, m->term);
}

const char *
disk_temporary_name(bool is_incoming)
{
    return is_incoming ? "incoming.tmp" : "local.tmp";
}

static bool
parse_hex16(const char *text, uint64_t *ret_value)
{
    uint64_t v = 0;
    for (int i = 0; i < 16; i++) {
        char c = text[i];
        unsigned digit;
        if (c >= '0' && c <= '9')
            digit = (unsigned)(c - '0');
        else if (c >= 'a' && c <= 'f')
            digit = (unsigned)(c - 'a') + 10;
        else
            return false;
        v = v << 4 | digit;
    }
    *ret_value = v;
    return true;
}

bool
disk_segment_parse(const char *name, uint64_t *ret_number)
{
    return strlen(name) == 20 && strcmp(name + 16, ".seg") == 0 && parse_hex16(name, ret_number) &&
           *ret_number != 0;
}

bool
disk_snapshot_parse(const char *name, uint64_t *ret_index, uint64_t *ret_term)
{
    return strlen(name) == 38 && name[16] == '-' && strcmp(name + 33, ".snap") == 0 &&
           parse_hex16(name, ret_index) && parse_hex16(name + 17, ret_term) && *ret_index != 0;
}

int
disk_write_resume(const struct disk_sys *sys, int fd, struct disk_pending_write *left)
{
    while (left->count > 0) {
        ssize_t n = sys->pwritev(fd, left->iov, left->count, (off_t)left->offset);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0) {
            if (n == 0)
                errno = EIO;
            return -1;
        }
        left->offset += (uint64_t)n;
        while (left->count > 0 && (size_t)n >= left->iov->iov_len) {
            n -= (ssize_t)left->iov->iov_len;
            left->iov++;
            left->count--;
        }
        if (left->count > 0) {
            left->iov->iov_base = (uint8_t *)left->iov->iov_base + n;
            left->iov->iov_len -= (size_t)n;
        }
    }
    return 0;
}

int
disk_write_at(const struct disk_sys *sys, int fd, const void *data, size_t size, uint64_t offset)
{
    struct iovec iov = {.iov_base = (void *)(uintptr_t)data, .iov_len = size};
    struct disk_pending_write left = {&iov, size > 0 ? 1 : 0, offset};
    return disk_write_resume(sys, fd, &left);
}

int
disk_read_at(int fd, void *data, size_t size, uint64_t offset)
{
    uint8_t *at = data;
    while (size > 0) {
        ssize_t n = pread(fd, at, size, (off_t)offset);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -1;
        if (n == 0)
            return 1;
        at += n;
        size -= (size_t)n;
        offset += (uint64_t)n;
    }
    return 0;
}

enum status
disk_read_file(int dir_fd, const char *name, void *data, size_t size)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? ST_NOTFOUND : ST_IO;
    int rv = disk_read_at(fd, data, size, 0);
    disk_close_fd(fd);
    return rv == 0 ? ST_OK : rv < 0 ? ST_IO : ST_CORRUPT;
}

void
disk_close_fd(int fd)
{
    int error = errno;
    if (fd >= 0)
        close(fd);
    errno = error;
}

DIR *
disk_open_listing(int dir_fd, const char *name)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *listing = fd < 0 ? NULL : fdopendir(fd);
    if (listing == NULL)
        disk_close_fd(fd);
    return listing;
}

int
disk_delete_segment(const struct disk_sys *sys, int log_fd, uint64_t number)
{
    char name[DISK_NAME_MAX];
    disk_segment_name(number, name);
    return unlinkat(log_fd, name, 0) != 0 && errno != ENOENT ? -1 : sys->fsync(log_fd);
}

/* Closes and deletes a temporary file after a failure. Returns -1 and preserves errno. */
static int
discard(int dir_fd, const char *name, int fd)
{
    int error = errno;
    close(fd);
    unlinkat(dir_fd, name, 0);
    errno = error;
    return -1;
}

int
disk_replace_file(
    const struct disk_sys *sys, int dir_fd, const char *name, const void *data, size_t size)
{
    char temporary[DISK_NAME_MAX];
    snprintf(temporary, sizeof temporary, "%s.tmp", name);
    int fd = openat(dir_fd, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -1;
    if (disk_write_at(sys, fd, data, size, 0) != 0 || sys->fdatasync(fd) != 0)
        return discard(dir_fd, temporary, fd);
    close(fd);
    if (renameat(dir_fd, temporary, dir_fd, name) != 0)
        return -1;
    return fsync(dir_fd);
}

int
disk_finish_segment(const struct disk_sys *sys,
                    int log_fd,
                    int fd,
                    const struct segment_header *header)
{
    char name[DISK_NAME_MAX];
    uint8_t header_bytes[SEGMENT_HEADER_BYTES];
    disk_segment_name(header->number, name);
    segment_header_put(header_bytes, header);
    int rv = disk_write_at(sys, fd, header_bytes, sizeof header_bytes, 0);
    if (rv == 0)
        rv = sys->fdatasync(fd);
    if (rv == 0)
        rv = renameat(log_fd, "next.tmp", log_fd, name);
    if (rv == 0)
        rv = fsync(log_fd);
    if (rv == 0)
        return fd;
    return discard(log_fd, "next.tmp", fd);
}

int
disk_allocate_segment(const struct disk_sys *sys, int log_fd, uint64_t bytes)
{
    int fd = openat(log_fd, "next.tmp", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -1;
    /* Preallocate the segment so that later writes cannot run out of space. If the file
     * system cannot preallocate, only set the size. */
    int rv = sys->fallocate(fd, 0, 0, (off_t)bytes);
    if (rv != 0 && (errno == EOPNOTSUPP || errno == ENOSYS))
        rv = ftruncate(fd, (off_t)bytes);
    return rv == 0 ? fd : discard(log_fd, "next.tmp", fd);
}

uint64_t
disk_salt(uint64_t base, uint64_t number)
{
    uint64_t z = base + number * UINT64_C(0x9E3779B97F4A7C15);
    z = (z ^ (z >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94D049BB133111EB);
    return z ^ (z >> 31);
}

const struct disk_sys disk_real_sys = {pwritev, pwrite,  fdatasync, fallocate,
                                       fsync,   mkdirat, renameat,  fstatvfs};
