/* Tests slow startups, slow snapshot transfers and restores, and log size accounting,
 * with three nodes in one process. */
#include "base/limits.h"
#include "raft/disk/format.h"
#include "raft/entries.h"
#include "tests/unit/raft/rig.h"
#include "tests/unit/raft/suites.h"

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

/* The leader takes _i snapshots during the restore. */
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
    tcase_add_test(t, a_node_that_stops_while_it_restores_starts_with_the_new_snapshot);
    tcase_add_loop_test(t, the_log_is_retained_for_a_restoring_peer_during_one_snapshot, 1, 3);
    tcase_add_test(t, a_failed_restore_is_fatal);
    tcase_add_test(t, a_snapshot_is_sent_no_faster_than_its_rate);
    tcase_add_test(t, a_peer_that_dies_during_a_transfer_pins_no_old_snapshot);
    tcase_add_test(t, small_entries_count_with_their_disk_overhead);
    tcase_add_test(t, small_entries_are_evicted_according_to_their_memory_overhead);
    suite_add_tcase(s, t);
    return s;
}
