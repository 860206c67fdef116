/* Writes a statistics or usage row at the end of each period, and reads the rows for
 * admin commands. */
#include "broker/stats.h"

#include "base/mem.h"
#include "broker/dead_letters.h"
#include "broker/delay.h"
#include "broker/internal.h"
#include "broker/timer.h"
#include "queue/stats_history.h"

#include <assert.h>
#include <string.h>

/* The index of the usage column for stored bytes, which is averaged and not summed. */
#define USAGE_STORED_BYTES 4
#define DAYS_OF_YEAR       366 /* Rounded up, so that rows are never trimmed early. */
#define ROWS_FIRST         64
/* A new leader still writes a missed row if it was due less than this long ago. */
#define MISSED_MS          10000

void
leader_queue_live(const struct broker *b,
                  const struct leader_queue *lq,
                  uint64_t columns[STATS_COLUMNS])
{
    const struct queue_counts *counts = &lq->queue->counts;
    const uint64_t *logged_in = lq->logged_in[QUEUE_DISTRIBUTE];
    columns[STATS_MESSAGES] = counts->messages;
    columns[STATS_PUBLISHERS] = logged_in[ROLE_PUBLISHER];
    columns[STATS_SUBSCRIBERS] = logged_in[ROLE_SUBSCRIBER];
    columns[STATS_SAVED_SESSIONS] = counts->saved_sessions;
    columns[STATS_ADMINS] = logged_in[ROLE_ADMIN];
    columns[STATS_IN_FLIGHT] = counts->in_flight;
    columns[STATS_DEAD] = dead_letters_count(b->state, lq->queue);
    columns[STATS_DELAYED] = delays_count(b, lq);
    columns[STATS_DURABLE] = counts->durable;
}

static uint64_t
period_secs(const struct leader_queue *lq, enum setting_id id)
{
    uint64_t secs = lq->queue->settings[id];
    return secs > 0 ? secs : 1;
}

static void
schedule(struct broker *b,
         struct leader_queue *lq,
         enum timer_kind kind,
         enum setting_id id)
{
    uint64_t period_ms = 1000 * period_secs(lq, id);
    uint64_t next = b->clock.time_ms / period_ms + 1;
    timer_set(b, &lq->timers[kind], next * period_ms);
}

void
stats_schedule(struct broker *b, struct leader_queue *lq)
{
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
    uint64_t last_ms = 1000 * stats_history_last_secs(rows);
    if (last_ms < lq->queue->created_ms)
        last_ms = lq->queue->created_ms;
    return b->clock.time_ms % period_ms < MISSED_MS &&
           last_ms / period_ms < b->clock.time_ms / period_ms;
}

void
stats_begin(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    stats_schedule(b, lq);
    if (is_missing(b, lq, q->stats, SETTING_STATS_FREQUENCY_SECS))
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
add(struct broker *b, const struct record *record)
{
    uint64_t timestamp_ms = batch_begin_now(b, false);
    state_apply_record(b->state, record, timestamp_ms);
    /* The record's size does not count as usage of the queue. Otherwise the queue would
     * never appear idle. */
    batch_add(b, NULL, record);
}

/* Removes the days that are older than the retention period, at most once a day. */
static void
trim(struct broker *b, struct leader_queue *lq, bool is_usage)
{
    const struct queue *q = lq->queue;
    uint64_t today = b->clock.time_ms / STATS_DAY_MS;
    uint64_t years = q->settings[is_usage ? SETTING_USAGE_RETENTION_YRS
                                          : SETTING_STATS_RETENTION_YRS];
    uint64_t kept_days = years * DAYS_OF_YEAR;
    uint64_t first_day = q->created_ms / STATS_DAY_MS;
    if (lq->trimmed_day[is_usage] == today || today <= first_day + kept_days)
        return;
    lq->trimmed_day[is_usage] = today;
    struct record record;
    record.type = RECORD_HISTORY_TRIM;
    record.queue = q->number;
    record.before_day = today - kept_days;
    record.trim_usage = is_usage;
    add(b, &record);
}

static bool
is_zero(const uint64_t *columns, uint32_t count)
{
    uint64_t any = 0;
    for (uint32_t i = 0; i < count; i++)
        any |= columns[i];
    return any == 0;
}

/* Returns true if this row and the previous row are both all zero. Such a row is not
 * stored, and collect_idle() reconstructs it for readers. Idle queues therefore do not
 * grow. */
static bool
is_idle(const struct stats_history *rows, const uint64_t *columns, uint32_t count)
{
    const struct stats_history_row last = stats_history_row_before(rows, UINT64_MAX);
    return last.at_secs != 0 && is_zero(last.columns, count) && is_zero(columns, count);
}

void
stats_row(struct broker *b, struct leader_queue *lq)
{
    struct record record;
    record.type = RECORD_STATS_ROW;
    record.queue = lq->queue->number;
    record.stats.at_secs = row_time(b, lq, SETTING_STATS_FREQUENCY_SECS);
    leader_queue_live(b, lq, record.stats.columns);
    if (!is_idle(lq->queue->stats, record.stats.columns, STATS_COLUMNS))
        add(b, &record);
    trim(b, lq, false);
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
        .columns = {lq->net_sent, lq->net_received, lq->written, 0,
                    lq->queue->counts.memory_bytes},
        .has_ipv4 = b->has_ipv4,
    };
    lq->net_sent = lq->net_received = lq->written = 0;
    if (!is_idle(lq->queue->usage, record.usage.columns, USAGE_COLUMNS))
        add(b, &record);
    trim(b, lq, true);
    schedule(b, lq, TIMER_USAGE, SETTING_USAGE_FREQUENCY_SECS);
}

void
broker_add_usage(struct broker *b, uint64_t queue, uint64_t sent, uint64_t received)
{
    const struct queue *q = b->is_leading ? state_queue(b->state, queue) : NULL;
    if (q == NULL)
        return;
    leader_queue_of(q)->net_sent += sent;
    leader_queue_of(q)->net_received += received;
}

void
broker_queue_live(const struct broker *b,
                  const struct queue *q,
                  struct queue_live *ret_live)
{
    struct leader_queue empty = {.queue = (struct queue *)(uintptr_t)q};
    const struct leader_queue *lq = b->is_leading ? leader_queue_of(q) : &empty;
    leader_queue_live(b, lq, ret_live->columns);
    ret_live->retrying = delays_count_retrying(b, lq);
    ret_live->copy_publishers = lq->logged_in[QUEUE_COPY][ROLE_PUBLISHER];
    ret_live->copy_subscribers = lq->logged_in[QUEUE_COPY][ROLE_SUBSCRIBER];
    ret_live->tasks = lq->tasks;
    ret_live->polls = lq->poll_count;
    ret_live->ready_consumers = lq->ready_consumers.count + lq->ready_selective;
}

uint64_t
broker_refusals(const struct broker *b, unsigned code)
{
    assert(code >= FAILURE_FIRST && code < FAILURE_END);
    return b->refusals[code - FAILURE_FIRST];
}

struct collector {
    struct stats_row_view *rows;
    uint32_t count;
    uint32_t capacity;
    uint32_t columns;
    bool is_failed;
    uint64_t period_secs;          /* The interval between rows. */
    uint64_t first_secs;           /* The start of the day. */
    struct stats_history_row last; /* The previous row. */
};

static void
collect(struct collector *to, const struct stats_history_row *row)
{
    if (to->is_failed)
        return;
    if (to->count == to->capacity) {
        uint32_t capacity = to->capacity == 0 ? ROWS_FIRST : to->capacity * 2;
        void *rows = mem_try_realloc(to->rows, capacity * sizeof *to->rows);
        if (rows == NULL) {
            to->is_failed = true;
            return;
        }
        to->rows = rows;
        to->capacity = capacity;
    }
    struct stats_row_view *view = &to->rows[to->count++];
    *view = (struct stats_row_view){.at_secs = row->at_secs};
    for (uint32_t i = 0; i < to->columns; i++)
        view->columns[i] = row->columns[i];
    if (to->columns == USAGE_COLUMNS)
        view->has_ipv4 = (uint8_t)row->columns[USAGE_COLUMNS];
}

/* Reconstructs the all-zero rows that were omitted while the queue was idle. */
static void
collect_idle(struct collector *to, uint64_t before_secs)
{
    struct stats_history_row row = to->last;
    uint64_t from_secs =
        row.at_secs + 1 > to->first_secs ? row.at_secs + 1 : to->first_secs;
    if (row.at_secs == 0 || !is_zero(row.columns, to->columns))
        return;
    row.at_secs = (from_secs + to->period_secs - 1) / to->period_secs * to->period_secs;
    for (; row.at_secs < before_secs; row.at_secs += to->period_secs)
        collect(to, &row);
}

static void
collect_row(void *ctx, const struct stats_history_row *row)
{
    struct collector *to = ctx;
    collect_idle(to, row->at_secs);
    collect(to, row);
    to->last = *row;
}

enum status
stats_read(const struct broker *b,
           const struct leader_queue *lq,
           bool is_usage,
           uint64_t day,
           struct stats_row_view **ret_rows,
           uint32_t *ret_count)
{
    const struct queue *q = lq->queue;
    const struct stats_history *rows = is_usage ? q->usage : q->stats;
    uint64_t day_secs = STATS_DAY_MS / 1000;
    uint64_t end_secs = (day + 1) * day_secs;
    uint64_t now_secs = b->clock.time_ms / 1000;
    struct collector to = {
        .columns = is_usage ? USAGE_COLUMNS : STATS_COLUMNS,
        .first_secs = day * day_secs,
        .last = stats_history_row_before(rows, day),
        .period_secs = period_secs(lq, is_usage ? SETTING_USAGE_FREQUENCY_SECS
                                                : SETTING_STATS_FREQUENCY_SECS),
    };
    stats_history_day(rows, day, collect_row, &to);
    collect_idle(&to, end_secs <= now_secs ? end_secs : now_secs + 1);
    if (to.is_failed) {
        mem_free(to.rows);
        return ST_NOMEM;
    }
    *ret_rows = to.rows;
    *ret_count = to.count;
    return ST_OK;
}

struct stats_row_view
stats_summary(const struct stats_row_view *rows, uint32_t count, bool is_usage)
{
    assert(count > 0);
    struct stats_row_view sum = {.has_ipv4 = rows[count - 1].has_ipv4};
    for (uint32_t row = 0; row < count; row++) {
        for (uint32_t i = 0; i < STATS_COLUMNS; i++)
            sum.columns[i] += rows[row].columns[i];
    }
    for (uint32_t i = 0; i < STATS_COLUMNS; i++) {
        if (!is_usage || i == USAGE_STORED_BYTES)
            sum.columns[i] = (sum.columns[i] + count / 2) / count;
    }
    return sum;
}
