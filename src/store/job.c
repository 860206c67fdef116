/* Allocates and frees store jobs and the data that each kind owns. */
#include "store/job.h"

#include "base/container/list.h"
#include "base/mem.h"
#include "queue/backlog/backlog.h"

void
store_listing_fini(struct store_listing *listing)
{
    mem_free(listing->topics);
    mem_free(listing->pinned);
    mem_free(listing->segments);
}

struct store_job *
store_job_new(enum store_job_kind kind)
{
    struct store_job *job = mem_calloc(1, sizeof *job);
    job->kind = kind;
    return job;
}

void
store_job_free(struct store_job *job)
{
    if (job == NULL)
        return;
    if (job->kind == STORE_JOB_WRITE) {
        for (size_t i = 0; i < job->write.count; i++)
            blob_put(job->write.entries[i].blob);
        mem_free(job->write.entries);
    } else if (job->kind == STORE_JOB_CHANGE) {
        for (size_t i = 0; i < job->write.count; i++)
            blob_put(job->write.changes[i].bytes);
        mem_free(job->write.changes);
    } else if (job->kind == STORE_JOB_LIST) {
        store_listing_fini(&job->listing);
    }
    blob_put(job->bytes);
    mem_free(job);
}

void
store_jobs_free(struct mail *first)
{
    for (struct mail *next; first != NULL; first = next) {
        next = first->next;
        store_job_free(CONTAINER_OF(first, struct store_job, mail));
    }
}
