/* Scans the blocks in time order. A query refers to its segment by id, and reads the rows in memory
 * in the same step in which it reaches the end of the last segment. Rows that are sealed during the
 * query are therefore seen exactly once. */
#include "broker/operator/stats_query.h"

#include "base/mem.h"
#include "broker/backlog/backlog_reader.h"
#include "broker/core/internal.h"
#include "broker/operator/stats.h"
#include "queue/stats_history.h"

#include <assert.h>

#define DAY_SECS    (STATS_DAY_MS / 1000)
#define ROWS_FIRST  64
#define CHUNK_BYTES (256u << 10)

static uint32_t
column_count(const struct stats_query *query)
{
    return query->is_usage ? USAGE_COLUMNS : STATS_COLUMNS;
}

/* Adds a row to the result if it belongs to the day. */
static void
collect(struct stats_query *query, const struct stats_history_row *row)
{
    if (query->lacks_memory || row->at_secs < query->first_secs || row->at_secs >= query->end_secs)
        return;
    if (query->count == query->capacity) {
        uint32_t capacity = query->capacity == 0 ? ROWS_FIRST : query->capacity * 2;
        void *rows = mem_try_realloc(query->rows, capacity * sizeof *query->rows);
        if (rows == NULL) {
            query->lacks_memory = true;
            return;
        }
        query->rows = rows;
        query->capacity = capacity;
    }
    query->visits++;
    struct stats_row_view *view = &query->rows[query->count++];
    *view = (struct stats_row_view){.at_secs = row->at_secs};
    for (uint32_t i = 0; i < column_count(query); i++)
        view->columns[i] = row->columns[i];
    if (query->is_usage)
        view->has_ipv4 = (uint8_t)row->columns[USAGE_COLUMNS];
}

/* Reconstructs the omitted repetitions of the previous row, up to and including until_secs. */
static void
collect_idle(struct stats_query *query, const struct stats_history *h, uint64_t until_secs)
{
    struct stats_history_row row = query->last;
    uint64_t period = max_u64(1, min_u64(row.columns[h->columns - 1], DAY_SECS));
    if (row.at_secs == 0 || row.at_secs >= query->end_secs ||
        !stats_row_is_idle(row.columns, query->is_usage))
        return;
    row.at_secs = (max_u64(row.at_secs + 1, query->first_secs) + period - 1) / period * period;
    for (; row.at_secs <= min_u64(until_secs, query->end_secs); row.at_secs += period)
        collect(query, &row);
}

/* Collects the encoded rows of a block or of the history h. The first of them normally repeats the
 * previous row. If it does not, the rows in between are lost, and must not be reported as idle. */
static void
collect_rows(struct stats_query *query, const struct stats_history *h, struct slice rows)
{
    struct reader r = reader_of(rows);
    struct stats_history_row row = {0};
    for (bool is_first = true; stats_rows_next(&r, h->columns, &row); is_first = false) {
        if (!is_first)
            collect_idle(query, h, excess_u64(row.at_secs, row.columns[h->columns - 1]));
        if (!is_first || row.at_secs != query->last.at_secs)
            collect(query, &row);
        query->last = row;
        query->visits++;
    }
}

static void
collect_block(struct stats_query *query,
              const struct stats_history *h,
              const struct stored_message *block)
{
    uint64_t sealed_secs = block->message.ready_ms / 1000;
    if (sealed_secs < query->first_secs)
        return;
    collect_rows(query, h, stats_block_rows(block->body, query->is_usage));
    /* A row is written within a day of its time, even if its timer is late. */
    query->is_complete =
        query->last.at_secs >= query->end_secs || sealed_secs >= query->end_secs + DAY_SECS;
}

/* Returns the next segment that the query must read, or NULL. */
static const struct backlog_segment *
next_segment(const struct stats_query *query, const struct queue *q)
{
    const struct backlog_segment *g = backlog_stats_after(q, query->after);
    while (g != NULL && g->max_retained_ms / 1000 < query->first_secs)
        g = backlog_stats_after(q, g->id);
    return query->is_complete ? NULL : g;
}

/* Continues a query. Returns the same codes as stats_read(). */
static enum status
advance(struct broker *b, const struct queue *q, struct stats_query *query)
{
    const struct stats_history *h = query->is_usage ? q->usage : q->stats;
    const struct backlog_segment *g = next_segment(query, q);
    while (g != NULL && !query->is_complete) { /* bound: the blocks of one chunk */
        struct stored_message block;
        if (query->reader.segment != g->id)
            backlog_reader_seek(b, &query->reader, g, 0, CHUNK_BYTES);
        enum reader_result result = backlog_reader_next(b, &query->reader, g, &block);
        if (result == READER_UNREADABLE)
            return ST_IO;
        if (result == READER_WAIT)
            return parked_is_repair_overdue(b, &query->reader) ? ST_IO : ST_AGAIN;
        if (result == READER_MESSAGE) {
            collect_block(query, h, &block);
        } else if (result == READER_END) {
            query->after = g->id;
            g = next_segment(query, q);
        }
    }
    if (!query->is_complete)
        collect_rows(query, h, stats_history_rows(h));
    collect_idle(query, h, stats_sampled_secs(b, q, query->is_usage));
    return query->lacks_memory ? ST_NOMEM : ST_OK;
}

static struct stats_query *
query_new(struct broker *b, const struct queue *q, bool is_usage, uint64_t day)
{
    struct stats_query *query = mem_calloc(1, sizeof *query);
    query->is_usage = is_usage;
    query->is_complete = day < (is_usage ? q->usage : q->stats)->first_day;
    query->first_secs = day * DAY_SECS;
    query->end_secs = query->first_secs + DAY_SECS;
    backlog_reader_init(&query->reader, READ_SCAN, &b->parking.timer);
    query->reader.skips_corrupt = true;
    return query;
}

enum status
stats_read(struct broker *b,
           const struct queue *q,
           bool is_usage,
           uint64_t day,
           struct stats_row_view **ret_rows,
           uint32_t *ret_count)
{
    /* A request that is not parked yet cannot keep a query, so its first retry starts again. */
    struct stats_query *unparked = NULL;
    struct stats_query **query = parked_stats_query(b);
    if (query == NULL)
        query = &unparked;
    if (*query == NULL)
        *query = query_new(b, q, is_usage, day);
    enum status status = advance(b, q, *query);
    work_charge(b, (*query)->visits * WORK_VISIT_STEPS);
    (*query)->visits = 0;
    if (status == ST_OK) {
        *ret_rows = (*query)->rows;
        *ret_count = (*query)->count;
        (*query)->rows = NULL;
    }
    stats_query_free(b, unparked);
    return status;
}

struct stats_row_view
stats_summary(const struct stats_row_view *rows, uint32_t count, bool is_usage)
{
    assert(count > 0);
    struct stats_row_view sum = {.has_ipv4 = rows[count - 1].has_ipv4};
    for (uint32_t row = 0; row < count; row++) {
        for (uint32_t i = 0; i < STATS_COLUMNS; i++)
            sum.columns[i] += rows[row].columns[i];
    }
    for (uint32_t i = 0; i < STATS_COLUMNS; i++) {
        if (!is_usage || i == USAGE_STORED_BYTES)
            sum.columns[i] = (sum.columns[i] + count / 2) / count;
    }
    return sum;
}
