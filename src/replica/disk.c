/* Reacts to full and slow disks. Publishing stops while no majority has disk space, and leadership
 * moves to a node with a better disk or a complete backlog. A full disk triggers an early snapshot,
 * because only a snapshot allows log entries to be deleted. */
#include "raft/rlog.h"
#include "replica/internal.h"

/* The delay after a snapshot failed for lack of space. */
#define SNAPSHOT_RETRY_MS   5000
/* On a full disk, an extra snapshot is taken to free the old log entries that the
 * previous snapshot left in place. This is the minimum time between the two
 * snapshots. */
#define SNAPSHOT_AGAIN_MS   10000
/* On a full disk, snapshots are taken earlier: the log growth that triggers one is
 * snapshotter.min_bytes divided by this number. */
#define SNAPSHOT_PART       16
/* The election timeouts between two leadership transfers. One that fails pauses requests for up to
 * two of them. */
#define MOVE_RETRY_TIMEOUTS 5

static void
log_transfer(struct replica *r, uint64_t target, enum leader_reason reason)
{
    replica_log(r, "leader.transfer", "term=%llu to=%llu reason=%s", (unsigned long long)r->term,
                (unsigned long long)target, leader_reason_name(reason));
}

static void
move(struct replica *r, uint64_t target, enum leader_reason reason)
{
    r->move_at_ms = r->now_ms + MOVE_RETRY_TIMEOUTS * r->election_ms;
    if (replica_transfer_for(r, reason, target, r->now_ms) == ST_OK)
        log_transfer(r, target, reason);
}

void
replica_stalled_cb(void *ctx, uint64_t target)
{
    leader_change_announce(ctx, LEADER_STALLED);
    log_transfer(ctx, target, LEADER_STALLED);
}

/* Checks the result of a snapshot that has stopped running. It either became the newest
 * snapshot or failed for lack of disk space. */
static void
watch_snapshot(struct replica *r)
{
    struct rlog_status status;
    if (!r->is_snapshot_watched || rlog_snapshot_is_running(r->rlog))
        return;
    r->is_snapshot_watched = false;
    /* Stop encoding if the snapshot has failed. */
    snapshotter_cancel(&r->snapshotter, r->rlog);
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
    if (r->now_ms < r->move_at_ms || replica_is_transferring(r))
        return;
    uint64_t target = storage_healthier_leader(r);
    if (target != 0)
        move(r, target, rlog_is_full(r->rlog) ? LEADER_DISK_FULL : LEADER_DISK_SLOW);
    else if (r->stores[STORE_BACKLOG].is_active && (target = storage_better_leader(r)) != 0)
        move(r, target, LEADER_SEGMENTS_MISSING);
}

void
replica_request_snapshot(struct replica *r, uint64_t index)
{
    if (index > r->snapshot_floor)
        r->snapshot_floor = index;
}

/* Returns true if a snapshot was requested and all entries that it must include are
 * applied. */
static bool
is_snapshot_requested(const struct replica *r)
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
    if (r->now_ms < r->snapshot_retry_ms || r->standby.running == COPY_STEP_KEEP)
        return false;
    if (snapshotter_is_due(m, r->rlog, r->state) || is_snapshot_requested(r))
        return true;
    uint64_t min = m->min_bytes / SNAPSHOT_PART;
    if (m->bytes > min)
        min = m->bytes;
    if (m->snapshot != NULL || !rlog_is_full(r->rlog) || rlog_snapshot_is_running(r->rlog))
        return false;
    /* The log normally retains some entries that a snapshot already covers. A snapshot
     * on a full disk retains fewer of them, so taking another one frees space even if
     * the log has hardly grown. */
    bool keeps_much = rlog_log_bytes(r->rlog) > 0 && r->now_ms >= r->snapshot_again_ms &&
                      rlog_retained_bytes(r->rlog) >= min;
    return keeps_much || rlog_log_bytes(r->rlog) >= min;
}
