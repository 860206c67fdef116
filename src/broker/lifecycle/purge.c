/* Handles purge requests. A purge deletes the messages and deduplication ids that the queue had when
 * the request arrived, except dead letters. API_SPARES_IN_FLIGHT also keeps the in-flight messages
 * and all ids.
 *
 * In a queue with a dead-letter exchange, it then deletes the dead letters that cannot leave. Each
 * such step waits until the forwarding has ended or is stuck, because the others belong to their
 * destinations. If the forwarding outlasts that wait, the purge spares all remaining dead letters.
 *
 * It runs in steps, so that a large queue does not block other clients. After a
 * failover, the new leader restarts an unfinished purge when the request is retried. */
#include "broker/lifecycle/purge.h"

#include "base/mem.h"
#include "broker/core/api_reply.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/timer.h"
#include "broker/delivery/backlog_expiry.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/forward.h"
#include "broker/lifecycle/api_authorize.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/operator/operate.h"
#include "queue/message/bulk.h"
#include "queue/message/dedup.h"

#define PURGE_AGAIN_MS  60000
/* The interval at which a purge checks whether a wait for forwarding or a commit has ended. */
#define CHECK_MS        5
#define FORWARD_WAIT_MS 5000

struct purge {
    struct api_request *request;
    /* The newest message id when the request arrived. Later messages are not purged. */
    struct uuid last;
    struct uuid seen; /* The last message id that the purge has processed. */
    bool has_seen;
    uint64_t batch;         /* The batch of the previous step, or 0. */
    bool is_dead;           /* True if only the dead letters remain to be purged. */
    uint64_t wait_until_ms; /* The end of the wait for trimming, or else for forwarding. */
};

/* Returns the newest id among the queue's messages and deduplication entries. */
static struct uuid
newest_id(const struct queue *q)
{
    struct uuid newest = scan_max_id(q, false);
    const struct dedup *dedup = dedup_last(q);
    if (dedup != NULL && uuid_compare(&dedup->id, &newest) > 0)
        newest = dedup->id;
    return newest;
}

/* Frees the purge and returns its request, which the caller then owns. */
static struct api_request *
end(struct leader_queue *lq)
{
    struct api_request *request = lq->purge.running->request;
    mem_free(lq->purge.running);
    lq->purge.running = NULL;
    return request;
}

/* Runs one step of the purge. Deduplication ids are removed before messages. A message
 * that a client sends again during the purge is therefore accepted as new, and is not
 * purged. */
static void
bulk(struct broker *b, struct leader_queue *lq)
{
    struct purge *purge = lq->purge.running;
    bool is_partial = purge->request->flags & API_SPARES_IN_FLIGHT;
    /* The messages that are being trimmed may have to be forwarded instead of deleted. */
    if (purge->batch == 0 && b->clock.time_ms < purge->wait_until_ms && trim_is_pending(lq)) {
        timer_set(b, queue_timer(lq, TIMER_PURGE), b->clock.time_ms + CHECK_MS);
        return;
    }
    if (!is_partial && !expiry_forget(b, lq, &purge->last)) {
        timer_set(b, queue_timer(lq, TIMER_PURGE), b->clock.time_ms);
        return;
    }
    const bool is_dead = purge->is_dead;
    if (is_dead && forward_is_running(lq)) {
        const uint64_t batch = purge->batch;
        if (b->clock.time_ms < purge->wait_until_ms)
            timer_set(b, queue_timer(lq, TIMER_PURGE), b->clock.time_ms + CHECK_MS);
        else
            api_reply(b, end(lq), batch);
        return;
    }
    struct bulk bulk = {
        .states = is_dead ? BULK_STATE_DEAD
                          : BULK_STATE_WAITING | (is_partial ? 0 : BULK_STATE_IN_FLIGHT),
        .spares_dlq = true,
        .has_after = purge->has_seen,
        .after = purge->seen,
        .has_last = true,
        .last = purge->last,
    };
    struct bulk_result result;
    broker_set_actor(b, &purge->request->actor);
    enum status status = bulk_execute(b, lq, &bulk, false, &result);
    broker_set_actor(b, NULL);
    if (status == ST_AGAIN) {
        timer_set(b, queue_timer(lq, TIMER_PURGE), b->clock.time_ms);
        return;
    }
    /* Deleted topic messages use memory until their deletion commits, so the previous step may
     * have left none for this one. */
    if (status == ST_NOMEM && broker_committed_batch(b) < purge->batch) {
        timer_set(b, queue_timer(lq, TIMER_PURGE), b->clock.time_ms + CHECK_MS);
        return;
    }
    /* A purge is allowed even on a full disk, so only its scan can fail. */
    if (status != ST_OK) {
        lq->purge.begun_ms = 0; /* The client may retry at once. */
        api_refuse(b, end(lq), scan_failure(status));
        return;
    }
    purge->request->ready_count += result.count + result.skipped;
    purge->has_seen = result.has_more;
    purge->seen = result.seen;
    purge->batch = result.batch;
    bool begins_dead = !result.has_more && !is_dead && is_partial && lq->queue->counts.dead > 0 &&
                       queue_forwards(lq->queue);
    if (begins_dead) {
        purge->last = scan_max_id(lq->queue, true);
        purge->is_dead = true;
        purge->wait_until_ms = b->clock.time_ms + FORWARD_WAIT_MS;
        forward_try_again(b, lq);
    }
    if (result.has_more || begins_dead)
        timer_set(b, queue_timer(lq, TIMER_PURGE), b->clock.time_ms);
    else
        api_reply(b, end(lq), result.batch);
}

void
purge_step(struct broker *b, struct leader_queue *lq)
{
    struct current_request outer = reply_log_begin(b, &lq->purge.running->request->rpc, true);
    bulk(b, lq);
    reply_log_end(b, outer);
}

void
purge_refuse(struct broker *b, struct leader_queue *lq, enum failure code)
{
    if (lq->purge.running == NULL)
        return;
    queue_timer_cancel(b, lq, TIMER_PURGE);
    lq->purge.begun_ms = 0;
    api_refuse(b, end(lq), code);
}

void
purge_enforce(struct broker *b, struct leader_queue *lq)
{
    enum failure code =
        lq->purge.running == NULL ? 0 : api_authorize(b, lq->queue, lq->purge.running->request);
    if (code != FAILURE_NONE)
        purge_refuse(b, lq, code);
}

void
purge_queue_fini(struct leader_queue *lq)
{
    if (lq->purge.running != NULL)
        rpc_free(&end(lq)->rpc);
}

void
api_purge(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    uint64_t now_ms = b->clock.time_ms;
    bool is_soon = lq->purge.begun_ms != 0 && now_ms < lq->purge.begun_ms + PURGE_AGAIN_MS;
    bool is_repeatable = request->flags & API_SPARES_IN_FLIGHT;
    if (is_repeatable && lifetime_is_locked(b, lq->queue, &request->rpc)) {
        api_refuse(b, request, FAILURE_EXCLUSIVE_QUEUE);
        return;
    }
    if (lq->purge.running != NULL || (is_soon && !is_repeatable)) {
        if (!is_repeatable || !park_api(b, lq, request, PURGE_AGAIN_MS))
            api_refuse(b, request, FAILURE_PURGED);
        return;
    }
    if (!is_repeatable)
        lq->purge.begun_ms = now_ms;
    lq->purge.running = mem_calloc(1, sizeof *lq->purge.running);
    lq->purge.running->request = request;
    lq->purge.running->last = newest_id(lq->queue);
    lq->purge.running->wait_until_ms = now_ms + EXPIRY_WAIT_MS;
    bulk(b, lq);
}

bool
purge_queue_is_idle(const struct leader_queue *lq)
{
    return lq->purge.running == NULL;
}
