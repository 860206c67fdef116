/* Reads one day of a queue's statistics or usage rows, first from its statistics segments and then
 * from memory. Leader only. */
#ifndef HF_BROKER_STATS_QUERY_H
#define HF_BROKER_STATS_QUERY_H

#include "broker/backlog/backlog_reader.h"
#include "queue/stats_history.h"
#include "rpc/rpc.h"

struct broker;
struct queue;
struct stats_query;

/* The progress of stats_read() for a parked request, which owns it. */
struct stats_query {
    bool is_usage;
    bool is_complete; /* True if no later block can have a row of the day. */
    bool lacks_memory;
    uint64_t first_secs;           /* The start of the day. */
    uint64_t end_secs;             /* The start of the next day. */
    struct stats_history_row last; /* The previous stored row, or zeroed. */
    struct stats_row_view *rows;
    uint32_t count;
    uint32_t capacity;
    uint64_t visits; /* The rows decoded or collected since the last work_charge(). */
    uint64_t after;  /* The segments up to this id have been read. */
    struct backlog_reader reader;
};

/* Reads all statistics rows of a day, or all usage rows if is_usage is true. Stores an
 * array that the caller must free in *ret_rows, and its length in *ret_count. These are
 * NULL and 0 if there are no rows. Rows that are corrupt on all nodes are omitted.
 *
 * Returns ST_AGAIN if the current request must be parked (broker/backlog/parked.h). Each retry of
 * the request parses at most one chunk of a file. Returns ST_IO if a file is unavailable, and
 * ST_NOMEM if an allocation fails. */
enum status stats_read(struct broker *b,
                       const struct queue *q,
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
