/* Tests slow startups, slow snapshot transfers and restores, and log size accounting,
 * with three nodes in one process. */
#include "base/limits.h"
#include "raft/disk/format.h"
#include "raft/entries.h"
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include <string.h>

#define SNAPSHOT_BYTES 20000000u

static struct rig *
start_cluster(void)
{
    struct rig *rig = rig_new(3);
    for (uint64_t id = 1; id <= 3; id++)
        ck_assert_int_eq(rig_start(rig, id, false), ST_OK);
    return rig;
}

/* Commits more entries than the log normally retains, and takes a snapshot. */
static void
outrun_the_log(struct rig *rig, struct rig_node *leader)
{
    for (int i = 0; i < 500; i++) {
        ck_assert_int_eq(rig_submit(leader, LIMIT_TRAILING_BYTES / 400, false, NULL), ST_OK);
        if (i % 20 == 0)
            rig_run(rig, 1);
    }
    rig_run(rig, 100);
    rig_snapshot(rig, leader);
    rig_run(rig, 5);
}

/* Stops a follower and trims the leader's log past the follower's last entry. Returns
 * the stopped follower. */
static struct rig_node *
leave_follower_behind(struct rig *rig, struct rig_node *leader)
{
    struct rig_node *n = &rig->nodes[leader->id % 3 + 1];
    rig_stop(rig, n->id, false, true);
    leader->snapshot_bytes = SNAPSHOT_BYTES;
    outrun_the_log(rig, leader);
    return n;
}

/* Each node must load its snapshot before it accepts connections. The first node is
 * already campaigning when the second becomes reachable. */
START_TEST(staggered_starts_elect_a_leader_once_two_nodes_are_up)
{
    struct rig *rig = start_cluster();
    for (unsigned round = 0; round < 40; round++) {
        struct rig_node *leader = rig_leader(rig, round == 0 ? 5000 : 150);
        uint64_t index;
        ck_assert_int_eq(rig_submit(leader, 100, false, &index), ST_OK);
        rig_run(rig, 20);
        for (uint64_t id = 1; id <= 3; id++)
            rig_stop(rig, id, false, false);
        ck_assert_int_eq(rig_start(rig, round % 3 + 1, false), ST_OK);
        rig_run(rig, 700 + 60 * round);
        ck_assert_int_eq(rig_start(rig, (round + 1 + round % 2) % 3 + 1, false), ST_OK);
    }
    rig_free(rig);
}
END_TEST

START_TEST(a_slow_restore_applies_nothing_and_causes_no_election)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = leave_follower_behind(rig, leader);
    uint64_t term = leader->term;
    uint64_t index;
    n->is_slow_restore = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    for (int i = 0; i < 3000 && n->restores == 0; i++)
        rig_run(rig, 1);
    ck_assert_uint_eq(n->restores, 1);
    uint64_t at = n->applied;
    /* The restore lasts longer than the election timeout and the Raft library's timeout
     * for installing a snapshot. */
    for (int i = 0; i < 70; i++) {
        ck_assert_int_eq(rig_submit(leader, 100, true, &index), ST_OK);
        rig_run(rig, 100);
        ck_assert_uint_eq(n->applied, at);
        ck_assert_int_eq(rlog_snapshot_begin(n->r, &index), ST_AGAIN);
    }
    rlog_restored(n->r, ST_OK, rig->now_ms);
    ck_assert_int_eq(rig_submit(leader, 100, true, &index), ST_OK);
    rig_converge(rig, index, 2000);
    ck_assert_uint_eq(n->restores, 1);
    ck_assert_uint_eq(rig_leader(rig, 1)->id, leader->id);
    ck_assert_uint_eq(leader->term, term);
    rig_free(rig);
}
END_TEST

static bool
record_acknowledgement(struct rig *rig, struct rig_frame *f)
{
    struct raft_append_entries_result m;
    uint64_t *highest = rig->watch_ctx;
    uint64_t timestamp_ms;
    uint8_t flags;
    if (f->kind == RLOG_FRAME_APPEND_RESULT &&
        rlog_wire_get_append_result(blob_slice(f->body), &m, &timestamp_ms, &flags) == ST_OK &&
        m.last_log_index > *highest)
        *highest = m.last_log_index;
    return true;
}

/* Returns the index that a follower acknowledges at the end of a restore, during which the leader
 * was replaced if is_replaced is true. Fails the test unless the follower catches up afterwards. */
static uint64_t
acknowledged_after_restore(bool is_replaced)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = leave_follower_behind(rig, leader);
    uint64_t term = leader->term;
    uint64_t acknowledged = 0;
    uint64_t index;
    n->is_slow_restore = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    for (int i = 0; i < 3000 && n->restores == 0; i++)
        rig_run(rig, 1);
    if (is_replaced)
        ck_assert_int_eq(rlog_transfer(leader->r, 0, rig->now_ms), ST_OK);
    rig_run(rig, 500);
    ck_assert_uint_eq(n->term, term + is_replaced);
    rig->watch = record_acknowledgement;
    rig->watch_ctx = &acknowledged;
    rlog_restored(n->r, ST_OK, rig->now_ms);
    rig->watch = NULL;
    ck_assert_int_eq(rig_submit(rig_leader(rig, 1), 100, true, &index), ST_OK);
    rig_converge(rig, index, 1000);
    rig_free(rig);
    return acknowledged;
}

static bool
snapshot_ack(void)
{
    return acknowledged_after_restore(false) > 0 && acknowledged_after_restore(true) == 0;
}

START_TEST(a_restored_snapshot_is_not_acknowledged_to_a_later_leader)
{
    scenario_check(snapshot_ack, BROKEN_SNAPSHOT_ACK);
}
END_TEST

START_TEST(a_node_that_stops_while_it_restores_starts_with_the_new_snapshot)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = leave_follower_behind(rig, leader);
    uint64_t index;
    n->is_slow_restore = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    for (int i = 0; i < 3000 && n->restores == 0; i++)
        rig_run(rig, 1);
    uint64_t at = n->applied;
    rig_stop(rig, n->id, false, true);
    n->is_slow_restore = false;
    n->applied = 0;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    ck_assert_uint_eq(n->applied, at);
    ck_assert_int_eq(rig_submit(leader, 100, true, &index), ST_OK);
    rig_converge(rig, index, 2000);
    rig_free(rig);
}
END_TEST

/* The leader takes _i snapshots during the restore, and its limits of retention are 0. */
START_TEST(the_log_is_retained_for_a_restoring_peer_during_one_snapshot)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = leave_follower_behind(rig, leader);
    n->is_slow_restore = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    for (int i = 0; i < 3000 && n->restores == 0; i++)
        rig_run(rig, 1);
    leader->snapshot_bytes = 0;
    for (int i = 0; i < _i; i++)
        outrun_the_log(rig, leader);
    n->is_slow_restore = false;
    rlog_restored(n->r, ST_OK, rig->now_ms);
    rig_converge(rig, leader->applied, 8000);
    ck_assert_int_eq((int)n->restores, _i);
    rig_free(rig);
}
END_TEST

/* Starts a follower that needs a snapshot, and returns it when the first chunk is sent. Its restore
 * lasts until finish_restore(). The leader may retain any amount of log. */
static struct rig_node *
begin_transfer(struct rig *rig, struct rig_node *leader)
{
    struct rig_node *n = leave_follower_behind(rig, leader);
    rlog_limit_retention(leader->r, UINT64_MAX, UINT64_MAX);
    leader->snapshot_bytes = 0;
    n->is_slow_restore = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    for (int i = 0; i < 3000 && rig->frames_sent[RLOG_FRAME_SNAPSHOT_CHUNK] == 0; i++)
        rig_run(rig, 1);
    return n;
}

static void
await_restore(struct rig *rig, struct rig_node *n)
{
    for (int i = 0; i < 3000 && n->restores == 0; i++)
        rig_run(rig, 1);
    ck_assert_uint_eq(n->restores, 1);
}

static void
finish_restore(struct rig *rig, struct rig_node *n)
{
    n->is_slow_restore = false;
    rlog_restored(n->r, ST_OK, rig->now_ms);
}

/* The leader takes three snapshots in 18 seconds, and the follower's disk works for only work_ms
 * after each. */
static void
crawl(struct rig *rig, struct rig_node *leader, struct rig_node *n, uint64_t work_ms)
{
    for (int i = 0; i < 3; i++) {
        n->is_disk_stopped = true;
        rig_run(rig, 6000);
        outrun_the_log(rig, leader);
        n->is_disk_stopped = false;
        rig_run(rig, work_ms);
    }
}

static bool
slow_peer_restores_once(void)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = begin_transfer(rig, leader);
    crawl(rig, leader, n, 5);
    ck_assert_uint_eq(n->restores, 0);
    await_restore(rig, n);
    crawl(rig, leader, n, 5);
    finish_restore(rig, n);
    crawl(rig, leader, n, 1);
    bool was_behind = n->applied < rig_status(leader).snapshot_index;
    rig_converge(rig, leader->applied, 8000);
    bool ok = was_behind && n->restores == 1 && !n->disk.is_receiving;
    outrun_the_log(rig, leader);
    ck_assert_uint_le(rlog_retained_bytes(leader->r), LIMIT_TRAILING_BYTES);
    rig_free(rig);
    return ok;
}

START_TEST(a_slow_peer_catches_up_from_the_log_after_many_snapshots)
{
    scenario_check(slow_peer_restores_once, BROKEN_RETAIN);
}
END_TEST

/* The Raft library requests the second snapshot, and after the third it no longer recognizes the
 * peer's rejections. */
START_TEST(a_restored_peer_does_not_wait_for_a_snapshot_that_it_no_longer_needs)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = begin_transfer(rig, leader);
    n->is_disk_stopped = true;
    outrun_the_log(rig, leader);
    rig_run(rig, 2000);
    ck_assert_int_eq(rig_submit(leader, 100, false, NULL), ST_OK);
    rig_run(rig, 20);
    rig_snapshot(rig, leader);
    n->is_disk_stopped = false;
    await_restore(rig, n);
    finish_restore(rig, n);
    rig_converge(rig, leader->applied, 500);
    ck_assert_uint_eq(n->restores, 1);
    rig_free(rig);
}
END_TEST

/* A follower returns as the leader dies. The new leader first sends it the end of the log, which has
 * 8 MiB after the snapshot. The resend timer would take four seconds for those bytes. */
static bool
commits_resume_after_the_snapshot(void)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = &rig->nodes[leader->id % 3 + 1];
    struct rig_node *other = &rig->nodes[n->id % 3 + 1];
    uint64_t index;
    rig_stop(rig, n->id, false, true);
    outrun_the_log(rig, leader);
    rig_snapshot(rig, other);
    for (int i = 0; i < 128; i++) {
        ck_assert_int_eq(rig_submit(leader, 64 << 10, true, NULL), ST_OK);
        rig_run(rig, 2);
    }
    rig_stop(rig, leader->id, false, true);
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    await_restore(rig, n);
    ck_assert_int_eq(rig_submit(other, 100, true, &index), ST_OK);
    rig_run(rig, 20);
    bool ok = other->applied >= index;
    rig_free(rig);
    return ok;
}

START_TEST(a_new_leader_sends_the_log_right_after_its_snapshot)
{
    scenario_check(commits_resume_after_the_snapshot, BROKEN_CONTINUE);
}
END_TEST

enum release {
    RELEASE_HUNG_TRANSFER,
    RELEASE_HUNG_RESTORE,
    RELEASE_HUNG_REPLAY,
    RELEASE_SILENT,
    RELEASE_BYTES,
    RELEASE_ENTRIES,
    RELEASE_FULL,
    RELEASE_COUNT,
};

START_TEST(the_retained_log_is_released)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = begin_transfer(rig, leader);
    if (_i != RELEASE_HUNG_TRANSFER)
        await_restore(rig, n);
    n->is_disk_stopped = true;
    for (int i = 0; i < 3; i++)
        outrun_the_log(rig, leader);
    uint64_t retained_bytes = rlog_retained_bytes(leader->r);
    ck_assert_uint_gt(retained_bytes, 3 * LIMIT_TRAILING_BYTES);
    if (_i == RELEASE_HUNG_REPLAY)
        finish_restore(rig, n);
    rig_cut(rig, n->id, _i == RELEASE_SILENT);
    rlog_limit_retention(leader->r, _i == RELEASE_BYTES ? retained_bytes : UINT64_MAX,
                         _i == RELEASE_ENTRIES ? 1900 : UINT64_MAX);
    leader->disk.health.is_full = _i == RELEASE_FULL;
    rig_run(rig, _i == RELEASE_HUNG_RESTORE ? 31000 : 11000);
    outrun_the_log(rig, leader);
    /* A new offer may retain the log after its own snapshot, but nothing older. */
    ck_assert_uint_lt(rlog_retained_bytes(leader->r), 2 * LIMIT_TRAILING_BYTES);
    rig_cut(rig, n->id, false);
    n->is_disk_stopped = n->is_slow_restore = false;
    if (_i != RELEASE_HUNG_TRANSFER && _i != RELEASE_HUNG_REPLAY)
        finish_restore(rig, n);
    rig_converge(rig, leader->applied, 8000);
    rig_free(rig);
}
END_TEST

/* Commits entries of 16 MiB, which share one payload. */
static void
commit_large_entries(struct rig *rig, struct rig_node *leader, int count)
{
    struct blob *payload = blob_new(LIMIT_MESSAGE_BYTES);
    uint64_t index;
    memset(payload->data, 'x', payload->size);
    for (int i = 0; i < count; i++) {
        ck_assert_int_eq(rlog_submit(leader->r, blob_get(payload), false, &index), ST_OK);
        rig_run(rig, 10);
    }
    blob_put(payload);
}

static uint64_t
retained_mib_after_snapshot(struct rig *rig, struct rig_node *n)
{
    rig_snapshot(rig, n);
    rig_run(rig, 5);
    return rlog_retained_bytes(n->r) >> 20;
}

static bool
large_entries_are_trimmed(void)
{
    struct rig *rig = rig_new(1);
    ck_assert_int_eq(rig_start(rig, 1, false), ST_OK);
    struct rig_node *leader = rig_leader(rig, 5000);
    commit_large_entries(rig, leader, 20);
    bool ok = retained_mib_after_snapshot(rig, leader) == 256;
    rig_free(rig);
    return ok;
}

START_TEST(a_snapshot_leaves_at_most_256_mib_of_large_entries)
{
    scenario_check(large_entries_are_trimmed, BROKEN_PAD);
}
END_TEST

/* The disk of the leader or of a follower fills up while the cluster is idle. */
START_TEST(a_snapshot_on_a_full_disk_leaves_at_most_16_mib_of_large_entries)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = &rig->nodes[(leader->id - 1 + (unsigned)_i) % 3 + 1];
    commit_large_entries(rig, leader, 3);
    ck_assert_uint_lt(rig_status(leader).last_index, 10);
    n->disk.health.is_full = true;
    rig_run(rig, 500);
    ck_assert_uint_eq(retained_mib_after_snapshot(rig, n), 16);
    uint64_t last = rig_status(leader).last_index;
    rig_run(rig, 500);
    ck_assert_uint_eq(rig_status(leader).last_index, last);
    rig_free(rig);
}
END_TEST

START_TEST(a_failed_restore_is_fatal)
{
    struct rig *rig = start_cluster();
    struct rig_node *n = leave_follower_behind(rig, rig_leader(rig, 5000));
    n->is_slow_restore = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    for (int i = 0; i < 3000 && n->restores == 0; i++)
        rig_run(rig, 1);
    rlog_restored(n->r, ST_CORRUPT, rig->now_ms);
    ck_assert_int_eq(n->fatal, ST_CORRUPT);
    rig_free(rig);
}
END_TEST

START_TEST(a_snapshot_is_sent_no_faster_than_its_rate)
{
    struct rig *rig = start_cluster();
    struct rig_node *n = leave_follower_behind(rig, rig_leader(rig, 5000));
    uint64_t min_ms =
        (uint64_t)(SNAPSHOT_BYTES - 2 * LIMIT_SNAPSHOT_CHUNK) * 1000 / LIMIT_SNAPSHOT_RATE;
    uint64_t begin_ms = rig->now_ms;
    uint64_t chunks = 0;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    for (int i = 0; i < 3000 && n->restores == 0; i++) {
        rig_run(rig, 1);
        uint64_t now = rig->frames_sent[RLOG_FRAME_SNAPSHOT_CHUNK];
        ck_assert_uint_le(now - chunks, 2); /* The chunks are evenly paced. */
        chunks = now;
    }
    ck_assert_uint_eq(n->restores, 1);
    ck_assert_uint_ge(rig->now_ms - begin_ms, min_ms);
    ck_assert_uint_le(rig->now_ms - begin_ms, min_ms + min_ms / 4 + 100);
    rig_free(rig);
}
END_TEST

/* The other follower has died, or is silent if _i is 1. */
START_TEST(a_snapshot_on_which_the_quorum_depends_is_sent_at_full_speed)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = leave_follower_behind(rig, leader);
    n->is_disk_stopped = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    rig_stop(rig, n->id % 3 + 1, false, _i == 0);
    rig_run(rig, _i == 0 ? 100 : 1100);
    n->is_disk_stopped = false;
    rig_run(rig, (uint64_t)SNAPSHOT_BYTES * 1000 / LIMIT_SNAPSHOT_RATE / 3);
    ck_assert_uint_eq(n->restores, 1);
    rig_free(rig);
}
END_TEST

/* The return falls on each phase of the survivor's fast election, and then of its timer. */
START_TEST(a_returning_follower_ends_an_outage_at_once)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = &rig->nodes[leader->id % 3 + 1];
    rig_stop(rig, n->id, false, true);
    ck_assert_int_eq(rig_submit(leader, 100, true, NULL), ST_OK);
    rig_run(rig, 100);
    rig_stop(rig, leader->id, false, true);
    rig_run(rig, _i < 40 ? 10 * (uint64_t)_i : 400 * (uint64_t)(_i - 39));
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    (void)rig_leader(rig, 150);
    rig_free(rig);
}
END_TEST

/* The survivor has stepped down as the leader, and has followed another leader before. */
START_TEST(a_returning_follower_elects_the_former_leader_at_once)
{
    struct rig *rig = start_cluster();
    uint64_t first = rig_leader(rig, 5000)->id;
    rig_run(rig, 200);
    rig_stop(rig, first, false, true);
    struct rig_node *leader = rig_leader(rig, 5000);
    rig_run(rig, 200);
    rig_stop(rig, 6 - first - leader->id, false, true);
    for (int i = 0; i < 5000 && leader->role == RLOG_LEADER; i++)
        rig_run(rig, 1);
    ck_assert_int_eq(rig_start(rig, first, false), ST_OK);
    ck_assert_ptr_eq(rig_leader(rig, 150), leader);
    rig_free(rig);
}
END_TEST

START_TEST(a_peer_with_a_hung_disk_buffers_only_one_window_of_a_snapshot)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = leave_follower_behind(rig, leader);
    n->is_disk_stopped = true;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    rig_run(rig, 5000);
    ck_assert_uint_eq(n->disk.receiving.data.size, 4 * LIMIT_SNAPSHOT_CHUNK);
    /* The leader releases the log and offers a newer snapshot, which must not add a window. */
    uint64_t index = n->disk.receiving.meta.index;
    rig_run(rig, 6000);
    outrun_the_log(rig, leader);
    rig_run(rig, 2000);
    ck_assert_uint_eq(n->disk.receiving.meta.index, index);
    n->is_disk_stopped = false;
    rig_converge(rig, leader->applied, 2000);
    rig_free(rig);
}
END_TEST

/* The log size that triggers a snapshot must include the record headers. */
START_TEST(small_entries_count_with_their_disk_overhead)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t before = rlog_log_bytes(leader->r);
    for (int i = 0; i < 1000; i++) {
        ck_assert_int_eq(rig_submit(leader, 1, false, NULL), ST_OK);
        if (i % 20 == 0)
            rig_run(rig, 1);
    }
    ck_assert_uint_ge(rlog_log_bytes(leader->r) - before, 1000 * record_bytes(1));
    rig_free(rig);
}
END_TEST

/* If the in-memory cache of log entries counted only payload bytes, millions of small
 * entries could stay in memory. */
START_TEST(small_entries_are_evicted_according_to_their_memory_overhead)
{
    struct rlog_entries e;
    struct blob *blob = blob_new(1);
    rlog_entries_init(&e, 1);
    for (uint64_t i = 1; i <= 100000; i++) {
        struct rlog_entry entry = {
            .index = i, .term = 1, .type = RLOG_COMMAND, .blob = blob, .size = 1};
        rlog_entries_append(&e, &entry, i);
    }
    rlog_entries_evict(&e, 100001, 1u << 20);
    ck_assert_uint_le(e.last + 1 - e.cached_first, (1u << 20) / RLOG_ENTRY_OVERHEAD);
    ck_assert_uint_ge(e.last + 1 - e.cached_first, 10000);
    rlog_entries_trim(&e, 100001);
    ck_assert_uint_eq(e.cached_bytes, 0);
    rlog_entries_fini(&e);
    blob_put(blob);
}
END_TEST

START_TEST(a_peer_that_dies_during_a_transfer_pins_no_old_snapshot)
{
    struct rig *rig = start_cluster();
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = leave_follower_behind(rig, leader);
    uint64_t index;
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    while (rig->frames_sent[RLOG_FRAME_SNAPSHOT_CHUNK] == 0)
        rig_run(rig, 1);
    rig_stop(rig, n->id, false, true);
    rig_run(rig, 10000);
    ck_assert_int_eq(rig_submit(leader, 100, true, &index), ST_OK);
    rig_converge(rig, index, 1000);
    leader->snapshot_bytes = 1000;
    rig_snapshot(rig, leader);
    rig_run(rig, 30000);
    for (const struct mem_snapshot *s = leader->disk.snapshots;
         s < leader->disk.snapshots + MEM_SNAPSHOTS; s++)
        ck_assert(s->holds == 0 || s->meta.index == index);
    ck_assert_int_eq(rig_start(rig, n->id, false), ST_OK);
    rig_converge(rig, index, 7000);
    rig_free(rig);
}
END_TEST

Suite *
suite_snapshots(void)
{
    Suite *s = suite_create("snapshots");
    TCase *t = tcase_create("snapshots");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, staggered_starts_elect_a_leader_once_two_nodes_are_up);
    tcase_add_test(t, a_slow_restore_applies_nothing_and_causes_no_election);
    tcase_add_test(t, a_restored_snapshot_is_not_acknowledged_to_a_later_leader);
    tcase_add_test(t, a_node_that_stops_while_it_restores_starts_with_the_new_snapshot);
    tcase_add_loop_test(t, the_log_is_retained_for_a_restoring_peer_during_one_snapshot, 1, 3);
    tcase_add_test(t, a_slow_peer_catches_up_from_the_log_after_many_snapshots);
    tcase_add_test(t, a_restored_peer_does_not_wait_for_a_snapshot_that_it_no_longer_needs);
    tcase_add_test(t, a_new_leader_sends_the_log_right_after_its_snapshot);
    tcase_add_loop_test(t, the_retained_log_is_released, 0, RELEASE_COUNT);
    tcase_add_test(t, a_snapshot_leaves_at_most_256_mib_of_large_entries);
    tcase_add_loop_test(t, a_snapshot_on_a_full_disk_leaves_at_most_16_mib_of_large_entries, 0, 2);
    tcase_add_test(t, a_failed_restore_is_fatal);
    tcase_add_test(t, a_snapshot_is_sent_no_faster_than_its_rate);
    tcase_add_loop_test(t, a_snapshot_on_which_the_quorum_depends_is_sent_at_full_speed, 0, 2);
    tcase_add_loop_test(t, a_returning_follower_ends_an_outage_at_once, 0, 45);
    tcase_add_test(t, a_returning_follower_elects_the_former_leader_at_once);
    tcase_add_test(t, a_peer_with_a_hung_disk_buffers_only_one_window_of_a_snapshot);
    tcase_add_test(t, a_peer_that_dies_during_a_transfer_pins_no_old_snapshot);
    tcase_add_test(t, small_entries_count_with_their_disk_overhead);
    tcase_add_test(t, small_entries_are_evicted_according_to_their_memory_overhead);
    suite_add_tcase(s, t);
    return s;
}
