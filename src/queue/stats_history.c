/* Encodes the first row relative to a zeroed row, and each further row relative to the previous
 * one. Times are LEB128, and columns are zigzag LEB128. Most differences are small, so a row takes
 * about one byte per column. */
#include "queue/stats_history.h"

#include "base/mem.h"
#include "queue/stats_extremes.h"

#include <assert.h>
#include <string.h>

/* The buffer grows in small steps, because every queue has two of them. */
#define GROWTH_DIVISOR 16
/* Up to this number of rows, as in an idle queue, the last row is decoded on demand. */
#define UNCACHED_ROWS  4
/* The decoder's limit, which is far above what a leader keeps in memory. */
#define ROWS_MAX_BYTES (1u << 20)

static_assert(STATS_WIDE_COLUMNS <= STATS_HISTORY_COLUMNS_MAX);

struct stats_history *
stats_history_new(uint32_t columns)
{
    assert(columns > 0 && columns <= STATS_HISTORY_COLUMNS_MAX);
    struct stats_history *h = mem_calloc(1, sizeof *h);
    h->columns = columns;
    return h;
}

void
stats_history_free(struct stats_history *h)
{
    if (h == NULL)
        return;
    bytes_fini(&h->rows);
    mem_free(h->cached);
    mem_free(h);
}

static uint64_t
zigzag(uint64_t delta)
{
    return delta << 1 ^ (0 - (delta >> 63));
}

static uint64_t
unzigzag(uint64_t v)
{
    return v >> 1 ^ (0 - (v & 1));
}

static struct stats_history_row
read_rows(const struct stats_history *h, struct reader *r)
{
    struct stats_history_row row = {0};
    for (uint32_t i = 0; i < h->row_count; i++)
        (void)stats_rows_next(r, h->columns, &row);
    return row;
}

struct stats_history_row
stats_history_last(const struct stats_history *h)
{
    struct reader r = reader_of(stats_history_rows(h));
    return h->cached != NULL ? *h->cached : read_rows(h, &r);
}

void
stats_history_add(struct stats_history *h, const struct stats_history_row *row)
{
    uint8_t buffer[2 * STATS_ROW_MAX_BYTES]; /* It is large enough never to be reallocated. */
    struct bytes encoded = {.data = buffer, .capacity = sizeof buffer};
    struct bytes *out = &h->rows;
    const struct stats_history_row last = stats_history_last(h);
    assert(row->at_secs >= last.at_secs && "rows must be added in time order");
    bytes_put_varint(&encoded, row->at_secs - last.at_secs);
    for (uint32_t i = 0; i < h->columns; i++)
        bytes_put_varint(&encoded, zigzag(row->columns[i] - last.columns[i]));
    if (out->size + encoded.size > out->capacity) {
        out->capacity = out->size + encoded.size + out->size / GROWTH_DIVISOR;
        out->data = mem_realloc(out->data, out->capacity);
    }
    bytes_put(out, buffer, encoded.size);
    if (++h->row_count > UNCACHED_ROWS && h->cached == NULL)
        h->cached = mem_calloc(1, sizeof *h->cached);
    if (h->cached != NULL) {
        h->cached->at_secs = row->at_secs;
        memcpy(h->cached->columns, row->columns, h->columns * sizeof row->columns[0]);
    }
}

struct slice
stats_history_rows(const struct stats_history *h)
{
    return slice_of(h->rows.data, h->rows.size);
}

bool
stats_rows_next(struct reader *r, uint32_t columns, struct stats_history_row *row)
{
    if (reader_left(r) == 0)
        return false;
    uint64_t elapsed_secs = read_varint(r);
    if (elapsed_secs > UINT64_MAX - row->at_secs)
        r->bad = true;
    row->at_secs += elapsed_secs;
    for (uint32_t i = 0; i < columns; i++)
        row->columns[i] += unzigzag(read_varint(r));
    return !r->bad;
}

void
stats_history_remove_last(struct stats_history *h)
{
    struct reader r = reader_of(stats_history_rows(h));
    assert(h->row_count > 0);
    h->row_count--;
    const struct stats_history_row last = read_rows(h, &r);
    if (h->cached != NULL)
        *h->cached = last;
    h->rows.size -= reader_left(&r);
}

static struct stats_history *
copy_rows(const struct stats_history *h, uint32_t count, uint32_t columns)
{
    struct stats_history *tail = stats_history_new(columns);
    struct reader r = reader_of(stats_history_rows(h));
    struct stats_history_row row = {0};
    tail->first_day = h->first_day;
    for (uint32_t left = h->row_count; stats_rows_next(&r, h->columns, &row); left--)
        if (left <= count)
            stats_history_add(tail, &row);
    return tail;
}

struct stats_history *
stats_history_tail(const struct stats_history *h, uint32_t count)
{
    return copy_rows(h, count, h->columns);
}

struct stats_history *
stats_history_widen(const struct stats_history *h, uint32_t columns)
{
    assert(columns > h->columns);
    return copy_rows(h, h->row_count, columns);
}

void
stats_history_encode(const struct stats_history *h, struct bytes *out)
{
    bytes_put_u64(out, h->first_day);
    bytes_put_slice(out, stats_history_rows(h));
}

enum status
stats_history_decode(struct stats_history *h, struct reader *r)
{
    struct stats_history_row row = {0};
    if (h->row_count > 0 || reader_left(r) > ROWS_MAX_BYTES)
        return ST_CORRUPT;
    h->first_day = read_u64(r);
    while (stats_rows_next(r, h->columns, &row))
        stats_history_add(h, &row);
    return reader_done(r) ? ST_OK : ST_CORRUPT;
}

struct blob *
stats_block_new(const struct stats_history *stats, const struct stats_history *usage)
{
    struct bytes out = {0};
    bytes_put_block(&out, stats_history_rows(stats));
    bytes_put_block(&out, stats_history_rows(usage));
    if (stats->columns == STATS_WIDE_COLUMNS)
        bytes_put_u8(&out, STATS_EXTREMES_SINCE);
    struct blob *block = blob_copy(slice_of(out.data, out.size));
    bytes_fini(&out);
    return block;
}

struct slice
stats_block_rows(struct slice block, bool is_usage, bool *ret_is_wide)
{
    struct reader r = reader_of(block);
    struct slice stats = read_block(&r, ROWS_MAX_BYTES);
    struct slice usage = read_block(&r, ROWS_MAX_BYTES);
    *ret_is_wide = reader_left(&r) > 0;
    if ((*ret_is_wide && read_u8(&r) != STATS_EXTREMES_SINCE) || !reader_done(&r))
        return slice_of(NULL, 0);
    return is_usage ? usage : stats;
}
