/* Runs the background thread, which does the slow disk work that must not delay the
 * log. It prepares and deletes segments and writes snapshots. It also maintains the
 * disk reserve, a set of files that hold space for when the disk is full.
 *
 * Creating a segment has the highest priority. If the disk is full, a reserve file
 * becomes the segment. If no reserve file is left, the thread retries until space is
 * available.
 *
 * A new segment is filled with zeros (prepare.c) in the intervals between other jobs. The filling
 * ends early at the job's deadline, or if the log needs the segment, which the request for the
 * following segment shows. The writer gets a segment only after that, so zeros never overwrite a
 * record.
 *
 * A commit can wait in the device behind a piece of zeros, or behind the discard of a deleted file.
 * A pause therefore follows each of them. After the pause, zeros come before deletions. */
#include "raft/disk/internal.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FULL_CHECK_MS  200
/* The interval between checks of the free space, which other processes can also use
 * up. */
#define SPACE_CHECK_MS 1000
/* The pause after a piece of zeros or a deletion is this multiple of its duration, so that they
 * take at most a quarter of a slow device's time. */
#define PAUSE_FACTOR   3
#define PAUSE_MAX_MS   200

struct background {
    struct disk *d;
    struct disk_job *first;
    struct disk_job **last;
    struct disk_job *prepare;     /* The segments to create, oldest first. */
    struct disk_preparation next; /* The file of the first job in `prepare`. */
    uint64_t resume_at_ms;        /* The time for the next piece of zeros or deletion. */
    struct disk_snapshot_writer *local;
    struct disk_snapshot_writer *incoming;
    uint64_t check_at_ms; /* The time of the next free space check. */
    bool is_quitting;
};

static bool
is_failed(const struct background *h)
{
    return atomic_load(&h->d->is_broken);
}

static void
add_prepare(struct background *h, struct disk_job *job)
{
    struct disk_job **at = &h->prepare;
    while (*at != NULL)
        at = (struct disk_job **)&(*at)->mail.next;
    *at = job;
}

static void
forget_below(struct background *h, uint64_t number)
{
    while (h->prepare != NULL && h->prepare->segment < number) {
        struct disk_job *job = h->prepare;
        disk_prepare_cancel(h->d, &h->next);
        h->prepare = (struct disk_job *)job->mail.next;
        disk_job_free(job);
    }
}

static void
receive_jobs(struct background *h)
{
    struct mail *next;
    for (struct mail *m = mailbox_take(&h->d->background.box); m != NULL; m = next) {
        struct disk_job *job = (struct disk_job *)m;
        next = m->next;
        m->next = NULL;
        if (job->kind == JOB_PREPARE) {
            add_prepare(h, job);
        } else if (job->kind == JOB_FORGET) {
            forget_below(h, job->segment);
            disk_job_free(job);
        } else if (job->kind == JOB_QUIT) {
            h->is_quitting = true;
            disk_job_free(job);
        } else {
            *h->last = job;
            h->last = (struct disk_job **)&m->next;
        }
    }
}

/* Starts the pause after work that began at began_us. */
static void
begin_pause(struct background *h, uint64_t began_us)
{
    uint64_t ended_us = now_monotonic_us();
    uint64_t pause_us = min_u64(PAUSE_FACTOR * (ended_us - began_us), PAUSE_MAX_MS * 1000);
    h->resume_at_ms = (ended_us + pause_us) / 1000;
}

/* Writes a piece of zeros if one is due. Returns true if more pieces are to follow. */
static bool
continue_filling(struct background *h, const struct disk_job *job)
{
    uint64_t began_us = now_monotonic_us();
    if (began_us / 1000 >= job->fill_until_ms || job->mail.next != NULL)
        return false;
    if (began_us / 1000 < h->resume_at_ms)
        return true;
    bool has_more = disk_prepare_fill(h->d, &h->next);
    begin_pause(h, began_us);
    return has_more;
}

/* Advances the creation of a segment, and passes the finished segment to the writer. Returns false
 * if the job must be called again, because the disk is full or the segment is being filled. */
static bool
create_segment(struct background *h, struct disk_job *job)
{
    struct disk *d = h->d;
    int fd = -1;
    if (h->next.fd >= 0 || disk_prepare_begin(d, &h->next) == 0) {
        if (continue_filling(h, job))
            return false;
        fd = disk_prepare_finish(d, &h->next, job->segment, job->salt);
    }
    if (fd < 0 && disk_errno_status(errno) == ST_FULL)
        return false;
    if (fd < 0) {
        disk_report_failure(d, "creating a log segment", errno);
        return true;
    }
    struct disk_job *ready = disk_job_new(JOB_READY, 0);
    ready->segment = job->segment;
    ready->salt = job->salt;
    ready->fd = fd;
    disk_post(&d->writer, ready);
    return true;
}

static void
create_segments(struct background *h)
{
    while (h->prepare != NULL && !is_failed(h) && !h->is_quitting) {
        struct disk_job *job = h->prepare;
        if (!create_segment(h, job))
            return;
        h->prepare = (struct disk_job *)job->mail.next;
        disk_job_free(job);
    }
}

static void
run_job(struct background *h, struct disk_job *job)
{
    char name[DISK_NAME_MAX];
    struct disk_snapshot_writer *w = job->is_incoming ? h->incoming : h->local;
    switch (job->kind) {
    case JOB_REMOVE_SEGMENT:
        /* Segments are deleted oldest first, so a crash leaves a suffix of the log. */
        if (disk_delete_segment(&h->d->sys, h->d->log_fd, job->segment) != 0)
            disk_report_failure(h->d, "deleting a log segment", errno);
        break;
    case JOB_SNAPSHOT_BEGIN:
        disk_snapshot_writer_begin(w, job);
        break;
    case JOB_SNAPSHOT_WRITE:
        disk_snapshot_writer_write(w, job);
        if (!job->is_incoming)
            atomic_fetch_sub(&h->d->snapshot_backlog, job->one.size);
        break;
    case JOB_SNAPSHOT_FINISH:
        disk_snapshot_writer_finish(w, job);
        break;
    case JOB_SNAPSHOT_CANCEL:
        disk_snapshot_writer_cancel(w, job->generation);
        break;
    case JOB_SNAPSHOT_REMOVE:
        disk_snapshot_name(job->meta, name);
        unlinkat(h->d->snap_fd, name, 0);
        break;
    case JOB_APPEND:
    case JOB_SYNC:
    case JOB_ROTATE:
    case JOB_READY:
    case JOB_SYNCED:
    case JOB_INSTALL:
    case JOB_BARRIER:
    case JOB_PREPARE:
    case JOB_FORGET:
    case JOB_QUIT:
        /* These kinds of job never reach this function, because they belong to another
         * thread or were handled on receipt. */
        abort();
        break;
    }
}

static void
maintain_reserve(struct background *h)
{
    uint64_t now_ms = now_monotonic_ms();
    bool is_due = now_ms >= h->check_at_ms || atomic_load(&h->d->is_starved);
    if (is_failed(h) || h->is_quitting || !is_due)
        return;
    disk_reserve_refill(h->d, h->prepare != NULL && h->next.fd < 0);
    h->check_at_ms = now_ms + (atomic_load(&h->d->is_full) ? FULL_CHECK_MS : SPACE_CHECK_MS);
}

static bool
is_deletion(const struct disk_job *job)
{
    return job->kind == JOB_REMOVE_SEGMENT || job->kind == JOB_SNAPSHOT_REMOVE;
}

/* Returns true if the first job may run. Deletions ignore the pause if the disk is full or another
 * job waits behind them. They therefore cannot fall behind the log by more than one snapshot. */
static bool
is_job_due(const struct background *h)
{
    for (const struct disk_job *job = h->first; job != NULL;
         job = (struct disk_job *)job->mail.next)
        if (!is_deletion(job))
            return true;
    return h->first != NULL &&
           (atomic_load(&h->d->is_full) || now_monotonic_ms() >= h->resume_at_ms);
}

static void
wait_for_mail(struct background *h)
{
    uint64_t wait_ms = atomic_load(&h->d->is_full) ? FULL_CHECK_MS : SPACE_CHECK_MS;
    if (h->next.fd >= 0 || h->first != NULL) {
        uint64_t deadline_ms = h->next.fd >= 0 ? h->prepare->fill_until_ms : UINT64_MAX;
        wait_ms = excess_u64(min_u64(h->resume_at_ms, deadline_ms), now_monotonic_ms());
    }
    if (!is_job_due(h) && (wait_ms > 0 || is_failed(h)))
        (void)disk_wait_wakeup(&h->d->background, is_failed(h) ? 0 : wait_ms);
}

static void
step(struct background *h)
{
    receive_jobs(h);
    create_segments(h);
    maintain_reserve(h);
    struct disk_job *job = h->first;
    if (!is_job_due(h) || h->is_quitting)
        return;
    h->first = (struct disk_job *)job->mail.next;
    if (h->first == NULL)
        h->last = &h->first;
    uint64_t began_us = now_monotonic_us();
    if (!is_failed(h))
        run_job(h, job);
    if (is_deletion(job))
        begin_pause(h, began_us);
    disk_job_free(job);
}

/* Runs the deletions that wait for a pause. Their files would otherwise stay until the first
 * snapshot after the next start. */
static void
finish_deletions(struct background *h)
{
    for (struct disk_job *job = h->first; job != NULL && is_deletion(job) && !is_failed(h);
         job = (struct disk_job *)job->mail.next)
        run_job(h, job);
}

void *
disk_background_run(void *ctx)
{
    struct background *h = mem_calloc(1, sizeof *h);
    h->d = ctx;
    h->last = &h->first;
    h->next.fd = -1;
    h->local = disk_snapshot_writer_new(h->d, false);
    h->incoming = disk_snapshot_writer_new(h->d, true);
    while (!h->is_quitting) {
        wait_for_mail(h);
        disk_begin_busy(h->d, DISK_BUSY_STEP);
        step(h);
        disk_end_busy(h->d, DISK_BUSY_STEP);
    }
    finish_deletions(h);
    disk_prepare_cancel(h->d, &h->next);
    disk_snapshot_writer_free(h->local);
    disk_snapshot_writer_free(h->incoming);
    disk_jobs_free(h->first);
    disk_jobs_free(h->prepare);
    mem_free(h);
    return NULL;
}
