/* Notes the peaks of a queue, and encodes its extremes for snapshots. */
#include "queue/stats_extremes.h"

#include "queue/record/format_version.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/topic/subscription.h"

/* The lag is a sum over the queue's subscriptions, so it is computed only once in this time. The
 * first removal after a stall therefore sees it. */
#define LAG_EVERY_MS 100

static void
raise_peak(struct state *s, struct queue *q, uint64_t *peak, uint64_t value)
{
    if (value <= *peak)
        return;
    if (s->snapshot != NULL)
        snapshot_touch_queue(s->snapshot, q);
    *peak = value;
}

void
stats_extremes_note(struct state *s, struct queue *q)
{
    uint64_t backlog = q->counts.messages - q->counts.dead;
    if (q->subscription_count > 0 && s->outcomes.entry_ms - q->lag_noted_ms >= LAG_EVERY_MS) {
        q->lag_noted_ms = s->outcomes.entry_ms;
        backlog += queue_lag(s, q);
    }
    raise_peak(s, q, &q->extremes.max_backlog, backlog);
    raise_peak(s, q, &q->extremes.max_dead, q->counts.dead);
}

void
stats_extremes_note_move(struct state *s, struct queue *q, const struct queue *to)
{
    if (queue_owns_dlq(q) && queue_dead_target(s, q) == to)
        raise_peak(s, q, &q->extremes.max_dead,
                   q->counts.dead + to->counts.messages - to->counts.dead + 1);
}

bool
snapshot_extremes_put(struct bytes *out, const struct queue *q)
{
    const struct stats_extremes *x = &q->extremes;
    if (!format_has(out->version, STATS_EXTREMES_SINCE) ||
        (x->max_backlog | x->max_dead | x->lost_consumers) == 0)
        return false;
    bytes_put_varint(out, x->max_backlog);
    bytes_put_varint(out, x->max_dead);
    bytes_put_varint(out, x->lost_consumers);
    return true;
}

enum status
snapshot_extremes_get(struct queue *q, struct reader *r)
{
    if (q == NULL || !format_has(r->version, STATS_EXTREMES_SINCE) ||
        (q->extremes.max_backlog | q->extremes.max_dead | q->extremes.lost_consumers) != 0)
        return ST_CORRUPT;
    q->extremes.max_backlog = read_varint(r);
    q->extremes.max_dead = read_varint(r);
    q->extremes.lost_consumers = read_varint(r);
    return reader_done(r) ? ST_OK : ST_CORRUPT;
}
