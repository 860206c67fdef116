/* Recognizes the early layout in records, queue frames and sealed blocks, and converts it. */
#include "queue/record/early_layout.h"

#include "base/reserved_name.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/state.h"
#include "queue/stats_history.h"

#include <string.h>

/* An early row has the columns of enum stats_column, and then the interval. */
#define EARLY_COLUMNS (STATS_COLUMNS + 1)

/* Returns how many bytes an early record lacks at its end. They count as zeros. */
static size_t
missing_bytes(enum record_type type)
{
    if (type == RECORD_EPOCH || type == RECORD_LEDGER_ADD)
        return sizeof(uint64_t);
    return type == RECORD_STATS_ROW ? 5 * sizeof(uint64_t) : 0;
}

enum status
early_layout_decode(struct entry_reader *r, struct slice fields, struct record *record)
{
    size_t missing = missing_bytes(record->type);
    struct bytes padded = {0};
    if (missing == 0 || r->is_padded || r->reader.version != FORMAT_VERSION_FIRST)
        return ST_CORRUPT;
    bytes_put_u8(&padded, (uint8_t)record->type);
    bytes_put_u32(&padded, (uint32_t)(fields.size + missing));
    bytes_put_slice(&padded, fields);
    memset(bytes_extend(&padded, missing), 0, missing);
    struct entry_reader again = {
        .reader = reader_of(slice_of(padded.data, padded.size)), .left = 1, .is_padded = true};
    again.reader.version = FORMAT_VERSION_FIRST;
    enum status status = entry_next(&again, record); /* These types do not borrow. */
    bytes_fini(&padded);
    if (status == ST_OK) {
        r->is_early = true;
        r->left--;
    }
    return status;
}

/* A snapshot in progress gets all its queues in the layout that the state had when it began. */
static void
set_early(struct state *s, bool is_early)
{
    if (s->snapshot != NULL)
        LIST_FOREACH (node, &s->queues)
            snapshot_touch_queue(s->snapshot, CONTAINER_OF(node, struct queue, in_state));
    s->is_early = is_early;
}

void
early_layout_before_record(struct state *s, const struct record *record, bool is_early)
{
    if (!is_early && record->type == RECORD_EPOCH)
        early_layout_convert(s);
    if (is_early && !s->is_early)
        set_early(s, true);
    struct queue *q = record->type == RECORD_STATS_ROW ? state_queue(s, record->queue) : NULL;
    if (q != NULL && q->stats->row_count == 0)
        q->stats->columns = EARLY_COLUMNS;
}

/* An early frame continues with nothing, or with the pause flag and the owner's id, which is text.
 * The current layout continues with the number of failed deliveries. If that looks like the flag, the
 * total of failed deliveries in the last row is no higher, so another byte is 0 or 1. */
void
early_layout_before_queue(struct state *s, struct queue *q, struct slice rest)
{
    if (s->queue_count == 0) {
        s->is_early = rest.size == 0 || rest.data[0] <= 1;
        for (size_t i = 1; i < rest.size; i++)
            s->is_early &= rest.data[i] > 1;
    }
    if (s->is_early)
        q->stats->columns = EARLY_COLUMNS;
}

static struct stats_history *
widen(struct slice rows)
{
    struct stats_history *wide = stats_history_new(STATS_STORED_COLUMNS);
    struct reader r = reader_of(rows);
    struct stats_history_row early = {0};
    while (stats_rows_next(&r, EARLY_COLUMNS, &early)) {
        struct stats_history_row row = early;
        row.columns[STATS_COLUMNS] = 0;
        row.columns[STATS_INTERVAL] = early.columns[STATS_COLUMNS];
        stats_history_add(wide, &row);
    }
    return wide;
}

static void
convert_queue(struct queue *q)
{
    if (q->stats->columns == EARLY_COLUMNS) {
        struct stats_history *wide = widen(stats_history_rows(q->stats));
        wide->first_day = q->stats->first_day;
        stats_history_free(q->stats);
        q->stats = wide;
    }
    /* The next row must not count all traffic since the creation of the queue. */
    bool has_rows = q->stats->row_count > 0;
    q->stats_totals[STATS_PUBLISHED] = has_rows ? q->ledger.entered : 0;
    q->stats_totals[STATS_FINISHED] = has_rows ? q->ledger.removed[REMOVED_ACKED] : 0;
    /* The early builds counted fewer drops here, so the series depends on the node's snapshot. */
    if (q->purpose == PURPOSE_HOLDING)
        q->drops = (struct drops){0};
}

void
early_layout_convert(struct state *s)
{
    if (!s->is_early)
        return;
    set_early(s, false);
    LIST_FOREACH (node, &s->queues)
        convert_queue(CONTAINER_OF(node, struct queue, in_state));
}

/* Returns the number of rows that are not later than their predecessor, or SIZE_MAX if the rows
 * cannot have that many columns. */
static size_t
count_misfits(struct slice rows, uint32_t columns)
{
    struct reader r = reader_of(rows);
    struct stats_history_row row = {0};
    size_t count = 0;
    for (uint64_t last_secs = 0; stats_rows_next(&r, columns, &row); last_secs = row.at_secs)
        count += row.at_secs == last_secs;
    return r.bad ? SIZE_MAX : count;
}

/* Sixteen early rows have as many numbers as eleven current ones. With the wrong width, each column is
 * then read as a time in turn, including the interval, whose difference is almost always 0. */
struct stats_history *
early_layout_convert_block(struct slice rows)
{
    size_t misfits = count_misfits(rows, STATS_STORED_COLUMNS);
    return misfits > 0 && count_misfits(rows, EARLY_COLUMNS) < misfits ? widen(rows) : NULL;
}
