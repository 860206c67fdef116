/* Computes the levels of a statistics row, which are its backlog, consumers and dead letters, and
 * their extremes since the previous row (queue/stats_extremes.h).
 *
 * The consumers are counted when one logs out. A timer finds those that leave without a logout, which
 * are polling consumers and the consumers that do not return after a failover. Leader only. */
#ifndef HF_BROKER_STATS_LEVELS_H
#define HF_BROKER_STATS_LEVELS_H

#include "queue/state.h"

struct broker;
struct leader_queue;

/* Returns the extreme of a level in the interval of a stored row of q. */
uint64_t stats_row_extreme(const struct queue *q, const uint64_t *columns, enum stats_level level);

/* Returns the consumers that are not logged in. They poll, or may still return after a failover. */
uint64_t stats_other_consumers(const struct broker *b, const struct leader_queue *lq);

/* Fills in the swings of a row whose other fields are set. They stay 0 if the cluster's format
 * version has none. */
void stats_set_swings(const struct leader_queue *lq, struct record_stats_row *row);

/* Call this after a consumer has logged out. It adds no record. */
void stats_note_consumers(struct broker *b, struct leader_queue *lq);

/* Starts the timer if the queue can lose consumers without a logout. Call it after each row, and
 * when the queue starts. */
void stats_watch_consumers(struct broker *b, struct leader_queue *lq);

/* Logs a new minimum of the consumers when TIMER_CONSUMERS fires. */
void stats_check_consumers(struct broker *b, struct leader_queue *lq);

#endif
