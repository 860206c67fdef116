/* Tracks which entries are stored locally, and decides when to request an fsync.
 *
 * An entry is stored when its stream position is at or below the written position, or
 * the synced position if is_sync is set. The stored index is the end of the longest
 * prefix of stored entries. */
#include "raft/internal.h"

#include <assert.h>
#include <string.h>

void
rlog_store_entries(struct rlog *r,
                   uint64_t index,
                   const struct rlog_entry *entries,
                   uint32_t count)
{
    assert(count > 0 && index <= r->log.last + 1 && !r->is_installing);
    /* R4: completions refer to stream positions and not to indexes. Replacement entries
     * get new positions, so an outstanding completion for the old entries cannot
     * acknowledge them. */
    if (index <= r->log.last) {
        rlog_entries_truncate(&r->log, index);
        if (r->stored >= index)
            r->stored = index - 1;
        if (r->synced >= index)
            r->synced = index - 1;
    }
    for (uint32_t i = 0; i < count; i++) {
        assert(entries[i].index == index + i && entries[i].term > 0);
        r->position++;
        rlog_entries_append(&r->log, &entries[i], r->position);
    }
    uint64_t position = r->disk->ops->append(r->disk->ctx, entries, count);
    /* The disk and the log must count records identically. Otherwise the disk's
     * completions would refer to the wrong records. */
    assert(position == r->position);
    if (r->sync_at_ms == UINT64_MAX)
        r->sync_at_ms = r->now_ms + r->options.sync_ms;
}

/* R2: the Raft library acknowledges entries only after this event.
 *
 * R3: entries are reported in index order, with one event for all newly stored
 * entries. */
void
rlog_report_stored(struct rlog *r)
{
    if (r->is_installing || r->is_stopped)
        return;
    uint64_t stored = r->stored;
    uint64_t synced = r->synced;
    while (stored < r->log.last) {
        const struct rlog_row *row = rlog_entries_row(&r->log, stored + 1);
        uint64_t mark = row->is_sync ? r->synced_position : r->written_position;
        if (row->position > mark)
            break;
        stored++;
    }
    while (synced < r->log.last &&
           rlog_entries_row(&r->log, synced + 1)->position <= r->synced_position)
        synced++;
    r->synced = synced;
    if (stored == r->stored)
        return;
    assert(stored > r->stored);
    r->stored = stored;
    struct raft_event event;
    memset(&event, 0, sizeof event);
    event.type = RAFT_PERSISTED_ENTRIES;
    event.persisted_entries.index = stored;
    rlog_step(r, &event, NULL);
}

static void
start_sync(struct rlog *r)
{
    r->sync_requested_position = r->position;
    r->sync_at_ms = UINT64_MAX;
    r->disk->ops->sync(r->disk->ctx);
}

void
rlog_request_sync(struct rlog *r)
{
    if (r->sync_requested_position >= r->position)
        return;
    if (r->recovery.is_active) {
        start_sync(r);
        return;
    }
    /* Search backwards, because only the newest entries lack an fsync request. */
    for (uint64_t i = r->log.last; i > r->stored && i >= r->log.first; i--) {
        const struct rlog_row *row = rlog_entries_row(&r->log, i);
        if (row->position <= r->sync_requested_position)
            break;
        if (row->is_sync) {
            start_sync(r);
            return;
        }
    }
}

void
rlog_tick_sync(struct rlog *r)
{
    if (r->sync_at_ms == UINT64_MAX || r->now_ms < r->sync_at_ms)
        return;
    r->sync_at_ms = UINT64_MAX;
    if (r->sync_requested_position < r->position)
        start_sync(r);
}

static void
advance_positions(struct rlog *r, uint64_t written, uint64_t synced)
{
    assert(written <= r->position && synced <= r->position);
    if (written > r->written_position)
        r->written_position = written;
    if (synced > r->synced_position)
        r->synced_position = synced;
    rlog_report_stored(r);
}

void
rlog_on_written(struct rlog *r, uint64_t position, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    if (r->is_stopped)
        return;
    advance_positions(r, position, 0);
    rlog_settle(r);
}

void
rlog_on_synced(struct rlog *r, uint64_t position, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    if (r->is_stopped)
        return;
    advance_positions(r, position, position);
    rlog_settle(r);
}

void
rlog_on_failed(struct rlog *r, enum status reason, const char *what)
{
    /* R10: the Raft library has no event for a disk failure, and the operation is not
     * retried. */
    rlog_fatal(r, reason, what);
}

void
rlog_check_positions(const struct rlog *r)
{
    assert(r->synced_position <= r->written_position);
    assert(r->written_position <= r->position);
    if (!r->is_installing) {
        assert(r->synced <= r->stored && r->stored <= r->log.last);
        assert(r->commit <= r->log.last);
    }
    for (int i = 0; i < RLOG_PEERS_MAX && r->peers[i].id != 0; i++) {
        const struct rlog_peer *p = &r->peers[i];
        assert(p->acked <= p->sent && p->sent <= p->want);
    }
}
