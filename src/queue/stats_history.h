/* History: statistics and usage rows of a queue, in blocks a day.
 *
 * Rows are appended in time order and kept delta-encoded (LEB128) per UTC day, so that
 * ten years of rows stay small. Pure. */
#ifndef HF_QUEUE_STATS_HISTORY_H
#define HF_QUEUE_STATS_HISTORY_H

#include "base/bytes.h"

#define STATS_HISTORY_COLUMNS_MAX 9

struct stats_history;

struct stats_history_row {
    uint64_t at_secs; /* since 1970, UTC */
    uint64_t columns[STATS_HISTORY_COLUMNS_MAX];
};

struct stats_history *stats_history_new(uint32_t columns);
void stats_history_free(struct stats_history *h);
/* at_secs at least that of the last row. */
void stats_history_add(struct stats_history *h, const struct stats_history_row *row);
/* Takes the last row back (journal). */
void stats_history_remove_last(struct stats_history *h);
/* Drops whole days before this one (days since 1970). */
void stats_history_trim(struct stats_history *h, uint64_t before_day);
/* The same, but the dropped days come back as a history of their own, which the caller
 * owns; stats_history_uncut() takes it and puts the days back in front (journal). */
struct stats_history *stats_history_cut(struct stats_history *h, uint64_t before_day);
void stats_history_uncut(struct stats_history *h, struct stats_history *cut);
/* Calls cb for each row of a day, oldest first. */
typedef void stats_history_row_cb(void *ctx, const struct stats_history_row *row);
void stats_history_day(const struct stats_history *h,
                       uint64_t day,
                       stats_history_row_cb *cb,
                       void *ctx);
/* Of the last row; 0: there is none. */
uint64_t stats_history_last_secs(const struct stats_history *h);
/* The last row before a day; all zero: there is none. */
struct stats_history_row stats_history_row_before(const struct stats_history *h,
                                                  uint64_t day);
uint64_t stats_history_row_count(const struct stats_history *h);
uint64_t stats_history_size_bytes(const struct stats_history *h);
/* For image and digest: the whole as bytes and back. */
void stats_history_encode(const struct stats_history *h, struct bytes *out);
enum status stats_history_decode(struct reader *r,
                                 struct stats_history **ret_stats_history) MUST_USE;
/* The same block by block (a block is a day or a part of one, at most
 * STATS_HISTORY_BLOCK_BYTES encoded): for an image. */
#define STATS_HISTORY_BLOCK_BYTES (64u << 10)
size_t stats_history_block_count(const struct stats_history *h);
void stats_history_block_encode(const struct stats_history *h,
                                size_t block,
                                struct bytes *out);
/* Appends one block. ST_CORRUPT: malformed, or not after the last one; nothing changed.
 */
enum status stats_history_block_decode(struct stats_history *h,
                                       struct reader *r) MUST_USE;
/* CRC-32C over all blocks: for the digest. */
uint32_t stats_history_crc(const struct stats_history *h);

#endif
