/* Checks that statistics stay readable while the leader seals them.
 *
 * A run is shorter than the interval between real rows. In one of four runs that page, the leader
 * therefore gets large artificial rows, and the administrators request them. Each artificial row
 * names the row before it.
 *
 *   stats-chain  A getstats reply omits, repeats and reorders no row. */
#include "broker/core/internal.h"
#include "broker/operator/stats.h"
#include "queue/stats_history.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/mutant/mutant.h"

#define INTERVAL_US 25000
#define MARK        UINT64_MAX
#define DAY_SECS    (STATS_DAY_MS / 1000)

enum { COLUMN_MARK, COLUMN_PREVIOUS_DAY, COLUMN_PREVIOUS_ID, COLUMN_ID };

void
sim_add_stats(struct sim *s, struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    if (s->options.world % 4 != 1 || s->resident_bytes == 0 ||
        s->now_us < s->stats_us + INTERVAL_US || s->now_us >= s->options.duration_ms * 1000 ||
        n->is_dying || !n->is_serving || !broker_is_leading(b) || b->is_quiet ||
        !replica_accepts_requests(n->replica) || replica_is_transferring(n->replica))
        return;
    struct queue *q = state_queue_by_name(b->state, slice_from_text("demo"));
    /* A seal is synced, which a plan that forces a lower durability must avoid. The size limit
     * prevents the leader from discarding rows during a shortage. */
    if (q == NULL || sim_durability(s, 2) != 2 || q->stats->rows.size > QUEUE_STATS_BYTES / 4 * 3)
        return;
    const struct stats_history_row last = stats_history_last(q->stats);
    struct record row = {.type = RECORD_STATS_ROW, .queue = q->number};
    row.stats.at_secs = max_u64(last.at_secs, q->created_ms / 1000);
    row.stats.columns[COLUMN_MARK] = MARK;
    row.stats.columns[COLUMN_PREVIOUS_DAY] = last.at_secs / DAY_SECS;
    row.stats.columns[COLUMN_PREVIOUS_ID] = last.columns[COLUMN_ID];
    for (int i = COLUMN_ID; i < STATS_COLUMNS; i++)
        row.stats.columns[i] = sim_range(s, 1, INT64_MAX);
    s->stats_us = s->now_us;
    s->stats_day = (uint32_t)(row.stats.at_secs / DAY_SECS);
    stats_add_row(b, q, &row);
}

void
sim_check_stats(struct sim *s, const struct reply *reply)
{
    const struct stats_row_view *rows = reply->history;
    /* A new leader may still be fetching the file. */
    if (reply->code != 0 && reply->code != FAILURE_BACKLOG_READ &&
        reply->code != FAILURE_BACKLOG_SEARCH)
        sim_violation(s, "stats-chain: getstats is rejected with %u", reply->code);
    for (uint32_t i = 0; i < reply->row_count; i++) {
        const uint64_t *columns = rows[i].columns;
        if (columns[COLUMN_MARK] == MARK &&
            columns[COLUMN_PREVIOUS_DAY] == rows[i].at_secs / DAY_SECS &&
            (i == 0 || columns[COLUMN_PREVIOUS_ID] != rows[i - 1].columns[COLUMN_ID]))
            sim_violation(s, "stats-chain: row %u of %u does not follow its predecessor", i,
                          reply->row_count);
    }
}

/* --- Mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(stats_block_new);

struct blob *
__wrap_stats_block_new(const struct stats_history *stats, const struct stats_history *usage)
{
    struct stats_history *sealed =
        stats_history_tail(stats, stats->row_count - mutant_breaks(BROKEN_STATS_SEAL));
    struct blob *block = __real_stats_block_new(sealed, usage);
    stats_history_free(sealed);
    return block;
}
