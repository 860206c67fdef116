/* Adds up the statistics rows of some queues in steps of equal length, up to the present
 * (decision "history").
 *
 * A row stands for the interval that it ends. If that overlaps several steps, each gets the row's
 * levels and its share of the counts. The queue's current values stand for the time since the last
 * row. Leader only. */
#ifndef HF_BROKER_STATS_SERIES_H
#define HF_BROKER_STATS_SERIES_H

#include "broker/operator/stats_query.h"

#define SERIES_STEPS_MAX 361

enum series_value {
    SERIES_BACKLOG,   /* The highest number of messages other than dead letters, plus the lag. */
    SERIES_CONSUMERS, /* The lowest number, so that a long step cannot hide an outage. */
    SERIES_DEAD,      /* The highest number. */
    /* The values above are levels. The others are sums, in the order of enum stats_count. */
    SERIES_LEVELS,
    SERIES_VALUES = SERIES_LEVELS + STATS_COUNTS,
};

struct series_step {
    uint64_t values[SERIES_VALUES];
    /* The remaining fields are private. */
    bool has_row;
    bool has_stored_row; /* True if a leader has sampled a queue for this step. */
    bool lacks_row;      /* True if a queue that existed has no row for this step. */
    bool has_queue_row;  /* This and queue_levels describe the queue that is being read. */
    uint64_t queue_levels[SERIES_LEVELS];
};

struct stats_series {
    uint64_t from_secs; /* The start of the first step. */
    uint64_t step_secs;
    uint32_t step_count;
    struct series_step steps[SERIES_STEPS_MAX];
    /* The remaining fields are private, and describe the queue that is being read. */
    struct broker *broker;
    struct stats_query *query;
    uint64_t covered_secs; /* The end of the last row, or else the queue's creation. */
    bool holds_dead;       /* True if the dead letters are among the queue's own messages. */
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

/* Returns true if q certainly has only zeros in the series' range. Reads no file. */
bool stats_series_is_empty_for(const struct stats_series *series, const struct queue *q);

/* Returns true if nothing is known about the step. The rows that are reconstructed for idle queues
 * do not fill a gap of the other queues. The counts of a gap are 0. */
bool stats_series_is_gap(const struct series_step *step);

#endif
