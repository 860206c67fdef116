/* A data directory that begins with a snapshot: its image is written as it comes, and
 * named when it is whole. */
#include "raft/offline/restore.h"

#include "raft/offline/internal.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "raft/members.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ORIGIN_MAGIC      "HFORIGIN"
#define ORIGIN_FILE_BYTES 64
#define ORIGIN_VERSION    1

struct disk_seed {
    struct disk_sys sys;
    struct disk_seed_options options;
    struct rlog_snapshot_meta meta;
    char *dir;
    uint64_t chunk; /* number of the next */
    int dir_fd;
    int snap_fd;
    int fd;
};

static enum status
fail(const struct disk_seed *s, const char *file, struct disk_error *e)
{
    enum status st = disk_errno_status(errno);
    disk_error_set(e, "%s/%s: %s", s->dir, file, strerror(errno));
    return st;
}

static enum status
fail_image(const struct disk_seed *s, struct disk_error *e)
{
    enum status st = disk_errno_status(errno);
    disk_error_set(e, "%s/snapshots/%s: %s", s->dir, disk_temporary_name(false),
                   strerror(errno));
    return st;
}

void
disk_seed_abandon(struct disk_seed *s)
{
    if (s == NULL)
        return;
    if (s->fd >= 0)
        close(s->fd);
    if (s->snap_fd >= 0)
        close(s->snap_fd);
    if (s->dir_fd >= 0)
        close(s->dir_fd);
    mem_free(s->dir);
    mem_free(s);
}

static enum status
begin(struct disk_seed *s, struct disk_error *e)
{
    enum status st = disk_begin_directory(s->dir, &s->dir_fd, e);
    if (st != ST_OK)
        return st;
    if (disk_make_folders(s->dir_fd) != 0)
        return fail(s, "log or snapshots", e);
    s->snap_fd = openat(s->dir_fd, "snapshots", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->snap_fd < 0)
        return fail(s, "snapshots", e);
    s->fd = openat(s->snap_fd, disk_temporary_name(false),
                   O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    return s->fd < 0 ? fail_image(s, e) : ST_OK;
}

enum status
disk_seed_begin(const struct disk_seed_options *options,
                struct disk_seed **ret_seed,
                struct disk_error *ret_error)
{
    struct rlog_members sorted = options->members;
    memset(ret_error, 0, sizeof *ret_error);
    if (disk_sort_first_members(&sorted, options->node_id, ret_error) != ST_OK)
        return ST_INVALID;
    struct disk_seed *s = mem_calloc(1, sizeof *s);
    size_t size = strlen(options->dir) + 1;
    s->dir = mem_alloc(size);
    memcpy(s->dir, options->dir, size);
    s->options = *options;
    s->meta = (struct rlog_snapshot_meta){.index = options->index,
                                          .term = options->term,
                                          .chain = options->chain,
                                          .members_index = 1,
                                          .members = sorted};
    s->dir_fd = s->snap_fd = s->fd = -1;
    disk_fill_system(&s->sys, NULL);
    enum status st = begin(s, ret_error);
    if (st == ST_OK)
        *ret_seed = s;
    else
        disk_seed_abandon(s);
    return st;
}

enum status
disk_seed_write(struct disk_seed *s, struct slice piece, struct disk_error *ret_error)
{
    uint8_t head[IMAGE_CHUNK_HEAD];
    uint64_t offset = image_chunk_offset(s->chunk);
    assert(piece.size > 0 && piece.size <= IMAGE_CHUNK_BYTES);
    image_chunk_put(head, s->chunk, piece.data, (uint32_t)piece.size);
    if (disk_write_at(&s->sys, s->fd, head, sizeof head, offset) != 0 ||
        disk_write_at(&s->sys, s->fd, piece.data, piece.size, offset + sizeof head) !=
            0)
        return fail_image(s, ret_error);
    s->meta.crc = crc32c(s->meta.crc, piece.data, piece.size);
    s->meta.size_bytes += piece.size;
    s->chunk++;
    return ST_OK;
}

static int
write_origin(const struct disk_seed *s, const uint8_t origin[DISK_ORIGIN_BYTES])
{
    uint8_t bytes[ORIGIN_FILE_BYTES] = {0};
    memcpy(bytes, ORIGIN_MAGIC, 8);
    put_u32(bytes + 8, ORIGIN_VERSION);
    memcpy(bytes + 16, origin, DISK_ORIGIN_BYTES);
    put_u64(bytes + 32, s->meta.index);
    put_u32(bytes + ORIGIN_FILE_BYTES - 4, crc32c(0, bytes, ORIGIN_FILE_BYTES - 4));
    return disk_replace_file(&s->sys, s->dir_fd, "origin", bytes, sizeof bytes);
}

static int
name_image(struct disk_seed *s)
{
    uint8_t head[IMAGE_HEAD_BYTES];
    char name[DISK_NAME_MAX];
    image_head_put(head, &s->meta, get_u64(s->options.cluster_id));
    disk_image_name(&s->meta, name);
    if (disk_write_at(&s->sys, s->fd, head, sizeof head, 0) != 0 ||
        s->sys.fdatasync(s->fd) != 0 ||
        renameat(s->snap_fd, disk_temporary_name(false), s->snap_fd, name) != 0)
        return -1;
    return fsync(s->snap_fd);
}

enum status
disk_seed_finish(struct disk_seed *s,
                 const uint8_t origin[DISK_ORIGIN_BYTES],
                 struct disk_error *ret_error)
{
    struct disk_meta meta = {
        .sequence = 1, .node_id = s->options.node_id, .term = s->meta.term};
    struct disk_boot boot = {.is_clean = true};
    memcpy(meta.cluster_id, s->options.cluster_id, DISK_CLUSTER_ID_BYTES);
    enum status st = ST_OK;
    if (name_image(s) != 0)
        st = fail_image(s, ret_error);
    else if (write_origin(s, origin) != 0)
        st = fail(s, "origin", ret_error);
    else
        st = disk_finish_directory(s->dir, s->dir_fd, &meta, &boot, ret_error);
    disk_seed_abandon(s);
    return st;
}

enum status
disk_read_origin(const char *dir, uint8_t ret_origin[DISK_ORIGIN_BYTES])
{
    uint8_t bytes[ORIGIN_FILE_BYTES];
    int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int fd = dir_fd < 0 ? -1 : openat(dir_fd, "origin", O_RDONLY | O_CLOEXEC);
    int error = errno;
    if (dir_fd >= 0)
        close(dir_fd);
    if (fd < 0)
        return error == ENOENT ? ST_NOTFOUND : ST_IO;
    int rv = disk_read_at(fd, bytes, sizeof bytes, 0);
    close(fd);
    if (rv != 0)
        return rv < 0 ? ST_IO : ST_CORRUPT;
    if (memcmp(bytes, ORIGIN_MAGIC, 8) != 0 || get_u32(bytes + 8) != ORIGIN_VERSION ||
        get_u32(bytes + ORIGIN_FILE_BYTES - 4) !=
            crc32c(0, bytes, ORIGIN_FILE_BYTES - 4))
        return ST_CORRUPT;
    memcpy(ret_origin, bytes + 16, DISK_ORIGIN_BYTES);
    return ST_OK;
}
