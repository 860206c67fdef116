/* Scans the blocks in time order. A query refers to its segment by id, and reads the rows in memory
 * in the same step in which it reaches the end of the last segment. Rows that are sealed during the
 * query are therefore seen exactly once. */
#include "broker/operator/stats_query.h"

#include "base/mem.h"
#include "broker/backlog/backlog_reader.h"
#include "broker/core/internal.h"
#include "broker/operator/stats.h"
#include "queue/record/early_layout.h"
#include "queue/stats_history.h"

#include <assert.h>
#include <string.h>

#define DAY_SECS    (STATS_DAY_MS / 1000)
#define ROWS_FIRST  64
#define CHUNK_BYTES (256u << 10)
/* The cost of decoding and visiting a stored row. */
#define ROW_STEPS   (4 * WORK_VISIT_STEPS)

/* --- Queries --- */

static uint64_t
period_of(const struct stats_query *query, const struct stats_history_row *row)
{
    return max_u64(1, min_u64(stats_row_interval(row->columns, query->is_usage), DAY_SECS));
}

/* Visits the omitted repetitions of the previous row, up to and including until_secs. */
static void
visit_idle(struct stats_query *query, uint64_t until_secs)
{
    const struct stats_history_row *row = &query->last;
    if (row->at_secs == 0 || row->at_secs >= query->end_secs ||
        !stats_row_is_idle(row->columns, query->is_usage))
        return;
    uint64_t period = period_of(query, row);
    const struct stats_run run = {
        .columns = row->columns,
        .first_secs = (max_u64(row->at_secs + 1, query->first_secs) + period - 1) / period * period,
        .last_secs = min_u64(until_secs, query->end_secs - 1) / period * period,
        .period_secs = period,
    };
    if (run.first_secs <= run.last_secs)
        query->visit_cb(query, &run);
}

/* Visits the encoded rows of a block or of a history. The first of them normally repeats the
 * previous row. If it does not, the rows in between are lost, and must not be reported as idle. */
static void
visit_rows(const struct broker *b, struct stats_query *query, uint32_t columns, struct slice rows)
{
    struct reader r = reader_of(rows);
    struct stats_history_row row = {0};
    for (bool is_first = true; stats_rows_next(&r, columns, &row); is_first = false) {
        if (!is_first)
            visit_idle(query,
                       excess_u64(row.at_secs, stats_row_interval(row.columns, query->is_usage)));
        if ((!is_first || row.at_secs != query->last.at_secs) && row.at_secs >= query->first_secs &&
            row.at_secs < query->end_secs)
            query->visit_cb(query, &(struct stats_run){row.columns, row.at_secs, row.at_secs,
                                                       period_of(query, &row), true});
        query->last = row;
        work_charge(b, ROW_STEPS);
    }
}

static void
visit_block(const struct broker *b,
            struct stats_query *query,
            const struct stats_history *h,
            const struct stored_message *block)
{
    uint64_t sealed_secs = block->message.ready_ms / 1000;
    if (sealed_secs < query->first_secs)
        return;
    bool is_wide = false;
    struct slice rows = stats_block_rows(block->body, query->is_usage, &is_wide);
    struct stats_history *converted =
        query->is_usage || is_wide ? NULL : early_layout_convert_block(rows);
    uint32_t columns = query->is_usage ? h->columns
                       : is_wide       ? STATS_WIDE_COLUMNS
                                       : STATS_STORED_COLUMNS;
    visit_rows(b, query, columns, converted != NULL ? stats_history_rows(converted) : rows);
    stats_history_free(converted);
    /* A row is written within a day of its time, even if its timer is late. */
    query->is_complete =
        query->last.at_secs >= query->end_secs || sealed_secs >= query->end_secs + DAY_SECS;
}

/* A segment covers more than a year, and has no index. The leader therefore remembers where the last
 * day and the last month begin. The reader has just passed a block that was sealed at sealed_secs. */
static void
move_bookmarks(const struct broker *b,
               const struct stats_query *query,
               const struct queue *q,
               uint64_t sealed_secs)
{
    static const uint64_t ages_secs[STATS_BOOKMARKS] = {DAY_SECS + 3600, 31 * DAY_SECS};
    struct leader_queue *lq = leader_queue_peek(q);
    for (size_t i = 0; lq != NULL && i < STATS_BOOKMARKS; i++)
        if (sealed_secs + ages_secs[i] < b->clock.time_ms / 1000 &&
            sealed_secs > lq->stats.bookmarks[i].sealed_secs)
            lq->stats.bookmarks[i] =
                (struct stats_bookmark){query->reader.segment, sealed_secs, query->reader.offset};
}

/* Returns an offset in g before which the query needs no block. */
static uint32_t
first_offset(const struct stats_query *query,
             const struct queue *q,
             const struct backlog_segment *g)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    for (size_t i = 0; lq != NULL && i < STATS_BOOKMARKS; i++) {
        const struct stats_bookmark *mark = &lq->stats.bookmarks[i];
        if (mark->segment == g->id && mark->sealed_secs < query->first_secs)
            return mark->offset;
    }
    return 0;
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

enum status
stats_query_advance(struct broker *b, const struct queue *q, struct stats_query *query)
{
    if (!list_is_linked(&query->in_parking))
        return ST_CLOSED;
    const struct stats_history *h = query->is_usage ? q->usage : q->stats;
    const struct backlog_segment *g = next_segment(query, q);
    /* The first step is free, because the request itself may have used up the turn. */
    for (bool is_first = true; g != NULL && !query->is_complete; is_first = false) {
        struct stored_message block;
        if (!is_first && !work_may_continue(b))
            return ST_AGAIN;
        if (query->reader.segment != g->id)
            backlog_reader_seek(b, &query->reader, g, first_offset(query, q, g), CHUNK_BYTES);
        enum reader_result result = backlog_reader_next(b, &query->reader, g, &block);
        if (result == READER_UNREADABLE)
            return ST_IO;
        if (result == READER_WAIT)
            return parked_is_repair_overdue(b, &query->reader) ? ST_IO : ST_AGAIN;
        if (result == READER_MESSAGE) {
            move_bookmarks(b, query, q, block.message.ready_ms / 1000);
            visit_block(b, query, h, &block);
        } else if (result == READER_END) {
            query->after = g->id;
            g = next_segment(query, q);
        }
    }
    if (!query->is_complete)
        visit_rows(b, query, h->columns, stats_history_rows(h));
    visit_idle(query, stats_sampled_secs(b, q, query->is_usage));
    return ST_OK;
}

struct stats_query *
stats_query_new(struct broker *b,
                bool is_usage,
                uint64_t first_secs,
                uint64_t end_secs,
                stats_visit_cb *visit_cb)
{
    struct stats_query *query = mem_calloc(1, sizeof *query);
    query->visit_cb = visit_cb;
    query->is_usage = is_usage;
    query->first_secs = first_secs;
    query->end_secs = end_secs;
    backlog_reader_init(&query->reader, READ_SCAN, &b->parking.timer);
    query->reader.skips_corrupt = true;
    list_push_back(&b->parking.queries, &query->in_parking);
    return query;
}

/* --- The rows of one day --- */

static bool
reserve_row(struct stats_query *query)
{
    if (query->count < query->capacity)
        return true;
    uint32_t capacity = query->capacity == 0 ? ROWS_FIRST : query->capacity * 2;
    void *rows =
        query->lacks_memory ? NULL : mem_try_realloc(query->rows, capacity * sizeof *query->rows);
    query->lacks_memory = rows == NULL;
    if (rows == NULL)
        return false;
    query->rows = rows;
    query->capacity = capacity;
    return true;
}

static void
collect_cb(struct stats_query *query, const struct stats_run *run)
{
    size_t size_bytes = (query->is_usage ? USAGE_COLUMNS : STATS_COLUMNS) * sizeof *run->columns;
    for (uint64_t at_secs = run->first_secs; at_secs <= run->last_secs && reserve_row(query);
         at_secs += run->period_secs) {
        struct stats_row_view *view = &query->rows[query->count++];
        *view = (struct stats_row_view){.at_secs = at_secs};
        memcpy(view->columns, run->columns, size_bytes);
        if (query->is_usage)
            view->has_ipv4 = (uint8_t)run->columns[USAGE_COLUMNS];
    }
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
    if (*query == NULL) {
        *query = stats_query_new(b, is_usage, day * DAY_SECS, (day + 1) * DAY_SECS, collect_cb);
        (*query)->is_complete = day < (is_usage ? q->usage : q->stats)->first_day;
    }
    uint32_t old_count = (*query)->count;
    enum status status = stats_query_advance(b, q, *query);
    work_charge(b, ((*query)->count - old_count) * WORK_VISIT_STEPS);
    if (status == ST_OK && (*query)->lacks_memory)
        status = ST_NOMEM;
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
