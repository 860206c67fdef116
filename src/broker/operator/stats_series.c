/* Reads one queue at a time. Its counts go straight into the steps. A step takes the highest or
 * lowest level of each queue, so its levels are added when a row of a later step arrives. They are
 * stored as changes between steps, which stats_series_sum_up() accumulates. */
#include "broker/operator/stats_series.h"

#include "broker/core/internal.h"
#include "broker/core/stats_levels.h"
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
    series->oldest_ms = UINT64_MAX;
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

/* Adds the levels of the current queue to the steps from `first` to before `end`. */
static void
add_levels(struct stats_series *series, uint64_t first, uint64_t end, const uint64_t *levels)
{
    const uint64_t steps[] = {first, end};
    const uint64_t signs[] = {1, UINT64_MAX};
    for (size_t i = 0; i < 2 && first < end && steps[i] < series->step_count; i++) {
        struct series_sums *change = &series->steps[steps[i]].change;
        for (enum stats_level level = 0; level < STATS_LEVELS; level++)
            change->levels[level] += signs[i] * levels[level];
        change->with_row += signs[i];
    }
}

static void
close_step(struct stats_series *series)
{
    if (!series->has_open_step)
        return;
    add_levels(series, series->open_step, series->open_step + 1, series->open_levels);
    /* The step in which the queue was created must not hide that another queue lacks a row. */
    if (series->open_step < series->created_step) {
        series->steps[series->open_step].change.existing++;
        if (series->open_step + 1 < series->step_count)
            series->steps[series->open_step + 1].change.existing--;
    }
    series->has_open_step = false;
}

static void
merge_levels(struct stats_series *series, uint64_t step, const uint64_t *levels)
{
    if (step != series->open_step)
        close_step(series);
    for (enum stats_level i = 0; i < STATS_LEVELS; i++) {
        uint64_t old = series->has_open_step ? series->open_levels[i] : levels[i];
        series->open_levels[i] =
            i == STATS_LEVEL_CONSUMERS ? min_u64(old, levels[i]) : max_u64(old, levels[i]);
    }
    series->open_step = step;
    series->has_open_step = true;
}

/* Gives a step its share of the counts of a stored row, which covers the seconds from start to end. */
static void
add_counts(
    struct stats_series *series, uint64_t i, const uint64_t *columns, uint64_t start, uint64_t end)
{
    struct series_step *step = &series->steps[i];
    uint64_t before = max_u64(step_start_secs(series, i), start) - start;
    uint64_t through = min_u64(step_start_secs(series, i + 1), end) - start;
    step->has_stored_row = true;
    /* The shares are differences of rounded sums, so they add up to the count. */
    for (enum stats_count c = 0; c < STATS_COUNTS; c++) {
        uint64_t count = columns[STATS_FIRST_COUNT + c];
        step->values[SERIES_LEVELS + (unsigned)c] +=
            count * through / (end - start) - count * before / (end - start);
    }
    work_charge(series->broker, WORK_VISIT_STEPS);
}

static void
add_run(struct stats_series *series, const struct stats_run *run)
{
    uint64_t end = run->last_secs;
    uint64_t start = max_u64(excess_u64(run->first_secs, run->period_secs), series->covered_secs);
    start = min_u64(start, end - 1);
    series->covered_secs = end;
    uint64_t first = excess_u64(start, series->from_secs) / series->step_secs;
    if (first >= series->step_count || end <= series->from_secs)
        return;
    uint64_t last =
        min_u64((end - 1 - series->from_secs) / series->step_secs, series->step_count - 1);
    uint64_t levels[STATS_LEVELS];
    for (enum stats_level i = 0; i < STATS_LEVELS; i++)
        levels[i] = stats_row_extreme(series->queue, run->columns, i);
    merge_levels(series, first, levels);
    add_levels(series, first + 1, last, levels);
    merge_levels(series, last, levels);
    for (uint64_t i = first; run->is_stored && i <= last; i++)
        add_counts(series, i, run->columns, start, end);
    work_charge(series->broker, WORK_VISIT_STEPS);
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

static void
begin_queue(struct stats_series *series, const struct queue *q)
{
    uint64_t created_secs = q->created_ms / 1000;
    series->query =
        stats_query_new(series->broker, false, series->from_secs + 1, INT64_MAX, visit_cb);
    series->query->ctx = series;
    series->covered_secs = created_secs;
    series->created_step =
        (excess_u64(created_secs, series->from_secs) + series->step_secs - 1) / series->step_secs;
    series->oldest_ms = min_u64(series->oldest_ms, q->created_ms);
    if (series->created_step < series->step_count)
        series->steps[series->created_step].change.existing++;
}

enum status
stats_series_add(struct stats_series *series, uint64_t queue)
{
    struct broker *b = series->broker;
    const struct queue *q = series->queue = state_queue(b->state, queue);
    if (q != NULL) {
        if (series->query == NULL)
            begin_queue(series, q);
        enum status status = stats_query_advance(b, q, series->query);
        if (status != ST_OK)
            return status;
        add_present(series, q);
    }
    close_step(series);
    work_charge(b, 2 * WORK_DECISION_STEPS);
    stats_series_fini(series);
    return ST_OK;
}

/* Marks the steps that lie within an outage as gaps, unless a row has been written for them. */
static void
mark_outage(struct stats_series *series, const struct outage *outage)
{
    uint64_t from_secs = excess_u64(outage->from_ms / 1000, series->from_secs);
    for (uint64_t i = (from_secs + series->step_secs - 1) / series->step_secs;
         i < series->step_count && step_start_secs(series, i + 1) <= outage->to_ms / 1000; i++)
        series->steps[i].is_gap |= !series->steps[i].has_stored_row;
}

void
stats_series_sum_up(struct stats_series *series)
{
    struct series_sums sums = {0};
    for (uint32_t i = 0; i < series->step_count; i++) {
        struct series_step *step = &series->steps[i];
        for (enum stats_level level = 0; level < STATS_LEVELS; level++)
            step->values[level] = sums.levels[level] += step->change.levels[level];
        sums.with_row += step->change.with_row;
        sums.existing += step->change.existing;
        step->is_gap =
            sums.with_row == 0 || (sums.with_row < sums.existing && !step->has_stored_row);
    }
    series->outage_count =
        outages_read(series->broker, max_u64(1000 * series->from_secs, series->oldest_ms),
                     SERIES_OUTAGES_MAX, series->outages);
    for (uint32_t i = 0; i < series->outage_count; i++)
        mark_outage(series, &series->outages[i]);
}
