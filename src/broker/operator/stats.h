/* Provides live statistics and writes periodic statistics and usage rows.
 *
 * Row times are multiples of their period since 1970 (UTC), so all leaders use the same
 * times. A new leader writes the row of the period in which the previous leader was lost.
 * The periods that had no leader at all leave a gap.
 *
 * A row's counts come from replicated totals. The next row therefore includes the traffic before a
 * failover or a gap.
 *
 * The repetitions of an idle row are neither logged nor stored. stats_query.c reconstructs them,
 * also for a time without a leader. An idle queue therefore does not grow, even if it has messages.
 *
 * A queue has at most QUEUE_STATS_BYTES of rows in memory, which were admitted with the queue. The
 * leader seals them, which means that it moves them to a segment file (queue/stats_history.h),
 * when they reach about half of that. While the disks are full, the rows use the other half, and
 * then the oldest rows in memory are discarded. */
#ifndef HF_BROKER_STATS_H
#define HF_BROKER_STATS_H

#include "rpc/rpc.h"

#define STATS_DAY_MS        ((uint64_t)86400000)
/* The index of the usage column for stored bytes. The columns before it count traffic. */
#define USAGE_STORED_BYTES  4
/* From this number of statistics segments on, a segment covers a whole retention period. */
#define STATS_MANY_SEGMENTS 16384

struct broker;
struct leader_queue;
struct queue;
struct record;
struct record_settings_set;

/* The bytes of one queue since its last usage row. */
struct usage_queue {
    uint64_t net_sent;
    uint64_t net_received;
    uint64_t written;
};

/* A position in a statistics segment, before which all blocks were sealed by sealed_secs. */
struct stats_bookmark {
    uint64_t segment;
    uint64_t sealed_secs;
    uint32_t offset;
};

#define STATS_BOOKMARKS 2

struct stats_queue {
    uint64_t missed_secs;    /* The time of the row that an earlier leader has not written, or 0. */
    uint64_t lost_consumers; /* Like that of struct stats_extremes, but perhaps not yet logged. */
    struct stats_bookmark bookmarks[STATS_BOOKMARKS]; /* They belong to stats_query.c. */
};

/* Fills in the nine columns of getlivestats. */
void leader_queue_live(const struct broker *b,
                       const struct leader_queue *lq,
                       uint64_t columns[STATS_COLUMNS]);
/* Returns the fields of a STATS_ROW record with the queue's current values. */
struct record_stats_row
stats_sample(const struct broker *b, const struct leader_queue *lq, uint64_t at_secs);
/* Sets the timers for the next statistics and usage rows from the current settings. */
void stats_schedule(struct broker *b, struct leader_queue *lq);
/* Sets the timers for statistics and usage rows when this node becomes the leader. A
 * row that was missed is due immediately. */
void stats_queue_init(struct broker *b, struct leader_queue *lq);
/* Writes the statistics row that is due, trims old rows and schedules the next row. */
void stats_row(struct broker *b, struct leader_queue *lq);

/* Writes the usage row that is due, trims old rows and schedules the next row. */
void usage_row(struct broker *b, struct leader_queue *lq);

/* Logs a STATS_ROW or USAGE_ROW record for q, after sealing the earlier rows if necessary. */
void stats_add_row(struct broker *b, struct queue *q, const struct record *row);

/* Returns the time of the last row that the leader has stored or omitted. A row whose timer is late
 * may still differ from its predecessor. */
uint64_t stats_sampled_secs(const struct broker *b, const struct queue *q, bool is_usage);

/* Call this before `set` is applied to q. If it changes an interval, stores the last omitted row,
 * which tells readers where the old interval ends. */
void stats_end_intervals(struct broker *b, struct queue *q, const struct record_settings_set *set);

/* Returns the interval in seconds that was set when a row was stored. */
uint64_t stats_row_interval(const uint64_t *columns, bool is_usage);

/* Returns true if a statistics row shows no clients, traffic or swings, or a usage row shows no
 * traffic. */
bool stats_row_is_idle(const uint64_t *columns, bool is_usage);

/* Returns how many rows this broker has discarded because it could not seal them. */
uint64_t broker_stats_discarded(const struct broker *b);

#endif
