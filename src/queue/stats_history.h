/* Stores the recent statistics or usage rows of a queue (decision "statistics segments").
 *
 * Rows are appended in time order, and each is encoded as its difference from the previous
 * row. A STATS_SEAL record moves the rows of both of a queue's histories into one block of a
 * statistics segment (queue/backlog/backlog.h). Each history keeps its last row, so the next block
 * begins with a repetition of that row. A block can therefore be interpreted on its own, and a
 * reader can tell if rows are missing before it.
 *
 * In a queue's histories, one column is the interval between rows in seconds that was set when the
 * row was added. This module does no I/O. */
#ifndef HF_QUEUE_STATS_HISTORY_H
#define HF_QUEUE_STATS_HISTORY_H

#include "base/blob.h"
#include "base/bytes.h"

#define STATS_HISTORY_COLUMNS_MAX 18
#define STATS_ROW_MAX_BYTES       (10u * (STATS_HISTORY_COLUMNS_MAX + 1))

struct stats_history_row {
    uint64_t at_secs; /* Seconds since 1970, UTC. */
    uint64_t columns[STATS_HISTORY_COLUMNS_MAX];
};

/* Only src/queue changes these fields. */
struct stats_history {
    uint32_t columns;
    uint32_t row_count;
    /* The rows before this day (days since 1970) have expired, whether in memory or sealed. */
    uint64_t first_day;
    struct bytes rows;
    struct stats_history_row *cached; /* The last row, or NULL if the history is short. */
};

/* Allocates an empty history with 1 to STATS_HISTORY_COLUMNS_MAX columns. */
struct stats_history *stats_history_new(uint32_t columns);

/* Frees a history. h may be NULL. */
void stats_history_free(struct stats_history *h);

/* Returns the last row, or a zeroed row if there is none. Takes constant time. */
struct stats_history_row stats_history_last(const struct stats_history *h);

/* Appends a row, whose time must not be before that of the last row. */
void stats_history_add(struct stats_history *h, const struct stats_history_row *row);

/* Removes the last row, for a rollback. The history must not be empty. */
void stats_history_remove_last(struct stats_history *h);

/* Returns a copy of h with at most its newest `count` rows. The caller owns the copy. */
struct stats_history *stats_history_tail(const struct stats_history *h, uint32_t count);

/* Returns a copy of h that has more columns, which are 0. The caller owns the copy. */
struct stats_history *stats_history_widen(const struct stats_history *h, uint32_t columns);

/* Returns the encoded rows, borrowed from h. */
struct slice stats_history_rows(const struct stats_history *h);

/* Replaces *row with the next of the encoded rows in r. Zero *row before the first call. Returns
 * false at the end of the input, or if it is malformed, which sets r->bad. */
bool stats_rows_next(struct reader *r, uint32_t columns, struct stats_history_row *row);

/* Appends the encoding of the history for a snapshot. */
void stats_history_encode(const struct stats_history *h, struct bytes *out);

/* Decodes the rest of r, which is the output of stats_history_encode(), into h. Returns ST_CORRUPT
 * if the input is invalid or h is not empty. */
enum status stats_history_decode(struct stats_history *h, struct reader *r) MUST_USE;

/* Returns a block with the rows of both histories, which the caller owns. */
struct blob *stats_block_new(const struct stats_history *stats, const struct stats_history *usage);

/* Returns the encoded usage or statistics rows of a block, borrowed from it. They are empty if the
 * block is malformed. Sets *ret_is_wide if its statistics have STATS_WIDE_COLUMNS. */
struct slice stats_block_rows(struct slice block, bool is_usage, bool *ret_is_wide);

#endif
