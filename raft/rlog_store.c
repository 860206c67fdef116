/* Tracks which entries are stored locally, and decides when to request an fsync.
 *
 * An entry counts as stored once the disk has written it, or has fsynced it if its
 * is_sync flag is set. The disk reports that progress as stream positions, which count
 * the records appended since it was opened. r->stored is the highest index up to which
 * all entries are stored. */
#include "raft/internal.h"

#include <assert.h>
#include <string.h>

void
rlog_store_entries(struct rlog *r, uint64_t index, const struct rlog_entry *entries, uint32_t count)
{
    assert(count > 0 && index <= r->log.last + 1 && !r->is_installing);
    /* A leader never replaces its own entries (rule R5 in docs/internals/raft.md). */
    assert(!rlog_is_leader(r) || index == r->log.last + 1);
    /* Discard a snapshot whose installation is postponed (hold_cb). The caller chose
     * the data to sync before the installation by looking at the log, which did not
     * have these entries yet (rule KEEP_COPY in docs/internals/raft.md). Also discard a
     * partial snapshot that the log overtakes, because no leader will complete it. */
    if (rlog_is_holding(r) || index + count > r->incoming.meta.index)
        rlog_drop_incoming(r);
    /* Drop the entries that are being replaced. Their writes may still complete, but
     * that cannot mark the new entries as stored. The disk identifies a write by its
     * record count and not by log index, and the new entries get new records (rule R4
     * in docs/internals/raft.md). */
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

/* Reports the newly stored entries to the Raft library, in index order and with a
 * single event. The library acknowledges entries to the leader only after that event
 * (rules R2 and R3 in docs/internals/raft.md). */
static void
report_stored(struct rlog *r)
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
    rlog_snapshot_check_stored(r);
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
    /* Look for an entry that needs an fsync and has not had one requested. Search
     * backwards, because only the newest entries can lack a request. */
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
    report_stored(r);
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
    /* A disk failure stops the log. The operation is not retried, and the Raft library
     * has no event for such a failure (rule R10 in docs/internals/raft.md). */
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
