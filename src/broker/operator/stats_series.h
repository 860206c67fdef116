/* Adds up the statistics rows of some queues in steps of equal length, up to the present
 * (decision "history").
 *
 * A row stands for the interval that it ends. If that overlaps several steps, each gets the row's
 * levels and its share of the counts. The queue's current values stand for the time since the last
 * row. An idle queue takes constant time, however many steps it covers. Leader only. */
#ifndef HF_BROKER_STATS_SERIES_H
#define HF_BROKER_STATS_SERIES_H

#include "broker/core/outages.h"
#include "broker/operator/stats_query.h"

#define SERIES_STEPS_MAX   361
#define SERIES_OUTAGES_MAX 500

enum series_value {
    SERIES_BACKLOG = STATS_LEVEL_BACKLOG,
    SERIES_CONSUMERS = STATS_LEVEL_CONSUMERS,
    SERIES_DEAD = STATS_LEVEL_DEAD,
    /* The values above are the extremes of levels. The others are sums, in the order of enum
     * stats_count. */
    SERIES_LEVELS = STATS_LEVELS,
    SERIES_VALUES = SERIES_LEVELS + STATS_COUNTS,
};

/* The sums over the queues that cover a step. */
struct series_sums {
    uint64_t levels[SERIES_LEVELS];
    uint64_t with_row; /* The queues that have a row for the step. */
    uint64_t existing; /* The queues that existed when it began. */
};

struct series_step {
    uint64_t values[SERIES_VALUES];
    bool is_gap; /* True if nothing is known about the step. Its counts are then 0. */
    /* The remaining fields are private. */
    bool has_stored_row;       /* True if a leader has sampled a queue for this step. */
    struct series_sums change; /* The difference from the previous step, modulo 2^64. */
};

struct stats_series {
    uint64_t from_secs; /* The start of the first step. */
    uint64_t step_secs;
    uint32_t step_count;
    struct series_step steps[SERIES_STEPS_MAX];
    uint32_t outage_count;
    struct outage outages[SERIES_OUTAGES_MAX]; /* Those that overlap the steps, oldest first. */
    /* The remaining fields are private. */
    struct broker *broker;
    uint64_t oldest_ms; /* The creation of the oldest queue that was added. */
    /* The fields from here on describe the queue that is being read. */
    const struct queue *queue; /* Valid only during stats_series_add(). */
    struct stats_query *query;
    uint64_t created_step; /* The first step that began after the queue's creation. */
    uint64_t covered_secs; /* The end of the last row, or else the queue's creation. */
    bool has_open_step;    /* True if open_step has a row, and can get further ones. */
    uint64_t open_step;
    uint64_t open_levels[SERIES_LEVELS];
};

/* Initializes a series without queues. It has the current step and the steps of range_secs before
 * it, which must be fewer than SERIES_STEPS_MAX. */
void stats_series_init(struct stats_series *series,
                       struct broker *b,
                       uint64_t range_secs,
                       uint64_t step_secs);

/* Ends a read that is in progress. The series may have outlived its broker. */
void stats_series_fini(struct stats_series *series);

/* Adds the rows of the queue with this number. Returns the codes of stats_query_advance(). After
 * ST_AGAIN, the caller must repeat the call with the same number. A queue that is deleted meanwhile
 * contributes only the rows that were already read. */
enum status stats_series_add(struct stats_series *series, uint64_t queue) MUST_USE;

/* Computes the levels, gaps and outages of the queues that have been added. The rows that are
 * reconstructed for idle queues fill neither an outage nor a gap of the other queues. */
void stats_series_sum_up(struct stats_series *series);

#endif
