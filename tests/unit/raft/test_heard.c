/* rlog_learn_commit(): a commit index that comes beside the log's own frames. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include <check.h>

static struct lone l;

/* Node 2 leads in term 2; up to 5 all is written, and nothing committed. */
static void
set_up(void)
{
    lone_start(&l);
    lone_follow(&l, 2, 5);
}

static void
tear_down(void)
{
    lone_end(&l);
}

/* Gives how far it has applied. */
static uint64_t
hear(uint64_t leader, uint64_t term, uint64_t index)
{
    unsigned results = l.sent_count[RLOG_FRAME_APPEND_RESULT];
    rlog_learn_commit(l.n->r, &(struct rlog_commit){leader, term, index},
                      l.rig->now_ms);
    ck_assert_uint_eq(l.sent_count[RLOG_FRAME_APPEND_RESULT], results);
    return l.n->applied;
}

START_TEST(a_follower_applies_what_it_has_written_and_answers_nothing)
{
    ck_assert_uint_eq(hear(2, 2, 4), 4);
    ck_assert_uint_eq(hear(2, 2, 3), 4);
    lone_append(&l, 2, 2, 5, 2, 2, 0, 0);
    ck_assert_uint_eq(hear(2, 2, 9), 5);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_eq(hear(2, 2, 9), 7);
}
END_TEST

START_TEST(the_word_of_another_node_or_term_means_nothing)
{
    uint64_t applied = l.n->applied;
    ck_assert_uint_eq(hear(3, 2, 5), applied);
    ck_assert_uint_eq(hear(2, 1, 5), applied);
    ck_assert_uint_eq(hear(2, 3, 5), applied);
    ck_assert_uint_eq(rig_status(l.n).term, 2);
}
END_TEST

/* The new leader may have other entries at those indexes. */
START_TEST(entries_of_an_earlier_leader_are_not_taken_for_committed)
{
    uint64_t applied = l.n->applied;
    lone_append(&l, 3, 3, 1, 1, 0, 0, 0);
    ck_assert_uint_eq(hear(3, 3, 5), applied);
    lone_append(&l, 3, 3, 1, 1, 2, 0, 0);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_eq(hear(3, 3, 5), 3);
    ck_assert_uint_eq(l.n->applied_terms[3], 3);
}
END_TEST

Suite *
suite_heard(void)
{
    Suite *s = suite_create("heard");
    TCase *t = tcase_create("heard");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, a_follower_applies_what_it_has_written_and_answers_nothing);
    tcase_add_test(t, the_word_of_another_node_or_term_means_nothing);
    tcase_add_test(t, entries_of_an_earlier_leader_are_not_taken_for_committed);
    suite_add_tcase(s, t);
    return s;
}
