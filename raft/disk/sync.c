/* Runs the sync thread, which performs one fdatasync at a time while the writer
 * continues to write. Also measures the duration of disk operations. */
#include "raft/disk/internal.h"

#include "base/minmax.h"
#include "base/now.h"

#include <errno.h>

/* A shorter step of the background thread (DISK_BUSY_STEP) is possible on a healthy disk. */
#define SLOW_STEP_MS 5000

void
disk_begin_busy(struct disk *d, enum disk_busy who)
{
    io_watch_begin(&d->busy[who], now_monotonic_ms());
}

void
disk_end_busy(struct disk *d, enum disk_busy who)
{
    io_watch_end(&d->busy[who], now_monotonic_ms());
}

void
disk_get_health(void *ctx, struct rlog_disk_health *ret_health)
{
    struct disk *d = ctx;
    uint64_t now_ms = now_monotonic_ms();
    ret_health->is_full = atomic_load(&d->is_full);
    ret_health->free_bytes = atomic_load(&d->free_bytes);
    ret_health->busy_ms = io_watch_check_own(&d->busy[DISK_BUSY_CORE]);
    for (enum disk_busy who = 0; who < DISK_BUSY_CORE; who++) {
        uint64_t busy_ms = io_watch_check(&d->busy[who], now_ms);
        if (who != DISK_BUSY_STEP || busy_ms >= SLOW_STEP_MS)
            ret_health->busy_ms = max_u64(ret_health->busy_ms, busy_ms);
    }
}

int
disk_timed_sync(struct disk *d, enum disk_busy who, int fd, uint64_t *ret_micros)
{
    uint64_t began_us = now_monotonic_us();
    io_watch_begin(&d->busy[who], began_us / 1000);
    int rv = d->sys.fdatasync(fd);
    uint64_t ended_us = now_monotonic_us();
    io_watch_end(&d->busy[who], ended_us / 1000);
    if (ret_micros != NULL)
        *ret_micros = ended_us - began_us;
    return rv;
}

int
disk_timed_read(
    struct disk *d, enum disk_busy who, int fd, void *data, size_t size, uint64_t offset)
{
    disk_begin_busy(d, who);
    int rv = disk_read_at(fd, data, size, offset);
    disk_end_busy(d, who);
    return rv;
}

int
disk_timed_write(
    struct disk *d, enum disk_busy who, int fd, const void *data, size_t size, uint64_t offset)
{
    disk_begin_busy(d, who);
    int rv = disk_write_at(&d->sys, fd, data, size, offset);
    disk_end_busy(d, who);
    return rv;
}

static void
sync_one(struct disk *d, struct disk_job *job)
{
    uint64_t micros;
    if (atomic_load(&d->is_broken))
        return;
    if (disk_timed_sync(d, DISK_BUSY_SYNCER, job->fd, &micros) != 0) {
        disk_report_failure(d, "syncing the log", errno);
        return;
    }
    struct disk_done *done = disk_done_new(DONE_SYNCED);
    done->position = job->position;
    done->micros = micros;
    disk_report(d, done);
    struct disk_job *back = disk_job_new(JOB_SYNCED, 0);
    back->position = job->position;
    back->micros = micros;
    disk_post(&d->writer, back);
}

void *
disk_syncer_run(void *ctx)
{
    struct disk *d = ctx;
    bool is_quitting = false;
    while (!is_quitting) {
        (void)disk_wait_wakeup(&d->syncer, 0);
        struct mail *next;
        for (struct mail *m = mailbox_take(&d->syncer.box); m != NULL; m = next) {
            struct disk_job *job = (struct disk_job *)m;
            next = m->next;
            if (job->kind == JOB_QUIT)
                is_quitting = true;
            else
                sync_one(d, job);
            disk_job_free(job);
        }
    }
    return NULL;
}
