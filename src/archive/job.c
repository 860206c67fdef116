/* Allocates and frees archive jobs and the data that each kind owns. */
#include "archive/job.h"

#include "base/list.h"
#include "base/mem.h"

void
archive_listing_fini(struct archive_listing *listing)
{
    mem_free(listing->topics);
    mem_free(listing->segments);
}

struct archive_job *
archive_job_new(enum archive_job_kind kind)
{
    struct archive_job *job = mem_calloc(1, sizeof *job);
    job->kind = kind;
    return job;
}

void
archive_job_free(struct archive_job *job)
{
    if (job == NULL)
        return;
    if (job->kind == ARCHIVE_WRITE) {
        for (size_t i = 0; i < job->write.count; i++)
            blob_put(job->write.entries[i].blob);
        mem_free(job->write.entries);
    } else if (job->kind == ARCHIVE_LIST) {
        archive_listing_fini(&job->listing);
    }
    blob_put(job->bytes);
    mem_free(job);
}

void
archive_jobs_free(struct mail *first)
{
    for (struct mail *next; first != NULL; first = next) {
        next = first->next;
        archive_job_free(CONTAINER_OF(first, struct archive_job, mail));
    }
}
