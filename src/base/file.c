/* Reads and creates small files with blocking system calls. */
#include "base/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define CHUNK_BYTES 4096

enum status
file_read(const char *path, size_t max_bytes, struct bytes *out)
{
    size_t begin = out->size;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : 1;
    /* The loop ends at the end of the file, or once more than max_bytes have been
     * read. */
    while (n > 0 && out->size - begin <= max_bytes) {
        bytes_reserve(out, CHUNK_BYTES);
        n = read(fd, out->data + out->size, CHUNK_BYTES);
        if (n > 0)
            out->size += (size_t)n;
    }
    int error = errno;
    if (fd >= 0)
        (void)close(fd);
    errno = error;
    if (n < 0)
        return ST_IO;
    return out->size - begin <= max_bytes ? ST_OK : ST_RANGE;
}

bool
file_write_all(int fd, struct slice text)
{
    size_t done = 0;
    while (done < text.size) { /* Bounded by text.size. */
        ssize_t n = write(fd, text.data + done, text.size - done);
        if (n < 0)
            return false;
        done += (size_t)n;
    }
    return true;
}

enum status
file_create(const char *path, struct slice text)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno == EEXIST ? ST_EXISTS : ST_IO;
    bool is_valid = file_write_all(fd, text) && fsync(fd) == 0;
    int error = errno;
    if (close(fd) != 0 && is_valid) {
        is_valid = false;
        error = errno;
    }
    if (!is_valid)
        (void)unlink(path); /* O_EXCL guarantees that this call created the file. */
    errno = error;
    return is_valid ? ST_OK : ST_IO;
}

bool
file_is_empty_dir(const char *path)
{
    return file_is_empty_dir_at(AT_FDCWD, path);
}

bool
file_is_empty_dir_at(int dir_fd, const char *path)
{
    const struct dirent *entry;
    int fd = openat(dir_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT;
    DIR *listing = fdopendir(fd);
    if (listing == NULL) {
        (void)close(fd);
        return false;
    }
    bool is_empty = true;
    while (is_empty && (entry = readdir(listing)) != NULL)
        is_empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                   strcmp(entry->d_name, "lost+found") == 0;
    (void)closedir(listing);
    return is_empty;
}

bool
file_rename_at(int dir_fd, const char *from, const char *to, bool may_replace)
{
    if (renameat2(dir_fd, from, dir_fd, to, may_replace ? 0 : RENAME_NOREPLACE) == 0)
        return true;
    /* NFS and many FUSE file systems reject the flag, but only after the kernel has found that
     * `to` does not exist. link() would be atomic, but not all of them support it. */
    if (errno != EINVAL)
        return false;
    if (faccessat(dir_fd, to, F_OK, 0) != 0)
        return renameat(dir_fd, from, dir_fd, to) == 0;
    errno = EEXIST;
    return false;
}

const char *
file_find_program(const char *name, char buffer[PATH_MAX])
{
    static const char *const dirs[] = {"", "../sbin/", "../bin/", "../server/", "../ctl/"};
    char self[PATH_MAX] = "";
    char *slash = readlink("/proc/self/exe", self, sizeof self - 1) > 0 ? strrchr(self, '/') : NULL;
    if (slash == NULL)
        return name;
    slash[1] = '\0';
    for (size_t i = 0; i < sizeof dirs / sizeof dirs[0]; i++) {
        int length = snprintf(buffer, PATH_MAX, "%s%s%s", self, dirs[i], name);
        if (length > 0 && length < PATH_MAX && access(buffer, X_OK) == 0)
            return buffer;
    }
    return name;
}
