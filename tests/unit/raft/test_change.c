/* Tests the steps of a membership change, and the data directory of a joining node. */
#include "tests/unit/raft/diskrig.h"
#include "tests/unit/raft/suites.h"

#include "raft/change.h"
#include "raft/members.h"
#include "raft/offline/init.h"
#include "raft/rlog.h"
#include "tests/unit/raft/rig.h"

#include <check.h>
#include <string.h>

#define NOW_INDEX 100

static struct rlog_members now;
static struct rlog_members next;
static struct rlog_status leader;

/* Node 1 is the leader, and nodes 2 and 3 are voters. All are connected and up to
 * date. */
static void
setup(void)
{
    rig_members(3, &now);
    leader = (struct rlog_status){.role = RLOG_LEADER,
                                  .id = 1,
                                  .leader = 1,
                                  .last_index = 1000,
                                  .commit_index = 1000,
                                  .peer_count = 2};
    for (uint32_t i = 0; i < 2; i++)
        leader.peers[i] = (struct rlog_peer_status){
            .id = i + 2, .is_voter = true, .is_connected = true, .match_index = 1000};
}

static enum rlog_change_state
step(enum rlog_target_role target, uint64_t id, const char *address)
{
    const struct rlog_change change = {.target = target, .id = id, .address = address};
    return rlog_change_next(&leader, &now, NOW_INDEX, &change, &next);
}

/* Makes the proposed membership in `next` the current one. If the node `id` is not a
 * peer of the leader yet, adds it as a connected peer with the given match index. */
static void
commit_next(uint64_t id, uint64_t match_index)
{
    bool is_known = false;
    now = next;
    for (uint32_t i = 0; i < leader.peer_count; i++)
        is_known = is_known || leader.peers[i].id == id;
    if (!is_known)
        leader.peers[leader.peer_count++] =
            (struct rlog_peer_status){.id = id, .is_connected = true, .match_index = match_index};
}

START_TEST(a_node_joins_as_a_standby_and_is_promoted_once_caught_up)
{
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_STEP);
    ck_assert_uint_eq(next.count, 4);
    ck_assert(!rlog_members_find(&next, 4)->is_voter);
    ck_assert_str_eq(rlog_members_find(&next, 4)->address, "four:1");
    now = next;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_DISCONNECTED);
    commit_next(4, 10);
    leader.peers[2].is_connected = false;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_DISCONNECTED);
    leader.peers[2].is_connected = true;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_CATCHING_UP);
    leader.peers[2].match_index = 1000 - RLOG_CHANGE_NEAR;
    leader.peers[2].is_recovering = true;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_CATCHING_UP);
    leader.peers[2].is_recovering = false;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, NULL), RLOG_CHANGE_STEP);
    ck_assert(rlog_members_find(&next, 4)->is_voter);
    now = next;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_DONE);
}
END_TEST

START_TEST(a_node_with_the_target_role_standby_is_not_promoted)
{
    ck_assert_int_eq(step(RLOG_TARGET_STANDBY, 4, "four:1"), RLOG_CHANGE_STEP);
    commit_next(4, 1000);
    ck_assert_int_eq(step(RLOG_TARGET_STANDBY, 4, "four:1"), RLOG_CHANGE_DONE);
}
END_TEST

START_TEST(a_connected_node_is_demoted_before_it_is_removed)
{
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 3, NULL), RLOG_CHANGE_STEP);
    ck_assert_uint_eq(next.count, 3);
    ck_assert(!rlog_members_find(&next, 3)->is_voter);
    now = next;
    leader.peers[1].is_voter = false;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 3, NULL), RLOG_CHANGE_STEP);
    ck_assert_ptr_null(rlog_members_find(&next, 3));
    now = next;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 3, NULL), RLOG_CHANGE_DONE);
}
END_TEST

START_TEST(a_disconnected_node_is_removed_in_one_step)
{
    leader.peers[1].is_connected = false;
    leader.peers[1].match_index = 50;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 3, NULL), RLOG_CHANGE_STEP);
    ck_assert_ptr_null(rlog_members_find(&next, 3));
}
END_TEST

/* While node 3 is down, both remaining voters are needed for a quorum. */
START_TEST(a_step_that_would_lose_the_quorum_is_rejected)
{
    leader.peers[1].is_connected = false;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 2, NULL), RLOG_CHANGE_TOO_FEW);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_STEP);
    commit_next(4, 1000);
    leader.peers[0].is_connected = false;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, NULL), RLOG_CHANGE_TOO_FEW);
    leader.peers[0].is_connected = true; /* Three of four voters are up. */
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, NULL), RLOG_CHANGE_STEP);
}
END_TEST

START_TEST(a_recovering_voter_does_not_count_towards_the_resulting_quorum)
{
    leader.peers[1].is_recovering = true;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 2, NULL), RLOG_CHANGE_TOO_FEW);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 2, "moved:1"), RLOG_CHANGE_TOO_FEW);
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 3, NULL), RLOG_CHANGE_STEP);
    leader.is_recovering = true;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 3, NULL), RLOG_CHANGE_TOO_FEW);
}
END_TEST

START_TEST(a_relayed_voter_does_not_count_towards_the_resulting_quorum)
{
    struct rlog_change change = {.target = RLOG_TARGET_REMOVED, .id = 3, .relayed_peers = 1};
    ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &change, &next),
                     RLOG_CHANGE_TOO_FEW);
    change.id = 2;
    ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &change, &next), RLOG_CHANGE_STEP);
}
END_TEST

START_TEST(a_step_waits_until_the_previous_step_is_replicated)
{
    leader.peers[1].match_index = NOW_INDEX - 1;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_BUSY);
    leader.peers[1].match_index = NOW_INDEX;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_STEP);
    leader.commit_index = NOW_INDEX - 1;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, "four:1"), RLOG_CHANGE_BUSY);
}
END_TEST

START_TEST(the_leader_and_the_last_voter_cannot_be_removed)
{
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 1, NULL), RLOG_CHANGE_LEADS);
    rig_members(1, &now);
    leader.peer_count = 0;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 1, NULL), RLOG_CHANGE_IMPOSSIBLE);
}
END_TEST

START_TEST(a_node_that_is_needed_stays_even_if_it_is_down)
{
    struct rlog_change change = {.target = RLOG_TARGET_REMOVED, .is_needed = true};
    leader.peers[1].is_connected = false;
    for (change.id = 1; change.id <= 3; change.id++)
        ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &change, &next),
                         RLOG_CHANGE_NEEDED);
}
END_TEST

START_TEST(an_addition_ends_only_when_no_member_lacks_a_segment)
{
    struct rlog_change change = {.target = RLOG_TARGET_VOTER, .id = 2, .is_needed = true};
    ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &change, &next),
                     RLOG_CHANGE_NEEDED);
}
END_TEST

START_TEST(a_standby_gets_no_vote_while_it_lacks_a_segment)
{
    struct rlog_change change = {.target = RLOG_TARGET_STANDBY, .id = 4, .address = "four:1"};
    change.is_needed = true;
    ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &change, &next), RLOG_CHANGE_STEP);
    commit_next(4, 1000);
    ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &change, &next), RLOG_CHANGE_DONE);
    change.target = RLOG_TARGET_VOTER;
    ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &change, &next),
                     RLOG_CHANGE_NEEDED);
}
END_TEST

START_TEST(a_standby_is_removed_while_a_voter_without_data_waits_for_it)
{
    ck_assert_int_eq(step(RLOG_TARGET_STANDBY, 4, "four:1"), RLOG_CHANGE_STEP);
    commit_next(4, 0);
    leader.peers[1].match_index = 0;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 4, NULL), RLOG_CHANGE_BUSY);
    leader.peers[1].is_recovering = true;
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 2, NULL), RLOG_CHANGE_BUSY);
    ck_assert_int_eq(step(RLOG_TARGET_REMOVED, 4, NULL), RLOG_CHANGE_STEP);
}
END_TEST

START_TEST(a_voter_is_demoted_only_if_the_others_can_continue)
{
    const struct rlog_change needed = {.target = RLOG_TARGET_STANDBY, .id = 2, .is_needed = true};
    ck_assert_int_eq(rlog_change_next(&leader, &now, NOW_INDEX, &needed, &next),
                     RLOG_CHANGE_NEEDED);
    ck_assert_int_eq(step(RLOG_TARGET_STANDBY, 1, NULL), RLOG_CHANGE_LEADS);
    leader.peers[1].is_connected = false;
    ck_assert_int_eq(step(RLOG_TARGET_STANDBY, 2, NULL), RLOG_CHANGE_TOO_FEW);
    for (uint64_t id = 3; id >= 2; id--) {
        ck_assert_int_eq(step(RLOG_TARGET_STANDBY, id, NULL), RLOG_CHANGE_STEP);
        ck_assert(!rlog_members_find(&next, id)->is_voter);
        now = next;
        ck_assert_int_eq(step(RLOG_TARGET_STANDBY, id, NULL), RLOG_CHANGE_DONE);
    }
    ck_assert_int_eq(step(RLOG_TARGET_STANDBY, 1, NULL), RLOG_CHANGE_IMPOSSIBLE);
}
END_TEST

START_TEST(addresses_are_checked_and_can_be_changed)
{
    const char *taken = now.members[1].address;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, NULL), RLOG_CHANGE_IMPOSSIBLE);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, ""), RLOG_CHANGE_IMPOSSIBLE);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 4, taken), RLOG_CHANGE_IMPOSSIBLE);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 2, "moved:1"), RLOG_CHANGE_STEP);
    ck_assert_str_eq(rlog_members_find(&next, 2)->address, "moved:1");
    ck_assert(rlog_members_find(&next, 2)->is_voter);
}
END_TEST

START_TEST(an_address_changes_only_if_the_other_voters_are_a_quorum)
{
    leader.peers[1].is_connected = false;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 1, "moved:1"), RLOG_CHANGE_TOO_FEW);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 2, "moved:1"), RLOG_CHANGE_TOO_FEW);
    ck_assert_int_eq(step(RLOG_TARGET_STANDBY, 2, "moved:1"), RLOG_CHANGE_TOO_FEW);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 3, "moved:1"), RLOG_CHANGE_STEP);
}
END_TEST

START_TEST(the_only_voter_can_change_its_address)
{
    rig_members(1, &now);
    leader.peer_count = 0;
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 1, "moved:1"), RLOG_CHANGE_STEP);
}
END_TEST

START_TEST(the_number_of_members_is_limited)
{
    rig_members(RLOG_MEMBERS_MAX, &now);
    ck_assert_int_eq(step(RLOG_TARGET_VOTER, 10, "ten:1"), RLOG_CHANGE_IMPOSSIBLE);
}
END_TEST

/* --- Data directory --- */

START_TEST(a_join_directory_is_empty_and_created_once)
{
    static const uint8_t cluster_id[] = "0123456789abcdef";
    struct diskrig g;
    diskrig_init(&g);
    dir_remove(g.dir);
    ck_assert_int_eq(disk_join(g.dir, 1, cluster_id, &g.error), ST_OK);
    ck_assert_int_eq(disk_join(g.dir, 1, cluster_id, &g.error), ST_EXISTS);
    for (int round = 0; round < 2; round++) {
        ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
        ck_assert(disk_is_joining(g.disk) && disk_is_rejoining(g.disk));
        const struct rlog_found *found = &disk_rlog(g.disk)->found;
        ck_assert_uint_eq(found->count, 0);
        ck_assert_uint_eq(found->snapshot.index, 0);
        ck_assert_uint_gt(found->term, 0);
        diskrig_close(&g, true);
    }
    diskrig_fini(&g);
}
END_TEST

/* The node has only the data that `data init` created, while the other nodes have
 * more. */
START_TEST(a_new_node_in_an_existing_cluster_is_marked_as_rejoining)
{
    struct diskrig g;
    struct rlog_status s;
    diskrig_init(&g);
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(!disk_is_rejoining(g.disk));
    ck_assert(!rlog_set_history_id(g.r, (struct history_id){7, 9}, true));
    diskrig_close(&g, false);
    ck_assert_int_eq(diskrig_open_disk(&g), ST_OK);
    ck_assert(disk_is_rejoining(g.disk) && !disk_is_joining(g.disk));
    auto history = history_id_text(disk_rlog(g.disk)->found.history);
    ck_assert_str_eq(history.text, "0000000000000007-0-00000009");
    diskrig_close(&g, false);
    diskrig_fini(&g);
    diskrig_init(&g);
    /* A single node elects itself and is not new. */
    ck_assert_int_eq(diskrig_open(&g), ST_OK);
    ck_assert(!rlog_is_new(g.r, 0));
    rlog_get_status(g.r, &s);
    ck_assert(!s.is_recovering);
    diskrig_fini(&g);
}
END_TEST

Suite *
suite_change(void)
{
    Suite *suite = suite_create("change");
    TCase *steps = tcase_create("steps");
    TCase *directory = tcase_create("directory");
    tcase_add_checked_fixture(steps, setup, NULL);
    tcase_add_test(steps, a_node_joins_as_a_standby_and_is_promoted_once_caught_up);
    tcase_add_test(steps, a_node_with_the_target_role_standby_is_not_promoted);
    tcase_add_test(steps, a_connected_node_is_demoted_before_it_is_removed);
    tcase_add_test(steps, a_disconnected_node_is_removed_in_one_step);
    tcase_add_test(steps, a_step_that_would_lose_the_quorum_is_rejected);
    tcase_add_test(steps, a_recovering_voter_does_not_count_towards_the_resulting_quorum);
    tcase_add_test(steps, a_relayed_voter_does_not_count_towards_the_resulting_quorum);
    tcase_add_test(steps, a_step_waits_until_the_previous_step_is_replicated);
    tcase_add_test(steps, the_leader_and_the_last_voter_cannot_be_removed);
    tcase_add_test(steps, a_node_that_is_needed_stays_even_if_it_is_down);
    tcase_add_test(steps, an_addition_ends_only_when_no_member_lacks_a_segment);
    tcase_add_test(steps, a_standby_gets_no_vote_while_it_lacks_a_segment);
    tcase_add_test(steps, a_standby_is_removed_while_a_voter_without_data_waits_for_it);
    tcase_add_test(steps, a_voter_is_demoted_only_if_the_others_can_continue);
    tcase_add_test(steps, addresses_are_checked_and_can_be_changed);
    tcase_add_test(steps, an_address_changes_only_if_the_other_voters_are_a_quorum);
    tcase_add_test(steps, the_only_voter_can_change_its_address);
    tcase_add_test(steps, the_number_of_members_is_limited);
    tcase_add_test(directory, a_join_directory_is_empty_and_created_once);
    tcase_add_test(directory, a_new_node_in_an_existing_cluster_is_marked_as_rejoining);
    suite_add_tcase(suite, steps);
    suite_add_tcase(suite, directory);
    return suite;
}
