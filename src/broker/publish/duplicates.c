/* Looks up the deduplication id first, and then the job id. */
#include "broker/publish/duplicates.h"

#include "broker/core/internal.h"
#include "broker/publish/pending.h"
#include "queue/jobs/job_index.h"
#include "queue/message/dedup.h"
#include "queue/record/format_version.h"

#define REPLACED_STARTED_SINCE 2 /* The format version with PUBLISH_JOB_REPLACED_STARTED. */

static struct slice
key_of(const struct publish_fields *publish)
{
    const struct message_fields *f = &publish->fields;
    return slice_of(publish_job_id(publish).data - f->attributes_size - f->key_size, f->key_size);
}

const struct dedup *
duplicates_find_original(const struct broker *b,
                         const struct queue *q,
                         const struct publish_fields *publish)
{
    uint8_t buffer[DEDUP_SCOPED_BYTES];
    uint64_t now_ms = b->clock.time_ms;
    if (publish->dedup_size == 0)
        return NULL;
    return dedup_find(
        q, dedup_scoped_id(q, publish_dedup(publish), key_of(publish), now_ms, buffer), now_ms);
}

enum publish_outcome
duplicates_replacement_outcome(const struct broker *b, bool had_started)
{
    return had_started && format_has(b->state->format_version, REPLACED_STARTED_SINCE)
               ? PUBLISH_JOB_REPLACED_STARTED
               : PUBLISH_JOB_REPLACED;
}

/* Returns what a publish with a job id would do. Stores the pending job's message id in *ret_id. */
static enum publish_outcome
job_outcome(const struct broker *b,
            const struct queue *q,
            const struct publish_fields *publish,
            struct uuid *ret_id)
{
    struct pending_job job = pending_job_find(b, q, publish_job_id(publish).data);
    *ret_id = job.id;
    if (job.state == JOB_ABSENT)
        return PUBLISH_JOB_CREATED;
    if (publish->replaces_job)
        return duplicates_replacement_outcome(b, job.state == JOB_IN_FLIGHT);
    return job.state == JOB_IN_FLIGHT ? PUBLISH_JOB_IN_FLIGHT : PUBLISH_JOB_KEPT;
}

enum publish_outcome
duplicates_outcome(const struct broker *b,
                   const struct queue *q,
                   const struct publish_fields *publish,
                   struct uuid *ret_id)
{
    const struct dedup *first = duplicates_find_original(b, q, publish);
    if (first == NULL)
        return publish->fields.job_size <= JOB_HASH_BYTES ? PUBLISH_STORED
                                                          : job_outcome(b, q, publish, ret_id);
    *ret_id = first->id;
    return PUBLISH_DUPLICATE;
}

struct replaced_job
duplicates_replaced_job(const struct broker *b,
                        const struct queue *q,
                        const struct publish_fields *publish)
{
    struct uuid id;
    if (!duplicates_is_replacement(duplicates_outcome(b, q, publish, &id)))
        return (struct replaced_job){0, 0};
    const struct job_entry *job = job_index_find(q, publish_job_id(publish).data);
    if (job->segment != 0)
        return (struct replaced_job){job->memory_bytes, 0};
    uint32_t bytes = (uint32_t)message_cost_bytes(queue_message(q, &id));
    return (struct replaced_job){bytes, bytes};
}
