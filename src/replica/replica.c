/* Implements the replica's phases and its work in each event loop iteration.
 *
 * In an iteration, events arrive first. Then replica_end_iteration() submits the
 * broker's decisions as entries, and replica_take_rpcs() returns the output that may be
 * sent. */
#include "replica/replica.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/work.h"
#include "broker/jobs/schedules.h"
#include "queue/history_events.h"
#include "queue/record/format_version.h"
#include "queue/undo.h"
#include "replica/internal.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* The work after which further entries are applied in the next iteration. */
#define APPLY_STEPS (4 * WORK_TURN_STEPS)

#define LEADER_TICK_MS 100 /* The maximum interval between a leader's iterations. */

void
replica_log(struct replica *r, const char *name, const char *format, ...)
{
    char fields[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(fields, sizeof fields, format, args);
    va_end(args);
    r->callbacks.event_cb(r->callbacks.ctx, name, fields);
}

void
replica_event(struct replica *r, const char *name, uint64_t index)
{
    replica_log(r, name, "term=%llu index=%llu", (unsigned long long)r->term,
                (unsigned long long)index);
}

void
replica_send(struct replica *r, uint64_t peer, uint8_t kind, struct slice body)
{
    r->callbacks.send_cb(r->callbacks.ctx, peer,
                         &(struct rlog_frame){.kind = kind, .header = body});
}

static void
send_route(struct replica *r)
{
    r->callbacks.route_cb(r->callbacks.ctx, r->phase == PHASE_LEADING, r->leader);
}

static void
enter(struct replica *r, enum phase next)
{
    static const bool may_follow[PHASE_COUNT][PHASE_COUNT] = {
        [PHASE_FOLLOWING] = {[PHASE_CLAIMING] = true},
        [PHASE_CLAIMING] = {[PHASE_CLAIMED] = true, [PHASE_FOLLOWING] = true},
        [PHASE_CLAIMED] = {[PHASE_LEADING] = true,
                           /* A node returns to CLAIMING if the log rejects its EPOCH
                            * entry. */
                           [PHASE_CLAIMING] = true,
                           [PHASE_FOLLOWING] = true},
        [PHASE_LEADING] = {[PHASE_FOLLOWING] = true},
    };
    assert(may_follow[r->phase][next]);
    r->phase = next;
}

/* Returns to FOLLOWING and discards the broker's uncommitted decisions. Called after a
 * rejected submit or a loss of leadership. */
static void
stop_leading(struct replica *r)
{
    bool was_leading = r->phase == PHASE_LEADING;
    if (r->has_waiting)
        blob_put(r->waiting.entry);
    r->has_waiting = false;
    enter(r, PHASE_FOLLOWING);
    r->epoch_index = 0;
    r->is_fenced = false;
    r->unfence_batch = 0;
    r->snapshotter.is_wanted = false;
    r->transfer = TRANSFER_NONE;
    cluster_clock_follow(&r->time);
    if (was_leading) {
        serving_end_epoch(r);
        broker_stop_leading(r->broker);
        /* Advance the state's applied index past any entries that contain no commands,
         * such as configuration changes. */
        state_skip(r->state, r->last_applied);
        assert(r->state->applied == r->last_applied && r->state->undo_log == NULL);
        replica_event(r, "leader.ended", r->last_applied);
    }
}

/* Submits the EPOCH entry, which starts this node's period as the serving leader. It
 * first waits until an entry of this term and all of this node's earlier submissions
 * are applied (rule EPOCH in docs/internals/raft.md). The state then has the log's last
 * timestamp, so the new entry can get a later one. */
static void
try_epoch(struct replica *r)
{
    struct bytes entry = {0};
    struct record record = {.type = RECORD_EPOCH, .leader = r->id};
    if (r->phase != PHASE_CLAIMING || r->last_applied < r->last_submitted || !r->has_own_term)
        return;
    if (!cluster_clock_can_lead(&r->time, r->now_ms))
        return;
    record.history = history_proposal(r);
    cluster_clock_restore_offset(&r->time, r->state->time_offset.ms);
    uint64_t time_ms = cluster_clock_lead(&r->time, r->term, r->state->timestamp_ms + 1, r->now_ms);
    entry_begin(&entry, r->state->format_version, time_ms);
    /* Every release replays a log from the same empty state, so a new cluster raises its version. */
    if (r->state->epoch_leader == 0 && r->state->format_version < FORMAT_VERSION_CURRENT)
        entry_add(&entry, &(struct record){.type = RECORD_FORMAT_VERSION,
                                           .format_version = FORMAT_VERSION_CURRENT});
    entry_add(&entry, &record);
    /* Only a restored state has had a leader, but has no history id. */
    if (record.history != 0 && r->state->epoch_leader != 0)
        history_add_restore(&entry, r->state, time_ms, r->time.wall.ms);
    struct blob *payload = blob_copy(slice_of(entry.data, entry.size));
    bytes_fini(&entry);
    r->leader_change.previous = r->state->epoch_leader;
    enter(r, PHASE_CLAIMED);
    if (rlog_submit(r->rlog, payload, record.history != 0, &r->epoch_index) != ST_OK) {
        if (r->phase == PHASE_CLAIMED)
            enter(r, PHASE_CLAIMING); /* Retry in the next iteration. */
        r->epoch_index = 0;
        return;
    }
    r->last_submitted = r->epoch_index;
}

/* Fences a leader that was suspended or has lost contact with its quorum, and so may
 * have been replaced. A fenced leader sends no output to clients until a new commit has
 * confirmed its leadership (rule FENCED in docs/internals/raft.md). */
static void
check_fenced(struct replica *r, uint64_t now_ms)
{
    if (r->phase != PHASE_LEADING)
        return;
    bool is_late = now_ms - r->last_iteration_ms > r->election_ms / 2;
    bool is_alone = rlog_may_be_suspected(r->rlog, now_ms);
    if (!is_late && !is_alone)
        return;
    if (is_late || !r->is_fenced)
        /* A batch that was created before the pause or loss of quorum does not prove
         * that this node still leads. */
        r->unfence_batch = 0;
    if (!r->is_fenced)
        replica_event(r, "leader.fenced", r->last_applied);
    r->is_fenced = true;
    broker_pause_output(r->broker, true);
}

static void
begin_leading(struct replica *r)
{
    assert(r->state->undo_log == NULL);
    enter(r, PHASE_LEADING);
    r->lead_count++;
    r->move_at_ms = r->now_ms + REPLICA_FIRST_MOVE_MS;
    r->last_iteration_ms = r->now_ms;
    broker_lead(r->broker, r->now_ms,
                cluster_clock_lead(&r->time, r->term, r->state->timestamp_ms, r->now_ms));
    /* The offset must precede every decision of this leader in the log. If it has shrunk, the
     * previous leader may have made a step whose record was lost. */
    replica_store_time_offset(r, excess_u64(r->state->time_offset.ms, r->time.offset_ms));
    /* Make the next iteration send the new cluster time to the peers. */
    r->time.sent_ms = 0;
    replica_event(r, "leader.serving", r->last_applied);
    leader_change_report(r);
    /* The EPOCH record may have been committed before a suspension. An unfenced leader would
     * then give its own gateway a lease, although it may have been replaced. */
    check_fenced(r, r->now_ms);
    serving_begin_epoch(r);
    send_route(r);
}

/* Stops the node because this program does not support the cluster's format version. */
static void
stop_too_old(struct replica *r)
{
    char needs[FORMAT_VERSION_TEXT_BYTES];
    format_version_describe_unsupported(r->state->format_version, needs);
    r->callbacks.fatal_cb(r->callbacks.ctx, ST_VERSION, needs);
}

/* Passes the writes that result from an applied entry to the segment stores. */
static void
store_applied(struct replica *r, const struct rlog_entry *entry)
{
    archiving_applied(r, entry);
    if (r->stores[STORE_BACKLOG].is_active)
        storage_limit_writes(r, &r->stores[STORE_BACKLOG]);
}

static void
apply_cb(void *ctx, const struct rlog_entry *entry)
{
    struct replica *r = ctx;
    if (!state_is_readable(r->state) || !history_apply(r, entry))
        return; /* The node stops at the end of this iteration. */
    r->last_applied = entry->index;
    if (entry->is_sync)
        r->paging.synced_index = entry->index;
    if (entry->term == r->term)
        r->has_own_term = true;
    if (r->phase == PHASE_LEADING) {
        /* Do not apply the entry to the state, because the leader already did so when
         * it proposed the entry. */
        broker_committed(r->broker, entry->index);
        serving_committed(r, entry);
        store_applied(r, entry);
        return;
    }
    if (entry->type != RLOG_COMMAND) {
        state_skip(r->state, entry->index);
        return;
    }
    if (entry->index <= r->opened_index || r->state->timestamp_ms < r->restore.opened_ms)
        replica_report_replay(r, rlog_payload(entry).size);
    state_apply(r->state, entry->index, rlog_payload(entry));
    if (!state_is_readable(r->state)) {
        stop_too_old(r);
        return;
    }
    store_applied(r, entry);
    /* A small entry can be much work, for example if it copies messages to many queues. */
    if (work_turn_steps(r->broker) >= APPLY_STEPS)
        rlog_defer_apply(r->rlog);
    if (r->phase == PHASE_CLAIMED && entry->index == r->epoch_index)
        begin_leading(r);
}

static void
role_cb(void *ctx, enum rlog_role role, uint64_t term, uint64_t leader)
{
    struct replica *r = ctx;
    bool was_leader = r->role == RLOG_LEADER && r->term == term;
    if (r->leader != 0 && (leader != r->leader || term != r->term))
        leader_change_note_loss(r);
    if (term != r->term)
        r->has_own_term = false;
    r->term = term;
    r->leader = leader;
    r->role = role;
    if (role == RLOG_LEADER && !was_leader) {
        if (r->phase != PHASE_FOLLOWING)
            stop_leading(r);
        enter(r, PHASE_CLAIMING);
        /* Forget the entries that this node submitted in earlier terms. They all
         * precede the first entry of this term, for which try_epoch() waits anyway. */
        r->last_submitted = 0;
        replica_event(r, "leader.elected", r->last_applied);
    } else if (role != RLOG_LEADER && r->phase != PHASE_FOLLOWING) {
        stop_leading(r);
    }
    send_route(r);
}

static void
fatal_cb(void *ctx, enum status reason, const char *message)
{
    struct replica *r = ctx;
    r->callbacks.fatal_cb(r->callbacks.ctx, reason, message);
}

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct replica *r = ctx;
    body_refs_send(&r->body_refs, r->gateway_leader, &r->sender, peer, frame);
}

enum status
replica_open(const struct replica_options *options,
             struct rlog_disk *disk,
             const struct replica_callbacks *callbacks,
             uint64_t now_ms,
             uint64_t own_wall_ms,
             struct replica **ret_replica)
{
    struct replica *r = mem_calloc(1, sizeof *r);
    r->callbacks = *callbacks;
    r->id = options->rlog.id;
    r->history_random = options->history_random;
    r->election_ms = options->rlog.election_ms;
    snapshotter_init(&r->snapshotter, options->snapshot_bytes, options->broker.messages_bytes,
                     options->rlog.seed);
    r->now_ms = r->last_iteration_ms = now_ms;
    r->time.id = r->id;
    r->time.wall = (struct clock_sample){own_wall_ms, now_ms};
    r->role = RLOG_FOLLOWER;
    r->leader_change = (struct leader_change){.reason = LEADER_START, .lost_ms = now_ms};
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        r->stores[kind] = (struct storage){.kind = kind, .worker = options->stores[kind]};
    r->state = state_new();
    r->catch_up.grace_ms = options->rlog.grace_ms;
    paging_open(r);
    r->broker = broker_new(r->state, &options->broker);
    schedules_configure(r->broker, now_ms, r->election_ms);
    serving_open(r, options);
    const struct rlog_callbacks log_callbacks = {
        .send_cb = send_cb,
        .apply_cb = apply_cb,
        .role_cb = role_cb,
        .restore_cb = replica_restore_cb,
        .incoming_cb = catch_up_incoming_cb,
        .hold_cb = catch_up_hold_cb,
        .stalled_cb = replica_stalled_cb,
        .history_cb = history_stored_cb,
        .fatal_cb = fatal_cb,
        .ctx = r,
    };
    history_ignore_unrelated_log(disk, options->rlog.is_rejoining);
    enum status st = rlog_open(&options->rlog, disk, &log_callbacks, now_ms, &r->rlog);
    if (st != ST_OK) {
        replica_close(r);
        return st;
    }
    struct rlog_status status;
    rlog_get_status(r->rlog, &status);
    r->opened_index = status.last_index;
    r->restore.opened_ms = own_wall_ms;
    r->restore.replay_bytes = rlog_log_bytes(r->rlog);
    r->restore.is_open = true;
    standby_open(r, &options->copy_worker);
    *ret_replica = r;
    return ST_OK;
}

void
replica_close(struct replica *r)
{
    if (r == NULL)
        return;
    if (r->rlog != NULL)
        snapshotter_cancel(&r->snapshotter, r->rlog);
    snapshotter_cancel_load(&r->snapshotter);
    if (r->phase == PHASE_LEADING)
        stop_leading(r);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        storage_close(&r->stores[kind]);
    archiving_close(r);
    catch_up_close(r);
    backlog_pins_fini(&r->pins);
    serving_close(r);
    broker_free(r->broker);
    rlog_close(r->rlog);
    state_free(r->state);
    state_free(r->restore.old);
    mem_free(r);
}

static void
check_unfenced(struct replica *r)
{
    if (!r->is_fenced || r->phase != PHASE_LEADING)
        return;
    if (r->unfence_batch == 0) {
        r->unfence_batch = broker_barrier(r->broker);
        return;
    }
    if (broker_committed_batch(r->broker) < r->unfence_batch)
        return;
    r->is_fenced = false;
    r->unfence_batch = 0;
    broker_pause_output(r->broker, false);
    replica_event(r, "leader.unfenced", r->last_applied);
}

void
replica_tick(struct replica *r, uint64_t now_ms, uint64_t own_wall_ms)
{
    r->now_ms = now_ms;
    work_begin_iteration(r->broker);
    replica_tick_clock(r, own_wall_ms);
    check_fenced(r, now_ms);
    r->last_iteration_ms = now_ms;
    rlog_update_time(r->rlog, now_ms);
    if (now_ms >= rlog_deadline(r->rlog))
        rlog_tick(r->rlog, now_ms);
    if (r->stores[STORE_BACKLOG].is_active)
        paging_begin_iteration(r);
    replica_watch_disk(r);
    if (r->stores[STORE_ARCHIVE].is_active)
        archiving_begin_iteration(r);
    try_epoch(r);
    replica_watch_space(r);
    broker_set_quiet(r->broker, replica_is_settling(r));
    schedules_set_offset(
        r->broker, r->time.offset_ms,
        r->time.offset_ms == 0 ? 0 : cluster_clock_confirmed_offset_ms(&r->time, now_ms));
    if (r->phase == PHASE_LEADING && !replica_is_transferring(r)) {
        broker_set_slowed(r->broker, r->time.is_slowed);
        broker_tick(r->broker, now_ms, cluster_clock_time_ms(&r->time, now_ms));
    }
    if (r->stores[STORE_ARCHIVE].is_active)
        archiving_watch(r);
    key_use_tick(r);
    standby_watch(r);
    standby_lag_tick(r);
    serving_begin_iteration(r);
}

enum status
replica_transfer(struct replica *r, uint64_t target, uint64_t now_ms)
{
    return replica_transfer_for(r, LEADER_OPERATOR, target, now_ms);
}

enum status
replica_transfer_for(struct replica *r, enum leader_reason reason, uint64_t target, uint64_t now_ms)
{
    enum status st = replica_is_transferring(r) ? ST_AGAIN : rlog_can_transfer(r->rlog, target);
    if (st == ST_OK)
        leader_change_announce(r, reason);
    if (r->phase != PHASE_LEADING)
        return rlog_transfer(r->rlog, target, now_ms);
    if (st != ST_OK)
        return st;
    r->transfer = TRANSFER_SUBMITTING;
    r->transfer_target = target;
    uint64_t dropped = broker_begin_transfer(r->broker);
    if (dropped > 0)
        replica_log(r, "leader.transfer_dropped_messages", "term=%llu messages=%llu",
                    (unsigned long long)r->term, (unsigned long long)dropped);
    return ST_OK;
}

/* Starts Raft's transfer once all batches are submitted. Resumes serving if Raft rejects or
 * abandons it. */
static void
advance_transfer(struct replica *r)
{
    struct rlog_status log;
    bool has_failed = false;
    assert(broker_is_leading(r->broker));
    if (r->transfer == TRANSFER_MOVING) {
        rlog_get_status(r->rlog, &log);
        has_failed = !log.is_transferring;
    } else if (!r->has_waiting && broker_is_settled(r->broker)) {
        r->transfer = TRANSFER_MOVING;
        has_failed = rlog_transfer(r->rlog, r->transfer_target, r->now_ms) != ST_OK;
    }
    if (has_failed) {
        r->transfer = TRANSFER_NONE;
        broker_abort_transfer(r->broker);
    }
}

bool
replica_is_transferring(const struct replica *r)
{
    return r->transfer != TRANSFER_NONE;
}

/* Submits one batch to the log. Returns false if no more can be submitted now. */
static bool
submit_one(struct replica *r)
{
    uint64_t index = 0;
    if (!r->has_waiting && !broker_take_batch(r->broker, r->now_ms, &r->waiting))
        return false;
    if (!r->has_waiting)
        body_refs_add(&r->body_refs, &r->waiting);
    r->has_waiting = false;
    struct batch batch = r->waiting;
    /* rlog_submit() consumes a reference to the entry even on failure, so keep another
     * for a retry. */
    enum status st = rlog_submit(r->rlog, blob_get(batch.entry), batch.is_sync, &index);
    if (r->phase != PHASE_LEADING) { /* Leadership was lost during the call. */
        blob_put(batch.entry);
        return false;
    }
    if (st == ST_AGAIN) {
        r->waiting = batch;
        r->has_waiting = true;
        return false;
    }
    blob_put(batch.entry);
    if (st != ST_OK) {
        stop_leading(r);
        /* The submit failed, but the node is still the Raft leader, so it prepares to
         * serve again with a new EPOCH entry. */
        enter(r, PHASE_CLAIMING);
        send_route(r);
        return false;
    }
    r->last_submitted = index;
    broker_submitted(r->broker, batch.number, index);
    return true;
}

/* Returns true if the state contains only committed changes (invariant P4 in replica.h). */
static bool
is_settled(const struct replica *r)
{
    if (r->phase != PHASE_LEADING)
        return r->phase == PHASE_FOLLOWING;
    return r->last_applied >= r->last_submitted && !r->has_waiting && broker_is_settled(r->broker);
}

bool
replica_is_settling(const struct replica *r)
{
    return r->snapshotter.is_wanted ||
           (r->snapshotter.is_dry_run_wanted && r->phase == PHASE_LEADING);
}

bool
replica_poll_digest(struct replica *r, uint64_t min_index, struct replica_digest *ret_digest)
{
    struct snapshotter *m = &r->snapshotter;
    *ret_digest = (struct replica_digest){m->digest, m->digest_index, m->steps_total};
    if (m->has_digest && m->digest_index >= min_index)
        return true;
    m->is_dry_run_wanted = r->state->snapshot == NULL;
    return false;
}

static void
try_begin_snapshot(struct replica *r)
{
    if (!replica_is_snapshot_due(r))
        return;
    r->snapshotter.is_wanted = r->phase == PHASE_LEADING;
    if (!is_settled(r) || !snapshotter_begin(&r->snapshotter, r->rlog, r->state))
        return;
    r->is_snapshot_watched = true;
    r->paging.snapshot_index = r->paging.append_index;
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        storage_sync(&r->stores[kind]);
    replica_event(r, "snapshot.begun", r->snapshotter.index);
}

void
replica_end_iteration(struct replica *r, uint64_t now_ms)
{
    r->now_ms = now_ms;
    check_unfenced(r);
    while (r->phase == PHASE_LEADING && submit_one(r))
        /* The broker has a finite number of batches per iteration, which bounds this
         * loop. */
        ;
    if (r->phase == PHASE_LEADING && replica_is_transferring(r))
        advance_transfer(r);
    leader_change_watch(r);
    try_epoch(r);
    replica_continue_restoring(r);
    work_start(r->broker, WORK_SNAPSHOT, "snapshot");
    try_begin_snapshot(r);
    if (r->snapshotter.is_dry_run_wanted && is_settled(r))
        snapshotter_begin_dry_run(&r->snapshotter, r->state);
    /* Finish the snapshot only once the segment files are durable. A finished snapshot lets
     * the log be trimmed, and until then the log is the only durable copy of newly archived
     * or paged-out messages (rule TRIM in docs/internals/raft.md). */
    bool is_archived = archiving_is_safe(r);
    bool has_majority = r->paging.synced_index >= r->paging.snapshot_index;
    bool is_backlog_synced = has_majority && storage_is_synced(&r->stores[STORE_BACKLOG]);
    if (snapshotter_step(&r->snapshotter, r->rlog, is_archived && is_backlog_synced))
        replica_event(r, "snapshot.encoded", r->snapshotter.index);
    work_stop(r->broker);
    if (r->stores[STORE_ARCHIVE].is_active || r->stores[STORE_BACKLOG].is_active)
        storage_end_iteration(r);
    replica_watch_consistency(r);
}

void
replica_take_rpcs(struct replica *r, uint64_t now_ms, struct mail_list *out)
{
    check_fenced(r, now_ms);
    check_unfenced(r);
    serving_flush(r, now_ms, out);
}

uint64_t
replica_deadline(const struct replica *r)
{
    uint64_t at = min_u64(rlog_deadline(r->rlog), serving_deadline(r));
    if (r->phase == PHASE_LEADING) {
        /* An iteration renews the leader's own lease, which lasts half an election timeout. */
        at = min_u64(at, r->now_ms + min_u64(LEADER_TICK_MS, r->election_ms / 3));
        at = min_u64(at, broker_deadline(r->broker));
        if (r->is_fenced && r->unfence_batch == 0)
            at = r->now_ms;
    }
    if (r->phase == PHASE_CLAIMING && r->has_own_term)
        at = min_u64(at, r->now_ms + LEADER_TICK_MS);
    if (r->state->snapshot != NULL)
        at = min_u64(at, r->now_ms + 1);
    if (r->catch_up.step == CATCH_UP_SEARCHING)
        at = min_u64(at, r->now_ms + 1);
    return min_u64(at, replica_restore_deadline(r));
}
