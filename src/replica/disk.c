/* Replica: what the disks' room and speed mean for it: publishing stops while no
 * majority has room, leadership goes to a node with a better disk, and a full disk asks
 * for a snapshot early, because that is what lets go of the log. */
#include "raft/rlog.h"
#include "replica/internal.h"

#include <stdio.h>

#define SNAPSHOT_RETRY_MS 5000  /* after one that had no room */
#define SNAPSHOT_AGAIN_MS 10000 /* on a full disk: between two for what is kept */
#define SNAPSHOT_PART     16 /* of the least log size for a snapshot: on a full disk */
#define MOVE_RETRY_MS     5000

static void
move(struct replica *r, uint64_t target)
{
    char fields[96];
    struct rlog_status status;
    rlog_get_status(r->rlog, &status);
    r->move_at_ms = r->now_ms + MOVE_RETRY_MS;
    if (replica_transfer(r, target, r->now_ms) != ST_OK)
        return;
    (void)snprintf(fields, sizeof fields, "term=%llu to=%llu reason=%s",
                   (unsigned long long)r->term, (unsigned long long)target,
                   status.is_full ? "disk_full" : "disk_slow");
    r->callbacks.event_cb(r->callbacks.ctx, "leader.transfer", fields);
}

/* One that is not running any more has become the newest, or there was no room. */
static void
watch_snapshot(struct replica *r)
{
    struct rlog_status status;
    if (!r->is_snapshot_watched || rlog_snapshot_is_running(r->rlog))
        return;
    r->is_snapshot_watched = false;
    snapshotter_cancel(&r->snapshotter, r->rlog); /* the rest of it is not wanted */
    rlog_get_status(r->rlog, &status);
    r->snapshot_again_ms = r->now_ms + SNAPSHOT_AGAIN_MS;
    if (status.snapshot_index >= r->snapshotter.index)
        return;
    r->snapshot_retry_ms = r->now_ms + SNAPSHOT_RETRY_MS;
    r->snapshots_failed++;
    r->snapshot_floor = 0;
    replica_event(r, "snapshot.abandoned", r->snapshotter.index);
}

void
replica_watch_disk(struct replica *r)
{
    watch_snapshot(r);
    if (r->phase != PHASE_LEADING)
        return;
    broker_set_disk_space(r->broker, rlog_has_capacity(r->rlog));
    uint64_t target = rlog_better_leader(r->rlog);
    if (target != 0 && r->now_ms >= r->move_at_ms && !replica_is_transferring(r))
        move(r, target);
}

void
replica_request_snapshot(struct replica *r, uint64_t index)
{
    if (index > r->snapshot_floor)
        r->snapshot_floor = index;
}

/* One was asked for, and all that it must include is applied. */
static bool
is_snapshot_asked_for(const struct replica *r)
{
    struct rlog_status status;
    if (r->snapshot_floor == 0 || r->last_applied < r->snapshot_floor ||
        r->snapshotter.snapshot != NULL || rlog_snapshot_is_running(r->rlog))
        return false;
    rlog_get_status(r->rlog, &status);
    return status.snapshot_index < r->snapshot_floor;
}

bool
replica_is_snapshot_due(const struct replica *r)
{
    const struct snapshotter *m = &r->snapshotter;
    if (r->now_ms < r->snapshot_retry_ms)
        return false;
    if (snapshotter_is_due(m, r->rlog) || is_snapshot_asked_for(r))
        return true;
    uint64_t min = m->min_bytes / SNAPSHOT_PART;
    if (m->bytes > min)
        min = m->bytes;
    if (m->snapshot != NULL || !rlog_is_full(r->rlog) ||
        rlog_snapshot_is_running(r->rlog))
        return false;
    /* On a full disk less is kept from before a snapshot: another one lets go of it. */
    bool keeps_much = rlog_log_bytes(r->rlog) > 0 &&
                      r->now_ms >= r->snapshot_again_ms &&
                      rlog_retained_bytes(r->rlog) >= min;
    return keeps_much || rlog_log_bytes(r->rlog) >= min;
}
