/* Tests elections after a leader crashes, becomes silent, or only appears to have
 * failed. */
#include "tests/unit/raft/rig.h"
#include "tests/unit/raft/suites.h"

#include <check.h>

static struct rig *
start_cluster(unsigned count)
{
    struct rig *rig = rig_new(count);
    for (unsigned i = 1; i <= count; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    return rig;
}

START_TEST(a_killed_leader_is_replaced_fast_when_its_links_are_reset)
{
    uint64_t worst = 0;
    for (int round = 0; round < 30; round++) {
        struct rig *rig = start_cluster(3);
        rig->now_ms += (uint64_t)round * 7;
        struct rig_node *leader = rig_leader(rig, 5000);
        uint64_t index;
        ck_assert_int_eq(rig_submit(leader, 100, false, &index), ST_OK);
        rig_run(rig, 150 + (uint64_t)round);
        uint64_t killed_ms = rig->now_ms;
        rig_stop(rig, leader->id, false, true);
        leader = rig_leader(rig, 3000);
        uint64_t took = rig->now_ms - killed_ms;
        worst = took > worst ? took : worst;
        ck_assert_int_eq(rig_submit(leader, 100, false, &index), ST_OK);
        rig_converge(rig, index, 1000);
        rig_free(rig);
    }
    ck_assert_uint_le(worst, 100);
}
END_TEST

/* After a full restart, no node waits for an election timeout. */
START_TEST(a_fully_restarted_cluster_elects_a_leader_immediately)
{
    struct rig *rig = start_cluster(3);
    for (int round = 0; round < 30; round++) {
        struct rig_node *leader = rig_leader(rig, round == 0 ? 5000 : 100);
        uint64_t index;
        ck_assert_int_eq(rig_submit(leader, 100, false, &index), ST_OK);
        rig_run(rig, 20 + (uint64_t)round);
        for (uint64_t id = 1; id <= 3; id++)
            rig_stop(rig, id, false, false);
        rig_run(rig, 50);
        for (uint64_t id = 1; id <= 3; id++) {
            ck_assert_int_eq(rig_start(rig, id % 3 + 1, false), ST_OK);
            rig_run(rig, (uint64_t)round % 4);
        }
    }
    rig_free(rig);
}
END_TEST

START_TEST(a_silent_leader_is_replaced_within_three_seconds)
{
    for (int round = 0; round < 30; round++) {
        struct rig *rig = start_cluster(3);
        rig->now_ms += (uint64_t)round * 13;
        struct rig_node *leader = rig_leader(rig, 5000);
        rig_run(rig, 100 + (uint64_t)round * 3);
        uint64_t killed_ms = rig->now_ms;
        rig_stop(rig, leader->id, false, false);
        leader = rig_leader(rig, 3000);
        ck_assert_uint_le(rig->now_ms - killed_ms, 2300);
        rig_free(rig);
    }
}
END_TEST

/* The processes or virtual machines were all paused, so the gap is not a leader
 * failure. */
START_TEST(the_leader_stays_after_a_pause_of_all_nodes)
{
    for (uint64_t round = 0; round < 40; round++) {
        struct rig *rig = start_cluster(3);
        struct rig_node *leader = rig_leader(rig, 5000);
        uint64_t term = leader->term;
        rig_run(rig, 1000 + round * 7);
        rig->delay_ms = round % 3;
        rig->now_ms += 600 + round * 100;
        rig_cut(rig, leader->id, true); /* The leader resumes last. */
        rig_run(rig, round * 10);
        rig_cut(rig, leader->id, false);
        rig_run(rig, 3000);
        ck_assert_ptr_eq(rig_leader(rig, 1), leader);
        ck_assert_uint_eq(leader->term, term);
        rig_free(rig);
    }
}
END_TEST

/* The machines are descheduled for most of each second, but the election timer must
 * still expire. */
START_TEST(frequently_paused_nodes_still_replace_a_dead_leader)
{
    struct rig *rig = start_cluster(3);
    uint64_t dead = rig_leader(rig, 5000)->id;
    const struct rig_node *one = &rig->nodes[dead % 3 + 1];
    const struct rig_node *other = &rig->nodes[(dead + 1) % 3 + 1];
    rig_stop(rig, dead, false, false);
    for (int i = 0; i < 50 && one->role != RLOG_LEADER && other->role != RLOG_LEADER; i++) {
        rig->now_ms += 600;
        rig_run(rig, 50);
    }
    ck_assert(one->role == RLOG_LEADER || other->role == RLOG_LEADER);
    rig_free(rig);
}
END_TEST

/* A restarted node must not lead in its old term. It may have sent entries that it had
 * not written yet, and could then send different entries with the same indexes and
 * term. */
START_TEST(a_lone_voter_leads_in_a_new_term_after_each_start)
{
    struct rig *rig = start_cluster(1);
    uint64_t term = rig_leader(rig, 5000)->term;
    rig_stop(rig, 1, false, true);
    ck_assert_int_eq(rig_start(rig, 1, false), ST_OK);
    ck_assert_uint_gt(rig_leader(rig, 5000)->term, term);
    rig_free(rig);
}
END_TEST

START_TEST(a_node_that_only_lost_its_link_does_not_disturb_the_leader)
{
    struct rig *rig = start_cluster(3);
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t term = leader->term;
    struct rig_node *follower = &rig->nodes[leader->id % 3 + 1];
    rlog_peer_down(follower->r, leader->id, true, rig->now_ms);
    rig_run(rig, 300);
    rlog_peer_up(follower->r, leader->id, rig->now_ms);
    rig_run(rig, 3000);
    ck_assert_ptr_eq(rig_leader(rig, 1), leader);
    ck_assert_uint_eq(leader->term, term);
    rig_free(rig);
}
END_TEST

Suite *
suite_elect(void)
{
    Suite *s = suite_create("elect");
    TCase *t = tcase_create("elections");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, a_killed_leader_is_replaced_fast_when_its_links_are_reset);
    tcase_add_test(t, a_fully_restarted_cluster_elects_a_leader_immediately);
    tcase_add_test(t, a_silent_leader_is_replaced_within_three_seconds);
    tcase_add_test(t, the_leader_stays_after_a_pause_of_all_nodes);
    tcase_add_test(t, frequently_paused_nodes_still_replace_a_dead_leader);
    tcase_add_test(t, a_lone_voter_leads_in_a_new_term_after_each_start);
    tcase_add_test(t, a_node_that_only_lost_its_link_does_not_disturb_the_leader);
    suite_add_tcase(s, t);
    return s;
}
