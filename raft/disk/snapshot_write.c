/* Writes a snapshot file on the background thread.
 *
 * Each chunk is written when it is full. An fsync every few MiB limits the duration of
 * the final fsync. The header is written last, and the file is then renamed. */
#include "raft/disk/internal.h"

#include "base/crc32c.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SYNC_EVERY_BYTES (8u << 20)

struct disk_snapshot_writer {
    struct disk *d;
    bool is_incoming;
    int fd; /* The temporary file, or -1 if no snapshot is in progress. */
    uint64_t generation;
    struct rlog_snapshot_meta meta;
    uint8_t *chunk; /* A buffer of SNAPSHOT_CHUNK_HEADER + SNAPSHOT_CHUNK_BYTES. */
    uint32_t chunk_size;
    uint64_t chunk_number;
    uint64_t size;
    uint32_t crc;
    uint64_t unsynced;
};

struct disk_snapshot_writer *
disk_snapshot_writer_new(struct disk *d, bool is_incoming)
{
    struct disk_snapshot_writer *w = mem_calloc(1, sizeof *w);
    w->d = d;
    w->is_incoming = is_incoming;
    w->fd = -1;
    w->chunk = mem_alloc(SNAPSHOT_CHUNK_HEADER + SNAPSHOT_CHUNK_BYTES);
    return w;
}

static void
discard(struct disk_snapshot_writer *w)
{
    if (w->fd < 0)
        return;
    close(w->fd);
    w->fd = -1;
    unlinkat(w->d->snap_fd, disk_temporary_name(w->is_incoming), 0);
}

void
disk_snapshot_writer_free(struct disk_snapshot_writer *w)
{
    discard(w);
    mem_free(w->chunk);
    mem_free(w);
}

static void
report(struct disk_snapshot_writer *w, enum rlog_snapshot_event event, uint64_t bytes)
{
    struct disk_done *done = disk_done_new(DONE_SNAPSHOT);
    done->event = event;
    done->is_incoming = w->is_incoming;
    done->generation = w->generation;
    done->bytes = bytes;
    done->meta = mem_copy(&w->meta, sizeof w->meta);
    disk_report(w->d, done);
}

/* Discards the snapshot after an error. A full disk fails only the snapshot, and any
 * other error is fatal. */
static void
fail(struct disk_snapshot_writer *w)
{
    int error = errno;
    discard(w);
    if (disk_errno_status(error) != ST_FULL)
        disk_report_failure(w->d, "writing a snapshot", error);
    else
        report(w, w->is_incoming ? RLOG_SNAPSHOT_REFUSED : RLOG_SNAPSHOT_FAILED, 0);
}

void
disk_snapshot_writer_begin(struct disk_snapshot_writer *w, struct disk_job *job)
{
    discard(w);
    w->generation = job->generation;
    w->meta = *job->meta;
    w->chunk_size = 0;
    w->chunk_number = 0;
    w->size = 0;
    w->crc = 0;
    w->unsynced = 0;
    w->fd = openat(w->d->snap_fd, disk_temporary_name(w->is_incoming),
                   O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (w->fd < 0)
        fail(w);
}

/* Writes data to the snapshot file. If the disk is full, it deletes reserve files
 * (reserve.c) to make space. A snapshot is allowed to use that space, because old log
 * segments can be deleted once the snapshot is complete. */
static bool
write_at(struct disk_snapshot_writer *w, const void *data, size_t size, uint64_t offset)
{
    int rv = disk_timed_write(w->d, DISK_BUSY_SNAPSHOT, w->fd, data, size, offset);
    /* The number of reserve files bounds this loop. */
    while (rv != 0 && disk_errno_status(errno) == ST_FULL) {
        if (!disk_reserve_release(w->d)) {
            errno = ENOSPC;
            return false;
        }
        rv = disk_timed_write(w->d, DISK_BUSY_SNAPSHOT, w->fd, data, size, offset);
    }
    return rv == 0;
}

static bool
flush_chunk(struct disk_snapshot_writer *w)
{
    if (w->chunk_size == 0)
        return true;
    snapshot_chunk_put(w->chunk, w->chunk_number, w->chunk + SNAPSHOT_CHUNK_HEADER, w->chunk_size);
    if (!write_at(w, w->chunk, SNAPSHOT_CHUNK_HEADER + w->chunk_size,
                  snapshot_chunk_offset(w->chunk_number)))
        return false;
    w->chunk_number++;
    w->unsynced += w->chunk_size;
    w->chunk_size = 0;
    if (w->unsynced < SYNC_EVERY_BYTES)
        return true;
    w->unsynced = 0;
    return disk_timed_sync(w->d, DISK_BUSY_SNAPSHOT, w->fd, NULL) == 0;
}

void
disk_snapshot_writer_write(struct disk_snapshot_writer *w, struct disk_job *job)
{
    if (w->fd < 0 || job->generation != w->generation)
        return;
    const uint8_t *data = job->one.blob->data + job->one.offset;
    uint32_t left = job->one.size;
    w->crc = crc32c(w->crc, data, left);
    w->size += left;
    while (left > 0) {
        uint32_t available = SNAPSHOT_CHUNK_BYTES - w->chunk_size;
        uint32_t count = left < available ? left : available;
        memcpy(w->chunk + SNAPSHOT_CHUNK_HEADER + w->chunk_size, data, count);
        w->chunk_size += count;
        data += count;
        left -= count;
        if (w->chunk_size == SNAPSHOT_CHUNK_BYTES && !flush_chunk(w)) {
            fail(w);
            return;
        }
    }
    if (w->is_incoming)
        report(w, RLOG_SNAPSHOT_CHUNK, w->size);
}

/* Reads back and verifies all chunks, because the previous snapshot will be deleted. */
static bool
is_readable(struct disk_snapshot_writer *w)
{
    uint64_t left = w->meta.size_bytes;
    for (uint64_t chunk = 0; left > 0; chunk++) {
        uint32_t size = left < SNAPSHOT_CHUNK_BYTES ? (uint32_t)left : SNAPSHOT_CHUNK_BYTES;
        disk_begin_busy(w->d, DISK_BUSY_STEP); /* Each chunk is a step. */
        if (disk_timed_read(w->d, DISK_BUSY_SNAPSHOT, w->fd, w->chunk, SNAPSHOT_CHUNK_HEADER + size,
                            snapshot_chunk_offset(chunk)) != 0 ||
            !snapshot_chunk_check(w->chunk, chunk, w->chunk + SNAPSHOT_CHUNK_HEADER, size))
            return false;
        left -= size;
    }
    return true;
}

static bool
write_header(struct disk_snapshot_writer *w)
{
    uint8_t header[SNAPSHOT_FILE_HEADER_BYTES];
    snapshot_header_put(header, &w->meta, w->d->cluster);
    return write_at(w, header, sizeof header, 0) &&
           disk_timed_sync(w->d, DISK_BUSY_SNAPSHOT, w->fd, NULL) == 0;
}

static void
finish_local(struct disk_snapshot_writer *w)
{
    char name[DISK_NAME_MAX];
    w->meta.size_bytes = w->size;
    w->meta.crc = w->crc;
    disk_snapshot_name(&w->meta, name);
    if (!write_header(w)) {
        fail(w);
        return;
    }
    if (!is_readable(w)) {
        errno = EIO;
        fail(w);
        return;
    }
    if (renameat(w->d->snap_fd, disk_temporary_name(false), w->d->snap_fd, name) != 0 ||
        fsync(w->d->snap_fd) != 0) {
        fail(w);
        return;
    }
    close(w->fd);
    w->fd = -1;
    report(w, RLOG_SNAPSHOT_STORED, 0);
}

void
disk_snapshot_writer_finish(struct disk_snapshot_writer *w, struct disk_job *job)
{
    if (w->fd < 0 || job->generation != w->generation)
        return;
    if (!flush_chunk(w)) {
        fail(w);
        return;
    }
    if (!w->is_incoming) {
        finish_local(w);
        return;
    }
    if (w->size != w->meta.size_bytes || w->crc != w->meta.crc) {
        discard(w);
        report(w, RLOG_SNAPSHOT_REFUSED, 0);
        return;
    }
    if (!write_header(w)) {
        fail(w);
        return;
    }
    close(w->fd); /* The writer thread renames the file during the installation. */
    w->fd = -1;
    report(w, RLOG_SNAPSHOT_COMPLETE, 0);
}

void
disk_snapshot_writer_cancel(struct disk_snapshot_writer *w, uint64_t generation)
{
    if (w->fd >= 0 && generation == w->generation)
        discard(w);
    else if (w->fd < 0 && generation == w->generation && w->is_incoming)
        unlinkat(w->d->snap_fd, disk_temporary_name(true), 0);
}
