/* Tests a blank node, which has no log and does not know its term (rules FOUND and BLANK
 * in docs/internals/raft.md). Node 1 is blank, and the tests supply its peers' answers. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include "raft/internal.h"

#include <check.h>

#define LISTEN_MS 2100

/* Restarts node 1 as a blank node whose initial members are the nodes 1 to `count`. */
static void
blank_start(struct lone *l, unsigned count)
{
    lone_start(l);
    rig_stop(l->rig, 1, false, false);
    memdisk_wipe(&l->n->disk);
    l->n->disk.term = l->n->disk.vote = 0;
    l->n->is_rejoining = true;
    l->n->initial_count = count;
    ck_assert_int_eq(rig_start(l->rig, 1, false), ST_OK);
    rlog_peer_up(l->n->r, 2, l->rig->now_ms);
    rlog_peer_up(l->n->r, 3, l->rig->now_ms);
}

/* Delivers the history of a peer whose members are the nodes 1 to `count`. The peer's log
 * ends in its current term. */
static void
answer(struct lone *l, uint64_t peer, uint64_t term, uint64_t index, unsigned count)
{
    struct bytes body = {0};
    struct rlog_history h = {.term = term, .last_term = term, .last_index = index};
    rig_members(count, &h.members);
    rlog_wire_put_history(&body, &h);
    ck_assert_int_eq(rig_inject(l->n, peer, RLOG_FRAME_HISTORY, &body), ST_OK);
    bytes_fini(&body);
}

static bool
is_in(struct lone *l, enum rlog_bootstrap_state state, uint64_t peer)
{
    const struct rlog_bootstrap_status *s = rlog_bootstrap_status(l->n->r);
    return s->state == state && s->peer == peer;
}

static bool
founding_waits(void)
{
    struct lone l;
    blank_start(&l, 3);
    answer(&l, 2, 1, 1, 3);
    rig_run(l.rig, LISTEN_MS);
    bool has_waited = is_in(&l, RLOG_BOOTSTRAP_SILENT, 3);
    answer(&l, 3, 0, 0, 3);
    bool has_founded = is_in(&l, RLOG_BOOTSTRAP_FOUND, 0);
    lone_end(&l);
    return has_waited && has_founded;
}

START_TEST(a_cluster_is_created_only_after_all_initial_members_have_answered)
{
    scenario_check(founding_waits, BROKEN_FOUND);
}
END_TEST

START_TEST(different_initial_members_prevent_a_new_cluster)
{
    struct lone l;
    blank_start(&l, 3);
    answer(&l, 2, 0, 0, 3);
    answer(&l, 3, 0, 0, 4);
    rig_run(l.rig, LISTEN_MS);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_MISMATCH, 3));
    lone_end(&l);
}
END_TEST

START_TEST(a_former_member_creates_no_cluster_but_rejoins_one)
{
    struct lone l;
    blank_start(&l, 3);
    l.n->r->options.was_member = true;
    answer(&l, 2, 0, 0, 3);
    answer(&l, 3, 0, 0, 3);
    rig_run(l.rig, LISTEN_MS);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_MISSING, 0));
    answer(&l, 2, 4, 9, 3);
    answer(&l, 3, 4, 9, 3);
    ck_assert(!rlog_is_blank(l.n->r));
    lone_end(&l);
}
END_TEST

START_TEST(a_member_that_was_added_later_prevents_a_new_cluster)
{
    struct lone l;
    blank_start(&l, 1);
    rig_run(l.rig, 1000);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_LISTENING, 0));
    answer(&l, 2, 4, 9, 3);
    rig_run(l.rig, LISTEN_MS);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_SILENT, 3));
    lone_end(&l);
}
END_TEST

static bool
rejoining_waits(void)
{
    struct lone l;
    blank_start(&l, 3);
    answer(&l, 2, 2, 5, 3);
    lone_append(&l, 2, 2, 0, 0, 4, 0, 1);
    rig_run(l.rig, LISTEN_MS);
    bool is_passive = l.sent_count[RLOG_FRAME_APPEND_RESULT] == 0 && l.n->disk.term == 0;
    answer(&l, 3, 7, 9, 3);
    bool has_term = l.n->disk.term == 7 && l.n->disk.vote == 1 && rig_status(l.n).term == 7 &&
                    rig_status(l.n).is_rejoining;
    lone_append(&l, 2, 2, 0, 0, 4, 0, 1);
    bool has_rejected = rig_status(l.n).last_index == 0;
    lone_end(&l);
    return is_passive && has_term && has_rejected;
}

START_TEST(a_blank_node_takes_the_highest_term_of_all_members_before_it_acknowledges)
{
    scenario_check(rejoining_waits, BROKEN_BLANK);
}
END_TEST

START_TEST(a_blank_node_asks_the_members_of_the_most_recent_log)
{
    struct lone l;
    blank_start(&l, 3);
    answer(&l, 2, 3, 20, 4);
    answer(&l, 3, 2, 30, 3);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_SILENT, 4));
    answer(&l, 4, 3, 21, 5);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_SILENT, 5));
    answer(&l, 5, 0, 0, 3); /* Three of five voters have data. */
    ck_assert(!rlog_is_blank(l.n->r));
    lone_end(&l);
}
END_TEST

START_TEST(two_blank_nodes_of_three_wait_for_the_operator)
{
    struct lone l;
    blank_start(&l, 3);
    answer(&l, 2, 0, 0, 3);
    answer(&l, 3, 2, 5, 3);
    answer(&l, 2, 0, 0, 3); /* A blank node repeats its history at every heartbeat. */
    rig_run(l.rig, LISTEN_MS);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_NO_QUORUM, 0));
    ck_assert_uint_eq(l.n->disk.term, 0);
    lone_end(&l);
}
END_TEST

START_TEST(an_answer_from_before_the_first_election_does_not_report_a_lost_quorum)
{
    struct lone l;
    blank_start(&l, 3);
    answer(&l, 2, 0, 0, 3);
    answer(&l, 3, 2, 2, 3);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_SILENT, 2));
    answer(&l, 2, 2, 2, 3);
    ck_assert(!rlog_is_blank(l.n->r));
    lone_end(&l);
}
END_TEST

static void
answer_with_id(struct lone *l, uint64_t peer, struct history_id id)
{
    struct bytes body = {0};
    struct rlog_history h = {.term = 2, .last_term = 2, .last_index = 9, .id = id};
    rig_members(3, &h.members);
    rlog_wire_put_history(&body, &h);
    ck_assert_int_eq(rig_inject(l->n, peer, RLOG_FRAME_HISTORY, &body), ST_OK);
    bytes_fini(&body);
}

START_TEST(a_blank_node_does_not_choose_between_two_histories)
{
    const struct history_id real = {.founding = 7};
    struct lone l;
    blank_start(&l, 3);
    answer_with_id(&l, 2, real);
    answer_with_id(&l, 3, (struct history_id){.founding = 8});
    rig_run(l.rig, LISTEN_MS);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_TWO_HISTORIES, 3));
    ck_assert(!history_id_is_set(l.n->disk.history));
    rlog_peer_down(l.n->r, 3, true, l.rig->now_ms);
    rig_run(l.rig, LISTEN_MS);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_SILENT, 3));
    answer_with_id(&l, 3, real);
    ck_assert(!rlog_is_blank(l.n->r));
    ck_assert_uint_eq(l.n->disk.history.founding, real.founding);
    lone_end(&l);
}
END_TEST

START_TEST(a_blank_node_ignores_the_answer_of_a_replaced_history)
{
    const struct history_id old = {.founding = 7};
    struct lone l;
    blank_start(&l, 3);
    answer_with_id(&l, 2, history_id_branch(old, 5));
    answer_with_id(&l, 3, old);
    ck_assert(is_in(&l, RLOG_BOOTSTRAP_SILENT, 3));
    lone_end(&l);
}
END_TEST

START_TEST(a_history_with_entries_but_no_members_is_rejected)
{
    struct lone l;
    struct bytes body = {0};
    blank_start(&l, 3);
    rlog_wire_put_history(&body,
                          &(struct rlog_history){.term = 2, .last_term = 2, .last_index = 5});
    ck_assert_int_eq(rig_inject(l.n, 2, RLOG_FRAME_HISTORY, &body), ST_INVALID);
    bytes_fini(&body);
    lone_end(&l);
}
END_TEST

Suite *
suite_bootstrap(void)
{
    Suite *s = suite_create("bootstrap");
    TCase *t = tcase_create("bootstrap");
    tcase_set_timeout(t, 120);
    tcase_add_test(t, a_cluster_is_created_only_after_all_initial_members_have_answered);
    tcase_add_test(t, different_initial_members_prevent_a_new_cluster);
    tcase_add_test(t, a_former_member_creates_no_cluster_but_rejoins_one);
    tcase_add_test(t, a_member_that_was_added_later_prevents_a_new_cluster);
    tcase_add_test(t, a_blank_node_takes_the_highest_term_of_all_members_before_it_acknowledges);
    tcase_add_test(t, a_blank_node_asks_the_members_of_the_most_recent_log);
    tcase_add_test(t, two_blank_nodes_of_three_wait_for_the_operator);
    tcase_add_test(t, an_answer_from_before_the_first_election_does_not_report_a_lost_quorum);
    tcase_add_test(t, a_blank_node_does_not_choose_between_two_histories);
    tcase_add_test(t, a_blank_node_ignores_the_answer_of_a_replaced_history);
    tcase_add_test(t, a_history_with_entries_but_no_members_is_rejected);
    suite_add_tcase(s, t);
    return s;
}
