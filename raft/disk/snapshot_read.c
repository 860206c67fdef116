/* Reads a snapshot through a descriptor that stays open, so the file can be deleted in
 * the meantime. */
#include "raft/disk/snapshot_read.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/disk/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

struct disk_snapshot_reader {
    int fd;
    struct rlog_snapshot_meta meta;
    uint64_t chunk; /* The number of the next chunk. */
    uint64_t left;
    uint32_t crc;
    uint8_t *buffer; /* A buffer of SNAPSHOT_CHUNK_HEADER + SNAPSHOT_CHUNK_BYTES. */
};

/* Opens the snapshot with this index in a data directory. Returns -1 with errno set on failure. */
static int
open_file(const char *dir, uint64_t index)
{
    int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *listing = dir_fd < 0 ? NULL : disk_open_listing(dir_fd, "snapshots");
    const struct dirent *entry;
    uint64_t found;
    uint64_t term;
    int fd = -1;
    disk_close_fd(dir_fd);
    if (listing == NULL)
        return -1;
    errno = ENOENT;
    while (fd < 0 && (entry = readdir(listing)) != NULL)
        if (disk_snapshot_parse(entry->d_name, &found, &term) && found == index)
            fd = openat(dirfd(listing), entry->d_name, O_RDONLY | O_CLOEXEC);
    int error = fd < 0 && errno == 0 ? ENOENT : errno;
    closedir(listing);
    errno = error;
    return fd;
}

enum status
disk_snapshot_reader_open(const char *dir,
                          uint64_t index,
                          struct disk_snapshot_reader **ret_snapshot_reader)
{
    uint8_t header[SNAPSHOT_FILE_HEADER_BYTES];
    uint64_t cluster;
    int fd = open_file(dir, index);
    if (fd < 0)
        return errno == ENOENT ? ST_NOTFOUND : ST_IO;
    struct disk_snapshot_reader *p = mem_calloc(1, sizeof *p);
    p->fd = fd;
    int rv = disk_read_at(fd, header, sizeof header, 0);
    enum status st = rv < 0 ? ST_IO : ST_CORRUPT;
    if (rv == 0)
        st = snapshot_header_get(header, &p->meta, &cluster);
    if (st != ST_OK) {
        disk_snapshot_reader_close(p);
        return st;
    }
    p->left = p->meta.size_bytes;
    p->buffer = mem_alloc(SNAPSHOT_CHUNK_HEADER + SNAPSHOT_CHUNK_BYTES);
    *ret_snapshot_reader = p;
    return ST_OK;
}

void
disk_snapshot_reader_close(struct disk_snapshot_reader *p)
{
    if (p == NULL)
        return;
    close(p->fd);
    mem_free(p->buffer);
    mem_free(p);
}

const struct rlog_snapshot_meta *
disk_snapshot_reader_meta(const struct disk_snapshot_reader *p)
{
    return &p->meta;
}

enum status
disk_snapshot_reader_next(struct disk_snapshot_reader *p, struct slice *ret_chunk)
{
    uint32_t size = p->left < SNAPSHOT_CHUNK_BYTES ? (uint32_t)p->left : SNAPSHOT_CHUNK_BYTES;
    *ret_chunk = slice_of(NULL, 0);
    if (size == 0)
        return p->crc == p->meta.crc ? ST_OK : ST_CORRUPT;
    int rv = disk_read_at(p->fd, p->buffer, SNAPSHOT_CHUNK_HEADER + size,
                          snapshot_chunk_offset(p->chunk));
    if (rv != 0)
        return rv < 0 ? ST_IO : ST_CORRUPT;
    const uint8_t *data = p->buffer + SNAPSHOT_CHUNK_HEADER;
    if (!snapshot_chunk_check(p->buffer, p->chunk, data, size))
        return ST_CORRUPT;
    p->crc = crc32c(p->crc, data, size);
    p->left -= size;
    p->chunk++;
    *ret_chunk = slice_of(data, size);
    return ST_OK;
}

void
disk_snapshot_reader_rewind(struct disk_snapshot_reader *p)
{
    p->chunk = 0;
    p->left = p->meta.size_bytes;
    p->crc = 0;
}
