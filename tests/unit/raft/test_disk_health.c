/* Tests how the leader uses the nodes' disk health reports to decide whether the
 * cluster has disk space and whether another node would be a better leader. */
#include "tests/unit/raft/rig.h"
#include "tests/unit/raft/suites.h"

#include "raft/rlog.h"

#include <check.h>

static struct rig *rig;
static struct rig_node *leader;
static struct rig_node *others[2];

static void
setup(void)
{
    rig = rig_new(3);
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    leader = rig_leader(rig, 5000);
    others[0] = &rig->nodes[leader->id % 3 + 1];
    others[1] = &rig->nodes[(leader->id + 1) % 3 + 1];
    rig_converge(rig, 2, 1000);
    rig_run(rig, 300);
}

static void
teardown(void)
{
    rig_free(rig);
}

static void
fill(struct rig_node *n, bool is_full)
{
    n->disk.health.is_full = is_full;
    rig_run(rig, 500); /* Wait for heartbeats and their replies. */
}

START_TEST(the_cluster_has_space_while_a_quorum_has_space)
{
    ck_assert(rlog_has_capacity(leader->r));
    for (int i = 0; i < 2; i++) {
        fill(others[i], true);
        ck_assert(rlog_has_capacity(leader->r));
        fill(others[i], false);
    }
    fill(leader, true);
    ck_assert(rlog_has_capacity(leader->r));
    fill(others[0], true);
    ck_assert(!rlog_has_capacity(leader->r));
    fill(leader, false);
    ck_assert(rlog_has_capacity(leader->r));
    fill(others[1], true);
    ck_assert(!rlog_has_capacity(leader->r));
    fill(others[0], false);
    ck_assert(rlog_has_capacity(leader->r));
    ck_assert(rig_status(leader).has_capacity);
}
END_TEST

/* While one member is absent, the quorum needs the full node, so every commit would use
 * that node's disk reserve. */
START_TEST(an_absent_member_counts_as_full_if_another_is_full)
{
    rig_stop(rig, others[0]->id, false, true);
    rig_run(rig, 300);
    ck_assert(rlog_has_capacity(leader->r)); /* No disk is full. */
    fill(others[1], true);
    ck_assert(!rlog_has_capacity(leader->r));
    fill(others[1], false);
    ck_assert(rlog_has_capacity(leader->r));
}
END_TEST

START_TEST(a_full_leader_finds_a_better_leader)
{
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), 0);
    fill(others[0], true);
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), 0);
    fill(leader, true);
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), others[1]->id);
    ck_assert_uint_eq(rlog_better_leader(others[1]->r, 0), 0);
    fill(others[1], true);
    /* A node whose disk is full too is not a better leader. */
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), 0);
    ck_assert(rig_status(leader).peers[0].is_full && rig_status(leader).is_full);
    fill(others[0], false);
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), others[0]->id);
}
END_TEST

START_TEST(a_lagging_follower_is_not_a_better_leader)
{
    uint64_t index;
    fill(leader, true);
    rig_cut(rig, others[0]->id, true);
    ck_assert_int_eq(rig_submit(leader, 100, false, &index), ST_OK);
    rig_run(rig, 100);
    ck_assert_uint_eq(rig_status(leader).commit_index, index);
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), others[1]->id);
    fill(others[1], true);
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), 0);
}
END_TEST

START_TEST(a_slow_disk_is_avoided_for_a_while)
{
    leader->disk.health.busy_ms = 999;
    rig_run(rig, 200);
    ck_assert_uint_eq(rlog_slow_ms(leader->r), 0);
    leader->disk.health.busy_ms = 1000;
    rig_run(rig, 500);
    ck_assert_uint_eq(rlog_slow_ms(leader->r), 1000);
    leader->disk.health.busy_ms = 0;
    struct rig_node *slow = leader;
    uint64_t target = rlog_better_leader(leader->r, 0);
    ck_assert_uint_ne(target, 0);
    ck_assert_int_eq(rlog_transfer(leader->r, target, rig->now_ms), ST_OK);
    rig_run(rig, 500);
    leader = rig_leader(rig, 2000);
    ck_assert_uint_eq(leader->id, target);
    rig_run(rig, 300);
    /* The new leader's disk becomes full. Leadership should move again, but not back to
     * the node with the slow disk. */
    leader->disk.health.is_full = true;
    rig_run(rig, 10000);
    target = rlog_better_leader(leader->r, 0);
    ck_assert(target != 0 && target != slow->id);
    /* A transfer without a target also avoids the slow node. */
    ck_assert_int_eq(rlog_transfer(leader->r, 0, rig->now_ms), ST_OK);
    rig_run(rig, 1500);
    ck_assert_uint_eq(rig_leader(rig, 2000)->id, target);
    rig_run(rig, 30000);
    ck_assert_uint_eq(rlog_slow_ms(slow->r), 0);
}
END_TEST

/* Leadership moves once the leader alone has slow reads (_i is 0), a slow operation (1) or a full
 * disk (2). */
START_TEST(slow_reads_do_not_move_leadership_to_a_disk_that_is_as_busy)
{
    others[0]->disk.health.busy_ms = others[1]->disk.health.busy_ms = 300;
    rlog_report_slow_reads(leader->r, 2100);
    rig_run(rig, 500);
    ck_assert_uint_eq(rlog_slow_ms(leader->r), 2100);
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), 0);
    others[1]->disk.health.busy_ms = 0;
    rig_run(rig, 2000);
    ck_assert_uint_eq(rlog_better_leader(leader->r, 0), 0);
    rlog_report_slow(leader->r, _i == 1 ? 1000 : 0);
    rlog_report_slow_reads(leader->r, _i == 0 ? 2100 : 0);
    fill(leader, _i == 2);
    uint64_t target = rlog_better_leader(leader->r, 0);
    ck_assert(_i == 0 ? target == others[1]->id : target != 0);
}
END_TEST

/* The two followers form a quorum. */
START_TEST(a_leader_whose_disk_hangs_still_commits_and_transfers_leadership)
{
    uint64_t index;
    leader->is_disk_stopped = true;
    ck_assert_int_eq(rig_submit(leader, 100, true, &index), ST_OK);
    leader->disk.health.busy_ms = 1200;
    rig_run(rig, 500);
    ck_assert_uint_ge(rig_status(leader).commit_index, index);
    uint64_t target = rlog_better_leader(leader->r, 0);
    ck_assert_uint_ne(target, 0);
    ck_assert_int_eq(rlog_transfer(leader->r, target, rig->now_ms), ST_OK);
    rig_run(rig, 500);
    ck_assert_uint_eq(rig_leader(rig, 2000)->id, target);
}
END_TEST

START_TEST(a_single_node_depends_only_on_its_own_space)
{
    struct rig *one = rig_new(1);
    ck_assert_int_eq(rig_start(one, 1, false), ST_OK);
    struct rig_node *n = rig_leader(one, 5000);
    ck_assert(rlog_has_capacity(n->r));
    n->disk.health.is_full = true;
    rig_run(one, 300);
    ck_assert(!rlog_has_capacity(n->r) && rlog_is_full(n->r));
    ck_assert_uint_eq(rlog_better_leader(n->r, 0), 0);
    rig_free(one);
}
END_TEST

Suite *
suite_disk_health(void)
{
    Suite *s = suite_create("disk_health");
    TCase *t = tcase_create("disk_health");
    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, the_cluster_has_space_while_a_quorum_has_space);
    tcase_add_test(t, an_absent_member_counts_as_full_if_another_is_full);
    tcase_add_test(t, a_full_leader_finds_a_better_leader);
    tcase_add_test(t, a_lagging_follower_is_not_a_better_leader);
    tcase_add_test(t, a_slow_disk_is_avoided_for_a_while);
    tcase_add_test(t, a_leader_whose_disk_hangs_still_commits_and_transfers_leadership);
    tcase_add_test(t, a_single_node_depends_only_on_its_own_space);
    tcase_add_loop_test(t, slow_reads_do_not_move_leadership_to_a_disk_that_is_as_busy, 0, 3);
    suite_add_tcase(s, t);
    return s;
}
