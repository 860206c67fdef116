/* Tracks the series of snoozes that shows an outage of an HTTP endpoint. */
#include "broker/delivery/outage.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/internal.h"
#include "broker/delivery/throttle.h"

/* An outage continues for this time after its snoozes, so that a forwarder can try again. */
#define SLACK_MS (UINT64_C(2) * 60 * 1000)

void
outage_add(struct leader_queue *lq, const struct settle_fields *settle, uint64_t now_ms)
{
    if (lq->outage != NULL && (settle->outcome == OUTCOME_ACK ||
                               settle->outcome == OUTCOME_REJECT || now_ms >= lq->outage->end_ms))
        outage_clear(lq);
    if (settle->outcome != OUTCOME_SNOOZE || settle->reason == NULL ||
        !slice_begins_with(blob_slice(settle->reason), OUTAGE_REASON_PREFIX))
        return;
    if (lq->outage == NULL) {
        lq->outage = mem_calloc(1, sizeof *lq->outage);
        lq->outage->first_ms = now_ms;
    }
    struct outage *o = lq->outage;
    o->last_ms = now_ms;
    o->end_ms = max_u64(o->end_ms, now_ms + min_u64(settle->retry_ms, HOLD_MAX_MS) + SLACK_MS);
    blob_put(o->reason);
    o->reason = blob_get(settle->reason);
}

const struct outage *
outage_if_long(const struct queue *q, uint64_t now_ms)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    const struct outage *o = lq != NULL ? lq->outage : NULL;
    return o != NULL && now_ms < o->end_ms && o->last_ms >= o->first_ms + OUTAGE_LONG_MS ? o : NULL;
}

void
outage_clear(struct leader_queue *lq)
{
    if (lq->outage == NULL)
        return;
    blob_put(lq->outage->reason);
    mem_free(lq->outage);
    lq->outage = NULL;
}
