/* Tests the workarounds (guards) for defects in the third-party Raft library, which are
 * the G rules in docs/internals/raft.md. Each scenario must pass with its guard and
 * fail without it. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include "raft/internal.h"
#include "raft/rlog.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

static bool
g1_stale_append(void)
{
    struct lone l;
    struct raft_append_entries_result m;
    uint64_t timestamp;
    lone_start(&l);
    lone_follow(&l, 5, 3);
    lone_append(&l, 3, 3, 2, 1, 0, 0, 0);
    ck_assert_int_eq(rlog_wire_get_append_result(blob_slice(l.sent[RLOG_FRAME_APPEND_RESULT]), &m,
                                                 &timestamp, &(uint8_t){0}),
                     ST_OK);
    bool ok = m.rejected == 0 && m.last_log_index == 0 && m.term == 5 && timestamp == 0;
    lone_end(&l);
    return ok;
}

START_TEST(g1_a_reply_to_an_older_term_carries_only_the_term)
{
    scenario_check(g1_stale_append, BROKEN_G1);
}
END_TEST

START_TEST(g1_an_ack_beyond_the_log_is_refused)
{
    struct lone l;
    struct bytes body = {0};
    lone_start(&l);
    uint64_t term = lone_lead(&l);
    struct raft_append_entries_result m = {.version = 2, .term = term, .last_log_index = 1000};
    rlog_wire_put_append_result(&body, &m, 0, 0);
    ck_assert_int_eq(rig_inject(l.n, 2, RLOG_FRAME_APPEND_RESULT, &body), ST_INVALID);
    bytes_fini(&body);
    lone_end(&l);
}
END_TEST

static bool
g2_new_leader(void)
{
    struct rig *rig = rig_new(3);
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    struct rig_node *leader = rig_leader(rig, 5000);
    ck_assert_int_eq(rig_submit(leader, 10, false, NULL), ST_OK);
    rig_run(rig, 300); /* Every node has committed everything. */
    struct rig_node *next = &rig->nodes[leader->id % 3 + 1];
    ck_assert_int_eq(rlog_transfer(leader->r, next->id, rig->now_ms), ST_OK);
    rig_run(rig, 100);
    struct rlog_status s = rig_status(next);
    bool ok = s.role == RLOG_LEADER && next->applied_terms[s.applied_index] == s.term;
    rig_free(rig);
    return ok;
}

START_TEST(g2_a_term_begins_with_a_committed_entry_of_its_own)
{
    scenario_check(g2_new_leader, BROKEN_G2);
}
END_TEST

static bool
g2_early_change(void)
{
    struct lone l;
    struct rlog_members members;
    uint64_t index;
    lone_start(&l);
    lone_lead(&l);
    rig_members(4, &members);
    members.members[3].is_voter = false;
    bool ok = rlog_change_members(l.n->r, &members, &index) == ST_AGAIN;
    lone_end(&l);
    return ok;
}

START_TEST(g2_no_change_before_an_entry_of_the_term_is_committed)
{
    scenario_check(g2_early_change, BROKEN_G2);
}
END_TEST

static bool
g3_change_mid_message(void)
{
    struct lone l;
    lone_start(&l);
    lone_follow(&l, 2, 1);
    /* Append the entries 2 to 4, of which entry 3 is a membership change. */
    lone_append(&l, 2, 2, 1, 1, 3, 0, 3);
    bool ok = l.n->r->raft.configuration_uncommitted_index == 3 && rig_status(l.n).last_index == 4;
    lone_end(&l);
    return ok;
}

START_TEST(g3_a_change_inside_a_message_is_recorded_at_its_own_index)
{
    scenario_check(g3_change_mid_message, BROKEN_G3);
}
END_TEST

static bool
g4_low_rejection(void)
{
    struct lone l;
    raft_index match;
    lone_start(&l);
    uint64_t term = lone_lead(&l);
    for (int i = 0; i < 20; i++)
        ck_assert_int_eq(rig_submit(l.n, 10, false, NULL), ST_OK);
    lone_result(&l, 2, term, 0, 10);
    /* This rejection makes the leader probe from index 10. */
    lone_result(&l, 2, term, 12, 10);
    /* The peer reports a last index below its match index. The reply is stale, or the
     * peer's log starts later. */
    lone_result(&l, 2, term, 10, 5);
    bool ok = raft_match_index(&l.n->r->raft, 2, &match) == 0 && match == 10;
    /* The leader must treat the last index in this rejection (5) as the peer's match
     * index (10). */
    lone_result(&l, 2, term, 12, 5);
    lone_result(&l, 2, term, 0, 15);
    ok = ok && raft_match_index(&l.n->r->raft, 2, &match) == 0 && match == 15;
    lone_end(&l);
    return ok;
}

START_TEST(g4_a_rejection_below_the_match_does_not_stop_the_leader)
{
    scenario_check(g4_low_rejection, BROKEN_G4);
}
END_TEST

static bool
g5_commit_back(void)
{
    struct lone l;
    lone_start(&l);
    lone_follow(&l, 2, 8);
    lone_append(&l, 2, 2, 8, 2, 0, 5, 0);
    bool ok = rig_status(l.n).commit_index == 5;
    lone_append(&l, 2, 2, 2, 2, 0, 9, 0); /* This message ends at index 2. */
    ok = ok && rig_status(l.n).commit_index == 5 && l.n->fatal == ST_OK;
    /* The Raft library has now lowered its own commit index, and would allow the
     * committed entry 4 to be replaced. */
    lone_append(&l, 3, 3, 3, 2, 1, 0, 0);
    ok = ok && l.n->fatal == ST_CONFLICT && rig_status(l.n).role == RLOG_STOPPED;
    lone_end(&l);
    return ok;
}

START_TEST(g5_the_commit_index_stays_and_nothing_below_it_is_replaced)
{
    scenario_check(g5_commit_back, BROKEN_G5);
}
END_TEST

static bool
g6_below_log(void)
{
    struct lone l;
    struct raft_append_entries_result m;
    uint64_t timestamp;
    lone_start(&l);
    l.entry_bytes = 30000;
    lone_follow(&l, 2, 1000);
    lone_append(&l, 2, 2, 1000, 2, 0, 1000, 0);
    for (int i = 0; i < 200 && rig_status(l.n).applied_index < 1000; i++)
        rig_run(l.rig, 1);
    rig_snapshot(l.rig, l.n);
    memdisk_snapshots(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_gt(rig_status(l.n).first_index, 400);
    l.entry_bytes = 8;
    /* A delayed message that starts at the beginning of the log. */
    lone_append(&l, 2, 2, 0, 0, 3, 900, 0);
    bool ok = rig_status(l.n).last_index == 1000 && l.n->fatal == ST_OK;
    ck_assert_int_eq(rlog_wire_get_append_result(blob_slice(l.sent[RLOG_FRAME_APPEND_RESULT]), &m,
                                                 &timestamp, &(uint8_t){0}),
                     ST_OK);
    ok = ok && m.rejected == 0 && m.last_log_index == 900;
    lone_end(&l);
    return ok;
}

START_TEST(g6_entries_from_below_the_log_are_not_appended)
{
    scenario_check(g6_below_log, BROKEN_G6);
}
END_TEST

static bool
g8_past_timeout(void)
{
    struct lone l;
    lone_start(&l);
    l.rig->now_ms += 5000;
    rlog_tick(l.n->r, l.rig->now_ms); /* The timer fires. */
    l.n->r->raft.election_timer_start = 0;
    bool ok = rlog_deadline(l.n->r) >= l.rig->now_ms + 5;
    lone_end(&l);
    return ok;
}

START_TEST(g8_a_timeout_in_the_past_does_not_spin)
{
    scenario_check(g8_past_timeout, BROKEN_G8);
}
END_TEST

START_TEST(g9_a_rejected_change_leaves_no_entry)
{
    struct lone l;
    struct rlog_members members;
    uint64_t index;
    lone_start(&l);
    uint64_t term = lone_lead(&l);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    memdisk_sync(&l.n->disk, l.n->r, l.rig->now_ms);
    lone_result(&l, 2, term, 0, 2);
    rig_members(4, &members);
    members.members[3].is_voter = false;
    ck_assert_int_eq(rlog_change_members(l.n->r, &members, &index), ST_OK);
    ck_assert_uint_eq(index, 3);
    ck_assert_int_eq(rlog_change_members(l.n->r, &members, &index), ST_AGAIN);
    ck_assert_uint_eq(raft_last_index(&l.n->r->raft), 3);
    ck_assert_int_eq(rig_submit(l.n, 1, false, &index), ST_OK);
    ck_assert_uint_eq(index, 4);
    lone_end(&l);
}
END_TEST

static bool
g10_refusal(void)
{
    struct lone l;
    struct bytes body = {0};
    struct raft_request_vote_result m;
    lone_start(&l);
    lone_follow(&l, 9, 3);
    struct raft_request_vote request = {.version = 2,
                                        .term = 5,
                                        .candidate_id = 3,
                                        .last_log_index = 9,
                                        .last_log_term = 5,
                                        .pre_vote = true};
    rlog_wire_put_vote(&body, &request);
    ck_assert_int_eq(rig_inject(l.n, 3, RLOG_FRAME_VOTE, &body), ST_OK);
    ck_assert_int_eq(rlog_wire_get_vote_result(blob_slice(l.sent[RLOG_FRAME_VOTE_RESULT]), &m),
                     ST_OK);
    bool ok = !m.vote_granted && m.pre_vote && m.term == 9;
    bytes_fini(&body);
    lone_end(&l);
    return ok;
}

START_TEST(g10_a_pre_vote_refusal_carries_the_newer_term)
{
    scenario_check(g10_refusal, BROKEN_G10);
}
END_TEST

static bool
g11_vote_result(void)
{
    struct lone l;
    struct bytes body = {0};
    lone_start(&l);
    lone_lead(&l);
    uint64_t stepped = l.n->r->raft.now;
    struct raft_request_vote_result m = {
        .version = 2, .term = 2, .vote_granted = true, .pre_vote = false};
    rlog_wire_put_vote_result(&body, &m);
    l.rig->now_ms += 7;
    ck_assert_int_eq(rig_inject(l.n, 3, RLOG_FRAME_VOTE_RESULT, &body), ST_OK);
    /* The vote result was not passed to the Raft library. */
    bool ok = l.n->r->raft.now == stepped;
    bytes_fini(&body);
    lone_end(&l);
    return ok;
}

START_TEST(g11_vote_results_reach_the_library_only_as_candidate)
{
    scenario_check(g11_vote_result, BROKEN_G11);
}
END_TEST

static bool
g12_repeated_install(void)
{
    struct rig *rig = rig_new(3);
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t id = leader->id % 3 + 1;
    rig_stop(rig, id, false, true);
    for (int i = 0; i < 1500; i++) {
        ck_assert_int_eq(rig_submit(leader, 40000, false, NULL), ST_OK);
        rig_run(rig, i % 20 == 0);
    }
    rig_run(rig, 300);
    leader->snapshot_bytes = 5000000;
    rig_snapshot(rig, leader);
    rig_run(rig, 5);
    rig->nodes[id].is_disk_stopped = true;
    ck_assert_int_eq(rig_start(rig, id, false), ST_OK);
    rig_run(rig, 1400);
    bool ok = rig->frames_sent[RLOG_FRAME_SNAPSHOT_OFFER] <= 4;
    rig->nodes[id].is_disk_stopped = false;
    rig_converge(rig, 1500, 5000);
    rig_free(rig);
    return ok;
}

START_TEST(g12_a_running_transfer_is_not_restarted)
{
    scenario_check(g12_repeated_install, BROKEN_G12);
}
END_TEST

static bool
g13_second_change_replaced(void)
{
    struct lone l;
    struct rlog_members members;
    lone_start(&l);
    lone_append(&l, 2, 2, 1, 1, 1, 1, 2); /* Entry 2 changes to four members. */
    /* The commit of entry 2 arrives together with the next change. */
    lone_append(&l, 2, 2, 2, 2, 1, 2, 3);
    lone_append(&l, 3, 3, 2, 2, 1, 2, 0); /* Another leader replaces that change. */
    bool ok = rlog_newest_members(l.n->r, &members) == 2 && members.count == 4;
    lone_end(&l);
    return ok;
}

START_TEST(g13_a_replaced_change_restores_the_previous_configuration)
{
    scenario_check(g13_second_change_replaced, BROKEN_G13);
}
END_TEST

/* Node 4 is promoted while it is isolated. Then a voter and the leader stop, and the
 * leader restarts. The three running nodes must elect a leader. */
static bool
elected_with_an_unaware_voter(void)
{
    struct rig *rig = rig_new(4);
    struct rlog_members members;
    uint64_t index;
    rig_members(3, &members);
    for (unsigned i = 1; i <= 4; i++) {
        memdisk_fini(&rig->nodes[i].disk);
        memdisk_init(&rig->nodes[i].disk, &members);
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    }
    while (rig->nodes[1].leader == 0)
        rig_run(rig, 1);
    struct rig_node *leader = &rig->nodes[rig->nodes[1].leader];
    rig_run(rig, 100);
    rig_members(4, &members);
    members.members[3].is_voter = false;
    ck_assert_int_eq(rlog_change_members(leader->r, &members, &index), ST_OK);
    rig_converge(rig, index, 3000);
    rig_cut(rig, 4, true);
    members.members[3].is_voter = true;
    ck_assert_int_eq(rlog_change_members(leader->r, &members, &index), ST_OK);
    rig_run(rig, 100);
    ck_assert_uint_ge(rig_status(leader).commit_index, index);
    uint64_t id = leader->id;
    rig_stop(rig, id % 3 + 1, false, true);
    rig_stop(rig, id, false, true);
    rig_cut(rig, 4, false);
    ck_assert_int_eq(rig_start(rig, id, false), ST_OK);
    rig_run(rig, 10000);
    bool ok = rig->nodes[4].leader != 0;
    if (ok)
        rig_converge(rig, index, 3000);
    rig_free(rig);
    return ok;
}

START_TEST(a_standby_that_missed_its_promotion_still_votes)
{
    scenario_check(elected_with_an_unaware_voter, BROKEN_STANDBY);
}
END_TEST

/* A three-node cluster whose leader is about to demote one follower. */
struct demotion {
    struct rig *rig;
    struct rig_node *leader;
    struct rig_node *demoted;
    struct rig_node *other;
};

static struct demotion
demotion_begin(void)
{
    struct demotion d = {.rig = rig_new(3)};
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(d.rig, i, false), ST_OK);
    d.leader = rig_leader(d.rig, 5000);
    d.demoted = &d.rig->nodes[d.leader->id % 3 + 1];
    d.other = &d.rig->nodes[d.demoted->id % 3 + 1];
    rig_run(d.rig, 100);
    return d;
}

static uint64_t
demotion_propose(struct demotion *d)
{
    struct rlog_members members;
    uint64_t index;
    rig_members(3, &members);
    members.members[d->demoted->id - 1].is_voter = false;
    ck_assert_int_eq(rlog_change_members(d->leader->r, &members, &index), ST_OK);
    return index;
}

/* The demotion is proposed while the other follower is unreachable, and then the leader
 * stops. The two remaining nodes are a quorum of the old configuration. */
static bool
elected_after_a_demotion_that_was_lost(void)
{
    struct demotion d = demotion_begin();
    rig_cut(d.rig, d.other->id, true);
    uint64_t index = demotion_propose(&d);
    rig_run(d.rig, 100);
    ck_assert_uint_lt(rig_status(d.leader).commit_index, index);
    rig_stop(d.rig, d.leader->id, false, true);
    rig_cut(d.rig, d.other->id, false);
    rig_run(d.rig, 10000);
    bool ok = d.other->leader != 0;
    if (ok)
        rig_converge(d.rig, index, 3000);
    rig_free(d.rig);
    return ok;
}

START_TEST(an_uncommitted_demotion_leaves_a_quorum)
{
    scenario_check(elected_after_a_demotion_that_was_lost, BROKEN_DEMOTED);
}
END_TEST

/* The entries that were withheld from the demoted node are sent as soon as the change
 * commits. */
START_TEST(a_demoted_node_learns_of_its_demotion_after_the_commit)
{
    struct demotion d = demotion_begin();
    struct rlog_members known;
    d.other->is_disk_stopped = true;
    uint64_t index = demotion_propose(&d);
    ck_assert_int_eq(rig_submit(d.leader, 100, false, NULL), ST_OK);
    rig_run(d.rig, 60);
    ck_assert_uint_eq(rig_status(d.demoted).last_index, index - 1);
    d.other->is_disk_stopped = false;
    for (int i = 0; rig_status(d.leader).applied_index < index + 1 && i < 1000; i++)
        rig_run(d.rig, 1);
    rig_run(d.rig, 2);
    ck_assert_uint_ge(rig_status(d.demoted).last_index, index + 1);
    ck_assert_uint_eq(rlog_newest_members(d.demoted->r, &known), index);
    ck_assert(!known.members[d.demoted->id - 1].is_voter);
    rig_converge(d.rig, index + 1, 3000);
    rig_free(d.rig);
}
END_TEST

Suite *
suite_guards(void)
{
    Suite *s = suite_create("guards");
    TCase *t = tcase_create("directed");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, g1_a_reply_to_an_older_term_carries_only_the_term);
    tcase_add_test(t, g1_an_ack_beyond_the_log_is_refused);
    tcase_add_test(t, g2_a_term_begins_with_a_committed_entry_of_its_own);
    tcase_add_test(t, g2_no_change_before_an_entry_of_the_term_is_committed);
    tcase_add_test(t, g3_a_change_inside_a_message_is_recorded_at_its_own_index);
    tcase_add_test(t, g4_a_rejection_below_the_match_does_not_stop_the_leader);
    tcase_add_test(t, g5_the_commit_index_stays_and_nothing_below_it_is_replaced);
    tcase_add_test(t, g6_entries_from_below_the_log_are_not_appended);
    tcase_add_test(t, g8_a_timeout_in_the_past_does_not_spin);
    tcase_add_test(t, g9_a_rejected_change_leaves_no_entry);
    tcase_add_test(t, g10_a_pre_vote_refusal_carries_the_newer_term);
    tcase_add_test(t, g11_vote_results_reach_the_library_only_as_candidate);
    tcase_add_test(t, g12_a_running_transfer_is_not_restarted);
    tcase_add_test(t, g13_a_replaced_change_restores_the_previous_configuration);
    tcase_add_test(t, a_standby_that_missed_its_promotion_still_votes);
    tcase_add_test(t, an_uncommitted_demotion_leaves_a_quorum);
    tcase_add_test(t, a_demoted_node_learns_of_its_demotion_after_the_commit);
    suite_add_tcase(s, t);
    return s;
}
