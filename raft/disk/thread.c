/* Passes jobs and completions between threads, and starts and stops the disk
 * threads. */
#include "raft/disk/internal.h"

#include "base/mem.h"
#include "base/process/thread.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

struct disk_job *
disk_job_new(enum disk_job_kind kind, uint32_t count)
{
    struct disk_job *job = mem_alloc(sizeof *job + count * sizeof job->records[0]);
    memset(job, 0, sizeof *job);
    job->kind = kind;
    job->count = count;
    job->fd = -1;
    return job;
}

void
disk_job_free(struct disk_job *job)
{
    if (job->kind == JOB_APPEND)
        for (uint32_t i = 0; i < job->count; i++)
            blob_put(job->records[i].blob);
    blob_put(job->one.blob);
    disk_close_fd(job->fd);
    mem_free(job->meta);
    mem_free(job);
}

void
disk_jobs_free(struct disk_job *first)
{
    struct disk_job *next;
    for (struct disk_job *job = first; job != NULL; job = next) {
        next = (struct disk_job *)job->mail.next;
        disk_job_free(job);
    }
}

void
disk_post(struct disk_thread *t, struct disk_job *job)
{
    struct mail_list list = {0};
    mail_list_add(&list, &job->mail);
    if (mailbox_put(&t->box, &list))
        sem_post(&t->wakeup);
}

bool
disk_wait_wakeup(struct disk_thread *t, uint64_t wait_ms)
{
    struct timespec until;
    if (wait_ms == 0) {
        while (sem_wait(&t->wakeup) != 0)
            assert(errno == EINTR);
        return true;
    }
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (time_t)(wait_ms / 1000);
    until.tv_nsec += (long)(wait_ms % 1000) * 1000000;
    if (until.tv_nsec >= 1000000000) {
        until.tv_nsec -= 1000000000;
        until.tv_sec++;
    }
    if (sem_clockwait(&t->wakeup, CLOCK_MONOTONIC, &until) == 0)
        return true;
    assert(errno == EINTR || errno == ETIMEDOUT);
    return false;
}

struct disk_done *
disk_done_new(enum disk_done_kind kind)
{
    struct disk_done *done = mem_calloc(1, sizeof *done);
    done->kind = kind;
    return done;
}

void
disk_report(struct disk *d, struct disk_done *done)
{
    struct mail_list list = {0};
    mail_list_add(&list, &done->mail);
    if (mailbox_put(&d->done, &list) && d->wakeup != NULL)
        d->wakeup(d->wakeup_ctx);
}

void
disk_report_failure(struct disk *d, const char *what, int error)
{
    if (atomic_exchange(&d->is_broken, true))
        return; /* Only the first failure is reported. */
    struct disk_done *done = disk_done_new(DONE_FAILED);
    done->status = disk_errno_status(error);
    snprintf(done->text, sizeof done->text, "%s: %s", what, strerror(error));
    disk_report(d, done);
}

static bool
start_thread(struct disk *d, struct disk_thread *t, void *(*run)(void *))
{
    mailbox_init(&t->box);
    if (sem_init(&t->wakeup, 0, 0) != 0)
        return false;
    t->is_running = thread_create("hf-disk", 0, run, d, &t->thread) == 0;
    if (!t->is_running)
        sem_destroy(&t->wakeup);
    return t->is_running;
}

bool
disk_start_threads(struct disk *d)
{
    return start_thread(d, &d->writer, disk_writer_run) &&
           start_thread(d, &d->background, disk_background_run) &&
           start_thread(d, &d->syncer, disk_syncer_run);
}

void
disk_stop_threads(struct disk *d)
{
    struct disk_thread *threads[3] = {&d->writer, &d->background, &d->syncer};
    for (int i = 0; i < 3; i++)
        if (threads[i]->is_running)
            disk_post(threads[i], disk_job_new(JOB_QUIT, 0));
    for (int i = 0; i < 3; i++)
        if (threads[i]->is_running)
            pthread_join(threads[i]->thread, NULL);
    /* Free the remaining jobs only after all threads have exited, because a thread may
     * post a job to another that has already exited. */
    for (int i = 0; i < 3; i++) {
        if (!threads[i]->is_running)
            continue;
        disk_jobs_free((struct disk_job *)mailbox_take(&threads[i]->box));
        sem_destroy(&threads[i]->wakeup);
        threads[i]->is_running = false;
    }
}
