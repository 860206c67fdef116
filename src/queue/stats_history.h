/* Stores the statistics or usage rows of a queue.
 *
 * Rows are appended in time order and delta-encoded (LEB128) in blocks per UTC day, so
 * that ten years of rows need little memory. This module does no I/O. */
#ifndef HF_QUEUE_STATS_HISTORY_H
#define HF_QUEUE_STATS_HISTORY_H

#include "base/bytes.h"

#define STATS_HISTORY_COLUMNS_MAX 9

struct stats_history;

struct stats_history_row {
    uint64_t at_secs; /* Seconds since 1970, UTC. */
    uint64_t columns[STATS_HISTORY_COLUMNS_MAX];
};

/* Allocates an empty history with 1 to STATS_HISTORY_COLUMNS_MAX columns. */
struct stats_history *stats_history_new(uint32_t columns);

/* Frees a history. h may be NULL. */
void stats_history_free(struct stats_history *h);
/* Appends a row, whose time must not be before that of the last row. */
void stats_history_add(struct stats_history *h, const struct stats_history_row *row);
/* Removes the last row, for a rollback. The history must not be empty. */
void stats_history_remove_last(struct stats_history *h);
/* Deletes all rows before before_day (days since 1970). */
void stats_history_trim(struct stats_history *h, uint64_t before_day);
/* Removes all rows before before_day and returns them as a new history, which the
 * caller owns. */
struct stats_history *stats_history_cut(struct stats_history *h, uint64_t before_day);

/* Reverses stats_history_cut(), for a rollback. Takes ownership of cut. */
void stats_history_uncut(struct stats_history *h, struct stats_history *cut);
typedef void stats_history_row_cb(void *ctx, const struct stats_history_row *row);

/* Calls cb for each row of a day (days since 1970), oldest first. */
void stats_history_day(const struct stats_history *h,
                       uint64_t day,
                       stats_history_row_cb *cb,
                       void *ctx);
/* Returns the time of the last row, or 0 if there is none. */
uint64_t stats_history_last_secs(const struct stats_history *h);
/* Returns the last row before a day, or a zeroed row if there is none. */
struct stats_history_row stats_history_row_before(const struct stats_history *h,
                                                  uint64_t day);

/* Returns the number of rows. */
uint64_t stats_history_row_count(const struct stats_history *h);

/* Returns the approximate memory use of the history. */
uint64_t stats_history_size_bytes(const struct stats_history *h);
/* Appends the encoding of the entire history. */
void stats_history_encode(const struct stats_history *h, struct bytes *out);

/* Decodes the output of stats_history_encode() into a new history, which the caller
 * owns. Returns ST_CORRUPT for invalid input. */
enum status stats_history_decode(struct reader *r,
                                 struct stats_history **ret_stats_history) MUST_USE;
/* The maximum size of the encoded rows in a block. A block contains rows of only one
 * day. Snapshots store a history block by block. */
#define STATS_HISTORY_BLOCK_BYTES (64u << 10)

/* Returns the number of blocks. */
size_t stats_history_block_count(const struct stats_history *h);

/* Appends the encoding of the block with this index. */
void stats_history_block_encode(const struct stats_history *h,
                                size_t block,
                                struct bytes *out);
/* Decodes one block and appends it. Returns ST_CORRUPT and leaves h unchanged if the
 * block is malformed or starts before the last row. */
enum status stats_history_block_decode(struct stats_history *h,
                                       struct reader *r) MUST_USE;
/* Returns the CRC-32C of all blocks, for the state digest. */
uint32_t stats_history_crc(const struct stats_history *h);

#endif
