/* Reads one queue at a time. Its counts go straight into the steps. Its levels are added when it is
 * complete, because a step takes the highest or lowest level of each queue. */
#include "broker/operator/stats_series.h"

#include "broker/core/internal.h"
#include "broker/operator/stats.h"
#include "queue/admin.h"

#include <assert.h>
#include <string.h>

void
stats_series_init(struct stats_series *series,
                  struct broker *b,
                  uint64_t range_secs,
                  uint64_t step_secs)
{
    assert(range_secs / step_secs < SERIES_STEPS_MAX);
    memset(series, 0, sizeof *series);
    series->broker = b;
    series->step_secs = step_secs;
    series->step_count = (uint32_t)(range_secs / step_secs + 1);
    series->from_secs = excess_u64(b->clock.time_ms / 1000 / step_secs * step_secs, range_secs);
}

void
stats_series_fini(struct stats_series *series)
{
    stats_query_free(series->broker, series->query);
    series->query = NULL;
}

static uint64_t
step_start_secs(const struct stats_series *series, uint64_t step)
{
    return series->from_secs + step * series->step_secs;
}

static void
add_levels(struct series_step *step, const uint64_t *columns, bool holds_dead)
{
    uint64_t *levels = step->queue_levels;
    uint64_t backlog = excess_u64(columns[STATS_MESSAGES], holds_dead ? columns[STATS_DEAD] : 0);
    uint64_t consumers = columns[STATS_SUBSCRIBERS] + columns[STATS_POLLS];
    levels[SERIES_BACKLOG] = max_u64(levels[SERIES_BACKLOG], backlog + columns[STATS_LAG]);
    levels[SERIES_DEAD] = max_u64(levels[SERIES_DEAD], columns[STATS_DEAD]);
    if (!step->has_queue_row || consumers < levels[SERIES_CONSUMERS])
        levels[SERIES_CONSUMERS] = consumers;
    step->has_queue_row = true;
}

static void
add_run(struct stats_series *series, const struct stats_run *run)
{
    uint64_t end = run->last_secs;
    uint64_t start = max_u64(excess_u64(run->first_secs, run->period_secs), series->covered_secs);
    start = min_u64(start, end - 1);
    series->covered_secs = end;
    for (uint64_t i = excess_u64(start, series->from_secs) / series->step_secs;
         i < series->step_count && step_start_secs(series, i) < end; i++) {
        struct series_step *step = &series->steps[i];
        uint64_t before = max_u64(step_start_secs(series, i), start) - start;
        uint64_t through = min_u64(step_start_secs(series, i + 1), end) - start;
        add_levels(step, run->columns, series->holds_dead);
        step->has_stored_row |= run->is_stored;
        /* The shares are differences of rounded sums, so they add up to the count. */
        for (enum stats_count c = 0; c < STATS_COUNTS; c++) {
            uint64_t count = run->columns[STATS_FIRST_COUNT + c];
            step->values[SERIES_LEVELS + (unsigned)c] +=
                count * through / (end - start) - count * before / (end - start);
        }
        work_charge(series->broker, WORK_VISIT_STEPS);
    }
}

static void
visit_cb(struct stats_query *query, const struct stats_run *run)
{
    add_run(query->ctx, run);
}

static struct stats_history_row
current_row(const struct broker *b, const struct queue *q)
{
    const struct record_stats_row sample =
        stats_sample(b, leader_queue_read(q), b->clock.time_ms / 1000);
    return queue_stats_row(q, &sample);
}

/* Adds the time since the last row, including the current second. */
static void
add_present(struct stats_series *series, const struct queue *q)
{
    const struct stats_history_row row = current_row(series->broker, q);
    uint64_t end_secs = row.at_secs + 1;
    uint64_t period_secs = end_secs - stats_sampled_secs(series->broker, q, false);
    add_run(series, &(struct stats_run){row.columns, end_secs, end_secs, period_secs, true});
}

/* created_secs is UINT64_MAX for a deleted queue. */
static void
finish_queue(struct stats_series *series, uint64_t created_secs)
{
    for (uint32_t i = 0; i < series->step_count; i++) {
        struct series_step *step = &series->steps[i];
        step->has_row |= step->has_queue_row;
        step->lacks_row |= !step->has_queue_row && step_start_secs(series, i) >= created_secs;
        for (enum series_value value = 0; value < SERIES_LEVELS; value++)
            step->values[value] += step->queue_levels[value];
        step->has_queue_row = false;
        memset(step->queue_levels, 0, sizeof step->queue_levels);
    }
    work_charge(series->broker, series->step_count * WORK_VISIT_STEPS);
    stats_series_fini(series);
}

enum status
stats_series_add(struct stats_series *series, uint64_t queue)
{
    struct broker *b = series->broker;
    const struct queue *q = state_queue(b->state, queue);
    if (q == NULL) {
        finish_queue(series, UINT64_MAX);
        return ST_OK;
    }
    if (series->query == NULL) {
        series->query = stats_query_new(b, false, series->from_secs + 1, INT64_MAX, visit_cb);
        series->query->ctx = series;
        series->covered_secs = q->created_ms / 1000;
        series->holds_dead = !queue_owns_dlq(q);
    }
    enum status status = stats_query_advance(b, q, series->query);
    if (status != ST_OK)
        return status;
    add_present(series, q);
    finish_queue(series, q->created_ms / 1000);
    return ST_OK;
}

static bool
is_zero(struct stats_history_row row)
{
    uint64_t bits = 0;
    for (uint32_t i = 0; i < STATS_INTERVAL; i++)
        bits |= row.columns[i];
    return bits == 0;
}

bool
stats_series_is_empty_for(const struct stats_series *series, const struct queue *q)
{
    const struct stats_history_row last = stats_history_last(q->stats);
    bool is_only_row = q->stats->row_count == 1 && q->stats_segments.count == 0;
    return (last.at_secs <= series->from_secs || is_only_row) && is_zero(last) &&
           is_zero(current_row(series->broker, q));
}

bool
stats_series_is_gap(const struct series_step *step)
{
    return !step->has_row || (step->lacks_row && !step->has_stored_row);
}
