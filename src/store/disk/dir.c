/* Implements store/files.h with system calls. */
#include "store/disk/dir.h"

#include "base/io_watch.h"
#include "base/log.h"
#include "base/now.h"
#include "queue/backlog/backlog_fields.h"
#include "queue/topic/topic.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* Each time a file has grown by this many bytes, the kernel is asked to start writing
 * them to disk. A later fsync then has little to do and barely delays the fsyncs of the
 * Raft log. The file's earlier bytes are dropped from the page cache, because they are
 * rarely read. */
#define WRITE_BACK_BYTES (2u << 20)
/* The minimum size of a write that uses direct I/O. For writes this large, the page
 * cache costs more CPU time than direct I/O. */
#define DIRECT_BYTES     (128u << 10)
/* The sticky bit marks an incomplete file. Linux gives it no other meaning for a regular file, and
 * it needs no disk space and disappears with the file. */
#define INCOMPLETE_MODE  S_ISVTX

/* NOLINTNEXTLINE(misc-redundant-expression) */
_Static_assert(ARCHIVE_SEGMENT_BYTES == BACKLOG_SEGMENT_BYTES,
               "write_file() uses one size to recognize a complete segment");

struct path {
    char text[PATH_MAX];
};

/* Returns the path of a segment file, or of the directory if name is NULL. */
static const char *
path_of(struct path *path, struct store_location ctx, const struct segment_name *name)
{
    char file[SEGMENT_FILE_BYTES] = "";
    if (name != NULL)
        segment_name_format(*name, file);
    (void)snprintf(path->text, sizeof path->text, "%s/%s/%s", (const char *)ctx.base,
                   store_kind_name(ctx.kind), file);
    return path->text;
}

const char *
store_dir_failed_event(enum store_kind kind)
{
    return kind == STORE_ARCHIVE ? "archive.failed" : "backlog.failed";
}

/* Finishes a file operation, and closes fd unless it is negative. `is_done` is true if
 * the operation succeeded. If it failed, logs errno and returns ST_FULL or ST_IO. */
static enum status
finish(struct store_location ctx, int fd, bool is_done, const char *doing, const char *path)
{
    int error = errno;
    if (fd >= 0)
        (void)close(fd);
    if (is_done)
        return ST_OK;
    log_limited(LOG_ERROR, store_dir_failed_event(ctx.kind), "doing=%s file=%s detail=%s", doing,
                log_quote(path), log_quote(strerror(error)));
    return error == ENOSPC || error == EDQUOT ? ST_FULL : ST_IO;
}

/* Opens a file without following a symbolic link or blocking on a FIFO. */
static int
open_file(const char *path, int flags)
{
    return open(path, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
}

static void
list_files(struct store_location ctx,
           void (*found_cb)(void *ctx, struct segment_name name),
           void *found_ctx)
{
    struct path path;
    struct segment_name name;
    const struct dirent *entry;
    DIR *dir = opendir(path_of(&path, ctx, NULL));
    if (dir == NULL) {
        (void)finish(ctx, -1, errno == ENOENT, "list", path.text);
        return;
    }
    while ((entry = readdir(dir)) != NULL)
        if (segment_name_parse(entry->d_name, &name))
            found_cb(found_ctx, name);
    (void)closedir(dir);
}

static uint64_t
size_of(struct store_location ctx, struct segment_name name)
{
    struct path path;
    struct stat s;
    bool is_file = lstat(path_of(&path, ctx, &name), &s) == 0 && S_ISREG(s.st_mode);
    return is_file ? (uint64_t)s.st_size : 0;
}

/* Opens a file for writing, and creates it and its directory if necessary. */
static int
create_file(struct store_location ctx, const char *path)
{
    struct path dir;
    int fd = open_file(path, O_WRONLY | O_CREAT);
    if (fd < 0 && errno == ENOENT && mkdir(path_of(&dir, ctx, NULL), 0700) == 0)
        fd = open_file(path, O_WRONLY | O_CREAT);
    return fd;
}

static bool
is_incomplete(struct store_location ctx, struct segment_name name)
{
    struct path path;
    struct stat s;
    return lstat(path_of(&path, ctx, &name), &s) == 0 && (s.st_mode & INCOMPLETE_MODE) != 0;
}

static void
set_incomplete(struct store_location ctx, struct segment_name name, bool is_set)
{
    struct path path;
    struct stat s;
    if (is_incomplete(ctx, name) == is_set)
        return;
    int fd = create_file(ctx, path_of(&path, ctx, &name));
    bool is_done = fd >= 0 && fstat(fd, &s) == 0 &&
                   fchmod(fd, (s.st_mode & ACCESSPERMS) | (is_set ? INCOMPLETE_MODE : 0)) == 0;
    (void)finish(ctx, fd, is_done, "mark", path.text);
}

static enum status
read_file(struct store_location ctx,
          struct segment_name name,
          uint32_t offset,
          uint32_t size_bytes,
          uint8_t *out)
{
    struct path path;
    size_t done = 0;
    int fd = open_file(path_of(&path, ctx, &name), O_RDONLY);
    if (fd < 0 && errno == ENOENT)
        return ST_NOTFOUND;
    ssize_t n = fd < 0 ? -1 : 1;
    while (n > 0 && done < size_bytes) {
        n = pread(fd, out + done, size_bytes - done, (off_t)(offset + done));
        done += n > 0 ? (size_t)n : 0;
    }
    enum status st = finish(ctx, fd, n >= 0, "read", path.text);
    return n == 0 ? ST_NOTFOUND : st;
}

/* Releases the disk space that the file system has preallocated past the end of a file.
 * XFS reserves up to the file's size again for a growing file, and keeps it for minutes
 * unless the file is truncated. The disk would then look fuller than it is, and
 * archives would be trimmed needlessly. */
static bool
free_beyond_end(int fd)
{
    struct stat s;
    return fstat(fd, &s) == 0 && (s.st_blocks * S_BLKSIZE < s.st_size + (off_t)WRITE_BACK_BYTES ||
                                  ftruncate(fd, s.st_size) == 0);
}

/* Returns the number of bytes written. If it is less than requested, errno has the
 * cause. */
static size_t
write_all(int fd, struct slice bytes, size_t offset)
{
    size_t done = 0;
    while (done < bytes.size) {
        ssize_t n = pwrite(fd, bytes.data + done, bytes.size - done, (off_t)(offset + done));
        if (n <= 0)
            break;
        done += (size_t)n;
    }
    return done;
}

/* Writes a large, suitably aligned buffer up to its last page boundary, with O_DIRECT
 * for the complete pages. Returns the number of bytes written, which is smaller if the
 * file system does not support O_DIRECT. */
static size_t
write_pages(int fd, struct slice bytes, size_t offset)
{
    size_t header = -offset % STORE_PAGE_BYTES;
    if (bytes.size < DIRECT_BYTES || ((uintptr_t)bytes.data - offset) % STORE_PAGE_BYTES != 0)
        return 0;
    size_t done = write_all(fd, slice_of(bytes.data, header), offset);
    if (done < header || fcntl(fd, F_SETFL, O_DIRECT) != 0)
        return done;
    size_t size = (bytes.size - header) / STORE_PAGE_BYTES * STORE_PAGE_BYTES;
    done += write_all(fd, slice_of(bytes.data + header, size), offset + header);
    (void)fcntl(fd, F_SETFL, 0);
    return done;
}

static enum status
write_file(struct store_location ctx, struct segment_name name, uint32_t offset, struct slice bytes)
{
    struct path path;
    size_t done = 0;
    int fd = create_file(ctx, path_of(&path, ctx, &name));
    bool is_cached = true;
    if (fd >= 0) {
        done = write_pages(fd, bytes, offset);
        is_cached = done < STORE_PAGE_BYTES;
        done += write_all(fd, slice_of(bytes.data + done, bytes.size - done), offset + done);
    }
    size_t full = (offset + done) / WRITE_BACK_BYTES * WRITE_BACK_BYTES;
    if (done == bytes.size && full > offset && is_cached) {
        (void)sync_file_range(fd, 0, (off_t)full, SYNC_FILE_RANGE_WRITE);
        if (full > WRITE_BACK_BYTES)
            (void)posix_fadvise(fd, 0, (off_t)(full - WRITE_BACK_BYTES), POSIX_FADV_DONTNEED);
    }
    if (done == bytes.size && offset + done >= ARCHIVE_SEGMENT_BYTES)
        (void)free_beyond_end(fd);
    return finish(ctx, fd, done == bytes.size, "write", path.text);
}

static enum status
truncate_file(struct store_location ctx, struct segment_name name, uint32_t size_bytes)
{
    struct path path;
    (void)path_of(&path, ctx, &name);
    if (size_bytes == 0)
        return finish(ctx, -1, unlink(path.text) == 0 || errno == ENOENT, "remove", path.text);
    int fd = open_file(path.text, O_WRONLY);
    return finish(ctx, fd, fd >= 0 && ftruncate(fd, size_bytes) == 0, "cut", path.text);
}

static enum status
sync_file(struct store_location ctx, struct segment_name name)
{
    struct path path;
    int fd = open_file(path_of(&path, ctx, &name), O_RDONLY);
    if (fd < 0 && errno == ENOENT)
        return ST_NOTFOUND;
    bool is_done = fd >= 0 && fdatasync(fd) == 0;
    /* Drop the cached pages even after a failure. Otherwise pages that never reached
     * the disk would be read back as valid. */
    if (fd >= 0)
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return finish(ctx, fd, is_done, "sync", path.text);
}

static enum status
sync_all(struct store_location ctx)
{
    struct path path;
    int fd = open(path_of(&path, ctx, NULL), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return finish(ctx, fd, fd >= 0 && syncfs(fd) == 0, "sync", path.text);
}

static enum status
sync_directory(struct store_location ctx, const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return finish(ctx, fd, fd >= 0 ? fsync(fd) == 0 : errno == ENOENT, "sync", path);
}

static enum status
sync_names(struct store_location ctx)
{
    struct path path;
    enum status st = sync_directory(ctx, path_of(&path, ctx, NULL));
    return st == ST_OK ? sync_directory(ctx, ctx.base) : st;
}

/* Returns the size and free space of the file system that holds the store's directory,
 * which may differ from that of the data directory. */
static struct store_space
space_of(struct store_location ctx)
{
    struct path path;
    struct statvfs s;
    if (statvfs(path_of(&path, ctx, NULL), &s) != 0 && statvfs(ctx.base, &s) != 0)
        return (struct store_space){0, 0};
    return (struct store_space){
        .total_bytes = (uint64_t)s.f_blocks * s.f_frsize,
        .free_bytes = (uint64_t)s.f_bavail * s.f_frsize,
    };
}

struct store_files
store_dir(const char *data_dir, enum store_kind kind)
{
    return (struct store_files){
        .list = list_files,
        .size = size_of,
        .is_incomplete = is_incomplete,
        .set_incomplete = set_incomplete,
        .read = read_file,
        .write = write_file,
        .truncate = truncate_file,
        .sync = sync_file,
        .sync_all = sync_all,
        .sync_names = sync_names,
        .space = space_of,
        .ctx = {.base = (void *)(uintptr_t)data_dir, .kind = kind},
    };
}

static enum status
timed_read(struct store_location ctx,
           struct segment_name name,
           uint32_t offset,
           uint32_t size_bytes,
           uint8_t *out)
{
    io_watch_begin(ctx.watch, now_monotonic_ms());
    enum status st = read_file(ctx, name, offset, size_bytes, out);
    io_watch_end_read(ctx.watch, now_monotonic_ms());
    return st;
}

static enum status
timed_write(struct store_location ctx,
            struct segment_name name,
            uint32_t offset,
            struct slice bytes)
{
    io_watch_begin(ctx.watch, now_monotonic_ms());
    enum status st = write_file(ctx, name, offset, bytes);
    io_watch_end(ctx.watch, now_monotonic_ms());
    return st;
}

static enum status
timed_sync(struct store_location ctx, struct segment_name name)
{
    io_watch_begin(ctx.watch, now_monotonic_ms());
    enum status st = sync_file(ctx, name);
    io_watch_end(ctx.watch, now_monotonic_ms());
    return st;
}

struct store_files
store_dir_timed(const char *data_dir, enum store_kind kind, struct io_watch *watch)
{
    struct store_files files = store_dir(data_dir, kind);
    files.read = timed_read;
    files.write = timed_write;
    files.sync = timed_sync;
    files.ctx.watch = watch;
    return files;
}

bool
store_dir_exists(const char *data_dir, enum store_kind kind)
{
    struct path path;
    return access(path_of(&path, store_dir(data_dir, kind).ctx, NULL), F_OK) == 0;
}
