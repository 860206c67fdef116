/* Tracks which members have full or slow disks.
 *
 * A slow disk keeps that status for SLOW_HOLD_MS, so that leadership does not return to
 * its node immediately after a transfer.
 *
 * Some I/O, such as reading the backlog, happens only on the leader. If it is slow everywhere, each
 * former leader seems to recover. A slow leader therefore distrusts the peers that were slow at the
 * same time for SHARED_HOLD_MS, unless its own disk recovers, fills up or hangs.
 *
 * A disk is busy if an operation of the log takes as long as a slow read (base/io_watch.h).
 * A follower with a busy disk would read no faster, so such a run alone does not make it leader.
 *
 * All nodes store the same entries, so their logs can be compared. A peer is faster if its disk is
 * not busy and the leader's busy disk has lagged behind it for LAG_MS in total. That outweighs the
 * peer's earlier slow operations. It also makes the leader's disk slow if a voter is silent, because
 * the peer may reach that voter and commit without this disk (rule LOG_LAG in
 * docs/internals/raft.md). */
#include "base/io_watch.h"
#include "base/minmax.h"
#include "raft/internal.h"

/* The disk counts as slow if a single operation takes at least this long. */
#define SLOW_MS        1000
#define SLOW_HOLD_MS   30000
#define SHARED_HOLD_MS 600000
#define BUSY_HOLD_MS   1000
#define LAG_MS         1500
#define HUNG_MS        10000
#define ROUNDS         3

static void
mark_slow(struct rlog *r, uint64_t busy_ms)
{
    if (!rlog_is_slow(r))
        r->slow_since_ms = r->now_ms;
    r->slow_until_ms = r->now_ms + SLOW_HOLD_MS;
    r->busy_until_ms = r->now_ms + BUSY_HOLD_MS;
    r->slow_ms = busy_ms;
}

void
rlog_report_slow(struct rlog *r, uint64_t busy_ms)
{
    if (busy_ms < SLOW_MS)
        return;
    mark_slow(r, busy_ms);
    r->slow_operation_until_ms = r->slow_until_ms;
}

void
rlog_report_slow_reads(struct rlog *r, uint64_t run_ms)
{
    if (run_ms == 0)
        return;
    mark_slow(r, run_ms);
    r->slow_reads_at_ms = r->now_ms;
}

void
rlog_report_full(struct rlog *r, bool is_full)
{
    r->is_reported_full = is_full;
    r->is_full = r->is_log_full || is_full;
}

static uint64_t
total_lag_ms(const struct rlog *r, const struct rlog_peer *p)
{
    return p->lag_ms + (p->lag_index == 0 ? 0 : r->now_ms - p->lag_since_ms);
}

/* Times how much later than the peer this leader stores an entry, for one entry at a time. */
static void
measure_lag(const struct rlog *r, struct rlog_peer *p)
{
    /* A pause of this process makes every peer silent, so it does not count as a lag. */
    if (r->now_ms >= r->busy_until_ms || rlog_is_silent(r, p)) {
        p->lag_index = p->lag_ms = 0;
        return;
    }
    /* A fault of all disks does not end everywhere at once, so most of the lag must come later. */
    if (p->is_busy) {
        p->lag_ms = min_u64(total_lag_ms(r, p), LAG_MS - SLOW_MS);
        p->lag_index = 0;
    }
    if (p->lag_index > r->stored)
        return;
    if (p->lag_index != 0 && r->now_ms >= p->lag_since_ms + IO_WATCH_READ_MS)
        p->lag_ms = total_lag_ms(r, p);
    p->lag_index = p->acked > r->stored ? p->acked : 0;
    p->lag_since_ms = r->now_ms;
}

static bool
is_faster(const struct rlog *r, const struct rlog_peer *p)
{
    return total_lag_ms(r, p) >= LAG_MS && !p->is_busy && !rlog_is_silent(r, p);
}

static void
compare_logs(struct rlog *r)
{
    bool has_faster = false;
    bool has_silent = false;
    /* The work of leading can cause the lag, which would then follow the leadership forever. */
    if (r->now_ms < r->lag_retry_ms && r->lag_term != raft_current_term(&r->raft))
        return;
    for (struct rlog_peer *p = r->peers; p < r->peers + RLOG_PEERS_MAX; p++) {
        const struct raft_server *s = p->id == 0 ? NULL : rlog_server(r, p->id);
        measure_lag(r, p);
        if (s == NULL || s->role != RAFT_VOTER || !p->is_connected)
            continue;
        has_faster = has_faster || is_faster(r, p);
        has_silent = has_silent || rlog_is_silent(r, p);
    }
    if (has_faster && has_silent && !rlog_is_slow(r))
        rlog_report_slow(r, LAG_MS);
    if (has_faster && rlog_is_slow(r)) {
        r->lag_term = raft_current_term(&r->raft);
        r->lag_retry_ms = r->now_ms + SHARED_HOLD_MS;
    }
}

void
rlog_check_disk(struct rlog *r)
{
    struct rlog_disk_health health = {0};
    if (r->disk->ops->health == NULL || r->health_checked_ms == r->now_ms)
        return;
    r->health_checked_ms = r->now_ms;
    r->disk->ops->health(r->disk->ctx, &health);
    r->free_bytes = health.free_bytes;
    r->is_log_full = health.is_full;
    r->is_full = r->is_log_full || r->is_reported_full;
    rlog_report_slow(r, health.busy_ms);
    /* The stores do not count here, because their large fsyncs are long on healthy disks too. */
    if (health.busy_ms >= IO_WATCH_READ_MS)
        r->busy_until_ms = r->now_ms + BUSY_HOLD_MS;
    if (rlog_is_leader(r))
        compare_logs(r);
    if (!r->is_full && !rlog_is_slow(r))
        r->unhealthy_since_ms = 0;
    else if (r->unhealthy_since_ms == 0)
        r->unhealthy_since_ms = r->now_ms;
}

bool
rlog_is_full(const struct rlog *r)
{
    return r->is_full;
}

uint64_t
rlog_free_bytes(const struct rlog *r)
{
    return r->free_bytes;
}

bool
rlog_is_slow(const struct rlog *r)
{
    return r->now_ms < r->slow_until_ms;
}

uint64_t
rlog_retained_bytes(const struct rlog *r)
{
    return rlog_bytes_after(r, 0);
}

uint64_t
rlog_bytes_after(const struct rlog *r, uint64_t index)
{
    if (index >= r->log.last)
        return 0;
    if (index < r->log.first)
        index = r->log.first - 1;
    return rlog_entries_bytes(&r->log, r->log.last) - rlog_entries_bytes(&r->log, index);
}

uint64_t
rlog_slow_ms(const struct rlog *r)
{
    return rlog_is_slow(r) ? r->slow_ms : 0;
}

bool
rlog_has_capacity(const struct rlog *r)
{
    unsigned voters = 0;
    unsigned full = 0;
    unsigned able = 0;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        if (s->role != RAFT_VOTER)
            continue;
        const struct rlog_peer *p = rlog_peer_find_const(r, s->id);
        bool is_self = s->id == r->options.id;
        voters++;
        if (is_self ? r->is_full : p != NULL && p->is_full)
            full++;
        else if (is_self || (p != NULL && p->is_connected))
            able++;
    }
    return full == 0 || able > voters / 2;
}

/* Returns true if slow reads are this node's only fault, and the peer's disk has been busy since
 * shortly before the last of them. */
static bool
shares_slow_reads(const struct rlog *r, const struct rlog_peer *p)
{
    return rlog_is_slow(r) && !r->is_full && r->now_ms >= r->slow_operation_until_ms &&
           p->busy_at_ms != 0 &&
           p->busy_at_ms + ROUNDS * r->options.heartbeat_ms > r->slow_reads_at_ms;
}

bool
rlog_has_healthy_disk(const struct rlog *r, const struct rlog_peer *p)
{
    bool shares_fault = rlog_is_slow(r) && !r->is_full && r->slow_ms < HUNG_MS &&
                        p->slow_at_ms > r->slow_since_ms &&
                        r->now_ms < p->slow_at_ms + SHARED_HOLD_MS;
    return !p->is_full &&
           (is_faster(r, p) || (!p->is_slow && !shares_fault && !shares_slow_reads(r, p)));
}

uint64_t
rlog_better_leader(const struct rlog *r, uint64_t wanted)
{
    /* Name no better leader until the local disk has been unhealthy for a few
     * heartbeats. If the fault affects all nodes, they have all reported it by then,
     * and leadership does not move needlessly. */
    if (r->is_stopped || !rlog_is_leader(r) || r->transfer != RLOG_TRANSFER_NONE ||
        r->unhealthy_since_ms == 0 ||
        r->now_ms < r->unhealthy_since_ms + ROUNDS * r->options.heartbeat_ms)
        return 0;
    uint64_t target = rlog_choose_target(r, wanted);
    const struct rlog_peer *p = target == 0 ? NULL : rlog_peer_find_const(r, target);
    raft_index match = 0;
    bool is_better = p != NULL && p->has_reported && !rlog_is_silent(r, p) &&
                     rlog_has_healthy_disk(r, p) &&
                     raft_match_index(&r->raft, target, &match) == 0 && match >= r->commit;
    return is_better ? target : 0;
}
