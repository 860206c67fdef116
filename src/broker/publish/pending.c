/* Changes resident jobs with the records for messages, and deletes paged-out jobs with
 * JOBS_DELETE. */
#include "broker/publish/pending.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/pager.h"
#include "broker/backlog/scan.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "queue/jobs/job_index.h"
#include "queue/message/outcomes.h"
#include "queue/trash/trash.h"

#include <string.h>

/* The first bytes of the deduplication ids of requests. UTF-8 text never contains them. */
#define MARK_CANCEL     0xfe
#define MARK_RESCHEDULE 0xfd

/* Adds a record that the state applies by itself. */
static void
propose(struct broker *b, struct leader_queue *lq, bool is_sync, struct record *record)
{
    record->queue = lq->queue->number;
    batch_apply(b, lq, is_sync, record);
}

static enum job_state
waiting_state(const struct broker *b, uint64_t ready_ms, bool was_delivered)
{
    if (ready_ms <= b->clock.time_ms)
        return JOB_WAITING;
    return was_delivered ? JOB_RETRYING : JOB_DELAYED;
}

struct pending_job
pending_job_find(const struct broker *b, const struct queue *q, const uint8_t *hash)
{
    const struct job_entry *job = job_index_find(q, hash);
    work_charge(b, WORK_DECISION_STEPS);
    const struct message *m = job == NULL || job->segment != 0 ? NULL : queue_message(q, &job->id);
    if (m != NULL && m->state != MESSAGE_WAITING)
        return (struct pending_job){JOB_IN_FLIGHT, m->id, m->ready_ms};
    if (job == NULL || job_index_is_expired(q, job, b->clock.time_ms))
        return (struct pending_job){.state = JOB_ABSENT};
    if (m == NULL)
        return (struct pending_job){waiting_state(b, job->ready_ms, job->was_delivered), job->id,
                                    job->ready_ms};
    return (struct pending_job){waiting_state(b, m->ready_ms, message_own_deliveries(m) > 0), m->id,
                                m->ready_ms};
}

void
pending_job_delete(struct broker *b,
                   struct leader_queue *lq,
                   struct slice job_id,
                   enum removal_reason removal)
{
    const struct job_entry *job = job_index_find(lq->queue, job_id.data);
    if (job->segment == 0) {
        struct message *m = queue_message(lq->queue, &job->id);
        bool is_expired =
            m->state == MESSAGE_WAITING && job_index_is_expired(lq->queue, job, b->clock.time_ms);
        withdrawn_jobs_add(b, lq, m, is_expired ? REMOVED_EXPIRED : removal);
    } else {
        uint64_t segment = job->segment;
        /* The job may be the message for which the pager had no memory. */
        backlog_find(lq->queue, segment)->leader.refused_bytes = 0;
        struct bytes deletion = {0};
        bool is_released = job_index_is_expired(lq->queue, job, b->clock.time_ms) &&
                           trash_accepts(lq->queue, TRASH_EXPIRED);
        job_deletion_put(&deletion, job_id, is_released ? REMOVED_EXPIRED : removal);
        propose(
            b, lq, true,
            &(struct record){.type = RECORD_JOBS_DELETE, .jobs = {deletion.data, deletion.size}});
        bytes_fini(&deletion);
        if (!is_released)
            compaction_hurry(b, lq, segment);
    }
    selective_wake(lq);
    dispatch_soon(b, lq);
}

/* Returns 0 if m may be rescheduled, or else an error code. */
static enum failure
check_lifetime(const struct message *m, struct job_change *change)
{
    return admission_check_lifetime(excess_u64(change->at_ms, message_renewed_ms(m)), 0,
                                    message_has_ttl(m) ? m->fields.ttl_ms : 0, &change->late);
}

static void
reschedule(struct broker *b, struct leader_queue *lq, struct message *m, uint64_t ready_ms)
{
    delay_message_leaves(lq, m);
    propose(b, lq, true,
            &(struct record){.type = RECORD_RESCHEDULE,
                             .message = {.id = m->id, .ready_ms = ready_ms}});
    delay_message_waits(b, lq, m);
    /* The consumers have not been offered m yet, even if they were served in this millisecond. */
    lq->trim.offered.ready_ms = min_u64(lq->trim.offered.ready_ms, ready_ms - 1);
    selective_wake(lq);
    dispatch_soon(b, lq);
}

/* Returns the deduplication id of a request, which is stored in `buffer`, or an empty slice. */
static struct slice
dedup_of(const struct broker *b,
         const struct queue *q,
         const struct job_change *change,
         uint8_t buffer[DEDUP_BYTES])
{
    uint8_t *id = buffer + DEDUP_SCOPED_BYTES;
    if (change->request_id.size == 0)
        return change->request_id;
    id[0] = change->at_ms == 0 ? MARK_CANCEL : MARK_RESCHEDULE;
    uint8_t *end = mempcpy(mempcpy(id + 1, change->job_id.data, JOB_HASH_BYTES),
                           change->request_id.data, change->request_id.size);
    return dedup_scoped_id(q, slice_of(id, (size_t)(end - id)), slice_of(NULL, 0), b->clock.time_ms,
                           buffer);
}

/* Returns the tenant that is charged for a request id. */
static struct tenant *
requester_of(const struct broker *b, const struct queue *q)
{
    struct tenant *t = quota_tenant_of_actor(b);
    return t != NULL ? t : q->tenant;
}

/* Returns true if the pool has space for the request id of a cancellation. A tenant may use 95% of
 * what the others leave, instead of the usual 90%. Job ids can fill the pool for months, so 1/32 of
 * its size is always available to ids that expire. */
static bool
pool_allows_cancellation(const struct broker *b, const struct tenant *t)
{
    const struct accounts *all = &b->state->accounts;
    uint64_t pool_bytes = memory_pool_bytes(b, ACCOUNT_DEDUPS);
    uint64_t own_bytes = account_find(all, t->account)->bytes[ACCOUNT_DEDUPS] + DEDUP_COST_BYTES;
    uint64_t free_bytes = excess_u64(pool_bytes, all->sum.bytes[ACCOUNT_DEDUPS] + DEDUP_COST_BYTES);
    return own_bytes <= 19 * free_bytes || b->state->dedups * DEDUP_COST_BYTES < pool_bytes / 32;
}

/* Returns 0 if the request's id can be remembered, or else an error code. A tenant whose jobs fill
 * its quota must still be able to cancel them. */
static enum failure
admit_request_id(const struct broker *b, const struct queue *q, const struct job_change *change)
{
    if (change->request_id.size == 0)
        return FAILURE_NONE;
    struct tenant *t = requester_of(b, q);
    if (change->at_ms != 0 || !pool_allows_cancellation(b, t))
        return memory_admit(
            b, t, (struct memory_charge){DEDUP_COST_BYTES, DEDUP_COST_BYTES, DEDUP_COST_BYTES});
    return memory_available(b, MEMORY_PROGRESS, t->account, NULL) < DEDUP_COST_BYTES
               ? FAILURE_NO_MEMORY
               : FAILURE_NONE;
}

/* Stores a request's deduplication id, which admit_request_id() has admitted. */
static void
remember(struct broker *b, struct leader_queue *lq, struct slice dedup)
{
    if (dedup.size == 0)
        return;
    propose(b, lq, true,
            &(struct record){.type = RECORD_IMPORT_PUBLISHED,
                             .published = {.id = clock_message_id(&b->clock),
                                           .received_ms = b->clock.time_ms,
                                           .account = requester_of(b, lq->queue)->account,
                                           .dedup = dedup}});
}

/* Sets change->job. Returns 0 if that job may be changed, or else an error code. */
static enum failure
check_change(const struct broker *b, const struct queue *q, struct job_change *change)
{
    change->job = pending_job_find(b, q, change->job_id.data);
    enum failure code =
        change->at_ms == 0 ? 0 : admission_check_time(b, change->at_ms, &change->late);
    if (code != FAILURE_NONE)
        return code;
    if (change->job.state == JOB_ABSENT)
        return FAILURE_NO_JOB;
    if (change->job.state == JOB_IN_FLIGHT && !change->cancels_in_flight)
        return FAILURE_JOB_IN_FLIGHT;
    return change->at_ms != 0 && b->is_full ? FAILURE_NO_DISK_SPACE
                                            : admit_request_id(b, q, change);
}

enum status
pending_job_change(struct broker *b, const struct queue *q, struct job_change *change)
{
    uint8_t buffer[DEDUP_BYTES];
    struct slice dedup = dedup_of(b, q, change, buffer);
    struct message *m = NULL;
    change->code = 0;
    change->job.state = JOB_ABSENT;
    if (dedup.size > 0 && dedup_find(q, dedup, b->clock.time_ms) != NULL)
        return ST_OK;
    change->code = check_change(b, q, change);
    const struct job_entry *job = job_index_find(q, change->job_id.data);
    if (change->code == FAILURE_NONE && change->at_ms != 0 && job->segment != 0) {
        uint64_t segment = job->segment;
        enum status status = scan_page_in_at(b, q, &change->job.id, segment, job->number);
        if (status != ST_OK)
            return status;
        compaction_hurry(b, leader_queue_use(q), segment);
        /* The page-in can reveal that the message is corrupt. */
        change->code = check_change(b, q, change);
    }
    if (change->code == FAILURE_NONE && change->at_ms != 0) {
        m = queue_message(q, &change->job.id);
        if (m == NULL || m->state != MESSAGE_WAITING)
            return ST_IO;
        change->code = check_lifetime(m, change);
    }
    if (change->code != FAILURE_NONE)
        return ST_OK;
    struct leader_queue *lq = leader_queue_use(q);
    batch_pin(b);
    if (m == NULL) {
        if (change->is_audited)
            audit_message(b, q, EVENT_DELETE, &change->job.id);
        pending_job_delete(b, lq, change->job_id, REMOVED_CANCELLED);
    } else {
        change->job.ready_ms = max_u64(change->at_ms, b->clock.time_ms);
        if (change->is_audited)
            audit_record(
                b, &(struct record){.type = RECORD_RESCHEDULE,
                                    .queue = q->number,
                                    .message = {.id = m->id, .ready_ms = change->job.ready_ms}});
        reschedule(b, lq, m, change->job.ready_ms);
    }
    remember(b, lq, dedup);
    batch_unpin(b);
    return ST_OK;
}

bool
pending_jobs_sweep(struct broker *b, struct leader_queue *lq)
{
    struct queue *q = lq->queue;
    if (q->jobs == NULL || b->is_quiet)
        return true;
    uint64_t left = job_index_count_stale(q);
    const struct job_entry *job = job_index_after(q, q->jobs->swept);
    struct bytes stale = {0};
    work_charge(b, WORK_VISIT_STEPS * q->segments.count);
    for (int i = 0; left > 0 && i < LIMIT_BULK_MESSAGES && (i == 0 || work_may_continue(b)); i++) {
        if (job == NULL)
            job = job_index_after(q, NULL);
        work_charge(b, 2 * WORK_VISIT_STEPS);
        if (job_index_is_stale(q, job)) {
            work_charge(b, WORK_DECISION_STEPS + WORK_CHANGE_STEPS);
            job_deletion_put(&stale, slice_of(job->hash, JOB_HASH_BYTES), REMOVED_DELETED);
            left--;
        }
        memcpy(q->jobs->swept, job->hash, JOB_HASH_BYTES);
        job = job_index_next(job);
    }
    if (stale.size > 0) {
        propose(b, lq, false,
                &(struct record){.type = RECORD_JOBS_DELETE, .jobs = {stale.data, stale.size}});
    }
    bytes_fini(&stale);
    return left == 0;
}
