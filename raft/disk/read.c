/* Reads and verifies one record or one snapshot chunk at a time, on the core thread. */
#include "raft/disk/internal.h"

#include "base/crc32c.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

void
disk_forget_fds(struct disk *d)
{
    disk_close_fd(d->read_fd);
    d->read_fd = -1;
    d->read_segment = 0;
}

/* Records the location of the corruption for disk_damage(), and returns ST_CORRUPT. */
static enum status
damaged(struct disk *d, const char *dir, const char *name, uint64_t offset, const char *what)
{
    disk_error_set(&d->damage, "%s/%s/%s: at %" PRIu64 ": %s", d->dir, dir, name, offset, what);
    disk_error_set_location(&d->damage, dir, name, offset);
    return ST_CORRUPT;
}

static const struct disk_segment *
find_segment(const struct disk *d, uint64_t number)
{
    size_t low = 0;
    size_t high = d->segment_count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (d->segments[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    assert(low < d->segment_count && d->segments[low].number == number);
    return &d->segments[low];
}

enum status
disk_read_entry(void *ctx, uint64_t index, struct rlog_entry *ret_entry)
{
    struct disk *d = ctx;
    uint8_t header[DISK_RECORD_HEADER_BYTES];
    char name[DISK_NAME_MAX];
    struct record_header h;
    if (index < d->first || index > d->last)
        return ST_CORRUPT;
    const struct disk_location *location = &d->locations[index & d->locations_mask];
    const struct disk_segment *segment = find_segment(d, location->segment);
    disk_segment_name(location->segment, name);
    if (d->read_fd < 0 || d->read_segment != location->segment) {
        disk_forget_fds(d);
        d->read_fd = openat(d->log_fd, name, O_RDONLY | O_CLOEXEC);
        d->read_segment = location->segment;
        if (d->read_fd < 0)
            return ST_IO;
    }
    int rv =
        disk_timed_read(d, DISK_BUSY_CORE, d->read_fd, header, sizeof header, location->offset);
    if (rv < 0)
        return ST_IO;
    if (rv > 0 || !record_header_get(header, segment->salt, &h) || h.index != index ||
        h.size != location->size)
        return damaged(d, "log", name, location->offset, "damaged record header");
    struct blob *blob = h.size == 0 ? NULL : blob_new(h.size);
    if (blob != NULL)
        rv = disk_timed_read(d, DISK_BUSY_CORE, d->read_fd, blob->data, h.size,
                             location->offset + DISK_RECORD_HEADER_BYTES);
    uint32_t crc = rv != 0 || blob == NULL ? 0 : crc32c(0, blob->data, h.size);
    if (rv != 0 || (crc != h.crc && !disk_is_salvaged(d, location->segment, location->offset))) {
        blob_put(blob);
        return rv < 0 ? ST_IO : damaged(d, "log", name, location->offset, "damaged record");
    }
    *ret_entry = (struct rlog_entry){
        .index = index,
        .term = h.term,
        .type = (enum rlog_type)h.type,
        .is_sync = h.is_sync,
        /* If the record was accepted despite corrupt message bodies, this is the
         * checksum of the corrupt payload. */
        .crc = crc,
        .blob = blob,
        .size = h.size,
    };
    return ST_OK;
}

struct disk_snapshot *
disk_snapshot_find(struct disk *d, uint64_t index)
{
    for (int i = 0; i < DISK_SNAPSHOTS_MAX; i++)
        if (d->snapshots[i].meta.index == index)
            return &d->snapshots[i];
    return NULL;
}

static void
drop_chunk(struct disk *d)
{
    blob_put(d->chunk);
    d->chunk = NULL;
}

void
disk_add_snapshot(struct disk *d, const struct rlog_snapshot_meta *meta)
{
    struct disk_snapshot *snapshot = disk_snapshot_find(d, meta->index);
    if (snapshot == NULL)
        snapshot = disk_snapshot_find(d, 0);
    /* A free slot always exists. d->snapshots has space for the newest snapshot and for
     * one older snapshot per peer that is still receiving it. */
    assert(snapshot != NULL);
    if (snapshot->meta.index != 0 && snapshot->fd >= 0)
        close(snapshot->fd);
    snapshot->meta = *meta;
    snapshot->fd = -1;
    d->newest = meta->index;
    drop_chunk(d);
}

void
disk_reap_snapshots(struct disk *d)
{
    for (int i = 0; i < DISK_SNAPSHOTS_MAX; i++) {
        struct disk_snapshot *snapshot = &d->snapshots[i];
        if (snapshot->meta.index == 0 || snapshot->meta.index == d->newest || snapshot->holds > 0 ||
            !d->is_newest_valid)
            continue;
        struct disk_job *job = disk_job_new(JOB_SNAPSHOT_REMOVE, 0);
        job->meta = mem_copy(&snapshot->meta, sizeof snapshot->meta);
        disk_post(&d->background, job);
        disk_close_fd(snapshot->fd);
        memset(snapshot, 0, sizeof *snapshot);
        snapshot->fd = -1;
    }
}

/* Loads and verifies a chunk, which stays cached until another chunk is read. */
static enum status
load_chunk(struct disk *d, struct disk_snapshot *snapshot, uint64_t chunk)
{
    char name[DISK_NAME_MAX];
    uint8_t header[SNAPSHOT_CHUNK_HEADER];
    uint64_t left = snapshot->meta.size_bytes - chunk * SNAPSHOT_CHUNK_BYTES;
    uint32_t size = left < SNAPSHOT_CHUNK_BYTES ? (uint32_t)left : SNAPSHOT_CHUNK_BYTES;
    if (d->chunk != NULL && d->chunk_snapshot == snapshot->meta.index && d->chunk_number == chunk)
        return ST_OK;
    drop_chunk(d);
    disk_snapshot_name(&snapshot->meta, name);
    if (snapshot->fd < 0) {
        snapshot->fd = openat(d->snap_fd, name, O_RDONLY | O_CLOEXEC);
        if (snapshot->fd < 0)
            return ST_IO;
    }
    struct blob *blob = blob_new(size);
    int rv = disk_timed_read(d, DISK_BUSY_CORE, snapshot->fd, header, sizeof header,
                             snapshot_chunk_offset(chunk));
    if (rv == 0)
        rv = disk_timed_read(d, DISK_BUSY_CORE, snapshot->fd, blob->data, size,
                             snapshot_chunk_offset(chunk) + SNAPSHOT_CHUNK_HEADER);
    if (rv != 0 || !snapshot_chunk_check(header, chunk, blob->data, size)) {
        blob_put(blob);
        return rv < 0
                   ? ST_IO
                   : damaged(d, "snapshots", name, snapshot_chunk_offset(chunk), "damaged chunk");
    }
    d->chunk = blob;
    d->chunk_snapshot = snapshot->meta.index;
    d->chunk_number = chunk;
    return ST_OK;
}

enum status
disk_read_snapshot(void *ctx, uint64_t index, uint64_t offset, size_t max, struct blob **ret_chunk)
{
    struct disk *d = ctx;
    struct disk_snapshot *snapshot = index == 0 ? NULL : disk_snapshot_find(d, index);
    assert(max > 0 && max <= SNAPSHOT_CHUNK_BYTES);
    if (snapshot == NULL)
        return ST_NOTFOUND;
    if (offset >= snapshot->meta.size_bytes) {
        *ret_chunk = blob_new(0);
        return ST_OK;
    }
    enum status st = load_chunk(d, snapshot, offset / SNAPSHOT_CHUNK_BYTES);
    if (st != ST_OK)
        return st;
    size_t from = offset % SNAPSHOT_CHUNK_BYTES;
    size_t left = d->chunk->size - from;
    if (from == 0 && left <= max)
        *ret_chunk = blob_get(d->chunk);
    else
        *ret_chunk = blob_copy(slice_of(d->chunk->data + from, left < max ? left : max));
    return ST_OK;
}
