/* Fault injection for the simulated disk, and the queries that the oracle uses. */
#include "tests/sim/disk.h"

#include "base/minmax.h"
#include "raft/members.h"

/* A node that was paused can consider its disk full for this long after space is
 * available again. */
#define FULL_BELIEVED_US 6000000
/* After a longer pause, the node needs this long to send the rejections that it has held, to poll
 * its store (replica/storage.c) and to update the broker's free space (replica/space.c). */
#define FULL_RESUMED_US  1000000
/* The number of records that a disk still accepts after it has become full. */
#define RESERVE          120

void
sim_disk_stall(struct sim_disk *d, uint64_t until_us)
{
    d->stall_until_us = max_u64(d->stall_until_us, until_us);
}

void
sim_disk_slow(struct sim_disk *d, uint64_t until_us, uint64_t sync_ms)
{
    d->slow_until_us = until_us;
    d->slow_ms = sync_ms;
    /* The real disk code fsyncs either on a separate thread or on the writing
     * thread. */
    d->has_writes_waiting = sim_chance(d->sim, 500);
}

void
sim_disk_freeze(struct sim_disk *d, uint64_t until_us)
{
    sim_disk_stall(d, until_us);
    d->frozen_until_us = max_u64(d->frozen_until_us, until_us);
}

void
sim_disk_throttle(struct sim_disk *d, uint64_t until_us, uint64_t sync_ms)
{
    sim_disk_slow(d, until_us, sync_ms);
    d->throttled_until_us = until_us;
    d->throttled_ms = sync_ms;
}

uint64_t
sim_disk_blocked_until_us(const struct sim_disk *d, uint32_t operations)
{
    uint64_t done_us = d->sim->now_us + operations * d->throttled_ms * 1000;
    return max_u64(d->frozen_until_us, min_u64(done_us, d->throttled_until_us));
}

void
sim_disk_fill(struct sim_disk *d, uint64_t until_us)
{
    d->full_until_us = until_us;
    d->reserve_left = RESERVE;
}

void
sim_disk_note_pause(struct sim_disk *d, uint64_t until_us)
{
    if (sim_disk_was_full(d))
        d->full_resumed_us = until_us;
}

bool
sim_disk_was_full(const struct sim_disk *d)
{
    if (d->full_resumed_us != 0 && d->sim->now_us >= d->full_resumed_us &&
        d->sim->now_us < d->full_resumed_us + FULL_RESUMED_US)
        return true;
    uint64_t last_us = max_u64(d->full_until_us, d->backlog_failed_us);
    return last_us != 0 && d->sim->now_us < last_us + FULL_BELIEVED_US;
}

bool
sim_disk_is_faulty(const struct sim_disk *d)
{
    uint64_t now = d->sim->now_us;
    return now < d->stall_until_us || now < d->slow_until_us || now < d->full_until_us ||
           now < d->throttled_until_us || now < d->slow_sync_ends_us;
}

bool
sim_disk_is_disturbed(const struct sim_disk *d)
{
    return sim_disk_is_faulty(d) || d->sim->now_us < d->busy_until_us;
}

/* --- Queries --- */

bool
sim_disk_claim(struct sim_disk *d, uint64_t index)
{
    uint64_t covered = sim_disk_snapshot(d);
    if (d->claimed < covered)
        d->claimed = covered;
    while (d->claimed < index) {
        const struct rlog_entry *e = sim_disk_entry(d, d->claimed + 1);
        if (e == NULL)
            return false;
        bool is_synced = e->is_sync || e->type != RLOG_COMMAND;
        uint64_t synced = d->synced < d->lost_from ? d->synced : d->lost_from;
        if (sim_disk_record(d, d->claimed + 1) >= (is_synced ? synced : d->written))
            return false;
        d->claimed++;
    }
    return true;
}

void
sim_disk_get_term(const struct sim_disk *d, uint64_t *ret_term, uint64_t *ret_vote)
{
    *ret_term = d->term;
    *ret_vote = d->vote;
}

uint64_t
sim_disk_snapshot(const struct sim_disk *d)
{
    return d->snapshot_count > 0 ? d->snapshots[0].meta.index : 0;
}

struct log_position
sim_disk_next_snapshot(const struct sim_disk *d)
{
    const struct rlog_snapshot_meta *meta = d->snapshot_count > 0 ? &d->snapshots[0].meta : NULL;
    if (d->is_local_finished && d->local.meta.index > sim_disk_snapshot(d))
        meta = &d->local.meta;
    if (d->is_installing)
        meta = &d->incoming.meta;
    return meta == NULL ? (struct log_position){0}
                        : (struct log_position){.index = meta->index, .term = meta->term};
}

bool
sim_disk_has_synced(const struct sim_disk *d, struct log_position position)
{
    const struct rlog_entry *e = sim_disk_entry(d, position.index);
    return e != NULL && e->term == position.term && sim_disk_record(d, position.index) < d->synced;
}

uint64_t
sim_disk_last(const struct sim_disk *d)
{
    return d->view_first + d->view_count - 1;
}

uint64_t
sim_disk_members(const struct sim_disk *d, struct rlog_members *ret_members)
{
    for (uint64_t i = sim_disk_last(d); i > sim_disk_snapshot(d); i--) {
        const struct rlog_entry *e = sim_disk_entry(d, i);
        if (e->type == RLOG_CHANGE && rlog_members_decode(rlog_payload(e), ret_members) == ST_OK)
            return i;
    }
    *ret_members = d->snapshots[0].meta.members; /* All zero if there is no snapshot. */
    return d->snapshots[0].meta.members_index;
}
