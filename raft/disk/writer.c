/* Runs the writer thread, which writes records, switches segments and requests fsyncs.
 *
 * Consecutive appends to a segment are gathered into one writev, and appends that
 * arrive in the meantime form the next write. The sync thread performs one fsync at a
 * time, so entries that need no fsync are not delayed. Each fsync covers all records
 * written before it. If entries arrive singly and all need an fsync, the writer calls
 * fsync itself, which saves two thread wakeups per entry.
 *
 * Nothing is written after the first failure. A write that fails because the disk is
 * full waits and resumes when space is available. Segments are preallocated, so this
 * happens only if the file system cannot preallocate or a large record extends its
 * segment. */
#include "raft/disk/internal.h"

#include "base/mem.h"
#include "base/now.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define GATHER_MAX      1023 /* With the zeros of pad_last_block(), this is IOV_MAX. */
#define GATHER_BYTES    (4u << 20)
#define STUCK_RETRY_MS  100
/* How long the writer must be idle before it writes a sync marker, a record that states
 * how far the log is fsynced. */
#define MARKER_AFTER_MS 20
/* The writer calls fsync itself, instead of passing it to the sync thread, only if both
 * conditions hold:
 * - The last fsync took at most OWN_SYNC_US.
 * - All entries of the last ALL_SYNCED_US needed an fsync. An entry that needs none
 *   would otherwise have to wait for the writer's fsync. */
#define OWN_SYNC_US     2000
#define ALL_SYNCED_US   100000

struct writer {
    struct disk *d;
    struct disk_job *first; /* The waiting jobs, oldest first. */
    struct disk_job **last;
    struct disk_job *ready; /* The preallocated segments, linked by mail.next. */
    int fd;
    uint64_t segment;
    uint64_t salt;
    /* The records that have been collected for the next pwritev() call. */
    struct iovec iov[GATHER_MAX + 1];
    int iov_count;
    uint64_t gather_offset;
    uint64_t gather_bytes;
    /* The part of a write that is still unwritten while the writer waits for disk space
     * (is_stuck). */
    struct disk_pending_write left;
    bool is_stuck;
    struct disk_job *gathered; /* The jobs that own the memory to which iov points. */
    uint64_t offset;           /* The end offset of the gathered records in the segment. */
    /* The stream position of the last record that was collected for writing. A stream
     * position counts the records appended since the disk was opened. */
    uint64_t position;
    uint64_t number;
    uint64_t written;
    uint64_t synced;
    /* The value of `position` up to which the core thread has requested an fsync. */
    uint64_t wanted;
    uint64_t sync_us; /* The duration of the last fsync. */
    /* The arrival time of the last entry that needed no fsync. */
    uint64_t unsynced_at_us;
    uint32_t appends; /* The number of append jobs since the last fsync started. */
    /* True if the next write includes an entry that needs no fsync. Such an entry
     * counts as stored once it is written, so the writer must report the finished write
     * to the core thread. */
    bool is_awaited;
    bool is_syncing; /* True while the sync thread has a job. */
    bool is_marker_due;
    bool is_quitting;
};

static const uint8_t padding[DISK_BLOCK_BYTES];

static void
fail(struct writer *w, const char *what)
{
    disk_report_failure(w->d, what, errno);
}

static bool
is_failed(const struct writer *w)
{
    return atomic_load(&w->d->is_broken);
}

static void
report(struct writer *w, enum disk_done_kind kind, uint64_t position, uint64_t micros)
{
    struct disk_done *done = disk_done_new(kind);
    done->position = position;
    done->micros = micros;
    disk_report(w->d, done);
}

/* Extends a write that reaches a new block to the end of that block. The zeros of a segment are not
 * in the page cache, so the kernel would read the block from the device for a partial write. */
static void
pad_last_block(struct writer *w)
{
    uint64_t end = w->gather_offset + w->gather_bytes;
    size_t used = end % DISK_BLOCK_BYTES;
    size_t rest = DISK_BLOCK_BYTES - used;
    if (used > 0 && used <= w->gather_bytes && end + rest <= w->d->segment_bytes)
        w->iov[w->left.count++] =
            (struct iovec){.iov_base = (void *)(uintptr_t)padding, .iov_len = rest};
}

/* Writes the gathered records. Returns false if the disk is full. */
static bool
write_gathered(struct writer *w)
{
    if (!w->is_stuck) {
        w->left = (struct disk_pending_write){w->iov, w->iov_count, w->gather_offset};
        pad_last_block(w);
    }
    disk_begin_busy(w->d, DISK_BUSY_WRITER);
    int rv = disk_write_resume(&w->d->sys, w->fd, &w->left);
    int error = errno;
    disk_end_busy(w->d, DISK_BUSY_WRITER);
    w->is_stuck = rv != 0 && disk_errno_status(error) == ST_FULL;
    atomic_store(&w->d->is_starved, w->is_stuck);
    if (w->is_stuck) {
        atomic_store(&w->d->is_full, true);
        sem_post(&w->d->background.wakeup);
        return false;
    }
    errno = error;
    if (rv != 0)
        fail(w, "writing the log");
    return true;
}

/* Writes the gathered records, frees their jobs and reports the completion. Returns
 * false if the write must wait for disk space. */
static bool
flush(struct writer *w)
{
    if (w->iov_count > 0 && !is_failed(w) && !write_gathered(w))
        return false;
    atomic_fetch_sub(&w->d->waiting_bytes, w->gather_bytes);
    w->iov_count = 0;
    w->gather_bytes = 0;
    disk_jobs_free(w->gathered);
    w->gathered = NULL;
    if (!is_failed(w) && w->position > w->written) {
        w->written = w->position;
        if (w->is_awaited)
            report(w, DONE_WRITTEN, w->written, 0);
        w->is_awaited = false;
    }
    return true;
}

static void
add(struct writer *w, const void *data, size_t size)
{
    w->iov[w->iov_count++] = (struct iovec){.iov_base = (void *)(uintptr_t)data, .iov_len = size};
    w->gather_bytes += size;
}

/* Adds the records of an append job to the next write, and takes ownership of the job.
 * Returns false, without taking ownership, if the job must wait for disk space. */
static bool
append(struct writer *w, struct disk_job *job)
{
    assert(job->count * 3 <= GATHER_MAX);
    if (is_failed(w)) {
        atomic_fetch_sub(&w->d->waiting_bytes, job->bytes);
        disk_job_free(job);
        return true;
    }
    assert(job->segment == w->segment);
    if ((w->is_stuck || w->iov_count + (int)job->count * 3 > GATHER_MAX ||
         w->gather_bytes >= GATHER_BYTES) &&
        !flush(w))
        return false;
    if (w->iov_count == 0)
        w->gather_offset = job->offset;
    assert(w->gather_offset + w->gather_bytes == job->offset);
    for (uint32_t i = 0; i < job->count; i++) {
        const struct disk_record *r = &job->records[i];
        add(w, r->header, sizeof r->header);
        if (r->size > 0)
            add(w, r->blob->data + r->offset, r->size);
        if (r->size % 8 != 0)
            add(w, padding, 8 - r->size % 8);
    }
    w->offset = job->offset + job->bytes;
    w->position = job->position;
    w->number = job->number;
    w->appends++;
    if (job->has_unsynced) {
        w->is_awaited = true;
        w->unsynced_at_us = now_monotonic_us();
    }
    job->mail.next = (struct mail *)w->gathered;
    w->gathered = job;
    return true;
}

/* Fsyncs the current segment on this thread. */
static void
sync_segment(struct writer *w)
{
    if (is_failed(w) || w->fd < 0 || w->synced >= w->written)
        return;
    w->appends = 0;
    if (disk_timed_sync(w->d, DISK_BUSY_WRITER, w->fd, &w->sync_us) != 0) {
        fail(w, "syncing the log");
        return;
    }
    w->synced = w->written;
    w->is_marker_due = true;
    report(w, DONE_SYNCED, w->synced, w->sync_us);
}

static bool
has_mail(const struct writer *w)
{
    return atomic_load(&w->d->writer.box.top) != NULL;
}

static bool
is_own_sync_best(const struct writer *w)
{
    return w->appends <= 1 && w->sync_us <= OWN_SYNC_US && !w->is_syncing && !has_mail(w) &&
           now_monotonic_us() - w->unsynced_at_us > ALL_SYNCED_US;
}

static void
request_sync(struct writer *w)
{
    if (is_failed(w) || w->fd < 0 || w->is_syncing || w->synced >= w->written)
        return;
    struct disk_job *job = disk_job_new(JOB_SYNC, 0);
    job->fd = fcntl(w->fd, F_DUPFD_CLOEXEC, 0);
    job->position = w->written;
    if (job->fd < 0) { /* No descriptor is available, so fsync on this thread. */
        disk_job_free(job);
        sync_segment(w);
        return;
    }
    w->is_syncing = true;
    w->appends = 0;
    disk_post(&w->d->syncer, job);
}

/* Writes a sync marker after the last record when the writer is idle. The marker states
 * that all records are fsynced, and the next record overwrites it. If the last record
 * is invalid at startup, the marker proves that it is corrupt and not an interrupted
 * write.
 *
 * On a full disk the marker is omitted. That is safe, because a crash just before this
 * write has the same effect. */
static void
write_sync_marker(struct writer *w)
{
    uint8_t header[DISK_RECORD_HEADER_BYTES];
    if (is_failed(w) || w->fd < 0 || w->synced != w->position || w->number == 0)
        return;
    struct record_header mark = {
        .type = RECORD_SYNC_MARKER, .number = w->number, .synced = w->number};
    record_header_put(header, &mark, w->salt);
    if (disk_timed_write(w->d, DISK_BUSY_WRITER, w->fd, header, sizeof header, w->offset) != 0 &&
        disk_errno_status(errno) != ST_FULL)
        fail(w, "writing the log");
}

/* Deletes a segment durably. Returns false with errno set on failure. */
static bool
delete_segment(struct disk *d, uint64_t number)
{
    disk_begin_busy(d, DISK_BUSY_WRITER);
    bool is_done = disk_delete_segment(&d->sys, d->log_fd, number) == 0;
    disk_end_busy(d, DISK_BUSY_WRITER);
    return is_done;
}

/* Deletes the preallocated segments whose numbers are less than `below`. They belong to
 * a log that a snapshot has replaced. */
static void
drop_ready(struct writer *w, uint64_t below)
{
    struct disk_job **at = &w->ready;
    while (*at != NULL) {
        struct disk_job *job = *at;
        if (job->segment >= below) {
            at = (struct disk_job **)&job->mail.next;
            continue;
        }
        *at = (struct disk_job *)job->mail.next;
        uint64_t number = job->segment;
        disk_job_free(job);
        if (!delete_segment(w->d, number))
            fail(w, "deleting a log segment");
    }
}

/* Switches to the next segment. Returns false if that segment is not ready or the
 * current segment is not completely written. */
static bool
rotate(struct writer *w, struct disk_job *job)
{
    struct disk_job **at = &w->ready;
    if (!flush(w))
        return false;
    /* Fsync the old segment before using the new one, so that a record in a later
     * segment proves that an invalid earlier record is corrupt. Do this before waiting
     * for the new segment, which can take long on a full disk. */
    sync_segment(w);
    while (*at != NULL && (*at)->segment != job->segment)
        at = (struct disk_job **)&(*at)->mail.next;
    if (*at == NULL)
        return is_failed(w);
    struct disk_job *ready = *at;
    *at = (struct disk_job *)ready->mail.next;
    disk_close_fd(w->fd);
    w->fd = ready->fd;
    ready->fd = -1;
    w->segment = ready->segment;
    w->salt = ready->salt;
    w->offset = SEGMENT_HEADER_BYTES;
    drop_ready(w, w->segment);
    disk_job_free(ready);
    return true;
}

/* Discards the unwritten records of a log that a snapshot replaces. */
static void
forget_gathered(struct writer *w)
{
    w->iov_count = 0;
    w->is_stuck = false;
    atomic_store(&w->d->is_starved, false);
    w->position = w->written;
    (void)flush(w);
}

/* Deletes the segments whose numbers are less than `below`, including trimmed ones that the
 * background thread has yet to delete. Returns false with errno set on failure. */
static bool
delete_log(struct disk *d, uint64_t below)
{
    struct disk_error e;
    struct disk_scan s = {0};
    disk_begin_busy(d, DISK_BUSY_WRITER);
    bool is_done = disk_list_segments(d, &s, &e) == ST_OK;
    disk_end_busy(d, DISK_BUSY_WRITER);
    for (size_t i = s.segment_count; is_done && i-- > 0;)
        is_done = s.segments[i].number >= below || delete_segment(d, s.segments[i].number);
    int error = errno;
    disk_scan_fini(&s);
    errno = error;
    return is_done;
}

/* Makes the snapshot from the leader the current snapshot, and then deletes the old
 * segments, newest first. A crash therefore leaves a prefix of the old log, which
 * the next start recognizes as obsolete and discards (rule R9 in
 * docs/internals/raft.md). */
static void
install(struct writer *w, struct disk_job *job)
{
    char name[DISK_NAME_MAX];
    struct disk *d = w->d;
    if (!flush(w))
        forget_gathered(w);
    disk_close_fd(w->fd);
    w->fd = -1;
    w->synced = w->written;
    w->number = 0; /* An empty log gets no sync marker. */
    if (is_failed(w))
        return;
    disk_snapshot_name(job->meta, name);
    disk_begin_busy(d, DISK_BUSY_WRITER);
    bool is_renamed = renameat(d->snap_fd, disk_temporary_name(true), d->snap_fd, name) == 0 &&
                      fsync(d->snap_fd) == 0;
    disk_end_busy(d, DISK_BUSY_WRITER);
    if (!is_renamed) {
        fail(w, "installing a snapshot");
        return;
    }
    if (!delete_log(d, job->segment))
        fail(w, "deleting the log that a snapshot replaces");
}

/* Runs a job and takes ownership of it. Returns false, without taking ownership, if the
 * job must wait. */
static bool
run_job(struct writer *w, struct disk_job *job)
{
    struct disk_done *done;
    switch (job->kind) {
    case JOB_APPEND:
        return append(w, job);
    case JOB_SYNC:
        w->wanted = job->position;
        break;
    case JOB_ROTATE:
        if (!rotate(w, job))
            return false;
        break;
    case JOB_INSTALL:
        install(w, job);
        break;
    case JOB_BARRIER:
        if (is_failed(w))
            break;
        done = disk_done_new(DONE_INSTALLED);
        done->meta = job->meta;
        job->meta = NULL;
        disk_report(w->d, done);
        break;
    case JOB_QUIT:
        w->is_quitting = true;
        break;
    case JOB_READY:
    case JOB_SYNCED:
    case JOB_PREPARE:
    case JOB_FORGET:
    case JOB_REMOVE_SEGMENT:
    case JOB_SNAPSHOT_BEGIN:
    case JOB_SNAPSHOT_WRITE:
    case JOB_SNAPSHOT_FINISH:
    case JOB_SNAPSHOT_CANCEL:
    case JOB_SNAPSHOT_REMOVE:
        /* These kinds of job never reach this function, because they belong to another
         * thread or were handled on receipt. */
        abort();
        break;
    }
    disk_job_free(job);
    return true;
}

static void
receive_jobs(struct writer *w)
{
    struct mail *next;
    for (struct mail *m = mailbox_take(&w->d->writer.box); m != NULL; m = next) {
        struct disk_job *job = (struct disk_job *)m;
        next = m->next;
        m->next = NULL;
        if (job->kind == JOB_SYNCED) {
            w->is_syncing = false;
            w->is_marker_due = true;
            w->sync_us = job->micros;
            if (job->position > w->synced)
                w->synced = job->position;
            disk_job_free(job);
        } else if (job->kind == JOB_READY) {
            m->next = (struct mail *)w->ready;
            w->ready = job;
        } else {
            if (job->kind == JOB_QUIT)
                w->is_quitting = true; /* Quit even if an earlier job is blocked. */
            *w->last = job;
            w->last = (struct disk_job **)&m->next;
        }
    }
}

/* Discards the jobs that are queued before a snapshot installation (JOB_INSTALL).
 * Returns false if no installation is queued. The discarded jobs belong to the log that
 * the snapshot replaces, and they may be waiting for space that only the installation
 * can free. */
static bool
skip_to_install(struct writer *w)
{
    struct disk_job *job = w->first;
    while (job != NULL && job->kind != JOB_INSTALL)
        job = (struct disk_job *)job->mail.next;
    if (job == NULL)
        return false;
    while (w->first != job) {
        struct disk_job *gone = w->first;
        w->first = (struct disk_job *)gone->mail.next;
        if (gone->kind == JOB_APPEND)
            atomic_fetch_sub(&w->d->waiting_bytes, gone->bytes);
        disk_job_free(gone);
    }
    return true;
}

static void
run_waiting(struct writer *w, bool is_idle)
{
    while (w->first != NULL) {
        struct disk_job *job = w->first;
        struct disk_job *next = (struct disk_job *)job->mail.next;
        if (!run_job(w, job)) {
            if (skip_to_install(w))
                continue;
            break;
        }
        w->first = next;
        if (next == NULL)
            w->last = &w->first;
    }
    /* Do not retry the flush while a job waits for disk space. If the retry succeeded,
     * nothing would wake this thread to run the waiting job. */
    if ((w->first != NULL && w->is_stuck) || !flush(w)) {
        request_sync(w); /* Trimmed segments free their space only after an fsync. */
        return;
    }
    if (w->wanted > w->synced && (w->is_quitting || is_own_sync_best(w)))
        sync_segment(w);
    else if (w->wanted > w->synced)
        request_sync(w);
    if (w->is_marker_due && w->first == NULL && (w->is_quitting || (is_idle && !has_mail(w)))) {
        w->is_marker_due = false;
        write_sync_marker(w);
    }
}

void *
disk_writer_run(void *ctx)
{
    struct writer *w = mem_calloc(1, sizeof *w);
    w->d = ctx;
    w->last = &w->first;
    w->fd = -1;
    while (!w->is_quitting) {
        uint64_t wait_ms = w->is_stuck ? STUCK_RETRY_MS : 0;
        if (w->is_marker_due && !w->is_stuck)
            wait_ms = MARKER_AFTER_MS;
        bool was_woken = disk_wait_wakeup(&w->d->writer, wait_ms);
        receive_jobs(w);
        run_waiting(w, !was_woken);
        assert(w->synced <= w->written && w->written <= w->position);
    }
    disk_jobs_free(w->first);
    disk_jobs_free(w->ready);
    disk_jobs_free(
        w->gathered); /* These records were never written, because the disk stayed full. */
    disk_close_fd(w->fd);
    mem_free(w);
    return NULL;
}
