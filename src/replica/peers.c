/* Routes frames from peers, and exchanges clock readings and applied hashes with
 * them. */
#include "base/minmax.h"
#include "broker/broker.h"
#include "broker/core/time_offset.h"
#include "raft/rlog.h"
#include "raft/wire.h"
#include "replica/internal.h"
#include "store/frame.h"

static void
send_time(struct replica *r, uint64_t peer, uint64_t now_ms)
{
    uint8_t body[CLUSTER_CLOCK_FRAME_BYTES];
    cluster_clock_put(&r->time, now_ms, body);
    replica_send(r, peer, CLUSTER_CLOCK_FRAME, slice_of(body, sizeof body));
}

static void
update_voters(struct replica *r)
{
    struct rlog_members members;
    if (r->time.voter_count != 0 && r->voters_version == rlog_members_generation(r->rlog))
        return;
    r->voters_version = rlog_members_generation(r->rlog);
    (void)rlog_newest_members(r->rlog, &members);
    cluster_clock_set_voters(&r->time, &members);
    standby_lag_set_members(r, &members);
}

bool
replica_has_connected_leader(const struct replica *r)
{
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    for (uint32_t i = 0; i < log.peer_count; i++)
        if (log.peers[i].id == log.leader)
            return log.peers[i].is_connected;
    return false;
}

static void
log_clock_event(struct replica *r, struct clock_event event)
{
    replica_log(r, event.name, "skew_ms=%lld", (long long)event.skew_ms);
}

void
replica_store_time_offset(struct replica *r, uint64_t step_ms)
{
    struct time_offset offset = r->state->time_offset;
    if (r->time.offset_ms == offset.ms)
        return;
    offset.ms = r->time.offset_ms;
    if (step_ms != 0) {
        offset.stepped_to_ms = cluster_clock_time_ms(&r->time, r->now_ms);
        offset.stepped_ms = min_u64(offset.stepped_ms + step_ms, offset.stepped_to_ms);
    }
    broker_set_time_offset(r->broker, offset);
}

uint64_t
replica_time_offset_ms(const struct replica *r)
{
    if (r->time.offset_ms == 0)
        return 0;
    int64_t skew_ms = cluster_clock_node_skew_ms(&r->time, r->now_ms);
    return skew_ms > 0 ? min_u64(r->time.offset_ms, (uint64_t)skew_ms) : 0;
}

uint64_t
replica_step_time(struct replica *r)
{
    uint64_t step_ms = cluster_clock_remove_offset(&r->time, r->now_ms);
    if (step_ms == 0)
        return 0;
    log_clock_event(r, (struct clock_event){"clock.stepped", -(int64_t)step_ms});
    replica_store_time_offset(r, step_ms);
    r->time.sent_ms = 0;
    return step_ms;
}

/* Replicates a reduced offset, and removes the offset if that is harmless. */
static void
watch_time_offset(struct replica *r)
{
    if (replica_is_transferring(r))
        return;
    replica_store_time_offset(r, 0);
    if (r->now_ms < r->step_time_at_ms ||
        cluster_clock_confirmed_offset_ms(&r->time, r->now_ms) == 0)
        return;
    r->step_time_at_ms = r->now_ms + CLUSTER_CLOCK_EVERY_MS;
    if (broker_may_step_time(r->broker))
        (void)replica_step_time(r);
}

void
replica_tick_clock(struct replica *r, uint64_t wall_ms)
{
    update_voters(r);
    struct clock_event event = cluster_clock_tick(&r->time, r->now_ms, wall_ms);
    if (event.name != NULL)
        log_clock_event(r, event);
    if (r->phase == PHASE_LEADING && (r->time.offset_ms != 0 || r->state->time_offset.ms != 0))
        watch_time_offset(r);
    if (r->time.sent_ms != 0 && r->now_ms - r->time.sent_ms < CLUSTER_CLOCK_EVERY_MS)
        return;
    r->time.sent_ms = r->now_ms;
    for (uint32_t i = 0; i < r->time.count; i++)
        send_time(r, r->time.peers[i].id, r->now_ms);
}

static void
send_applied_hash(struct replica *r, uint64_t peer)
{
    uint8_t body[CONSISTENCY_FRAME_BYTES];
    consistency_put(&r->consistency, r->rlog, peer, body);
    replica_send(r, peer, CONSISTENCY_FRAME, slice_of(body, sizeof body));
}

static void
log_mismatch(struct replica *r, const struct consistency_peer *p)
{
    uint64_t own = 0;
    (void)rlog_applied_hash_at(r->rlog, p->differs_index, &own);
    replica_log(r, "state.hash_mismatch",
                "peer=%llu index=%llu applied_hash=%016llx peer_applied_hash=%016llx "
                "consequence=\"a node that differs from the majority stops\"",
                (unsigned long long)p->id, (unsigned long long)p->differs_index,
                (unsigned long long)own, (unsigned long long)p->applied_hash);
}

static void
end_disowned(struct replica *r, enum status reason, const char *message)
{
    r->is_inconsistent = true;
    r->callbacks.fatal_cb(r->callbacks.ctx, reason, message);
}

void
replica_watch_consistency(struct replica *r)
{
    struct consistency *a = &r->consistency;
    struct consistency_peer peer;
    if (r->is_inconsistent)
        return;
    consistency_compare(a, r->rlog, r->now_ms);
    /* Each peer has at most one unreported mismatch, which bounds this loop. */
    while (consistency_take_mismatch(a, &peer))
        log_mismatch(r, &peer);
    switch (consistency_verdict(a, r->rlog, r->now_ms)) {
    case CONSISTENCY_CONTINUES:
        break;
    case CONSISTENCY_OUTVOTED:
        end_disowned(r, ST_CONFLICT, "a majority has applied different entries than this node");
        return;
    case CONSISTENCY_UNCLEAR:
        end_disowned(r, ST_CORRUPT,
                     "this node and the leader have applied different entries, and "
                     "neither has a majority. In a new cluster, check that "
                     "initial-cluster is the same on all nodes. Otherwise, compare "
                     "applied_hash in 'cluster status' and replace the wrong node");
        return;
    }
    if (a->sent_ms != 0 && r->now_ms - a->sent_ms < CONSISTENCY_EVERY_MS)
        return;
    a->sent_ms = r->now_ms;
    for (uint32_t i = 0; i < a->count; i++)
        send_applied_hash(r, a->peers[i].id);
}

void
replica_peer_up(struct replica *r, uint64_t peer, uint64_t now_ms)
{
    cluster_clock_up(&r->time, peer);
    /* The peer must receive this node's clock frame before any Raft frame. */
    send_time(r, peer, now_ms);
    consistency_up(&r->consistency, peer);
    send_applied_hash(r, peer);
    standby_lag_set_link(r, peer, true);
    gateway_leader_peer_up(r->gateway_leader, peer);
    gateway_peer_up(r->gateway, peer);
    rlog_peer_up(r->rlog, peer, now_ms);
}

void
replica_peer_down(struct replica *r, uint64_t peer, bool was_refused, uint64_t now_ms)
{
    cluster_clock_down(&r->time, peer);
    consistency_down(&r->consistency, peer);
    standby_lag_set_link(r, peer, false);
    gateway_leader_peer_down(r->gateway_leader, peer, was_refused, now_ms);
    rlog_peer_down(r->rlog, peer, was_refused, now_ms);
}

enum status
replica_receive(struct replica *r, uint64_t peer, uint8_t kind, struct blob *body, uint64_t now_ms)
{
    if (kind == CLUSTER_CLOCK_FRAME)
        return cluster_clock_receive(&r->time, peer, blob_slice(body), now_ms);
    if (kind == CONSISTENCY_FRAME)
        return consistency_receive(&r->consistency, peer, blob_slice(body));
    if (kind == LEADER_CHANGE_FRAME)
        return leader_change_receive(r, blob_slice(body));
    if (kind == KEY_USE_FRAME)
        return key_use_receive(r, blob_slice(body));
    if (kind == STANDBY_FRAME)
        return standby_lag_receive(r, peer, blob_slice(body));
    if (kind == ARCHIVE_FRAME)
        return storage_receive(r, STORE_ARCHIVE, peer, body);
    if (kind == BACKLOG_FRAME)
        return storage_receive(r, STORE_BACKLOG, peer, body);
    if (kind == GATEWAY_FRAME || kind == GATEWAY_BODY_REF_FRAME)
        return serving_receive(r, peer, kind, body, now_ms);
    /* Send this node's clock reading before replying to a vote request. The candidate
     * cannot serve as the leader until it knows the clocks of a majority. */
    if (kind == RLOG_FRAME_VOTE)
        send_time(r, peer, now_ms);
    return rlog_receive(r->rlog, peer, kind, body, now_ms);
}
