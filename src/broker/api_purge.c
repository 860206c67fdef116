/* Purging: all that is in the queue when it is asked goes, but dead letters; in steps, so
 * that a million messages stop nobody. The next leader makes one that was not finished anew. */
#include "broker/api.h"

#include "base/mem.h"
#include "broker/audit.h"
#include "broker/expiry.h"
#include "broker/internal.h"
#include "broker/operate.h"
#include "broker/timer.h"
#include "queue/bulk.h"
#include "queue/dedup.h"

#include <assert.h>

#define PURGE_AGAIN_MS 60000

struct purge {
    struct api_request *request;
    struct uuid last; /* the newest there was when it was asked */
    struct uuid seen; /* done up to here */
    bool has_seen;
};

/* Of what the queue has or remembers. */
static struct uuid
newest_id(const struct queue *q)
{
    struct uuid newest = {{0}};
    const struct tree_node *last = tree_last(&q->messages);
    const struct dedup *dedup = dedup_last(q);
    if (last != NULL)
        newest = CONTAINER_OF(last, struct message, in_ids)->id;
    if (dedup != NULL && uuid_compare(&dedup->id, &newest) > 0)
        newest = dedup->id;
    return newest;
}

/* Its call is the caller's again. */
static struct api_request *
end(struct leader_queue *lq)
{
    struct api_request *request = lq->purge->request;
    mem_free(lq->purge);
    lq->purge = NULL;
    return request;
}

/* Dedupids go first: so what is sent again meanwhile is new, and stays. */
static void
bulk(struct broker *b, struct leader_queue *lq)
{
    struct purge *purge = lq->purge;
    if (!expiry_forget(b, lq, &purge->last)) {
        timer_set(b, &lq->timers[TIMER_PURGE], b->clock.time_ms);
        return;
    }
    struct bulk bulk = {
        .states = BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT,
        .has_after = purge->has_seen,
        .after = purge->seen,
        .has_last = true,
        .last = purge->last,
    };
    struct bulk_result result;
    broker_set_actor(b, &purge->request->actor);
    enum status status = bulk_execute(b, lq, &bulk, false, &result);
    broker_set_actor(b, NULL);
    assert(status == ST_OK); /* a purge needs no disk space */
    (void)status;
    purge->has_seen = true;
    purge->seen = result.seen;
    if (result.has_more)
        timer_set(b, &lq->timers[TIMER_PURGE], b->clock.time_ms);
    else
        api_reply(b, end(lq), result.batch);
}

void
purge_step(struct broker *b, struct leader_queue *lq)
{
    struct deciding outer = reply_log_begin(b, &lq->purge->request->rpc, true);
    bulk(b, lq);
    reply_log_end(b, outer);
}

void
purge_refuse(struct broker *b, struct leader_queue *lq, unsigned code)
{
    if (lq->purge != NULL)
        api_refuse(b, end(lq), code);
}

void
purge_drop(struct leader_queue *lq)
{
    if (lq->purge != NULL)
        rpc_free(&end(lq)->rpc);
}

void
api_purge(struct broker *b, struct leader_queue *lq, struct api_request *request)
{
    uint64_t now_ms = b->clock.time_ms;
    bool is_soon = lq->purged_ms != 0 && now_ms < lq->purged_ms + PURGE_AGAIN_MS;
    if (lq->purge != NULL || is_soon) {
        api_refuse(b, request, FAILURE_PURGED);
        return;
    }
    lq->purged_ms = now_ms;
    lq->purge = mem_calloc(1, sizeof *lq->purge);
    lq->purge->request = request;
    lq->purge->last = newest_id(lq->queue);
    bulk(b, lq);
}
