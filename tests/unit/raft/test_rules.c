/* Tests the ordering rules (docs/internals/raft.md). A scenario must pass with its rule
 * and fail without it. R9 and R10 concern the disk and are tested in
 * test_disk_corruption.c and test_disk_failures.c. */
#include "tests/unit/raft/scenario.h"
#include "tests/unit/raft/suites.h"

#include "raft/internal.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

static bool was_late;

/* Checks that the term in each message is already on the sender's disk. */
static bool
watch_terms(struct rig *rig, struct rig_frame *f)
{
    struct reader r = reader_of(blob_slice(f->body));
    const struct memdisk *d = &rig->nodes[f->from].disk;
    if (f->kind == RLOG_FRAME_VOTE) {
        struct raft_request_vote m;
        ck_assert_int_eq(rlog_wire_get_vote(blob_slice(f->body), &m), ST_OK);
        was_late = was_late || (!m.pre_vote && d->term < m.term);
    } else if (f->kind == RLOG_FRAME_APPEND) {
        read_u64(&r);
        was_late = was_late || d->term < read_u64(&r);
    }
    return true;
}

static bool
r1_term_first(void)
{
    struct rig *rig = rig_new(3);
    was_late = false;
    rig->watch = watch_terms;
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    rig_leader(rig, 5000);
    rig_free(rig);
    return !was_late;
}

START_TEST(r1_term_and_vote_are_durable_before_any_message)
{
    scenario_check(r1_term_first, BROKEN_R1);
}
END_TEST

static uint64_t
acked(struct lone *l)
{
    struct raft_append_entries_result m;
    uint64_t timestamp;
    if (l->sent[RLOG_FRAME_APPEND_RESULT] == NULL)
        return 0;
    ck_assert_int_eq(rlog_wire_get_append_result(blob_slice(l->sent[RLOG_FRAME_APPEND_RESULT]), &m,
                                                 &timestamp, &(uint8_t){0}),
                     ST_OK);
    return m.rejected == 0 ? m.last_log_index : 0;
}

START_TEST(r2_a_follower_acks_stored_entries_and_a_leader_sends_before_storing)
{
    struct lone l;
    lone_start(&l);
    lone_append(&l, 2, 2, 1, 1, 3, 0, 0);
    ck_assert_uint_lt(acked(&l), 2);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_eq(acked(&l), 4);
    uint64_t term = lone_lead(&l);
    unsigned before = l.sent_count[RLOG_FRAME_APPEND];
    lone_result(&l, 2, term, 0, 4);
    lone_result(&l, 3, term, 0, 4);
    ck_assert_int_eq(rig_submit(l.n, 10, true, NULL), ST_OK);
    ck_assert_uint_ge(l.sent_count[RLOG_FRAME_APPEND], before + 2);
    ck_assert_uint_eq(rig_status(l.n).stored_index, 4);
    /* The followers alone can commit the entry. */
    lone_result(&l, 2, term, 0, 6);
    lone_result(&l, 3, term, 0, 6);
    ck_assert_uint_eq(rig_status(l.n).commit_index, 6);
    ck_assert_uint_eq(l.n->applied, 6);
    lone_end(&l);
}
END_TEST

static bool
r3_synced_first(void)
{
    struct lone l;
    lone_start(&l);
    /* Entry 2 is a membership change, which needs a sync. */
    lone_append(&l, 2, 2, 1, 1, 2, 0, 2);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    bool ok = acked(&l) < 2;
    memdisk_sync(&l.n->disk, l.n->r, l.rig->now_ms);
    ok = ok && acked(&l) == 3;
    lone_end(&l);
    return ok;
}

START_TEST(r3_a_synced_entry_is_not_acknowledged_before_its_sync)
{
    scenario_check(r3_synced_first, BROKEN_R3);
}
END_TEST

static bool
r4_stale_completion(void)
{
    struct lone l;
    lone_start(&l);
    /* Entries 2 and 3 are records 1 and 2 on the disk. */
    lone_append(&l, 2, 2, 1, 1, 2, 0, 0);
    lone_append(&l, 3, 3, 1, 1, 1, 0, 0); /* A new entry 2 is record 3. */
    rlog_on_written(l.n->r, 2, l.rig->now_ms);
    bool ok = rig_status(l.n).stored_index == 1 && acked(&l) < 2;
    rlog_on_written(l.n->r, 3, l.rig->now_ms);
    ok = ok && rig_status(l.n).stored_index == 2 && acked(&l) == 2;
    lone_end(&l);
    return ok;
}

START_TEST(r4_completions_of_replaced_entries_are_not_reported)
{
    scenario_check(r4_stale_completion, BROKEN_R4);
}
END_TEST

static bool
r5_old_cursors(void)
{
    struct lone l;
    lone_start(&l);
    lone_lead(&l);
    /* These entries exceed the send window, so some remain unsent. */
    for (int i = 0; i < 20; i++)
        ck_assert_int_eq(rig_submit(l.n, 1 << 20, false, NULL), ST_OK);
    uint64_t term = rig_status(l.n).term + 1;
    /* This reply makes the leader stop probing node 2's log. */
    lone_result(&l, 2, term - 1, 0, 1);
    lone_append(&l, 3, term, 1, 1, 2, 0, 0); /* Another leader replaces the log. */
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_eq(rig_status(l.n).last_index, 3);
    rlog_peer_down(l.n->r, 3, true, l.rig->now_ms);
    rig_run(l.rig, 60);
    blob_put(l.sent[RLOG_FRAME_APPEND]);
    l.sent[RLOG_FRAME_APPEND] = NULL;
    lone_lead(&l);
    const struct blob *newest = l.sent[RLOG_FRAME_APPEND];
    /* The message must contain the barrier of the new term. */
    bool ok = newest != NULL && get_u32(newest->data + 4) >= 1;
    lone_end(&l);
    return ok;
}

START_TEST(r5_send_cursors_are_reset_in_a_new_term)
{
    scenario_check(r5_old_cursors, BROKEN_R5);
}
END_TEST

static unsigned rejections;

static bool
watch_rejections(struct rig *rig, struct rig_frame *f)
{
    struct raft_append_entries_result m;
    uint64_t timestamp;
    (void)rig;
    if (f->kind == RLOG_FRAME_APPEND_RESULT &&
        rlog_wire_get_append_result(blob_slice(f->body), &m, &timestamp, &(uint8_t){0}) == ST_OK)
        rejections += m.rejected != 0;
    return true;
}

static bool
r6_long_message(void)
{
    struct rig *rig = rig_new(3);
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    struct rig_node *leader = rig_leader(rig, 5000);
    uint64_t id = leader->id % 3 + 1;
    uint64_t index = 0;
    rig_stop(rig, id, false, true);
    for (int i = 0; i < 40; i++) {
        ck_assert_int_eq(rig_submit(leader, 700000, false, &index), ST_OK);
        rig_run(rig, 2);
    }
    rejections = 0;
    rig->watch = watch_rejections;
    ck_assert_int_eq(rig_start(rig, id, false), ST_OK);
    rig_run(rig, 300);
    bool ok = rig->nodes[id].applied >= index && rejections <= 3;
    rig_free(rig);
    return ok;
}

START_TEST(r6_a_large_message_is_split_and_not_truncated)
{
    scenario_check(r6_long_message, BROKEN_R6);
}
END_TEST

static bool
r7_commit_first(void)
{
    struct lone l;
    lone_start(&l);
    lone_lead(&l);
    ck_assert_int_eq(rig_submit(l.n, 10, false, NULL), ST_OK);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    memdisk_sync(&l.n->disk, l.n->r, l.rig->now_ms);
    bool ok = l.n->applied <= 1;
    lone_end(&l);
    return ok;
}

START_TEST(r7_only_committed_entries_are_applied)
{
    scenario_check(r7_commit_first, BROKEN_R7);
}
END_TEST

START_TEST(r7_a_deposed_leader_learns_its_role_before_applying_new_entries)
{
    struct lone l;
    lone_start(&l);
    uint64_t term = lone_lead(&l);
    ck_assert_int_eq(rig_submit(l.n, 10, false, NULL), ST_OK);
    /* apply_cb() in rig.c checks that the node has reported its new role before it
     * applies these entries. */
    lone_append(&l, 3, term + 1, 1, 1, 2, 3, 0);
    ck_assert_uint_eq(l.n->applied, 3);
    ck_assert_int_eq(l.n->role, RLOG_FOLLOWER);
    lone_end(&l);
}
END_TEST

static bool
r8_overtaken_snapshot(void)
{
    struct rig *rig = rig_new(3);
    uint64_t ignored;
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(rig_start(rig, i, false), ST_OK);
    struct rig_node *leader = rig_leader(rig, 5000);
    struct rig_node *slow = &rig->nodes[leader->id % 3 + 1];
    rig_run(rig, 300);
    rig_cut(rig, slow->id, true);
    for (int i = 0; i < 1500; i++) {
        ck_assert_int_eq(rig_submit(leader, 40000, false, NULL), ST_OK);
        rig_run(rig, i % 20 == 0);
    }
    rig_run(rig, 100);
    rig_snapshot(rig, leader);
    rig_run(rig, 5);
    ck_assert_int_eq(rlog_snapshot_begin(slow->r, &ignored), ST_OK);
    rig_cut(rig, slow->id, false);
    rig_converge(rig, 1500, 9000);
    bool ok = !rlog_snapshot_is_running(slow->r) && slow->restores == 1;
    /* The local snapshot was cancelled, so this write is discarded. */
    rlog_snapshot_write(slow->r, blob_new(10));
    rlog_snapshot_finish(slow->r);
    rig_run(rig, 10);
    ok = ok && rig_status(slow).snapshot_index >= 1500;
    rig_free(rig);
    return ok;
}

START_TEST(r8_a_received_snapshot_cancels_a_local_snapshot)
{
    scenario_check(r8_overtaken_snapshot, BROKEN_R8);
}
END_TEST

/* The followers commit each entry before the leader has stored it. */
static bool
r8_snapshot_ahead_of_the_disk(void)
{
    struct lone l;
    lone_start(&l);
    uint64_t term = lone_lead(&l);
    uint64_t index = 0;
    ck_assert_int_eq(rig_submit(l.n, 10, true, &index), ST_OK);
    lone_result(&l, 2, term, 0, index);
    lone_result(&l, 3, term, 0, index);
    ck_assert_uint_eq(l.n->applied, index);
    rig_snapshot(l.rig, l.n);
    memdisk_write(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_lt(rig_status(l.n).stored_index, index);
    bool has_waited = !l.n->disk.is_create_finished && rig_status(l.n).snapshot_index == 0;
    memdisk_deliver(&l.n->disk, l.n->r, l.rig->now_ms);
    ck_assert_uint_eq(rig_status(l.n).snapshot_index, index);
    lone_end(&l);
    return has_waited;
}

START_TEST(r8_a_snapshot_begins_at_once_and_completes_when_its_entries_are_stored)
{
    scenario_check(r8_snapshot_ahead_of_the_disk, BROKEN_R8);
}
END_TEST

Suite *
suite_rules(void)
{
    Suite *s = suite_create("rules");
    TCase *t = tcase_create("directed");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, r1_term_and_vote_are_durable_before_any_message);
    tcase_add_test(t, r2_a_follower_acks_stored_entries_and_a_leader_sends_before_storing);
    tcase_add_test(t, r3_a_synced_entry_is_not_acknowledged_before_its_sync);
    tcase_add_test(t, r4_completions_of_replaced_entries_are_not_reported);
    tcase_add_test(t, r5_send_cursors_are_reset_in_a_new_term);
    tcase_add_test(t, r6_a_large_message_is_split_and_not_truncated);
    tcase_add_test(t, r7_only_committed_entries_are_applied);
    tcase_add_test(t, r7_a_deposed_leader_learns_its_role_before_applying_new_entries);
    tcase_add_test(t, r8_a_snapshot_begins_at_once_and_completes_when_its_entries_are_stored);
    tcase_add_test(t, r8_a_received_snapshot_cancels_a_local_snapshot);
    suite_add_tcase(s, t);
    return s;
}
