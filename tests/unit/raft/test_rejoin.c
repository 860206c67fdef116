/* Tests a node that rejoins after its log was quarantined. It starts empty, and may not
 * vote until it has caught up (rule GATE_STRICT in docs/internals/raft.md). The leader
 * must reset the node's match index. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include "raft/change.h"
#include "raft/internal.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

static void
links_up(struct lone *l)
{
    rlog_peer_up(l->n->r, 2, l->rig->now_ms);
    rlog_peer_up(l->n->r, 3, l->rig->now_ms);
    rlog_tick(l->n->r, l->rig->now_ms);
}

/* Restarts node 1 with its log quarantined. It had entries of term 2 up to index 5. */
static void
empty_start(struct lone *l)
{
    lone_start(l);
    lone_follow(l, 2, 5);
    rig_stop(l->rig, 1, false, false);
    memdisk_wipe(&l->n->disk);
    l->n->is_rejoining = true;
    ck_assert_int_eq(rig_start(l->rig, 1, false), ST_OK);
    links_up(l);
}

/* Restarts node 1 with its log quarantined, then replicates entries 1 to 4 to it. */
static void
partial_start(struct lone *l)
{
    empty_start(l);
    lone_append(l, 2, 3, 0, 0, 4, 0, 1);
    memdisk_deliver(&l->n->disk, l->n->r, l->rig->now_ms);
    ck_assert_uint_eq(rig_status(l->n).last_index, 4);
}

static bool
votes_for(struct lone *l, uint64_t term, uint64_t last_index, uint64_t last_term)
{
    struct bytes body = {0};
    struct raft_request_vote_result result;
    struct raft_request_vote m = {.version = 2,
                                  .term = term,
                                  .candidate_id = 2,
                                  .last_log_index = last_index,
                                  .last_log_term = last_term,
                                  .disrupt_leader = true};
    unsigned before = l->sent_count[RLOG_FRAME_VOTE_RESULT];
    rlog_wire_put_vote(&body, &m);
    ck_assert_int_eq(rig_inject(l->n, 2, RLOG_FRAME_VOTE, &body), ST_OK);
    bytes_fini(&body);
    if (l->sent_count[RLOG_FRAME_VOTE_RESULT] == before)
        return false;
    struct slice reply = blob_slice(l->sent[RLOG_FRAME_VOTE_RESULT]);
    return rlog_wire_get_vote_result(reply, &result) == ST_OK && result.vote_granted;
}

static void
send_position(struct lone *l, uint64_t peer, uint64_t index, uint64_t term)
{
    struct bytes body = {0};
    struct rlog_position p = {.last_term = term, .last_index = index};
    rlog_wire_put_position(&body, &p);
    ck_assert_int_eq(rig_inject(l->n, peer, RLOG_FRAME_POSITION, &body), ST_OK);
    bytes_fini(&body);
}

START_TEST(an_empty_log_is_accepted_but_a_rejoining_node_needs_a_term)
{
    struct lone l;
    lone_start(&l);
    lone_follow(&l, 2, 5);
    rig_stop(l.rig, 1, false, false);
    memdisk_wipe(&l.n->disk);
    /* Without is_rejoining, the empty node starts as a new member. */
    ck_assert_int_eq(rig_start(l.rig, 1, false), ST_OK);
    rig_stop(l.rig, 1, false, false);
    l.n->is_rejoining = true;
    ck_assert_int_eq(rig_start(l.rig, 1, false), ST_OK);
    rig_stop(l.rig, 1, false, false);
    l.n->disk.term = 0;
    ck_assert_int_eq(rig_start(l.rig, 1, false), ST_CORRUPT);
    lone_end(&l);
}
END_TEST

START_TEST(a_rejoining_node_keeps_its_term)
{
    struct lone l;
    empty_start(&l);
    ck_assert_uint_eq(l.n->disk.term, 2);
    ck_assert_uint_eq(rig_status(l.n).term, 2);
    ck_assert(rig_status(l.n).is_recovering && rig_status(l.n).is_rejoining);
    lone_end(&l);
}
END_TEST

static bool
strict_recovery(void)
{
    struct lone l;
    partial_start(&l);
    send_position(&l, 2, 4, 3);
    send_position(&l, 3, 4, 3);
    /* The node knows the last entry of every voter. */
    bool ok = !votes_for(&l, 5, 9, 3);
    rig_run(l.rig, 70000); /* The grace period is long over. */
    ok = ok && rig_status(l.n).is_recovering && rig_status(l.n).role == RLOG_FOLLOWER;
    ok = ok && !votes_for(&l, 9, 9, 3);
    lone_end(&l);
    return ok;
}

START_TEST(a_rejoining_node_never_votes_before_it_has_caught_up)
{
    scenario_check(strict_recovery, BROKEN_GATE_STRICT);
}
END_TEST

START_TEST(rejoining_ends_at_a_synced_commit_of_the_leaders_own_term)
{
    struct lone l;
    partial_start(&l);
    /* A new leader appears, which has no entry of its own term yet. */
    lone_append(&l, 2, 4, 4, 3, 0, 4, 0);
    memdisk_deliver(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert(rig_status(l.n).is_recovering);
    send_position(&l, 2, 5, 4);
    lone_append(&l, 2, 4, 4, 3, 1, 5, 0);
    ck_assert(rig_status(l.n).is_recovering);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert(rig_status(l.n).is_recovering);
    ck_assert_uint_eq(l.n->disk.recoveries_done, 0);
    memdisk_sync(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert(!rig_status(l.n).is_recovering && !rig_status(l.n).is_rejoining);
    ck_assert_uint_eq(l.n->disk.recoveries_done, 1);
    ck_assert(votes_for(&l, 9, 9, 4));
    lone_end(&l);
}
END_TEST

START_TEST(a_restart_while_rejoining_keeps_the_strict_rules)
{
    struct lone l;
    partial_start(&l);
    rig_stop(l.rig, 1, false, false);
    ck_assert_int_eq(rig_start(l.rig, 1, false), ST_OK);
    links_up(&l);
    ck_assert_uint_eq(rig_status(l.n).last_index, 4);
    ck_assert(rig_status(l.n).is_rejoining);
    send_position(&l, 2, 4, 3);
    send_position(&l, 3, 4, 3);
    ck_assert(!votes_for(&l, 5, 9, 3));
    lone_end(&l);
}
END_TEST

static void
start_all(struct rig *rig)
{
    for (unsigned i = 1; i <= rig->count; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
}

static uint64_t
submit_some(struct rig_node *leader, int count)
{
    uint64_t index = 0;
    for (int i = 0; i < count; i++)
        ck_assert_int_eq(rig_submit(leader, 100, i % 2 == 0, &index), ST_OK);
    return index;
}

static void
restart_empty(struct rig *rig, uint64_t id)
{
    rig_stop(rig, id, false, true);
    memdisk_wipe(&rig->nodes[id].disk);
    rig->nodes[id].is_rejoining = true;
    ck_assert_int_eq(rig_start(rig, id, false), ST_OK);
}

/* The node catches up from the log if _i is 0, and from a snapshot if _i is 1. */
START_TEST(any_node_can_rejoin_and_catch_up)
{
    for (uint64_t id = 1; id <= 3; id++) {
        struct rig *rig = rig_new(3);
        start_all(rig);
        struct rig_node *leader = rig_leader(rig, 5000);
        uint64_t index = submit_some(leader, 200);
        rig_converge(rig, index, 3000);
        for (int i = 0; _i == 1 && i < 8; i++) {
            submit_some(leader, 200);
            rig_run(rig, 100);
        }
        for (unsigned i = 1; _i == 1 && i <= 3; i++)
            rig_snapshot(rig, &rig->nodes[i]);
        rig_run(rig, 100);
        ck_assert(_i == 0 || rig_status(leader).first_index > 1);
        restart_empty(rig, id);
        rig_run(rig, 20);
        leader = rig_leader(rig, 9000);
        ck_assert_uint_ne(leader->id, id);
        index = submit_some(leader, 5);
        rig_converge(rig, index, 9000);
        rig_run(rig, 300);
        ck_assert(!rig_status(&rig->nodes[id]).is_recovering);
        ck_assert_uint_eq(rig->nodes[id].restores, _i == 1 ? 1 : 0);
        /* The node is a full member again and counts towards the quorum. */
        rig->nodes[id].is_rejoining = false;
        rig_stop(rig, leader->id, false, true);
        rig_run(rig, 50);
        leader = rig_leader(rig, 9000);
        rig_converge(rig, submit_some(leader, 5), 3000);
        rig_free(rig);
    }
}
END_TEST

/* Drops the leader's positions, without which a recovery cannot end. */
static bool
drop_positions(struct rig *rig, struct rig_frame *f)
{
    return f->kind != RLOG_FRAME_POSITION || rig->nodes[f->from].role != RLOG_LEADER;
}

/* Proposes the next step of a change if there is one, and returns the state of the change. */
static enum rlog_change_state
change_step(struct rig_node *leader, enum rlog_target_role target, uint64_t id)
{
    const struct rlog_change change = {.target = target, .id = id};
    struct rlog_status status = rig_status(leader);
    struct rlog_members now;
    struct rlog_members next;
    uint64_t index = rlog_newest_members(leader->r, &now);
    enum rlog_change_state state = rlog_change_next(&status, &now, index, &change, &next);
    if (state == RLOG_CHANGE_STEP)
        ck_assert_int_eq(rlog_change_members(leader->r, &next, &index), ST_OK);
    return state;
}

/* One follower rejoins, the other is removed, and the leader restarts. */
static bool
removal_during_rejoin(void)
{
    struct rig *rig = rig_new(3);
    start_all(rig);
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t rejoining = leader->id % 3 + 1;
    uint64_t healthy = rejoining % 3 + 1;
    rig->watch = drop_positions;
    restart_empty(rig, rejoining);
    rig_converge(rig, submit_some(leader, 5), 3000);
    rig_run(rig, 100);
    ck_assert(rig_status(&rig->nodes[rejoining]).is_recovering);
    ck_assert_int_ne(change_step(leader, RLOG_TARGET_REMOVED, healthy), RLOG_CHANGE_BUSY);
    rig_run(rig, 100);
    rig_stop(rig, leader->id, false, true);
    rig->watch = NULL;
    ck_assert_int_eq(rig_start(rig, leader->id, false), ST_OK);
    rig_run(rig, 5000);
    leader = leader->role == RLOG_LEADER ? leader : &rig->nodes[healthy];
    /* The rejoining node has caught up by now, and counts again. */
    bool ok =
        leader->role == RLOG_LEADER &&
        change_step(leader, RLOG_TARGET_REMOVED, 6 - rejoining - leader->id) == RLOG_CHANGE_STEP;
    rig_free(rig);
    return ok;
}

START_TEST(a_removal_during_a_rejoin_leaves_voters_that_can_elect_a_leader)
{
    scenario_check(removal_during_rejoin, BROKEN_ELECTABLE);
}
END_TEST

/* One follower is down, and the operator tries to demote the other. */
static bool
demotion_beside_a_stopped_voter(void)
{
    struct rig *rig = rig_new(3);
    start_all(rig);
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t stopped = leader->id % 3 + 1;
    rig_converge(rig, submit_some(leader, 5), 3000);
    rig_stop(rig, stopped, false, true);
    rig_run(rig, 100);
    ck_assert_int_ne(change_step(leader, RLOG_TARGET_STANDBY, stopped % 3 + 1), RLOG_CHANGE_BUSY);
    uint64_t index = submit_some(leader, 1);
    rig_run(rig, 3000);
    bool ok = rig_status(leader).commit_index >= index;
    rig_free(rig);
    return ok;
}

START_TEST(a_demotion_leaves_voters_that_can_commit)
{
    scenario_check(demotion_beside_a_stopped_voter, BROKEN_DEMOTE);
}
END_TEST

START_TEST(leadership_is_not_transferred_to_a_rejoining_node)
{
    struct rig *rig = rig_new(3);
    start_all(rig);
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t rejoining = (leader->id + (unsigned)_i) % 3 + 1;
    rig->watch = drop_positions;
    restart_empty(rig, rejoining);
    rig_run(rig, 500);
    ck_assert_int_eq(rlog_transfer(leader->r, 0, rig->now_ms), ST_OK);
    rig_run(rig, 100);
    ck_assert_int_eq(rig->nodes[6 - rejoining - leader->id].role, RLOG_LEADER);
    rig_free(rig);
}
END_TEST

static bool
drop_all_positions(struct rig *rig, struct rig_frame *f)
{
    (void)rig;
    return f->kind != RLOG_FRAME_POSITION;
}

START_TEST(the_leader_learns_from_acknowledgements_that_a_voter_has_recovered)
{
    struct rig *rig = rig_new(3);
    rig->watch = drop_all_positions;
    start_all(rig);
    struct rig_node *leader = rig_leader(rig, 5000);
    rig_converge(rig, submit_some(leader, 5), 3000);
    ck_assert_int_eq(change_step(leader, RLOG_TARGET_REMOVED, leader->id % 3 + 1),
                     RLOG_CHANGE_STEP);
    rig_free(rig);
}
END_TEST

START_TEST(two_rejoining_nodes_elect_no_leader)
{
    struct rig *rig = rig_new(3);
    start_all(rig);
    struct rig_node *leader = rig_leader(rig, 5000);
    rig_converge(rig, submit_some(leader, 20), 3000);
    uint64_t a = leader->id;
    uint64_t b = a % 3 + 1;
    rig_stop(rig, a, false, true);
    rig_stop(rig, b, false, true);
    restart_empty(rig, a);
    restart_empty(rig, b);
    rig_run(rig, 90000);
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_ne(rig->nodes[i].role, RLOG_LEADER);
    rig_free(rig);
}
END_TEST

static unsigned installs;
static unsigned cancels;

static void
begin_install(void *ctx)
{
    (void)ctx;
    installs++; /* The install never completes. */
}

static void
count_cancel(void *ctx)
{
    (void)ctx;
    cancels++;
}

START_TEST(a_running_install_is_not_cancelled_when_the_log_is_closed)
{
    static struct rlog_disk_ops ops;
    struct rig *rig = rig_new(3);
    start_all(rig);
    struct rig_node *leader = rig_leader(rig, 5000);
    for (int i = 0; i < 8; i++) {
        submit_some(leader, 200);
        rig_run(rig, 100);
    }
    for (unsigned i = 1; i <= 3; i++)
        rig_snapshot(rig, &rig->nodes[i]);
    rig_run(rig, 100);
    uint64_t id = leader->id % 3 + 1;
    ops = *rig->nodes[id].disk.disk.ops;
    ops.incoming_install = begin_install;
    ops.incoming_cancel = count_cancel;
    rig_stop(rig, id, false, true);
    memdisk_wipe(&rig->nodes[id].disk);
    rig->nodes[id].is_rejoining = true;
    rig->nodes[id].disk.disk.ops = &ops;
    ck_assert_int_eq(rig_start(rig, id, false), ST_OK);
    for (int i = 0; i < 20000 && installs == 0; i++)
        rig_run(rig, 1);
    ck_assert_uint_eq(installs, 1);
    rlog_close(rig->nodes[id].r);
    rig->nodes[id].r = NULL;
    ck_assert_uint_eq(cancels, 0);
    rig_free(rig);
}
END_TEST

/* --- The leader's side --- */

static uint64_t
match_of(struct lone *l, uint64_t peer)
{
    struct rlog_status s = rig_status(l->n);
    return s.peers[s.peers[0].id == peer ? 0 : 1].match_index;
}

/* Returns prev_log_index of the latest AppendEntries to node 2. */
static uint64_t
last_prev_index(struct lone *l)
{
    static struct rlog_entry entries[RLOG_WIRE_ENTRIES_MAX];
    struct raft_append_entries m;
    uint64_t timestamp_ms;
    ck_assert_int_eq(rlog_wire_get_append(l->sent[RLOG_FRAME_APPEND], &m, &timestamp_ms, entries),
                     ST_OK);
    return m.prev_log_index;
}

static bool
lost_tail(void)
{
    struct lone l;
    lone_start(&l);
    uint64_t term = lone_lead(&l);
    for (int i = 0; i < 20; i++)
        ck_assert_int_eq(rig_submit(l.n, 10, false, NULL), ST_OK);
    lone_result(&l, 2, term, 0, 10);
    rlog_peer_down(l.n->r, 2, false, l.rig->now_ms);
    rlog_peer_up(l.n->r, 2, l.rig->now_ms);
    /* Node 2 still has every entry that it acknowledged. */
    send_position(&l, 2, 10, term);
    bool ok = rig_status(l.n).role == RLOG_LEADER;
    send_position(&l, 3, 0, 0); /* Node 3 had acknowledged nothing. */
    ok = ok && rig_status(l.n).role == RLOG_LEADER;
    ok = ok && match_of(&l, 2) == 10;
    send_position(&l, 2, 9, term);
    ok = ok && match_of(&l, 2) == 0 && rig_status(l.n).role == RLOG_LEADER &&
         rig_status(l.n).term == term && l.n->fatal == ST_OK;
    rig_run(l.rig, 100); /* The next message starts after the peer's last entry. */
    ok = ok && last_prev_index(&l) == 9;
    lone_result(&l, 2, term, 0, 12);
    ok = ok && match_of(&l, 2) == 12;
    lone_end(&l);
    return ok;
}

START_TEST(the_leader_resets_the_match_index_of_a_peer_that_lost_entries)
{
    scenario_check(lost_tail, BROKEN_LOST_TAIL);
}
END_TEST

/* A peer that lost entries does not always have a shorter log. If the lost entries had
 * replaced older ones, those older entries reappear. */
START_TEST(the_match_index_of_a_recovering_peer_is_reset_once_per_link)
{
    struct lone l;
    struct bytes body = {0};
    struct rlog_position recovering = {.last_term = 1, .last_index = 15, .is_recovering = true};
    lone_start(&l);
    uint64_t term = lone_lead(&l);
    for (int i = 0; i < 20; i++)
        ck_assert_int_eq(rig_submit(l.n, 10, false, NULL), ST_OK);
    rlog_wire_put_position(&body, &recovering);
    for (int round = 0; round < 2; round++) {
        lone_result(&l, 2, term, 0, 10);
        ck_assert_uint_eq(match_of(&l, 2), 10);
        rlog_peer_down(l.n->r, 2, false, l.rig->now_ms);
        rlog_peer_up(l.n->r, 2, l.rig->now_ms);
        ck_assert_int_eq(rig_inject(l.n, 2, RLOG_FRAME_POSITION, &body), ST_OK);
        ck_assert_uint_eq(match_of(&l, 2), 0);
        lone_result(&l, 2, term, 0, 10);
        ck_assert_int_eq(rig_inject(l.n, 2, RLOG_FRAME_POSITION, &body), ST_OK);
        ck_assert_uint_eq(match_of(&l, 2), 10);
    }
    bytes_fini(&body);
    lone_end(&l);
}
END_TEST

/* The leader has missed the report that this node sent when it lost its last entries. */
START_TEST(a_follower_reports_its_last_index_when_the_leader_skips_entries)
{
    struct lone l;
    lone_start(&l);
    lone_follow(&l, 2, 5);
    unsigned before = l.sent_count[RLOG_FRAME_POSITION];
    lone_append(&l, 2, 2, 5, 2, 1, 0, 0);
    ck_assert_uint_eq(l.sent_count[RLOG_FRAME_POSITION], before);
    lone_append(&l, 2, 2, 9, 2, 1, 0, 0);
    ck_assert_uint_eq(l.sent_count[RLOG_FRAME_POSITION], before + 1);
    lone_end(&l);
}
END_TEST

START_TEST(restarts_and_link_failures_cause_no_election)
{
    struct rig *rig = rig_new(3);
    start_all(rig);
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t term = leader->term;
    for (int round = 0; round < 30; round++) {
        uint64_t id = (leader->id + (uint64_t)round % 2) % 3 + 1;
        uint64_t index = submit_some(leader, 40);
        rig_run(rig, (uint64_t)round % 4);
        if (round % 3 == 0) {
            rig_stop(rig, id, false, true);
            rig_run(rig, 5);
            ck_assert_int_eq(rig_start(rig, id, false), ST_OK);
        } else {
            rlog_peer_down(leader->r, id, false, rig->now_ms);
            rlog_peer_down(rig->nodes[id].r, leader->id, false, rig->now_ms);
            rig_run(rig, 3);
            rlog_peer_up(rig->nodes[id].r, leader->id, rig->now_ms);
            rlog_peer_up(leader->r, id, rig->now_ms);
        }
        rig_converge(rig, index, 5000);
        ck_assert_uint_eq(rig_status(leader).term, term);
        ck_assert_int_eq(leader->role, RLOG_LEADER);
    }
    rig_free(rig);
}
END_TEST

START_TEST(a_connected_peer_keeps_its_slot_until_the_log_lists_it)
{
    struct lone l;
    lone_start(&l);
    rlog_peer_up(l.n->r, 4, l.rig->now_ms);
    for (uint64_t id = 11; id < 11 + RLOG_PEERS_MAX; id++)
        rlog_peer_down(l.n->r, id, false, l.rig->now_ms);
    ck_assert(rlog_peer(l.n->r, 4)->is_connected);
    lone_end(&l);
}
END_TEST

Suite *
suite_rejoin(void)
{
    Suite *s = suite_create("rejoin");
    TCase *t = tcase_create("rejoin");
    tcase_set_timeout(t, 120);
    tcase_add_test(t, an_empty_log_is_accepted_but_a_rejoining_node_needs_a_term);
    tcase_add_test(t, a_rejoining_node_keeps_its_term);
    tcase_add_test(t, a_connected_peer_keeps_its_slot_until_the_log_lists_it);
    tcase_add_test(t, a_rejoining_node_never_votes_before_it_has_caught_up);
    tcase_add_test(t, rejoining_ends_at_a_synced_commit_of_the_leaders_own_term);
    tcase_add_test(t, a_restart_while_rejoining_keeps_the_strict_rules);
    tcase_add_loop_test(t, any_node_can_rejoin_and_catch_up, 0, 2);
    tcase_add_test(t, a_demotion_leaves_voters_that_can_commit);
    tcase_add_test(t, a_removal_during_a_rejoin_leaves_voters_that_can_elect_a_leader);
    tcase_add_test(t, the_leader_learns_from_acknowledgements_that_a_voter_has_recovered);
    tcase_add_loop_test(t, leadership_is_not_transferred_to_a_rejoining_node, 0, 2);
    tcase_add_test(t, two_rejoining_nodes_elect_no_leader);
    tcase_add_test(t, a_running_install_is_not_cancelled_when_the_log_is_closed);
    tcase_add_test(t, the_leader_resets_the_match_index_of_a_peer_that_lost_entries);
    tcase_add_test(t, the_match_index_of_a_recovering_peer_is_reset_once_per_link);
    tcase_add_test(t, a_follower_reports_its_last_index_when_the_leader_skips_entries);
    tcase_add_test(t, restarts_and_link_failures_cause_no_election);
    suite_add_tcase(s, t);
    return s;
}
