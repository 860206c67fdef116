/* Changes the leader, and takes snapshots. */
#include "queue/message/outcomes.h"
#include "queue/snapshot/snapshot_write.h"
#include "tests/model/world/internal.h"

/* --- Snapshots --- */

/* Finishes a snapshot and returns the state that it contains, which must have this digest. */
static struct state *
load(struct snapshot *snapshot, uint64_t digest)
{
    struct snapshot_loader *loader = snapshot_loader_new();
    struct state *s = NULL;
    enum status st = ST_OK;
    for (bool has_chunk = true; has_chunk || !snapshot_is_done(snapshot);) {
        (void)snapshot_step(snapshot, UINT32_MAX);
        struct blob *chunk = snapshot_next(snapshot);
        has_chunk = chunk != NULL;
        if (has_chunk && st == ST_OK)
            st = snapshot_loader_feed(loader, blob_slice(chunk));
        blob_put(chunk);
    }
    snapshot_end(snapshot);
    if (st != ST_OK || snapshot_loader_finish(loader, &s) != ST_OK)
        fail_run("Snapshot", "a snapshot cannot be loaded");
    char fault[STATE_FAULT_BYTES];
    if (!state_check(s, fault) || !state_check_ranges(s, fault))
        fail_run("Snapshot", "a loaded snapshot is invalid: %s", fault);
    if (state_digest(s) != digest)
        fail_run("Snapshot", "a loaded snapshot has another digest");
    return s;
}

struct state *
state_reload(struct state *s)
{
    uint64_t digest = state_digest(s);
    return load(snapshot_begin(s), digest);
}

void
leader_step_snapshot(uint32_t objects)
{
    struct snapshot *snapshot = world->snapshot;
    if (snapshot == NULL || (objects != UINT32_MAX && snapshot_step(snapshot, objects) > 0))
        return;
    world->snapshot = NULL;
    state_free(load(snapshot, world->snapshot_digest));
}

void
leader_begin_snapshot(void)
{
    leader_step_snapshot(UINT32_MAX);
    world_flush();
    world->snapshot_digest = state_digest(world->leader);
    world->snapshot = snapshot_begin(world->leader);
    world->has_deleted_queue = false;
}

/* --- Leader changes --- */

/* Gives the follower its callbacks. The clients' node must notice that its state is another one. */
static void
connect_states(void)
{
    static uint64_t version;
    struct state *leader = world->leader, *follower = world->follower;
    leader->backlog_cb = NULL;
    leader->logged_replies_cb = NULL;
    follower->backlog_cb = files_change_cb;
    version += UINT64_C(1) << 32;
    leader->access_version = follower->access_version = version;
    leader->queue_cache_version = follower->queue_cache_version = version;
    gateway_set_state(world->gateway, follower);
    gateway_set_delivered_index(world->gateway, follower->applied);
}

void
leader_begin(void)
{
    const struct record epoch = {.type = RECORD_EPOCH, .leader = LEADER_NODE};
    struct bytes entry = {0};
    uint64_t now_ms = cluster_next_ms();
    connect_states();
    entry_begin(&entry, world->leader->format_version, now_ms);
    if (world->leader->format_version < cluster_format_version() && world->lead_count == 0)
        entry_add(&entry, &(struct record){.type = RECORD_FORMAT_VERSION,
                                           .format_version = cluster_format_version()});
    entry_add(&entry, &epoch);
    world->last_index = world->leader->applied + 1;
    state_apply(world->leader, world->last_index, slice_of(entry.data, entry.size));
    state_apply(world->follower, world->last_index, slice_of(entry.data, entry.size));
    bytes_fini(&entry);
    coverage_count_record(&epoch);
    const struct rlog_status log = {
        .term = ++world->lead_count,
        .applied_index = world->last_index,
        .peer_count = 1,
        .peers = {{.id = CLIENT_NODE, .is_voter = true, .last_heard_ms = GATEWAY_MS}},
    };
    node_attach();
    broker_lead(world->broker, now_ms, now_ms);
    gateway_leader_begin(world->gateway_leader, world->leader->epoch_floor_ms, &log, GATEWAY_MS);
}

void
leader_change(const struct line *l)
{
    struct state *next = world->follower;
    cluster_exchange();
    view_check();
    if (line_is(l, "transfer")) {
        world_flush();
        (void)broker_begin_transfer(world->broker);
        cluster_commit();
    }
    observer_roll_back();
    gateway_leader_end(world->gateway_leader);
    broker_stop_leading(world->broker);
    cluster_drop_log();
    observer_report();
    leader_step_snapshot(UINT32_MAX);
    if (state_digest(world->leader) != state_digest(world->follower))
        fail_run("Invariant", "the leader differs from the follower after its rollback");
    if (line_is(l, "restart")) {
        next = state_reload(world->follower);
        state_free(world->follower);
    }
    world->follower = world->leader;
    world->leader = next;
    broker_set_state(world->broker, next);
    view_adopt_ledgers();
    leader_begin();
    cluster_exchange();
}
