/* Tests the recovering state after a machine crash. A scenario must pass with its rule
 * and fail without it. A node's position is the term and index of its last log entry,
 * which it reports to its peers. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include "raft/internal.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

/* Restarts node 1 after a machine crash. Its log has entry 1 and four entries of term
 * 2. */
static void
crashed_start(struct lone *l)
{
    lone_start(l);
    lone_follow(l, 2, 5);
    l->n->disk.sync_requested = l->n->disk.written;
    memdisk_sync(&l->n->disk, l->n->r, l->rig->now_ms);
    rig_stop(l->rig, 1, true, false);
    ck_assert_int_eq(rig_start(l->rig, 1, true), ST_OK);
    rlog_peer_up(l->n->r, 2, l->rig->now_ms);
    rlog_peer_up(l->n->r, 3, l->rig->now_ms);
    rlog_tick(l->n->r, l->rig->now_ms);
    ck_assert_uint_eq(rig_status(l->n).last_index, 5);
}

static void
request_vote(struct lone *l, uint64_t term, uint64_t last_index, uint64_t last_term)
{
    struct bytes body = {0};
    struct raft_request_vote m = {.version = 2,
                                  .term = term,
                                  .candidate_id = 2,
                                  .last_log_index = last_index,
                                  .last_log_term = last_term};
    rlog_wire_put_vote(&body, &m);
    ck_assert_int_eq(rig_inject(l->n, 2, RLOG_FRAME_VOTE, &body), ST_OK);
    bytes_fini(&body);
}

static bool
granted(struct lone *l)
{
    struct raft_request_vote_result m;
    struct blob *b = l->sent[RLOG_FRAME_VOTE_RESULT];
    return b != NULL && rlog_wire_get_vote_result(blob_slice(b), &m) == ST_OK && m.vote_granted;
}

static void
send_position(struct lone *l, uint64_t peer, uint64_t index, uint64_t term)
{
    struct bytes body = {0};
    struct rlog_position p = {.last_term = term, .last_index = index, .is_reply = true};
    rlog_wire_put_position(&body, &p);
    ck_assert_int_eq(rig_inject(l->n, peer, RLOG_FRAME_POSITION, &body), ST_OK);
    bytes_fini(&body);
}

static bool
recovering_node_abstains(void)
{
    struct lone l;
    struct bytes body = {0};
    struct raft_timeout_now now = {.term = 4, .last_log_index = 5, .last_log_term = 2};
    crashed_start(&l);
    bool ok = rig_status(l.n).is_recovering;
    rig_run(l.rig, 5000);
    /* A recovering node does not campaign. */
    ok = ok && rig_status(l.n).role == RLOG_FOLLOWER;
    request_vote(&l, 9, 50, 8);
    ok = ok && !granted(&l); /* A recovering node does not vote. */
    lone_append(&l, 2, 4, 5, 2, 0, 0, 0);
    rlog_wire_put_timeout_now(&body, &now);
    ck_assert_int_eq(rig_inject(l.n, 2, RLOG_FRAME_TIMEOUT_NOW, &body), ST_OK);
    /* A recovering node ignores a leadership transfer. */
    ok = ok && rig_status(l.n).role == RLOG_FOLLOWER;
    bytes_fini(&body);
    lone_end(&l);
    return ok;
}

START_TEST(a_crashed_node_neither_votes_nor_campaigns)
{
    scenario_check(recovering_node_abstains, BROKEN_GATE);
}
END_TEST

static bool
recovery_needs_own_term(void)
{
    struct lone l;
    crashed_start(&l);
    /* Node 2 reports its last entry before it is elected. */
    send_position(&l, 2, 5, 2);
    /* The new leader has not yet committed an entry of its own term. */
    lone_append(&l, 2, 7, 5, 2, 0, 3, 0);
    memdisk_deliver(&l.n->disk, l.n->r, l.rig->now_ms);
    bool ok = rig_status(l.n).is_recovering;
    send_position(&l, 2, 6, 7);
    lone_append(&l, 2, 7, 5, 2, 1, 3, 0);
    lone_append(&l, 2, 7, 6, 7, 0, 6, 0);     /* The leader's own entry is committed. */
    ok = ok && rig_status(l.n).is_recovering; /* This node has not synced that entry. */
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ok = ok && rig_status(l.n).is_recovering;
    memdisk_sync(&l.n->disk, l.n->r, l.rig->now_ms);
    ok = ok && !rig_status(l.n).is_recovering && l.n->disk.recoveries_done == 1;
    lone_end(&l);
    return ok;
}

START_TEST(recovery_ends_at_a_synced_commit_of_the_leaders_own_term)
{
    scenario_check(recovery_needs_own_term, BROKEN_GATE_TERM);
}
END_TEST

/* Entries 6 to 9 were lost in the crash, and the leader that relies on them is still in
 * office. */
static bool
recovery_needs_lost_entries(void)
{
    struct lone l;
    crashed_start(&l);
    bool ok = rig_status(l.n).term == 2 && l.n->disk.term == 2;
    send_position(&l, 2, 9, 2);
    /* Index 5 is committed, synced and of the leader's term. */
    lone_append(&l, 2, 2, 5, 2, 0, 5, 0);
    ok = ok && rig_status(l.n).is_recovering;
    lone_append(&l, 2, 2, 5, 2, 4, 8, 0);
    memdisk_deliver(&l.n->disk, l.n->r, l.rig->now_ms);
    ok = ok && rig_status(l.n).is_recovering;
    lone_append(&l, 2, 2, 9, 2, 0, 9, 0);
    ok = ok && !rig_status(l.n).is_recovering;
    lone_end(&l);
    return ok;
}

START_TEST(recovery_lasts_until_the_leaders_reported_log_end)
{
    scenario_check(recovery_needs_lost_entries, BROKEN_GATE_END);
}
END_TEST

/* The next leader's log can be shorter than the previous leader's uncommitted log. */
START_TEST(a_new_leader_must_report_its_own_position)
{
    struct lone l;
    crashed_start(&l);
    send_position(&l, 2, 900, 2);
    lone_append(&l, 2, 2, 5, 2, 1, 5, 0);
    memdisk_deliver(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert(rig_status(l.n).is_recovering);
    unsigned reported = l.sent_count[RLOG_FRAME_POSITION];
    lone_append(&l, 3, 4, 6, 2, 1, 5, 0);
    memdisk_deliver(&l.n->disk, l.n->r, l.rig->now_ms);
    rig_run(l.rig, 200);
    /* The node asks the new leader for its last entry. */
    ck_assert_uint_gt(l.sent_count[RLOG_FRAME_POSITION], reported);
    ck_assert(rig_status(l.n).is_recovering);
    send_position(&l, 3, 7, 4);
    lone_append(&l, 3, 4, 7, 4, 0, 7, 0);
    ck_assert(!rig_status(l.n).is_recovering);
    lone_end(&l);
}
END_TEST

static bool
votes_for_best_log(void)
{
    struct lone l;
    crashed_start(&l);
    send_position(&l, 2, 9, 2);
    request_vote(&l, 9, 50, 8);
    bool ok = !granted(&l); /* Node 3 has not reported its last entry yet. */
    send_position(&l, 3, 7, 2);
    request_vote(&l, 10, 8, 2);
    ok = ok && !granted(&l); /* The candidate does not have the most recent log. */
    request_vote(&l, 11, 9, 2);
    ok = ok && granted(&l);
    rig_run(l.rig, 5000);
    /* The node does not campaign, because its own log is not the most recent. */
    ok = ok && rig_status(l.n).role == RLOG_FOLLOWER;
    lone_end(&l);
    return ok;
}

START_TEST(a_recovering_node_that_knows_all_positions_votes_for_the_best_log)
{
    scenario_check(votes_for_best_log, BROKEN_GATE_RELAX);
}
END_TEST

/* The leader was deposed before any entry of its term was committed. */
START_TEST(a_silent_leader_does_not_keep_a_recovering_node_from_voting)
{
    struct lone l;
    crashed_start(&l);
    /* Node 2's more recent log keeps node 1 from campaigning. */
    send_position(&l, 2, 9, 2);
    send_position(&l, 3, 5, 2);
    lone_append(&l, 2, 7, 5, 2, 0, 3, 0);
    request_vote(&l, 8, 9, 2);
    ck_assert(!granted(&l)); /* A leader exists. */
    lone_append(&l, 2, 8, 5, 2, 0, 3, 0);
    rig_run(l.rig, 2500);
    ck_assert(rig_status(l.n).is_recovering);
    request_vote(&l, 9, 4, 2);
    ck_assert(!granted(&l)); /* The candidate does not have the most recent log. */
    request_vote(&l, 10, 9, 2);
    ck_assert(granted(&l));
    lone_end(&l);
}
END_TEST

static bool
complete_cluster_crash(void)
{
    struct rig *rig = rig_new(3);
    uint64_t index = 0;
    /* Disable the grace period, after which a recovering node would vote without having
     * caught up. */
    rig->grace_ms = 0;
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    struct rig_node *leader = rig_leader(rig, 5000);
    for (int i = 0; i < 100; i++)
        ck_assert_int_eq(rig_submit(leader, 100, true, &index), ST_OK);
    rig_run(rig, 200);
    for (unsigned i = 1; i <= 3; i++)
        rig_stop(rig, i, true, false);
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, true), ST_OK);
    uint64_t from_ms = rig->now_ms;
    while (rig->now_ms < from_ms + 5000 && rig->nodes[1].leader == 0)
        rig_run(rig, 1);
    bool ok = rig->nodes[1].leader != 0;
    if (ok) {
        rig_converge(rig, index, 3000);
        for (unsigned i = 1; i <= 3; i++)
            ok = ok && !rig_status(&rig->nodes[i]).is_recovering;
    }
    rig_free(rig);
    return ok;
}

START_TEST(a_full_power_failure_recovers_immediately_with_the_best_log)
{
    scenario_check(complete_cluster_crash, BROKEN_GATE_RELAX);
}
END_TEST

START_TEST(the_grace_period_ends_recovery_if_there_is_no_leader)
{
    struct lone l;
    crashed_start(&l);
    rig_run(l.rig, 29000);
    /* A leader's message restarts the grace period. */
    lone_append(&l, 2, 4, 5, 2, 0, 0, 0);
    rig_run(l.rig, 29000);
    request_vote(&l, 9, 5, 2);
    ck_assert(!granted(&l) && rig_status(l.n).role == RLOG_FOLLOWER);
    rig_run(l.rig, 5000);
    /* A pre-vote cannot lose anything. */
    ck_assert_int_eq(rig_status(l.n).role, RLOG_CANDIDATE);
    ck_assert_uint_eq(l.n->disk.votes_after_grace + l.n->disk.recoveries_done, 0);
    if (_i == 0)
        request_vote(&l, 9, 5, 2);
    else
        (void)lone_lead(&l);
    ck_assert(_i != 0 || granted(&l));
    ck_assert(!rig_status(l.n).is_recovering);
    ck_assert_uint_eq(l.n->disk.votes_after_grace, 1);
    lone_end(&l);
}
END_TEST

START_TEST(a_late_vote_for_a_recovering_candidate_is_left_to_that_candidate)
{
    struct lone l;
    struct bytes body = {0};
    crashed_start(&l);
    rig_run(l.rig, 35000);
    rlog_wire_put_position(
        &body, &(struct rlog_position){.last_term = 2, .last_index = 6, .is_recovering = true});
    ck_assert_int_eq(rig_inject(l.n, 2, RLOG_FRAME_POSITION, &body), ST_OK);
    request_vote(&l, 9, 6, 2);
    ck_assert(granted(&l));
    ck_assert_uint_eq(l.n->disk.votes_after_grace, 0);
    bytes_fini(&body);
    lone_end(&l);
}
END_TEST

/* The leader replaces entry 4. The node has stopped with the commit index 3 or 4. */
START_TEST(entries_committed_before_a_stop_are_not_replaced)
{
    struct lone l;
    crashed_start(&l);
    rig_stop(l.rig, 1, false, false);
    l.n->disk.commit = 3 + (uint64_t)_i;
    ck_assert_int_eq(rig_start(l.rig, 1, false), ST_OK);
    rlog_peer_up(l.n->r, 2, l.rig->now_ms);
    lone_append(&l, 2, 7, 3, 2, 1, 0, 0);
    ck_assert_int_eq(l.n->fatal, _i == 0 ? ST_OK : ST_CONFLICT);
    ck_assert_uint_eq(rig_status(l.n).last_index, _i == 0 ? 4 : 5);
    lone_end(&l);
}
END_TEST

/* Node 3 has the candidate's last entry, or a later one. */
START_TEST(a_late_vote_is_recorded_only_if_a_voter_may_have_a_newer_log)
{
    struct lone l;
    crashed_start(&l);
    rig_run(l.rig, 35000);
    send_position(&l, 2, 6, 2);
    send_position(&l, 3, 6 + (uint64_t)_i, 2);
    request_vote(&l, 9, 6, 2);
    ck_assert(granted(&l));
    ck_assert_uint_eq(l.n->disk.votes_after_grace, (unsigned)_i);
    lone_end(&l);
}
END_TEST

/* Submits one entry per millisecond to three nodes while a follower restarts twice, the
 * second time during recovery. The follower's machine crashes or, if is_empty is true,
 * its log is quarantined. */
static bool
follower_restarts(bool is_empty)
{
    struct rig *rig = rig_new(3);
    uint64_t index = 0;
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *n = &rig->nodes[leader->id % 3 + 1];
    uint64_t term = leader->term;
    uint64_t recovering_ms = 0;
    for (int i = 0; i < 2000; i++) {
        ck_assert_int_eq(rig_submit(leader, 100, false, &index), ST_OK);
        rig_run(rig, 1);
        if (i == 120) {
            ck_assert_uint_lt(n->disk.synced, n->disk.written);
            rig_stop(rig, n->id, !is_empty, true);
            if (is_empty)
                memdisk_wipe(&n->disk);
            n->is_rejoining = is_empty;
        }
        if (i == 132) {
            ck_assert(rig_status(n).is_recovering);
            rig_stop(rig, n->id, !is_empty, true);
        }
        if (i == 130 || i == 140)
            ck_assert_int_eq(rig_start(rig, n->id, !is_empty), ST_OK);
        recovering_ms += n->r != NULL && rig_status(n).is_recovering;
    }
    bool ok = leader->role == RLOG_LEADER && leader->term == term && !rig_status(n).is_recovering &&
              recovering_ms > 0 && recovering_ms < 500;
    if (ok)
        rig_converge(rig, index, 3000);
    rig_free(rig);
    return ok;
}

static bool
crashed_follower(void)
{
    return follower_restarts(false);
}

static bool
empty_follower(void)
{
    return follower_restarts(true);
}

START_TEST(a_follower_recovers_under_load_without_an_election)
{
    scenario_check(crashed_follower, BROKEN_LOST_TAIL);
    scenario_check(empty_follower, BROKEN_LOST_TAIL);
}
END_TEST

/* Drops the frames in which node 2 reports its last entry and whether it is
 * recovering. */
static bool
drop_reports(struct rig *rig, struct rig_frame *frame)
{
    (void)rig;
    return frame->from != 2;
}

/* The standby's machine crashes before it receives its promotion. According to its own
 * log it is not a voter, but the leader has stepped down and needs its vote. */
START_TEST(a_crashed_standby_votes_for_the_node_that_promoted_it)
{
    struct rig *rig = rig_new(2);
    struct rlog_members members;
    uint64_t index = 0;
    rig_members(1, &members);
    for (unsigned i = 1; i <= 2; i++) {
        memdisk_fini(&rig->nodes[i].disk);
        memdisk_init(&rig->nodes[i].disk, &members);
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    }
    struct rig_node *leader = &rig->nodes[1];
    rig_run(rig, 1000);
    rig_members(2, &members);
    members.members[1].is_voter = false;
    ck_assert_int_eq(rlog_change_members(leader->r, &members, &index), ST_OK);
    rig_converge(rig, index, 3000);
    rig_run(rig, 2000);
    ck_assert(!rig_status(leader).peers[0].is_recovering);
    rig_stop(rig, 2, false, true);
    rig->watch = drop_reports;
    ck_assert_int_eq(rig_start(rig, 2, false), ST_OK);
    rig_run(rig, 2000);
    ck_assert(rig_status(leader).peers[0].is_connected);
    /* The leader assumes that the peer is recovering until the peer's report
     * arrives. */
    ck_assert(rig_status(leader).peers[0].is_recovering);
    rig->watch = NULL;
    rig_run(rig, 2000); /* The peer repeats its report in each reply. */
    ck_assert(!rig_status(leader).peers[0].is_recovering);
    rig_cut(rig, 2, true);
    members.members[1].is_voter = true;
    ck_assert_int_eq(rlog_change_members(leader->r, &members, &index), ST_OK);
    rig_stop(rig, 2, true, true);
    rig_run(rig, 5000);
    ck_assert_int_ne(rig_status(leader).role, RLOG_LEADER);
    ck_assert_int_eq(rig_start(rig, 2, true), ST_OK);
    rig_cut(rig, 2, false);
    rig_run(rig, 1);
    ck_assert(rig_status(&rig->nodes[2]).is_recovering);
    ck_assert_ptr_eq(rig_leader(rig, 10000), leader);
    rig_converge(rig, index, 3000);
    rig_free(rig);
}
END_TEST

Suite *
suite_recovery(void)
{
    Suite *s = suite_create("recovery");
    TCase *t = tcase_create("directed");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, a_crashed_node_neither_votes_nor_campaigns);
    tcase_add_test(t, recovery_ends_at_a_synced_commit_of_the_leaders_own_term);
    tcase_add_test(t, recovery_lasts_until_the_leaders_reported_log_end);
    tcase_add_test(t, a_new_leader_must_report_its_own_position);
    tcase_add_test(t, a_recovering_node_that_knows_all_positions_votes_for_the_best_log);
    tcase_add_test(t, a_silent_leader_does_not_keep_a_recovering_node_from_voting);
    tcase_add_test(t, a_full_power_failure_recovers_immediately_with_the_best_log);
    tcase_add_loop_test(t, the_grace_period_ends_recovery_if_there_is_no_leader, 0, 2);
    tcase_add_loop_test(t, entries_committed_before_a_stop_are_not_replaced, 0, 2);
    tcase_add_test(t, a_late_vote_for_a_recovering_candidate_is_left_to_that_candidate);
    tcase_add_loop_test(t, a_late_vote_is_recorded_only_if_a_voter_may_have_a_newer_log, 0, 2);
    tcase_add_test(t, a_follower_recovers_under_load_without_an_election);
    tcase_add_test(t, a_crashed_standby_votes_for_the_node_that_promoted_it);
    suite_add_tcase(s, t);
    return s;
}
