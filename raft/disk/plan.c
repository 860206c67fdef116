/* Implements the operations of struct rlog_disk for a data directory. The core thread
 * assigns the segment and offset of every record and selects the files to delete. The
 * disk threads only execute those decisions. */
#include "raft/disk/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#define RECORDS_PER_JOB 256
/* At most this part of a segment stays unused because the next record does not fit. */
#define UNUSED_DIVISOR  4

/* A log that grows faster fills a segment of the default size within two seconds. */
static constexpr uint64_t FAST_BYTES_PER_MS = 8192;
/* Zeros save one journal commit for each fsync, which is not worth this many additional bytes. */
static constexpr uint64_t LARGE_COMMIT_BYTES = 128 << 10;

static enum status
op_write_term(void *ctx, uint64_t term, uint64_t vote)
{
    struct disk *d = ctx;
    assert(term >= d->meta.term);
    d->meta.term = term;
    d->meta.vote = vote;
    return disk_write_meta(d);
}

static enum status
op_write_history(void *ctx, struct history_id id, bool must_rejoin)
{
    struct disk *d = ctx;
    d->meta.history = id;
    if (must_rejoin && d->meta.rejoin == DISK_REJOIN_NONE)
        d->meta.rejoin = DISK_REJOIN_WAITING;
    return disk_write_meta(d);
}

/* Records a change of the voters in the meta files, before the log has it. A repair can then
 * tell that it would undo the change, even if the entry is destroyed. */
static void
record_voters(struct disk *d)
{
    uint32_t crc = disk_voters_crc(&d->members.newest);
    if (crc == d->meta.voters_crc)
        return;
    d->meta.voters_crc = crc;
    if (disk_write_meta(d) != ST_OK)
        disk_report_failure(d, "meta", errno);
}

void
disk_add_segment(struct disk *d, uint64_t number, uint64_t salt, uint64_t bytes)
{
    assert(d->segment_count == 0 || d->segments[d->segment_count - 1].number < number);
    if (d->segment_count == d->segment_capacity) {
        d->segment_capacity = d->segment_capacity == 0 ? 16 : d->segment_capacity * 2;
        d->segments = mem_realloc(d->segments, d->segment_capacity * sizeof *d->segments);
    }
    d->segments[d->segment_count++] = (struct disk_segment){number, salt, bytes};
}

/* The growth of the last segment decides. Half of a segment's lifetime remains for finishing it, so
 * that the writer does not wait. With the pauses of background.c, zeros take an eighth of a
 * steadily loaded device's time at most. A fast log with large commits gets none. */
uint64_t
disk_fill_deadline(const struct disk *d, uint64_t now_ms)
{
    uint64_t elapsed_ms = now_ms - d->segment_begin_ms;
    uint64_t syncs = histogram_count(&d->syncs) - d->segment_begin_syncs;
    if (d->offset < d->segment_bytes / 2) /* A start or a snapshot has ended the segment. */
        return UINT64_MAX;
    if (d->offset / FAST_BYTES_PER_MS > elapsed_ms && d->offset / LARGE_COMMIT_BYTES > syncs)
        return 0;
    return now_ms + elapsed_ms / 2;
}

void
disk_rotate(struct disk *d)
{
    uint64_t now_ms = now_monotonic_ms();
    uint64_t fill_until_ms = disk_fill_deadline(d, now_ms);
    struct disk_job *job = disk_job_new(JOB_ROTATE, 0);
    job->segment = d->next_segment;
    disk_add_segment(d, d->next_segment, disk_salt(d->salt_base, d->next_segment),
                     d->segment_bytes);
    d->offset = SEGMENT_HEADER_BYTES;
    d->segment_begin_ms = now_ms;
    d->segment_begin_syncs = histogram_count(&d->syncs);
    d->next_segment++;
    disk_post(&d->writer, job);

    job = disk_job_new(JOB_PREPARE, 0);
    job->segment = d->next_segment;
    job->salt = disk_salt(d->salt_base, job->segment);
    job->fill_until_ms = fill_until_ms;
    disk_post(&d->background, job);
}

void
disk_set_location(struct disk *d, uint64_t index, const struct disk_location *location)
{
    assert(index >= d->first && index <= d->last + 1);
    if (index - d->first > d->locations_mask) {
        uint64_t mask = d->locations_mask * 2 + 1;
        struct disk_location *locations = mem_calloc(mask + 1, sizeof *locations);
        for (uint64_t i = d->first; i < index; i++)
            locations[i & mask] = d->locations[i & d->locations_mask];
        mem_free(d->locations);
        d->locations = locations;
        d->locations_mask = mask;
    }
    d->locations[index & d->locations_mask] = *location;
    d->last = index;
}

/* Returns the number of entries that fit in the current segment and in one job. A large record may
 * extend the segment's file. In a segment of its own, it would leave the previous one almost
 * empty, and so need twice its size from the disk or the reserve. */
static uint32_t
count_fitting(const struct disk *d, const struct rlog_entry *entries, uint32_t count)
{
    uint64_t offset = d->offset;
    uint32_t n = 0;
    for (; n < count && n < RECORDS_PER_JOB; n++) {
        uint64_t end = offset + record_bytes(entries[n].size);
        if (end > d->segment_bytes && offset + d->segment_bytes / UNUSED_DIVISOR > d->segment_bytes)
            break;
        offset = end;
    }
    return n;
}

static void
post_append(struct disk *d, const struct rlog_entry *entries, uint32_t count)
{
    struct disk_segment *segment = &d->segments[d->segment_count - 1];
    struct disk_job *job = disk_job_new(JOB_APPEND, count);
    job->segment = segment->number;
    job->offset = d->offset;
    for (uint32_t i = 0; i < count; i++) {
        const struct rlog_entry *e = &entries[i];
        struct disk_record *r = &job->records[i];
        struct disk_location location = {segment->number, (uint32_t)d->offset, e->size};
        d->position++;
        job->has_unsynced = job->has_unsynced || !e->is_sync;
        struct record_header header = {
            .size = e->size,
            .crc = e->crc,
            .type = (uint8_t)e->type,
            .is_sync = e->is_sync,
            .number = d->number_base + d->position,
            .index = e->index,
            .term = e->term,
            .synced = d->number_base + d->synced_position,
        };
        record_header_put(r->header, &header, segment->salt);
        r->blob = e->size == 0 ? NULL : blob_get(e->blob);
        r->offset = e->offset;
        r->size = e->size;
        disk_set_location(d, e->index, &location);
        d->offset += record_bytes(e->size);
    }
    segment->bytes = max_u64(segment->bytes, d->offset);
    job->bytes = d->offset - job->offset;
    job->position = d->position;
    job->number = d->number_base + d->position;
    atomic_fetch_add(&d->waiting_bytes, job->bytes);
    disk_post(&d->writer, job);
}

static uint64_t
op_append(void *ctx, const struct rlog_entry *entries, uint32_t count)
{
    struct disk *d = ctx;
    for (const struct rlog_entry *e = entries; e < entries + count; e++)
        disk_track_members(d, &d->members, e->index, e->type, rlog_payload(e));
    record_voters(d);
    while (count > 0) {
        uint32_t n = count_fitting(d, entries, count);
        if (n == 0) {
            disk_rotate(d);
            continue;
        }
        post_append(d, entries, n);
        entries += n;
        count -= n;
    }
    return d->position;
}

static void
op_sync(void *ctx)
{
    struct disk *d = ctx;
    struct disk_job *job = disk_job_new(JOB_SYNC, 0);
    job->position = d->position;
    disk_post(&d->writer, job);
}

void
disk_remove_trimmed(struct disk *d)
{
    uint64_t keep = d->trim_segment;
    if (d->synced_position < d->trim_position || d->segments[0].number >= keep)
        return;
    size_t gone = 0;
    for (; d->segments[gone].number < keep; gone++) {
        struct disk_job *job = disk_job_new(JOB_REMOVE_SEGMENT, 0);
        job->segment = d->segments[gone].number;
        disk_post(&d->background, job);
    }
    d->segment_count -= gone;
    memmove(d->segments, d->segments + gone, d->segment_count * sizeof *d->segments);
    if (d->read_segment < keep)
        disk_forget_fds(d);
}

/* A snapshot can cover entries that are written but not synced. If a power failure took them after
 * the older segments were deleted, the rest of the log would look corrupt. The deletion does not
 * wait for unwritten records, because they may need its space. */
static void
op_trim(void *ctx, uint64_t keep_first)
{
    struct disk *d = ctx;
    assert(keep_first >= d->first && keep_first <= d->last + 1);
    d->first = keep_first;
    d->trim_segment = d->first <= d->last ? d->locations[d->first & d->locations_mask].segment
                                          : d->segments[d->segment_count - 1].number;
    d->trim_position = d->written_position;
    disk_remove_trimmed(d);
    if (d->segments[0].number < d->trim_segment)
        op_sync(d);
}

/* ---- Snapshots ---- */

static struct disk_job *
snapshot_job(struct disk *d, enum disk_job_kind kind, bool is_incoming)
{
    struct disk_job *job = disk_job_new(kind, 0);
    job->is_incoming = is_incoming;
    job->generation = is_incoming ? d->incoming_generation : d->local_generation;
    return job;
}

static void
op_snapshot_begin(void *ctx, const struct rlog_snapshot_meta *meta)
{
    struct disk *d = ctx;
    d->local_generation++;
    struct disk_job *job = snapshot_job(d, JOB_SNAPSHOT_BEGIN, false);
    job->meta = mem_copy(meta, sizeof *meta);
    disk_post(&d->background, job);
}

static void
op_snapshot_write(void *ctx, struct blob *chunk)
{
    struct disk *d = ctx;
    struct disk_job *job = snapshot_job(d, JOB_SNAPSHOT_WRITE, false);
    job->one.blob = chunk;
    job->one.size = chunk->size;
    atomic_fetch_add(&d->snapshot_backlog, chunk->size);
    disk_post(&d->background, job);
}

static void
op_snapshot_finish(void *ctx)
{
    struct disk *d = ctx;
    disk_post(&d->background, snapshot_job(d, JOB_SNAPSHOT_FINISH, false));
}

static void
op_snapshot_cancel(void *ctx)
{
    struct disk *d = ctx;
    disk_post(&d->background, snapshot_job(d, JOB_SNAPSHOT_CANCEL, false));
    d->local_generation++;
}

static uint64_t
op_snapshot_backlog(void *ctx)
{
    struct disk *d = ctx;
    return atomic_load(&d->snapshot_backlog);
}

static void
op_incoming_begin(void *ctx, const struct rlog_snapshot_meta *meta)
{
    struct disk *d = ctx;
    assert(!d->is_incoming);
    d->is_incoming = true;
    d->incoming = *meta;
    d->incoming_generation++;
    struct disk_job *job = snapshot_job(d, JOB_SNAPSHOT_BEGIN, true);
    job->meta = mem_copy(meta, sizeof *meta);
    disk_post(&d->background, job);
}

static void
op_incoming_write(void *ctx, struct blob *blob, uint32_t offset, uint32_t size)
{
    struct disk *d = ctx;
    struct disk_job *job = snapshot_job(d, JOB_SNAPSHOT_WRITE, true);
    assert(d->is_incoming);
    job->one.blob = blob_get(blob);
    job->one.offset = offset;
    job->one.size = size;
    disk_post(&d->background, job);
}

static void
op_incoming_finish(void *ctx)
{
    struct disk *d = ctx;
    disk_post(&d->background, snapshot_job(d, JOB_SNAPSHOT_FINISH, true));
}

static void
op_incoming_cancel(void *ctx)
{
    struct disk *d = ctx;
    if (!d->is_incoming)
        return;
    disk_post(&d->background, snapshot_job(d, JOB_SNAPSHOT_CANCEL, true));
    d->incoming_generation++;
    d->is_incoming = false;
}

static void
op_incoming_install(void *ctx)
{
    struct disk *d = ctx;
    assert(d->is_incoming);
    d->members = (struct disk_members){.newest = d->incoming.members};
    record_voters(d);
    struct disk_job *job = disk_job_new(JOB_INSTALL, 0);
    job->segment = d->next_segment;
    job->meta = mem_copy(&d->incoming, sizeof d->incoming);
    disk_post(&d->writer, job);
    /* Cancel the pending creation of segments for the log that the snapshot replaces.
     * This job must be posted after JOB_INSTALL, because until then the writer thread
     * may be waiting for one of those segments. */
    job = disk_job_new(JOB_FORGET, 0);
    job->segment = d->next_segment;
    disk_post(&d->background, job);
    disk_forget_fds(d);
    d->segment_count = 0;
    d->first = d->incoming.index + 1;
    d->last = d->incoming.index;
    /* The record numbers restart at 1, which is what the scan expects of an empty log. */
    d->number_base = 0 - d->position;
    d->synced_position = d->position;
    disk_rotate(d);
    job = disk_job_new(JOB_BARRIER, 0);
    job->meta = mem_copy(&d->incoming, sizeof d->incoming);
    disk_post(&d->writer, job);
}

static void
op_snapshot_hold(void *ctx, uint64_t index)
{
    struct disk_snapshot *snapshot = disk_snapshot_find(ctx, index);
    assert(index != 0 && snapshot != NULL);
    snapshot->holds++;
}

static void
op_snapshot_release(void *ctx, uint64_t index)
{
    struct disk_snapshot *snapshot = disk_snapshot_find(ctx, index);
    assert(index != 0 && snapshot != NULL && snapshot->holds > 0);
    snapshot->holds--;
    disk_reap_snapshots(ctx);
}

static void
op_found_done(void *ctx)
{
    struct disk *d = ctx;
    mem_free(d->rlog.found.entries);
    d->rlog.found.entries = NULL;
}

static void
op_recovery_done(void *ctx)
{
    struct disk *d = ctx;
    /* If either write below fails, the only effect is an unnecessary recovery at the
     * next start. */
    if (d->meta.rejoin != DISK_REJOIN_NONE) {
        enum disk_rejoin was = d->meta.rejoin;
        d->meta.rejoin = DISK_REJOIN_NONE;
        if (disk_write_meta(d) != ST_OK) {
            d->meta.rejoin = was;
            return;
        }
        log_event(LOG_INFO, "disk.rejoined", "last_index=%" PRIu64, d->last);
    }
    if (!d->boot.is_crashed)
        return;
    d->boot.is_crashed = false;
    if (disk_write_boot(d) != ST_OK)
        d->boot.is_crashed = true;
}

static void
op_voted_after_grace(void *ctx)
{
    disk_record_loss(ctx,
                     "after a crash of its machine, the node waited for recovery-grace-secs "
                     "and then voted, although a voter that it could not reach may have had a "
                     "newer log. Unless a machine was rolled back to a snapshot, this concerns "
                     "only changes with durability 1 from just before the crash");
}

const struct rlog_disk_ops disk_ops = {
    .write_term = op_write_term,
    .write_history = op_write_history,
    .append = op_append,
    .sync = op_sync,
    .read = disk_read_entry,
    .trim = op_trim,
    .snapshot_begin = op_snapshot_begin,
    .snapshot_write = op_snapshot_write,
    .snapshot_finish = op_snapshot_finish,
    .snapshot_cancel = op_snapshot_cancel,
    .snapshot_backlog = op_snapshot_backlog,
    .incoming_begin = op_incoming_begin,
    .incoming_write = op_incoming_write,
    .incoming_finish = op_incoming_finish,
    .incoming_cancel = op_incoming_cancel,
    .incoming_install = op_incoming_install,
    .snapshot_read = disk_read_snapshot,
    .snapshot_hold = op_snapshot_hold,
    .snapshot_release = op_snapshot_release,
    .found_done = op_found_done,
    .recovery_done = op_recovery_done,
    .voted_after_grace = op_voted_after_grace,
    .health = disk_get_health,
};
