/* Provides live statistics and writes periodic statistics and usage rows.
 *
 * Row times are multiples of their period since 1970 (UTC), so all leaders use the same
 * times. A new leader writes a row that was lost with the previous leader or was due
 * during the election. A longer time without a leader leaves a gap. */
#ifndef HF_BROKER_STATS_H
#define HF_BROKER_STATS_H

#include "rpc/rpc.h"

#define STATS_DAY_MS ((uint64_t)86400000)

struct broker;
struct leader_queue;

/* Fills in the nine columns of getlivestats. */
void leader_queue_live(const struct broker *b,
                       const struct leader_queue *lq,
                       uint64_t columns[STATS_COLUMNS]);
/* Sets the timers for the next statistics and usage rows from the current settings. */
void stats_schedule(struct broker *b, struct leader_queue *lq);
/* Sets the timers for statistics and usage rows when this node becomes the leader. A
 * row that was missed recently is due immediately. */
void stats_begin(struct broker *b, struct leader_queue *lq);
/* Writes the statistics row that is due, trims old rows and schedules the next row. */
void stats_row(struct broker *b, struct leader_queue *lq);

/* Writes the usage row that is due, trims old rows and schedules the next row. */
void usage_row(struct broker *b, struct leader_queue *lq);

/* Reads all statistics rows of a day, or all usage rows if is_usage is true. Stores an
 * array that the caller must free in *ret_rows, and its length in *ret_count. These are
 * NULL and 0 if there are no rows. Returns ST_NOMEM if the allocation fails. */
enum status stats_read(const struct broker *b,
                       const struct leader_queue *lq,
                       bool is_usage,
                       uint64_t day,
                       struct stats_row_view **ret_rows,
                       uint32_t *ret_count) MUST_USE;
/* Summarizes count rows, where count is at least 1. Statistics are averaged and rounded
 * to the nearest integer. Usage columns are summed, except that the stored bytes are
 * averaged. The caller must set at_secs. */
struct stats_row_view
stats_summary(const struct stats_row_view *rows, uint32_t count, bool is_usage);

#endif
