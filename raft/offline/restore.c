/* Creates a data directory from a snapshot. The chunks are written to a temporary file,
 * which is renamed when it is complete. */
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

#define BACKUP_ID_MAGIC      "HFORIGIN"
#define BACKUP_ID_FILE_BYTES 64
#define BACKUP_ID_VERSION    1

struct disk_restore {
    struct disk_restore_options options;
    struct rlog_snapshot_meta meta;
    char *dir;
    uint64_t chunk; /* The number of the next chunk. */
    int dir_fd;
    int snap_fd;
    int fd;
};

static enum status
fail_snapshot(const struct disk_restore *s, struct disk_error *e)
{
    return disk_fail(e, "%s/snapshots/%s", s->dir, disk_temporary_name(false));
}

void
disk_restore_abandon(struct disk_restore *s)
{
    if (s == NULL)
        return;
    disk_close_fd(s->fd);
    disk_close_fd(s->snap_fd);
    disk_close_fd(s->dir_fd);
    mem_free(s->dir);
    mem_free(s);
}

static enum status
begin(struct disk_restore *s, struct disk_error *e)
{
    enum status st = disk_begin_directory(s->dir, &s->dir_fd, e);
    if (st == ST_OK)
        st = disk_mark_restoring(s->dir, s->dir_fd, e);
    if (st != ST_OK)
        return st;
    if (disk_create_dirs(s->dir_fd) != 0)
        return disk_fail(e, "%s/log or snapshots", s->dir);
    s->snap_fd = openat(s->dir_fd, "snapshots", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->snap_fd < 0)
        return disk_fail(e, "%s/snapshots", s->dir);
    s->fd = openat(s->snap_fd, disk_temporary_name(false), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC,
                   0600);
    return s->fd < 0 ? fail_snapshot(s, e) : ST_OK;
}

enum status
disk_restore_begin(const struct disk_restore_options *options,
                   struct disk_restore **ret_restore,
                   struct disk_error *ret_error)
{
    struct rlog_members sorted = options->members;
    memset(ret_error, 0, sizeof *ret_error);
    if (disk_sort_first_members(&sorted, options->node_id, ret_error) != ST_OK)
        return ST_INVALID;
    struct disk_restore *s = mem_calloc(1, sizeof *s);
    s->dir = mem_copy_text(options->dir);
    s->options = *options;
    s->meta = (struct rlog_snapshot_meta){.index = options->index,
                                          .term = options->term,
                                          .applied_hash = options->applied_hash,
                                          .members_index = 1,
                                          .members = sorted};
    s->dir_fd = s->snap_fd = s->fd = -1;
    enum status st = begin(s, ret_error);
    if (st == ST_OK)
        *ret_restore = s;
    else
        disk_restore_abandon(s);
    return st;
}

enum status
disk_restore_write(struct disk_restore *s, struct slice chunk, struct disk_error *ret_error)
{
    uint8_t header[SNAPSHOT_CHUNK_HEADER];
    uint64_t offset = snapshot_chunk_offset(s->chunk);
    assert(chunk.size > 0 && chunk.size <= SNAPSHOT_CHUNK_BYTES);
    snapshot_chunk_put(header, s->chunk, chunk.data, (uint32_t)chunk.size);
    if (disk_write_at(&disk_real_sys, s->fd, header, sizeof header, offset) != 0 ||
        disk_write_at(&disk_real_sys, s->fd, chunk.data, chunk.size, offset + sizeof header) != 0)
        return fail_snapshot(s, ret_error);
    s->meta.crc = crc32c(s->meta.crc, chunk.data, chunk.size);
    s->meta.size_bytes += chunk.size;
    s->chunk++;
    return ST_OK;
}

static int
write_backup_id(const struct disk_restore *s, const uint8_t backup_id[DISK_BACKUP_ID_BYTES])
{
    uint8_t bytes[BACKUP_ID_FILE_BYTES] = {0};
    memcpy(bytes, BACKUP_ID_MAGIC, 8);
    put_u32(bytes + 8, BACKUP_ID_VERSION);
    memcpy(bytes + 16, backup_id, DISK_BACKUP_ID_BYTES);
    put_u64(bytes + 32, s->meta.index);
    put_u32(bytes + BACKUP_ID_FILE_BYTES - 4, crc32c(0, bytes, BACKUP_ID_FILE_BYTES - 4));
    return disk_replace_file(&disk_real_sys, s->dir_fd, "origin", bytes, sizeof bytes);
}

static int
name_snapshot(struct disk_restore *s)
{
    uint8_t header[SNAPSHOT_FILE_HEADER_BYTES];
    char name[DISK_NAME_MAX];
    snapshot_header_put(header, &s->meta, get_u64(s->options.cluster_id));
    disk_snapshot_name(&s->meta, name);
    if (disk_write_at(&disk_real_sys, s->fd, header, sizeof header, 0) != 0 ||
        fdatasync(s->fd) != 0 ||
        renameat(s->snap_fd, disk_temporary_name(false), s->snap_fd, name) != 0)
        return -1;
    return fsync(s->snap_fd);
}

enum status
disk_restore_finish(struct disk_restore *s,
                    const uint8_t backup_id[DISK_BACKUP_ID_BYTES],
                    struct disk_error *ret_error)
{
    struct disk_meta meta = {.sequence = 1, .node_id = s->options.node_id, .term = s->meta.term};
    struct disk_boot boot = {.is_clean = true};
    memcpy(meta.cluster_id, s->options.cluster_id, DISK_CLUSTER_ID_BYTES);
    enum status st = ST_OK;
    if (name_snapshot(s) != 0)
        st = fail_snapshot(s, ret_error);
    else if (write_backup_id(s, backup_id) != 0)
        st = disk_fail(ret_error, "%s/origin", s->dir);
    else
        st = disk_finish_directory(s->dir, s->dir_fd, &meta, &boot, ret_error);
    disk_restore_abandon(s);
    return st;
}

enum status
disk_read_backup_id(const char *dir,
                    uint8_t ret_backup_id[DISK_BACKUP_ID_BYTES],
                    uint64_t *ret_index)
{
    uint8_t bytes[BACKUP_ID_FILE_BYTES];
    int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return errno == ENOENT ? ST_NOTFOUND : ST_IO;
    enum status st = disk_read_file(dir_fd, "origin", bytes, sizeof bytes);
    close(dir_fd);
    if (st != ST_OK)
        return st;
    if (memcmp(bytes, BACKUP_ID_MAGIC, 8) != 0 || get_u32(bytes + 8) != BACKUP_ID_VERSION ||
        get_u32(bytes + BACKUP_ID_FILE_BYTES - 4) != crc32c(0, bytes, BACKUP_ID_FILE_BYTES - 4))
        return ST_CORRUPT;
    memcpy(ret_backup_id, bytes + 16, DISK_BACKUP_ID_BYTES);
    *ret_index = get_u64(bytes + 32);
    return ST_OK;
}
