/* Stores stats history rows in delta-encoded blocks.
 *
 * A block holds at most STATS_HISTORY_BLOCK_BYTES of rows from one UTC day, so a day
 * can have several blocks. The first row of a block is relative to the start of the day
 * and to zero columns. Each further row is relative to the previous row. Times are
 * LEB128, and columns are zigzag LEB128. Most deltas are small, so a row takes about
 * one byte per column. Only the last block changes.
 *
 * The last row is cached in decoded form as the base for the next row. Removing a row
 * decodes the last block again. */
#include "queue/stats_history.h"

#include "base/crc32c.h"
#include "base/mem.h"

#include <assert.h>
#include <string.h>

#define DAY_SECS      86400u
#define ROW_BYTES_MAX (10u * (STATS_HISTORY_COLUMNS_MAX + 1))
#define DAY_LIMIT     ((uint64_t)1 << 40) /* Prevents overflow of day * DAY_SECS. */

struct block {
    uint64_t day;
    uint32_t rows;
    struct bytes bytes;
};

struct stats_history {
    uint32_t columns;
    struct block *blocks;
    size_t count;
    size_t capacity;
    uint64_t rows;
    uint64_t bytes;                /* The total size of all blocks. */
    struct stats_history_row last; /* The last row, or zeroed if there is none. */
};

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
    for (size_t i = 0; i < h->count; i++)
        bytes_fini(&h->blocks[i].bytes);
    mem_free(h->blocks);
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

/* Returns the row against which the first row of a block is delta-encoded: the start of
 * the block's day, with all columns 0. */
static struct stats_history_row
day_start(uint64_t day)
{
    return (struct stats_history_row){.at_secs = day * DAY_SECS};
}

static void
encode_row(struct bytes *out,
           uint32_t columns,
           const struct stats_history_row *before,
           const struct stats_history_row *row)
{
    bytes_put_varint(out, row->at_secs - before->at_secs);
    for (uint32_t i = 0; i < columns; i++)
        bytes_put_varint(out, zigzag(row->columns[i] - before->columns[i]));
}

/* Advances *row from the previous row to the next row. */
static void
decode_row(struct reader *r, uint32_t columns, struct stats_history_row *row)
{
    row->at_secs += read_varint(r);
    for (uint32_t i = 0; i < columns; i++)
        row->columns[i] += unzigzag(read_varint(r));
}

static void
reserve_blocks(struct stats_history *h, size_t more)
{
    if (h->count + more <= h->capacity)
        return;
    size_t capacity =
        h->capacity * 2 > h->count + more ? h->capacity * 2 : h->count + more;
    h->blocks = mem_realloc(h->blocks, capacity * sizeof *h->blocks);
    h->capacity = capacity;
}

/* Releases the unused capacity of a finished block. */
static void
shrink(struct block *block)
{
    struct bytes *b = &block->bytes;
    if (b->capacity <= b->size || b->size == 0)
        return;
    b->data = mem_realloc(b->data, b->size);
    b->capacity = b->size;
}

static struct block *
add_block(struct stats_history *h, uint64_t day)
{
    if (h->count > 0)
        shrink(&h->blocks[h->count - 1]);
    reserve_blocks(h, 1);
    struct block *block = &h->blocks[h->count++];
    memset(block, 0, sizeof *block);
    block->day = day;
    return block;
}

void
stats_history_add(struct stats_history *h, const struct stats_history_row *row)
{
    assert(row->at_secs >= h->last.at_secs && "rows must be added in time order");
    uint64_t day = row->at_secs / DAY_SECS;
    assert(day < DAY_LIMIT);
    struct block *block = h->count == 0 ? NULL : &h->blocks[h->count - 1];
    if (block == NULL || block->day != day ||
        block->bytes.size + ROW_BYTES_MAX > STATS_HISTORY_BLOCK_BYTES) {
        block = add_block(h, day);
        h->last = day_start(day);
    }
    size_t old_size = block->bytes.size;
    encode_row(&block->bytes, h->columns, &h->last, row);
    memset(&h->last, 0, sizeof h->last);
    h->last.at_secs = row->at_secs;
    memcpy(h->last.columns, row->columns, h->columns * sizeof row->columns[0]);
    block->rows++;
    h->rows++;
    h->bytes += block->bytes.size - old_size;
}

/* Decodes the first `rows` rows of a block, returns the last of them, and stores their
 * encoded size in ret_size. */
static struct stats_history_row
decode_rows(const struct stats_history *h,
            const struct block *block,
            uint32_t rows,
            size_t *ret_size)
{
    struct reader r = reader_of(slice_of(block->bytes.data, block->bytes.size));
    struct stats_history_row row = day_start(block->day);
    for (uint32_t i = 0; i < rows; i++)
        decode_row(&r, h->columns, &row);
    assert(!r.bad);
    *ret_size = block->bytes.size - reader_left(&r);
    return row;
}

/* Recomputes h->last after rows or blocks were removed. */
static void
find_last(struct stats_history *h)
{
    memset(&h->last, 0, sizeof h->last);
    if (h->count == 0)
        return;
    size_t size;
    const struct block *block = &h->blocks[h->count - 1];
    h->last = decode_rows(h, block, block->rows, &size);
    assert(size == block->bytes.size);
}

void
stats_history_remove_last(struct stats_history *h)
{
    assert(h->count > 0);
    struct block *block = &h->blocks[h->count - 1];
    size_t size;
    decode_rows(h, block, block->rows - 1, &size);
    h->bytes -= block->bytes.size - size;
    h->rows--;
    block->rows--;
    block->bytes.size = size;
    if (block->rows == 0) {
        bytes_fini(&block->bytes);
        h->count--;
    }
    find_last(h);
}

/* Appends count blocks and takes ownership of their bytes. */
static void
take_blocks(struct stats_history *h, const struct block *from, size_t count)
{
    if (count == 0)
        return;
    reserve_blocks(h, count);
    memcpy(h->blocks + h->count, from, count * sizeof *from);
    h->count += count;
    for (size_t i = 0; i < count; i++) {
        h->rows += from[i].rows;
        h->bytes += from[i].bytes.size;
    }
}

struct stats_history *
stats_history_cut(struct stats_history *h, uint64_t before_day)
{
    struct stats_history *cut = stats_history_new(h->columns);
    size_t count = 0;
    while (count < h->count && h->blocks[count].day < before_day)
        count++;
    if (count == 0)
        return cut;
    take_blocks(cut, h->blocks, count);
    h->rows -= cut->rows;
    h->bytes -= cut->bytes;
    h->count -= count;
    memmove(h->blocks, h->blocks + count, h->count * sizeof *h->blocks);
    find_last(cut);
    if (h->count == 0)
        find_last(h);
    return cut;
}

void
stats_history_uncut(struct stats_history *h, struct stats_history *cut)
{
    assert(h->columns == cut->columns);
    if (cut->count > 0) {
        assert(h->count == 0 || cut->last.at_secs <= h->blocks[0].day * DAY_SECS);
        take_blocks(cut, h->blocks, h->count);
        struct block *blocks = h->blocks;
        h->blocks = cut->blocks;
        h->capacity = cut->capacity;
        h->count = cut->count;
        h->rows = cut->rows;
        h->bytes = cut->bytes;
        find_last(h);
        /* h now owns the bytes of the blocks, so `cut` must not free them. */
        cut->blocks = blocks;
        cut->count = 0;
    }
    stats_history_free(cut);
}

void
stats_history_trim(struct stats_history *h, uint64_t before_day)
{
    stats_history_free(stats_history_cut(h, before_day));
}

/* Returns the index of the first block on or after a day. */
static size_t
find_day(const struct stats_history *h, uint64_t day)
{
    size_t low = 0;
    size_t high = h->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (h->blocks[middle].day < day)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void
stats_history_day(const struct stats_history *h,
                  uint64_t day,
                  stats_history_row_cb *cb,
                  void *ctx)
{
    for (size_t i = find_day(h, day); i < h->count && h->blocks[i].day == day; i++) {
        const struct block *block = &h->blocks[i];
        struct reader r = reader_of(slice_of(block->bytes.data, block->bytes.size));
        struct stats_history_row row = day_start(day);
        for (uint32_t j = 0; j < block->rows; j++) {
            decode_row(&r, h->columns, &row);
            cb(ctx, &row);
        }
        assert(reader_done(&r));
    }
}

struct stats_history_row
stats_history_row_before(const struct stats_history *h, uint64_t day)
{
    size_t end = find_day(h, day);
    size_t size;
    if (end == h->count)
        return h->last;
    return end == 0
               ? (struct stats_history_row){0}
               : decode_rows(h, &h->blocks[end - 1], h->blocks[end - 1].rows, &size);
}

uint64_t
stats_history_last_secs(const struct stats_history *h)
{
    return h->last.at_secs;
}

uint64_t
stats_history_row_count(const struct stats_history *h)
{
    return h->rows;
}

uint64_t
stats_history_size_bytes(const struct stats_history *h)
{
    return sizeof *h + h->capacity * sizeof *h->blocks + h->bytes;
}

size_t
stats_history_block_count(const struct stats_history *h)
{
    return h->count;
}

void
stats_history_block_encode(const struct stats_history *h,
                           size_t block,
                           struct bytes *out)
{
    assert(block < h->count);
    const struct block *b = &h->blocks[block];
    bytes_put_u64(out, b->day);
    bytes_put_u32(out, b->rows);
    bytes_put_block(out, slice_of(b->bytes.data, b->bytes.size));
}

/* Returns true if bytes contains rows of one day in time order, none earlier than the
 * last row of h. Stores the final row in ret_last. */
static bool
check_block(const struct stats_history *h,
            uint64_t day,
            uint32_t rows,
            struct slice bytes,
            struct stats_history_row *ret_last)
{
    struct reader r = reader_of(bytes);
    struct stats_history_row row = day_start(day);
    uint64_t before_secs = h->last.at_secs;
    for (uint32_t i = 0; i < rows && !r.bad; i++) {
        decode_row(&r, h->columns, &row);
        if (row.at_secs < before_secs || row.at_secs / DAY_SECS != day)
            return false;
        before_secs = row.at_secs;
    }
    *ret_last = row;
    return reader_done(&r);
}

enum status
stats_history_block_decode(struct stats_history *h, struct reader *r)
{
    uint64_t day = read_u64(r);
    uint32_t rows = read_u32(r);
    struct slice bytes = read_block(r, STATS_HISTORY_BLOCK_BYTES);
    if (r->bad || day >= DAY_LIMIT || rows == 0)
        return ST_CORRUPT;
    if (h->count > 0 && day < h->blocks[h->count - 1].day)
        return ST_CORRUPT;
    struct stats_history_row last;
    if (!check_block(h, day, rows, bytes, &last))
        return ST_CORRUPT;
    struct block *block = add_block(h, day);
    bytes_put_slice(&block->bytes, bytes);
    block->rows = rows;
    h->rows += rows;
    h->bytes += bytes.size;
    h->last = last;
    return ST_OK;
}

void
stats_history_encode(const struct stats_history *h, struct bytes *out)
{
    bytes_put_u32(out, h->columns);
    bytes_put_u64(out, h->count);
    for (size_t i = 0; i < h->count; i++)
        stats_history_block_encode(h, i, out);
}

enum status
stats_history_decode(struct reader *r, struct stats_history **ret_stats_history)
{
    uint32_t columns = read_u32(r);
    uint64_t count = read_u64(r);
    if (r->bad || columns == 0 || columns > STATS_HISTORY_COLUMNS_MAX)
        return ST_CORRUPT;
    struct stats_history *h = stats_history_new(columns);
    /* Bounded, because each block consumes input. */
    for (uint64_t i = 0; i < count; i++) {
        enum status status = stats_history_block_decode(h, r);
        if (status != ST_OK) {
            stats_history_free(h);
            return status;
        }
    }
    *ret_stats_history = h;
    return ST_OK;
}

uint32_t
stats_history_crc(const struct stats_history *h)
{
    uint32_t crc = 0;
    for (size_t i = 0; i < h->count; i++) {
        uint8_t header[12];
        put_u64(header, h->blocks[i].day);
        put_u32(header + 8, h->blocks[i].rows);
        crc = crc32c(crc, header, sizeof header);
        crc = crc32c(crc, h->blocks[i].bytes.data, h->blocks[i].bytes.size);
    }
    return crc;
}
