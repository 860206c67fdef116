/* Writes a statistics or usage row at the end of each period, seals the rows and expires them. */
#include "broker/operator/stats.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/page_records.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/outages.h"
#include "broker/core/stats_levels.h"
#include "broker/core/timer.h"
#include "broker/delivery/throttle.h"
#include "queue/admin.h"
#include "queue/message/ledger.h"
#include "queue/stats_history.h"
#include "queue/topic/subscription.h"

#include <assert.h>
#include <string.h>

#define DAYS_OF_YEAR       366 /* Rounded up, so that rows are never trimmed early. */
/* A queue's retention period is divided among this many segments. */
#define RETENTION_SEGMENTS 4
/* The low bits of a segment's id are random, and the others are the time in seconds. */
#define ID_RANDOM_BITS     24
/* A new leader still writes a missed row if it was due less than this long ago. */
#define MISSED_MS          10000

#ifndef SEAL_BYTES /* The model test lowers it. */
#define SEAL_BYTES QUEUE_STATS_BYTES
#endif

void
leader_queue_live(const struct broker *b,
                  const struct leader_queue *lq,
                  uint64_t columns[STATS_COLUMNS])
{
    const struct queue_counts *counts = &lq->queue->counts;
    const uint32_t *logged_in = lq->clients.logged_in[QUEUE_DISTRIBUTE];
    columns[STATS_MESSAGES] = counts->messages;
    columns[STATS_PUBLISHERS] = logged_in[ROLE_PUBLISHER];
    columns[STATS_SUBSCRIBERS] = excess_u64(logged_in[ROLE_SUBSCRIBER], lq->roles.passive_links);
    columns[STATS_SAVED_SESSIONS] = counts->saved_sessions;
    columns[STATS_ADMINS] = logged_in[ROLE_ADMIN];
    columns[STATS_IN_FLIGHT] = counts->in_flight;
    columns[STATS_DEAD] = dead_letters_count(b->state, lq->queue);
    columns[STATS_DELAYED] = delays_count(b, lq);
    columns[STATS_DURABLE] = counts->durable;
}

struct record_stats_row
stats_sample(const struct broker *b, const struct leader_queue *lq, uint64_t at_secs)
{
    const struct queue *q = lq->queue;
    struct record_stats_row row = {
        .at_secs = at_secs,
        .lag = queue_lag(b->state, q),
        .polls = stats_other_consumers(b, lq),
        .totals = {[STATS_PUBLISHED] = q->ledger.entered + q->volatile_ledger.entered,
                   [STATS_FINISHED] = ledger_removed(q, REMOVED_ACKED),
                   [STATS_FAILED] = q->failed_deliveries},
    };
    leader_queue_live(b, lq, row.columns);
    stats_set_swings(lq, &row);
    return row;
}

static uint64_t
period_secs(const struct leader_queue *lq, enum setting_id id)
{
    return max_u64(lq->queue->settings[id], 1);
}

static void
schedule(struct broker *b, struct leader_queue *lq, enum timer_kind kind, enum setting_id id)
{
    uint64_t period_ms = 1000 * period_secs(lq, id);
    uint64_t next = b->clock.time_ms / period_ms + 1;
    timer_set(b, &lq->timers[kind], next * period_ms);
}

void
stats_schedule(struct broker *b, struct leader_queue *lq)
{
    lq->stats.missed_secs = 0;
    schedule(b, lq, TIMER_STATS, SETTING_STATS_FREQUENCY_SECS);
    schedule(b, lq, TIMER_USAGE, SETTING_USAGE_FREQUENCY_SECS);
}

static bool
is_missing(const struct broker *b,
           const struct leader_queue *lq,
           const struct stats_history *rows,
           enum setting_id id)
{
    uint64_t period_ms = 1000 * period_secs(lq, id);
    uint64_t last_ms = max_u64(1000 * stats_history_last(rows).at_secs, lq->queue->created_ms);
    return b->clock.time_ms % period_ms < MISSED_MS &&
           last_ms / period_ms < b->clock.time_ms / period_ms;
}

/* Returns the end of the period in which the previous leader was lost, if that has passed and has no
 * row. Otherwise returns 0. */
static uint64_t
missed_secs(const struct broker *b, const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    uint64_t period = period_secs(lq, SETTING_STATS_FREQUENCY_SECS);
    uint64_t last_secs = max_u64(stats_history_last(q->stats).at_secs, q->created_ms / 1000);
    uint64_t end_secs = (max_u64(b->state->epoch_floor_ms / 1000, last_secs) / period + 1) * period;
    bool is_known = format_has(b->state->format_version, OUTAGE_MARKS_SINCE);
    return is_known && end_secs <= b->queues.lead_ms / 1000 ? end_secs : 0;
}

void
stats_queue_init(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    stats_schedule(b, lq);
    stats_watch_consumers(b, lq);
    lq->stats.missed_secs = missed_secs(b, lq);
    if (lq->stats.missed_secs != 0 || is_missing(b, lq, q->stats, SETTING_STATS_FREQUENCY_SECS))
        timer_set(b, &lq->timers[TIMER_STATS], b->clock.time_ms);
    if (is_missing(b, lq, q->usage, SETTING_USAGE_FREQUENCY_SECS))
        timer_set(b, &lq->timers[TIMER_USAGE], b->clock.time_ms);
}

/* Returns the time of the current row in seconds, which is cluster time rounded down to
 * a multiple of the row interval. */
static uint64_t
row_time(struct broker *b, const struct leader_queue *lq, enum setting_id id)
{
    uint64_t period = period_secs(lq, id);
    return b->clock.time_ms / 1000 / period * period;
}

static void
add(struct broker *b, const struct record *record, bool is_sync)
{
    uint64_t timestamp_ms = batch_begin_now(b, is_sync);
    state_apply_record(b->state, record, timestamp_ms);
    /* The record's size does not count as usage of the queue. Otherwise the queue would
     * never appear idle. */
    batch_add(b, NULL, record);
}

/* Returns the id of the segment for the queue's next block, or 0 if the disks or the memory cannot
 * take it. */
static uint64_t
choose_segment(struct broker *b, const struct queue *q)
{
    const struct backlog_segment *g = backlog_stats_last(q);
    uint64_t years =
        max_u64(q->settings[SETTING_STATS_RETENTION_YRS], q->settings[SETTING_USAGE_RETENTION_YRS]);
    uint64_t span_days = years * DAYS_OF_YEAR /
                         (b->state->stats_segments < STATS_MANY_SEGMENTS ? RETENTION_SEGMENTS : 1);
    uint64_t open_id = g != NULL && g->size_bytes < b->pager.limits.segment_bytes ? g->id : 0;
    if (!disk_space_allows_stats(b))
        return 0;
    if ((open_id != 0 && (b->clock.time_ms - g->min_retained_ms) / STATS_DAY_MS <= span_days) ||
        memory_available(b, MEMORY_STORE, q->tenant->account, NULL) < SEGMENT_COST_BYTES)
        return open_id;
    struct uuid random = clock_session_id(&b->clock);
    uint64_t id = max_u64(b->clock.time_ms / 1000 << ID_RANDOM_BITS, g == NULL ? 1 : g->id + 1) +
                  (get_u32(random.b) >> (32 - ID_RANDOM_BITS));
    return backlog_find(q, id) == NULL ? id : open_id;
}

/* Seals the queue's rows if they use about half of their memory. If that is impossible and the next
 * row might not fit, discards the older rows. */
static void
seal(struct broker *b, struct queue *q)
{
    uint64_t size_bytes = q->stats->rows.size + q->usage->rows.size;
    uint32_t row_count = q->stats->row_count + q->usage->row_count;
    /* The threshold differs between queues, so that similar queues do not all write at once. */
    if (size_bytes < SEAL_BYTES / 8 * 3 + q->number * 37 % (SEAL_BYTES / 4))
        return;
    struct record record;
    record.type = RECORD_STATS_SEAL;
    record.queue = q->number;
    record.stats_segment = choose_segment(b, q);
    if (record.stats_segment != 0) {
        add(b, &record, true);
        backlog_stats_last(q)->leader.append_batch = batch_open_number(b);
    } else if (size_bytes + STATS_ROW_MAX_BYTES > QUEUE_STATS_BYTES) {
        add(b, &record, false);
        b->stats_discarded += row_count - q->stats->row_count - q->usage->row_count;
    }
}

void
stats_add_row(struct broker *b, struct queue *q, const struct record *row)
{
    seal(b, q);
    add(b, row, false);
}

/* Drops the queue's oldest statistics segment if all its rows have expired. That schedules a
 * dispatch, so an idle queue becomes active. */
static void
drop_expired(struct broker *b, const struct queue *q)
{
    const struct backlog_segment *g = backlog_stats_after(q, 0);
    if (g != NULL &&
        g->max_retained_ms / STATS_DAY_MS < min_u64(q->stats->first_day, q->usage->first_day))
        (void)pager_drop_segments(b, leader_queue_use(q), &g->id, 1, REMOVED_EXPIRED);
}

/* Expires the days that are older than the retention period. */
static void
trim(struct broker *b, struct leader_queue *lq, bool is_usage)
{
    const struct queue *q = lq->queue;
    uint64_t today = b->clock.time_ms / STATS_DAY_MS;
    uint64_t years =
        q->settings[is_usage ? SETTING_USAGE_RETENTION_YRS : SETTING_STATS_RETENTION_YRS];
    uint64_t kept_days = years * DAYS_OF_YEAR;
    uint64_t first_day =
        max_u64(q->created_ms / STATS_DAY_MS, (is_usage ? q->usage : q->stats)->first_day);
    if (today <= first_day + kept_days)
        return;
    struct record record;
    record.type = RECORD_HISTORY_TRIM;
    record.queue = q->number;
    record.before_day = today - kept_days;
    record.trim_usage = is_usage;
    add(b, &record, false);
}

uint64_t
stats_row_interval(const uint64_t *columns, bool is_usage)
{
    return columns[is_usage ? USAGE_COLUMNS + 1 : STATS_INTERVAL];
}

bool
stats_row_is_idle(const uint64_t *columns, bool is_usage)
{
    uint64_t activity = 0;
    if (is_usage) {
        for (uint32_t i = 0; i < USAGE_STORED_BYTES; i++)
            activity |= columns[i];
        return activity == 0;
    }
    for (uint32_t i = STATS_POLLS; i < STATS_WIDE_COLUMNS; i++)
        activity |= i == STATS_INTERVAL ? 0 : columns[i];
    return (activity | columns[STATS_PUBLISHERS] | columns[STATS_SUBSCRIBERS] |
            columns[STATS_ADMINS]) == 0;
}

static enum setting_id
period_setting(bool is_usage)
{
    return is_usage ? SETTING_USAGE_FREQUENCY_SECS : SETTING_STATS_FREQUENCY_SECS;
}

/* Returns true if the row is idle and repeats the last stored row at the same interval. */
static bool
is_repetition(const struct queue *q, const uint64_t *columns, bool is_usage)
{
    const struct stats_history *h = is_usage ? q->usage : q->stats;
    const struct stats_history_row last = stats_history_last(h);
    size_t size_bytes = (is_usage ? USAGE_COLUMNS : STATS_INTERVAL) * sizeof *columns;
    return h->row_count > 0 && stats_row_is_idle(columns, is_usage) &&
           stats_row_is_idle(last.columns, is_usage) &&
           stats_row_interval(last.columns, is_usage) == q->settings[period_setting(is_usage)] &&
           memcmp(last.columns, columns, size_bytes) == 0;
}

uint64_t
stats_sampled_secs(const struct broker *b, const struct queue *q, bool is_usage)
{
    const struct leader_queue *lq = leader_queue_read(q);
    uint64_t period = period_secs(lq, period_setting(is_usage));
    bool is_late = timer_is_due(b, &lq->timers[is_usage ? TIMER_USAGE : TIMER_STATS]);
    return excess_u64(b->clock.time_ms / 1000 / period, is_late) * period;
}

static void
store_last_omitted(struct broker *b, struct queue *q, bool is_usage)
{
    const struct stats_history_row last = stats_history_last(is_usage ? q->usage : q->stats);
    uint64_t at_secs = stats_sampled_secs(b, q, is_usage);
    if (at_secs <= last.at_secs || !is_repetition(q, last.columns, is_usage))
        return;
    struct record record = {.type = is_usage ? RECORD_USAGE_ROW : RECORD_STATS_ROW,
                            .queue = q->number};
    if (is_usage) {
        record.usage.at_secs = at_secs;
        record.usage.has_ipv4 = last.columns[USAGE_COLUMNS] != 0;
        memcpy(record.usage.columns, last.columns, sizeof record.usage.columns);
    } else {
        record.stats.at_secs = at_secs;
        memcpy(record.stats.columns, last.columns, sizeof record.stats.columns);
        record.stats.lag = last.columns[STATS_LAG];
        memcpy(record.stats.totals, q->stats_totals, sizeof record.stats.totals);
    }
    /* The row is backdated, so the peaks since the last one belong to the next. */
    const struct stats_extremes kept = q->extremes;
    stats_add_row(b, q, &record);
    q->extremes.max_backlog = kept.max_backlog;
    q->extremes.max_dead = kept.max_dead;
}

void
stats_end_intervals(struct broker *b, struct queue *q, const struct record_settings_set *set)
{
    for (uint32_t i = 0; i < set->count; i++) {
        enum setting_id id = set->items[i].id;
        bool is_usage = id == SETTING_USAGE_FREQUENCY_SECS;
        if (id == period_setting(is_usage) && set->items[i].value != q->settings[id])
            store_last_omitted(b, q, is_usage);
    }
}

void
stats_row(struct broker *b, struct leader_queue *lq)
{
    struct record record;
    record.type = RECORD_STATS_ROW;
    record.queue = lq->queue->number;
    record.stats = stats_sample(b, lq,
                                lq->stats.missed_secs > stats_history_last(lq->queue->stats).at_secs
                                    ? lq->stats.missed_secs
                                    : row_time(b, lq, SETTING_STATS_FREQUENCY_SECS));
    const struct stats_history_row stored = queue_stats_row(lq->queue, &record.stats);
    if (!is_repetition(lq->queue, stored.columns, false))
        stats_add_row(b, lq->queue, &record);
    lq->stats.missed_secs = lq->stats.lost_consumers = 0;
    stats_watch_consumers(b, lq);
    trim(b, lq, false);
    drop_expired(b, lq->queue);
    schedule(b, lq, TIMER_STATS, SETTING_STATS_FREQUENCY_SECS);
}

void
usage_row(struct broker *b, struct leader_queue *lq)
{
    struct record record;
    record.type = RECORD_USAGE_ROW;
    record.queue = lq->queue->number;
    record.usage = (struct record_usage_row){
        .at_secs = row_time(b, lq, SETTING_USAGE_FREQUENCY_SECS),
        .columns = {lq->usage.net_sent, lq->usage.net_received, lq->usage.written, 0,
                    lq->queue->counts.memory_bytes},
        .has_ipv4 = b->has_ipv4,
    };
    lq->usage.net_sent = lq->usage.net_received = lq->usage.written = 0;
    if (!is_repetition(lq->queue, record.usage.columns, true) ||
        stats_history_last(lq->queue->usage).columns[USAGE_COLUMNS] != b->has_ipv4)
        stats_add_row(b, lq->queue, &record);
    trim(b, lq, true);
    schedule(b, lq, TIMER_USAGE, SETTING_USAGE_FREQUENCY_SECS);
}

void
broker_add_usage(struct broker *b, uint64_t queue, uint64_t sent, uint64_t received)
{
    const struct queue *q = b->is_leading ? state_queue(b->state, queue) : NULL;
    if (q == NULL || (sent == 0 && received == 0))
        return;
    leader_queue_use(q)->usage.net_sent += sent;
    leader_queue_use(q)->usage.net_received += received;
}

void
broker_queue_live(const struct broker *b, const struct queue *q, struct queue_live *ret_live)
{
    struct leader_queue empty = {.queue = (struct queue *)(uintptr_t)q};
    const struct leader_queue *lq = b->is_leading ? leader_queue_read(q) : &empty;
    leader_queue_live(b, lq, ret_live->columns);
    ret_live->retrying = delays_count_retrying(b, lq);
    /* The clock does not advance on a follower, where all newer segments would seem delayed. */
    if (!b->is_leading)
        ret_live->columns[STATS_DELAYED] = ret_live->retrying = 0;
    ret_live->copy_publishers = lq->clients.logged_in[QUEUE_COPY][ROLE_PUBLISHER];
    ret_live->copy_subscribers = lq->clients.logged_in[QUEUE_COPY][ROLE_SUBSCRIBER];
    ret_live->tasks = lq->clients.open_count;
    ret_live->rate_limited_until_ms = throttle_limited_until_ms(b, lq);
    ret_live->held_until_ms = throttle_held_until_ms(b, lq);
    ret_live->unresponsive_consumers =
        (uint32_t)min_u64(lq->clients.unresponsive, ret_live->columns[STATS_SUBSCRIBERS]);
    ret_live->polls = lq->polls.count;
    ret_live->ready_consumers = lq->dispatch.ready_consumers.count + lq->dispatch.ready_selective;
}

uint64_t
broker_refusals(const struct broker *b, enum failure code)
{
    assert(code >= FAILURE_FIRST && code < FAILURE_END);
    return b->refusals[code - FAILURE_FIRST];
}

uint64_t
broker_stats_discarded(const struct broker *b)
{
    return b->stats_discarded;
}
