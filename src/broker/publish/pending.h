/* Looks up, cancels and reschedules pending jobs by their ids (queue/jobs/job_index.h).
 *
 * Only rescheduling can need the disk, so a publish that replaces a job never waits. Every change
 * is synced, so that a power failure cannot undo a confirmed cancellation. Leader only. */
#ifndef HF_BROKER_PENDING_H
#define HF_BROKER_PENDING_H

#include "queue/state.h"
#include "rpc/error.h"

struct broker;
struct leader_queue;

enum job_state { JOB_ABSENT, JOB_WAITING, JOB_DELAYED, JOB_RETRYING, JOB_IN_FLIGHT };

struct pending_job {
    enum job_state state;
    struct uuid id; /* The message id. */
    uint64_t ready_ms;
};

/* A request to cancel or reschedule a job, and its result. */
struct job_change {
    struct slice job_id; /* The stored form. */
    uint64_t at_ms;      /* The new delivery time, or 0 to cancel the job. */
    /* Up to 64 bytes that identify the request, or empty. The queue remembers them as
     * a deduplication id, so that a retry cannot change a later job with the same id. */
    struct slice request_id;
    bool cancels_in_flight; /* If set, a job in flight is also cancelled. at_ms must be 0. */
    bool is_audited;        /* True if a cancellation is recorded in the audit log. */
    /* The remaining fields are the result. */
    enum failure code; /* 0 or an error code. */
    struct late_delay late;
    struct pending_job job; /* Its state is JOB_ABSENT if the request had already taken effect. */
};

/* Returns the job of q whose id has this hash. */
struct pending_job
pending_job_find(const struct broker *b, const struct queue *q, const uint8_t *hash);

/* Deletes the message that owns a stored job id. The message must exist. If it is in flight, its
 * delivery is withdrawn. An expired job on disk may only be released. The batch must be pinned. */
void pending_job_delete(struct broker *b,
                        struct leader_queue *lq,
                        struct slice job_id,
                        enum removal_reason removal);

/* Cancels or reschedules a job of a queue that is not frozen, and stores the result in *change.
 * The reply must wait for broker_barrier(), also if change->code is not 0. Returns an error of
 * scan_range() if a paged-out job cannot be rescheduled now. */
enum status
pending_job_change(struct broker *b, const struct queue *q, struct job_change *change) MUST_USE;

/* Deletes stale entries from the queue's index for one turn. Returns false if it must be called
 * again soon. */
bool pending_jobs_sweep(struct broker *b, struct leader_queue *lq);

#endif
