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
    struct call *call;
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
static struct call *
end(struct part *part)
{
    struct call *call = part->purge->call;
    mem_free(part->purge);
    part->purge = NULL;
    return call;
}

/* Dedupids go first: so what is sent again meanwhile is new, and stays. */
static void
sweep(struct broker *b, struct part *part)
{
    struct purge *purge = part->purge;
    if (!expiry_forget(b, part, &purge->last)) {
        timer_set(b, &part->timers[TIMER_PURGE], b->clock.time_ms);
        return;
    }
    struct bulk bulk = {
        .places = SWEEP_WAITING | SWEEP_HELD,
        .has_after = purge->has_seen,
        .after = purge->seen,
        .has_last = true,
        .last = purge->last,
    };
    struct bulk_result result;
    broker_set_actor(b, &purge->call->actor);
    enum status status = bulk_run(b, part, &bulk, false, &result);
    broker_set_actor(b, NULL);
    assert(status == ST_OK); /* a purge needs no disk space */
    (void)status;
    purge->has_seen = true;
    purge->seen = result.seen;
    if (result.has_more)
        timer_set(b, &part->timers[TIMER_PURGE], b->clock.time_ms);
    else
        call_answer(b, end(part), result.batch);
}

void
purge_step(struct broker *b, struct part *part)
{
    struct deciding outer = receipts_begin(b, &part->purge->call->parcel, true);
    sweep(b, part);
    receipts_end(b, outer);
}

void
purge_refuse(struct broker *b, struct part *part, unsigned code)
{
    if (part->purge != NULL)
        call_refuse(b, end(part), code);
}

void
purge_drop(struct part *part)
{
    if (part->purge != NULL)
        parcel_free(&end(part)->parcel);
}

void
call_purge(struct broker *b, struct part *part, struct call *call)
{
    uint64_t now_ms = b->clock.time_ms;
    bool is_soon = part->purged_ms != 0 && now_ms < part->purged_ms + PURGE_AGAIN_MS;
    if (part->purge != NULL || is_soon) {
        call_refuse(b, call, FAILURE_PURGED);
        return;
    }
    part->purged_ms = now_ms;
    part->purge = mem_calloc(1, sizeof *part->purge);
    part->purge->call = call;
    part->purge->last = newest_id(part->queue);
    sweep(b, part);
}
