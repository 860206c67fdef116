/* Tests rlog_learn_commit(), which receives a commit index from outside the Raft
 * frames. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include <check.h>

static struct lone l;

/* Node 2 is the leader in term 2. The entries up to index 5 are written but not
 * committed. */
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

/* Reports a commit index, checks that no reply is sent, and returns the applied
 * index. */
static uint64_t
learn_commit(uint64_t leader, uint64_t term, uint64_t index)
{
    unsigned results = l.sent_count[RLOG_FRAME_APPEND_RESULT];
    rlog_learn_commit(l.n->r, &(struct rlog_commit){leader, term, index}, l.rig->now_ms);
    ck_assert_uint_eq(l.sent_count[RLOG_FRAME_APPEND_RESULT], results);
    return l.n->applied;
}

START_TEST(a_follower_applies_written_entries_without_replying)
{
    ck_assert_uint_eq(learn_commit(2, 2, 4), 4);
    ck_assert_uint_eq(learn_commit(2, 2, 3), 4);
    lone_append(&l, 2, 2, 5, 2, 2, 0, 0);
    ck_assert_uint_eq(learn_commit(2, 2, 9), 5);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_eq(learn_commit(2, 2, 9), 7);
}
END_TEST

START_TEST(a_commit_index_from_another_node_or_term_is_ignored)
{
    uint64_t applied = l.n->applied;
    ck_assert_uint_eq(learn_commit(3, 2, 5), applied);
    ck_assert_uint_eq(learn_commit(2, 1, 5), applied);
    ck_assert_uint_eq(learn_commit(2, 3, 5), applied);
    ck_assert_uint_eq(rig_status(l.n).term, 2);
}
END_TEST

/* A commit index from a new leader must not commit the entries of an earlier leader,
 * because the new leader may have different entries at those indexes. */
START_TEST(entries_of_an_earlier_leader_are_not_treated_as_committed)
{
    uint64_t applied = l.n->applied;
    lone_append(&l, 3, 3, 1, 1, 0, 0, 0);
    ck_assert_uint_eq(learn_commit(3, 3, 5), applied);
    lone_append(&l, 3, 3, 1, 1, 2, 0, 0);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_eq(learn_commit(3, 3, 5), 3);
    ck_assert_uint_eq(l.n->applied_terms[3], 3);
}
END_TEST

Suite *
suite_learn_commit(void)
{
    Suite *s = suite_create("learn_commit");
    TCase *t = tcase_create("learn_commit");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, a_follower_applies_written_entries_without_replying);
    tcase_add_test(t, a_commit_index_from_another_node_or_term_is_ignored);
    tcase_add_test(t, entries_of_an_earlier_leader_are_not_treated_as_committed);
    suite_add_tcase(s, t);
    return s;
}
