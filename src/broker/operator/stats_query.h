/* Reads a time range of a queue's statistics or usage rows, first from its statistics segments and then
 * from memory. Leader only. */
#ifndef HF_BROKER_STATS_QUERY_H
#define HF_BROKER_STATS_QUERY_H

#include "broker/backlog/backlog_reader.h"
#include "queue/stats_history.h"
#include "rpc/rpc.h"

struct broker;
struct queue;
struct stats_query;

/* Equal rows from first_secs to last_secs, both inclusive, which are period_secs apart. */
struct stats_run {
    const uint64_t *columns;
    uint64_t first_secs;
    uint64_t last_secs;
    uint64_t period_secs; /* At least 1. */
    bool is_stored;       /* False for the omitted repetitions of an idle row. */
};

/* Receives the rows of a query in time order. */
typedef void stats_visit_cb(struct stats_query *query, const struct stats_run *run);

/* The progress of a read of the rows in a time range. */
struct stats_query {
    /* The node in parking.queries. The query is unlinked when this node stops leading. */
    struct list_node in_parking;
    stats_visit_cb *visit_cb;
    void *ctx;
    bool is_usage;
    bool is_complete; /* True if no later block can have a row of the range. */
    uint64_t first_secs;
    uint64_t end_secs;             /* Exclusive. */
    struct stats_history_row last; /* The previous stored row, or zeroed. */
    uint64_t after;                /* The segments up to this id have been read. */
    struct backlog_reader reader;
    /* The result of stats_read(). */
    bool lacks_memory;
    struct stats_row_view *rows;
    uint32_t count;
    uint32_t capacity;
};

/* Allocates a query for the rows from first_secs to before end_secs. The caller must pass it to
 * stats_query_free() (broker/backlog/parked.h). */
struct stats_query *stats_query_new(struct broker *b,
                                    bool is_usage,
                                    uint64_t first_secs,
                                    uint64_t end_secs,
                                    stats_visit_cb *visit_cb);

/* Visits the next rows of q, which must be the same queue in each call, and returns ST_OK after the
 * last one. Rows that are corrupt on all nodes are omitted.
 *
 * Returns ST_AGAIN if the query waits for the disk or the turn of the work budget has ended. It may
 * then hold a read slot, so the caller must repeat the call soon. Returns ST_IO if a file is
 * unavailable, and ST_CLOSED if this node has stopped leading since stats_query_new(). */
enum status
stats_query_advance(struct broker *b, const struct queue *q, struct stats_query *query) MUST_USE;

/* Reads all statistics rows of a day, or all usage rows if is_usage is true. Stores an
 * array that the caller must free in *ret_rows, and its length in *ret_count. These are
 * NULL and 0 if there are no rows.
 *
 * Returns ST_AGAIN if the current request must be parked (broker/backlog/parked.h). Returns ST_IO
 * if a file is unavailable, and ST_NOMEM if an allocation fails. */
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
