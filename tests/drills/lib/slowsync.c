/* A preload library that slows down file operations for the diskfull and slow-disk drills.
 *
 * The file DIR/nodeN/CALL-ms applies to the files below DIR/nodeN/data/. It contains a delay in
 * milliseconds, and optionally a space and a prefix of the relative paths. CALL is sync, read,
 * write, or single for a pwritev() of one buffer, such as the log's sync marker. */
#define _GNU_SOURCE 1
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static long
delay_ms(int fd, const char *call)
{
    char link[64];
    char path[512];
    char rule[600];
    char text[64] = "";
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path, sizeof path - 16);
    if (n <= 0)
        return 0;
    path[n] = '\0';
    char *data = strstr(path, "/data/");
    if (data == NULL)
        return 0;
    (void)snprintf(rule, sizeof rule, "%.*s/%s-ms", (int)(data - path), path, call);
    int file = open(rule, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return 0;
    n = read(file, text, sizeof text - 1);
    (void)close(file);
    char *prefix = text;
    long ms = n > 0 ? strtol(text, &prefix, 10) : 0;
    prefix += *prefix == ' ';
    return strncmp(data + strlen("/data/"), prefix, strlen(prefix)) == 0 ? ms : 0;
}

static void
delay(int fd, const char *call)
{
    long ms = delay_ms(fd, call);
    if (ms > 0)
        (void)usleep((useconds_t)ms * 1000);
}

int
fdatasync(int fd)
{
    delay(fd, "sync");
    return (int)syscall(SYS_fdatasync, fd);
}

ssize_t
pread(int fd, void *data, size_t size, off_t offset)
{
    delay(fd, "read");
    return syscall(SYS_pread64, fd, data, size, offset);
}

ssize_t
pwrite(int fd, const void *data, size_t size, off_t offset)
{
    delay(fd, "write");
    return syscall(SYS_pwrite64, fd, data, size, offset);
}

ssize_t
pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    delay(fd, count == 1 ? "single" : "write");
    return syscall(SYS_pwritev, fd, iov, count, offset, 0L);
}
