/* A row stores each extreme as a swing, which is its distance from the row's own value. The rows of
 * format version 1 have no swings, so their extremes are their own values. */
#include "broker/core/stats_levels.h"

#include "broker/core/internal.h"
#include "queue/admin.h"
#include "queue/stats_extremes.h"

/* One record covers the consumers that leave within this time, which a failover can therefore lose. */
#define UNLOGGED_MS 100
/* The interval of the checks while the gateways reattach their clients. */
#define REATTACH_MS 500

static uint64_t
level_of(const struct queue *q, const uint64_t *columns, enum stats_level level)
{
    if (level == STATS_LEVEL_CONSUMERS)
        return columns[STATS_SUBSCRIBERS] + columns[STATS_POLLS];
    if (level == STATS_LEVEL_DEAD)
        return columns[STATS_DEAD];
    return excess_u64(columns[STATS_MESSAGES], queue_owns_dlq(q) ? 0 : columns[STATS_DEAD]) +
           columns[STATS_LAG];
}

uint64_t
stats_row_extreme(const struct queue *q, const uint64_t *columns, enum stats_level level)
{
    uint64_t value = level_of(q, columns, level);
    uint64_t swing = columns[STATS_FIRST_SWING + (unsigned)level];
    return level == STATS_LEVEL_CONSUMERS ? excess_u64(value, swing) : value + swing;
}

static uint64_t
last_level(const struct queue *q, enum stats_level level)
{
    const struct stats_history_row last = stats_history_last(q->stats);
    return level_of(q, last.columns, level);
}

/* Returns the fewest consumers that have been noted since the last row. */
static uint64_t
fewest_consumers(const struct leader_queue *lq)
{
    return excess_u64(last_level(lq->queue, STATS_LEVEL_CONSUMERS),
                      max_u64(lq->stats.lost_consumers, lq->queue->extremes.lost_consumers));
}

static uint64_t
count_subscribers(const struct leader_queue *lq)
{
    return excess_u64(lq->clients.logged_in[QUEUE_DISTRIBUTE][ROLE_SUBSCRIBER],
                      lq->roles.passive_links);
}

uint64_t
stats_other_consumers(const struct broker *b, const struct leader_queue *lq)
{
    /* A consumer has no open request while it works, or between two short polls. */
    uint64_t count = max_u64(lq->polls.count, leader_queue_is_polled(b, lq));
    if (b->clock.time_ms >= b->queues.lead_ms + POLLED_MS)
        return count;
    /* A new leader has not seen the earlier polls, and its gateways need time to reattach. */
    const struct stats_history_row last = stats_history_last(lq->queue->stats);
    uint64_t awaited = b->is_awaiting_gateways ? lq->queue->counts.saved_sessions : 0;
    uint64_t absent = excess_u64(fewest_consumers(lq), count_subscribers(lq));
    return max_u64(count, min_u64(absent, awaited + last.columns[STATS_POLLS]));
}

static bool
has_extremes(const struct queue *q)
{
    return format_has(q->state->format_version, STATS_EXTREMES_SINCE);
}

void
stats_set_swings(const struct leader_queue *lq, struct record_stats_row *row)
{
    const struct queue *q = lq->queue;
    const struct stats_history_row now = queue_stats_row(q, row);
    if (!has_extremes(q))
        return;
    /* The peak misses that a redrive has taken dead letters from NAME.dlq. */
    uint64_t max_dead = max_u64(q->extremes.max_dead, last_level(q, STATS_LEVEL_DEAD));
    row->swings[STATS_LEVEL_BACKLOG] =
        excess_u64(q->extremes.max_backlog, level_of(q, now.columns, STATS_LEVEL_BACKLOG));
    row->swings[STATS_LEVEL_CONSUMERS] =
        excess_u64(level_of(q, now.columns, STATS_LEVEL_CONSUMERS), fewest_consumers(lq));
    row->swings[STATS_LEVEL_DEAD] = excess_u64(max_dead, now.columns[STATS_DEAD]);
}

/* Returns true if the queue has fewer consumers than at any time since its last row. */
static bool
lower_consumers(const struct broker *b, struct leader_queue *lq)
{
    uint64_t count = count_subscribers(lq) + stats_other_consumers(b, lq);
    if (!has_extremes(lq->queue) || count >= fewest_consumers(lq))
        return false;
    lq->stats.lost_consumers = last_level(lq->queue, STATS_LEVEL_CONSUMERS) - count;
    return true;
}

void
stats_note_consumers(struct broker *b, struct leader_queue *lq)
{
    if (lower_consumers(b, lq))
        timer_advance(b, queue_timer(lq, TIMER_CONSUMERS), b->clock.time_ms + UNLOGGED_MS);
    else
        stats_watch_consumers(b, lq);
}

void
stats_watch_consumers(struct broker *b, struct leader_queue *lq)
{
    uint64_t now_ms = b->clock.time_ms;
    uint64_t polled_ms = max_u64(lq->polls.polled_ms, b->queues.lead_ms);
    if (!has_extremes(lq->queue) || fewest_consumers(lq) == 0)
        return;
    if (b->is_awaiting_gateways || now_ms < b->queues.lead_ms + REATTACH_MS ||
        count_subscribers(lq) + stats_other_consumers(b, lq) < fewest_consumers(lq))
        timer_advance(b, queue_timer(lq, TIMER_CONSUMERS), now_ms + REATTACH_MS);
    else if (stats_other_consumers(b, lq) > 0)
        timer_advance(b, queue_timer(lq, TIMER_CONSUMERS),
                      max_u64(polled_ms + POLLED_MS, now_ms + REATTACH_MS));
}

void
stats_check_consumers(struct broker *b, struct leader_queue *lq)
{
    (void)lower_consumers(b, lq);
    if (lq->stats.lost_consumers > lq->queue->extremes.lost_consumers)
        batch_apply(b, NULL, false,
                    &(struct record){.type = RECORD_LEDGER_ADD,
                                     .queue = lq->queue->number,
                                     .ledger.lost_consumers = lq->stats.lost_consumers});
    stats_watch_consumers(b, lq);
}
