/* Serves a disk image through FUSE, and delays each read and write like a network disk.
 *
 *   device IMAGE DELAY_US MB_PER_SEC FILE
 *
 * A request takes the delay, and the time to transfer its bytes unless MB_PER_SEC is 0.
 * FILE is an existing regular file, over which the image is mounted until the program ends.
 * peers/disks.py attaches a loop device to it. A flush costs nothing, because such a disk has no
 * volatile cache. */
#define _GNU_SOURCE      1
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int image_fd;
static unsigned long delay_us;
static unsigned long bytes_per_us;

static void
delay(size_t size)
{
    (void)usleep((useconds_t)(delay_us + (bytes_per_us != 0 ? size / bytes_per_us : 0)));
}

static int
getattr_cb(const char *path, struct stat *ret_stat, struct fuse_file_info *file)
{
    (void)path, (void)file;
    return fstat(image_fd, ret_stat) == 0 ? 0 : -errno;
}

static int
open_cb(const char *path, struct fuse_file_info *file)
{
    (void)path;
    file->direct_io = 1;
    return 0;
}

static int
read_cb(const char *path, char *data, size_t size, off_t offset, struct fuse_file_info *file)
{
    (void)path, (void)file;
    delay(size);
    ssize_t count = pread(image_fd, data, size, offset);
    return count < 0 ? -errno : (int)count;
}

static int
write_cb(const char *path, const char *data, size_t size, off_t offset, struct fuse_file_info *file)
{
    (void)path, (void)file;
    delay(size);
    ssize_t count = pwrite(image_fd, data, size, offset);
    return count < 0 ? -errno : (int)count;
}

int
main(int argc, char **argv)
{
    static const struct fuse_operations operations = {
        .getattr = getattr_cb, .open = open_cb, .read = read_cb, .write = write_cb};
    if (argc != 5 || (image_fd = open(argv[1], O_RDWR | O_CLOEXEC)) < 0) {
        (void)fputs("usage: device IMAGE DELAY_US MB_PER_SEC FILE, where IMAGE must exist\n",
                    stderr);
        return 2;
    }
    delay_us = strtoul(argv[2], NULL, 10);
    bytes_per_us = strtoul(argv[3], NULL, 10);
    char *words[] = {argv[0], "-f", "-s", argv[4]};
    return fuse_main(4, words, &operations, NULL);
}
