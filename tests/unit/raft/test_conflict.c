/* Tests the detection of conflicting logs, which can arise when several machines crash
 * at once. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include "raft/internal.h"

#include <check.h>

/* Starts a node that has a snapshot at index 8 and term 2, and no earlier log
 * entries. */
static void
with_snapshot(struct lone *l)
{
    lone_start(l);
    lone_follow(l, 2, 8);
    lone_append(l, 2, 2, 8, 2, 0, 8, 0);
    rig_snapshot(l->rig, l->n);
    memdisk_deliver(&l->n->disk, l->n->r, l->rig->now_ms);
    ck_assert_uint_eq(rig_status(l->n).snapshot_index, 8);
    rig_stop(l->rig, 1, false, false);
    l->n->disk.keep_first = 9;
    ck_assert_int_eq(rig_start(l->rig, 1, false), ST_OK);
    ck_assert_uint_eq(rig_status(l->n).first_index, 9);
}

static bool
ahead_of_leader(void)
{
    struct lone l;
    with_snapshot(&l);
    /* The entries have term 4, but the snapshot has term 2. */
    lone_append(&l, 3, 4, 4, 2, 2, 0, 0);
    bool ok = l.n->fatal == ST_CONFLICT && rig_status(l.n).role == RLOG_STOPPED;
    lone_end(&l);
    return ok;
}

START_TEST(a_snapshot_ahead_of_a_leader_with_another_log_is_a_conflict)
{
    scenario_check(ahead_of_leader, BROKEN_AHEAD);
}
END_TEST

START_TEST(a_leader_that_has_the_snapshots_entries_is_no_conflict)
{
    struct lone l;
    with_snapshot(&l);
    lone_append(&l, 3, 4, 4, 2, 0, 0, 0);
    lone_append(&l, 3, 4, 8, 2, 0, 0, 0);
    lone_append(&l, 3, 3, 7, 1, 1, 0, 0); /* A message from an older term is ignored. */
    lone_append(&l, 3, 4, 8, 2, 3, 0, 0);
    ck_assert_int_eq(l.n->fatal, ST_OK);
    ck_assert_uint_eq(rig_status(l.n).last_index, 11);
    lone_end(&l);
}
END_TEST

START_TEST(a_different_term_at_the_snapshot_index_is_a_conflict)
{
    struct lone l;
    with_snapshot(&l);
    lone_append(&l, 3, 4, 8, 1, 1, 0, 0);
    ck_assert_int_eq(l.n->fatal, ST_CONFLICT);
    lone_end(&l);
}
END_TEST

START_TEST(a_mismatch_below_the_commit_index_is_a_conflict)
{
    struct lone l;
    lone_start(&l);
    lone_follow(&l, 2, 8);
    lone_append(&l, 2, 2, 8, 2, 0, 6, 0);
    lone_append(&l, 3, 4, 5, 3, 1, 0, 0);
    ck_assert_int_eq(l.n->fatal, ST_CONFLICT);
    lone_end(&l);
}
END_TEST

/* Simulates node 3 as a new leader whose log ends at index `last`. Its first
 * AppendEntries contains no entry of its own term and is rejected. The leader then
 * reports its last entry. Returns the resulting fatal status of the node with the
 * snapshot. */
static enum status
after_a_refused_probe(uint64_t last)
{
    struct lone l;
    struct bytes position = {0};
    lone_start(&l);
    lone_follow(&l, 2, last);
    uint64_t term = lone_lead(&l);
    lone_result(&l, 2, term, 4, 3);
    bytes_put_slice(&position, blob_slice(l.sent[RLOG_FRAME_POSITION]));
    lone_end(&l);

    with_snapshot(&l);
    lone_append(&l, 3, term, 4, 2, 0, 0, 0);
    ck_assert_int_eq(rig_inject(l.n, 3, RLOG_FRAME_POSITION, &position), ST_OK);
    enum status fatal = l.n->fatal;
    bytes_fini(&position);
    lone_end(&l);
    return fatal;
}

START_TEST(a_conflict_is_detected_from_a_probing_leaders_position)
{
    ck_assert_int_eq(after_a_refused_probe(4), ST_CONFLICT);
    ck_assert_int_eq(after_a_refused_probe(7), ST_CONFLICT);
    ck_assert_int_eq(after_a_refused_probe(8), ST_OK);
}
END_TEST

Suite *
suite_conflict(void)
{
    Suite *s = suite_create("conflict");
    TCase *t = tcase_create("conflict");
    tcase_add_test(t, a_snapshot_ahead_of_a_leader_with_another_log_is_a_conflict);
    tcase_add_test(t, a_leader_that_has_the_snapshots_entries_is_no_conflict);
    tcase_add_test(t, a_different_term_at_the_snapshot_index_is_a_conflict);
    tcase_add_test(t, a_mismatch_below_the_commit_index_is_a_conflict);
    tcase_add_test(t, a_conflict_is_detected_from_a_probing_leaders_position);
    suite_add_tcase(s, t);
    return s;
}
