/* Tests that the undo log (queue/undo.h) rolls back a leader's uncommitted changes
 * completely. */
#include "queue/undo.h"

#include "queue/index.h"
#include "rig.h"
#include "suites.h"

static void
assert_same(const struct rig *rig)
{
    rig_check(rig->a);
    rig_check(rig->b);
    ck_assert_uint_eq(state_digest(rig->a), state_digest(rig->b));
}

/* Builds one entry of random actions, with occasional commits and rollbacks. */
static void
random_entry(struct rig *rig)
{
    if (rig->in_flight_count == RIG_IN_FLIGHT_MAX || rig_random(rig, 3) == 0)
        rig_commit(rig, (uint32_t)rig_random(rig, rig->in_flight_count + 1));
    if (rig->in_flight_count == RIG_IN_FLIGHT_MAX)
        rig_commit(rig, 1);
    rig_begin(rig);
    for (uint64_t left = rig_random(rig, 20); left > 0; left--)
        rig_act(rig);
    if (rig_random(rig, 12) == 0) { /* Roll back in the middle of an entry. */
        rig_rollback(rig);
        assert_same(rig);
        return;
    }
    rig_end(rig);
    if (rig_random(rig, 10) == 0) {
        rig_commit(rig, rig->in_flight_count);
        ck_assert(undo_log_is_empty(rig->undo_log));
        assert_same(rig);
    }
}

START_TEST(leader_and_follower_agree_after_every_commit_and_rollback)
{
    struct rig rig;
    rig_init(&rig, (uint64_t)_i);
    for (int i = 0; i < 600; i++)
        random_entry(&rig);
    rig_rollback(&rig);
    assert_same(&rig);
    rig_fini(&rig);
}
END_TEST

/* Assigns four messages to one session in array order. */
static struct session *
assign_four(struct rig *rig, struct message **m)
{
    struct queue *q = rig_queue(rig, "q", 10);
    struct session *x = rig_session(rig, q, 10);
    for (int i = 0; i < 4; i++) {
        m[i] = rig_publish(rig, q, i == 2 ? 0 : 1, "x");
        rig_assign(rig, m[i], x);
    }
    return x;
}

START_TEST(a_rolled_back_ack_restores_the_messages_position)
{
    struct rig rig;
    struct message *m[4];
    rig_init(&rig, 1);
    rig_begin(&rig);
    struct session *x = assign_four(&rig, m);
    rig_end(&rig);
    rig_commit(&rig, 1);
    rig_begin(&rig);
    for (int i = 0; i < 2; i++) { /* Acknowledge the second message, then the first. */
        struct record record = {.type = RECORD_ACK, .queue = x->queue->number};
        record.message.id = m[1 - i]->id;
        rig_apply(&rig, &record);
    }
    ck_assert_uint_eq(x->unacked_count, 2);
    rig_rollback(&rig);
    ck_assert_uint_eq(x->unacked_count, 3);
    struct list_node *node = list_first(&x->unacked);
    ck_assert_ptr_eq(node, &m[0]->in_unacked);
    ck_assert_ptr_eq(node->next, &m[1]->in_unacked);
    ck_assert_ptr_eq(node->next->next, &m[3]->in_unacked);
    assert_same(&rig);
    rig_fini(&rig);
}
END_TEST

START_TEST(a_rolled_back_queue_deletion_restores_all_durable_messages)
{
    struct rig rig;
    struct message *m[4];
    rig_init(&rig, 2);
    rig_begin(&rig);
    struct queue *q = assign_four(&rig, m)->queue;
    rig_end(&rig);
    rig_commit(&rig, 1);
    uint64_t version = rig.a->queue_cache_version;
    rig_begin(&rig);
    struct record record = {.type = RECORD_QUEUE_DELETE, .queue = q->number};
    rig_apply(&rig, &record);
    ck_assert_ptr_null(state_queue(rig.a, 1));
    rig_rollback(&rig);
    ck_assert_ptr_eq(state_queue(rig.a, 1), q);
    ck_assert_uint_eq(q->counts.messages, 3);
    ck_assert_uint_eq(rig.a->queue_cache_version, version + 2);
    assert_same(&rig);
    rig_fini(&rig);
}
END_TEST

START_TEST(a_commit_stops_at_its_mark)
{
    struct rig rig;
    rig_init(&rig, 3);
    rig_begin(&rig);
    struct queue *q = rig_queue(&rig, "q", 10);
    rig_end(&rig);
    for (int i = 0; i < 3; i++) {
        rig_begin(&rig);
        rig_publish(&rig, q, 1, "x");
        rig_end(&rig);
    }
    rig_commit(&rig, 2);
    uint64_t applied = rig.b->applied;
    ck_assert_uint_lt(applied, rig.a->applied);
    rig_rollback(&rig);
    ck_assert_uint_eq(rig.a->applied, applied);
    ck_assert_uint_eq(state_queue(rig.a, 1)->counts.messages, 1);
    assert_same(&rig);
    rig_fini(&rig);
}
END_TEST

START_TEST(repeated_marks_and_skipped_indexes_are_rolled_back)
{
    struct state *s = state_new();
    struct undo_log *j = undo_log_new();
    state_skip(s, 4);
    s->undo_log = j;
    undo_log_mark(s, 5, 100);
    undo_log_mark(s, 5, 100);
    state_skip(s, 3); /* This index has already been applied. */
    ck_assert_uint_eq(s->applied, 5);
    state_skip(s, 7);
    ck_assert_uint_eq(s->applied, 7);
    undo_log_commit(s, 6);
    undo_log_rollback(s);
    ck_assert_uint_eq(s->applied, 5);
    ck_assert_uint_eq(s->timestamp_ms, 100);
    state_free(s);
    undo_log_free(j);
}
END_TEST

START_TEST(a_state_can_be_freed_with_a_full_undo_log)
{
    struct rig rig;
    struct message *m[4];
    rig_init(&rig, 4);
    rig_begin(&rig);
    struct session *x = assign_four(&rig, m);
    message_remove(rig.a, m[0], REMOVED_DELETED);
    message_remove(rig.a, m[3], REMOVED_DELETED);
    session_end(rig.a, x, &(struct requeue){.now_ms = rig.now_ms, .order = 100});
    rig_fini(&rig); /* LeakSanitizer reports any leak. */
}
END_TEST

START_TEST(the_acks_of_a_full_link_are_rolled_back_in_delivery_order)
{
    struct rig rig;
    rig_init(&rig, 1);
    struct session *x = rig_full_link(&rig);
    rig_begin(&rig);
    while (x->unacked_count > 0) {
        struct record record = {.type = RECORD_ACK, .queue = x->queue->number};
        record.message.id = CONTAINER_OF(list_first(&x->unacked), struct message, in_unacked)->id;
        rig_apply(&rig, &record);
    }
    rig_rollback(&rig);
    ck_assert_uint_eq(x->unacked_count, LIMIT_LINK_CAPACITY);
    assert_same(&rig);
    rig_fini(&rig);
}
END_TEST

/* The rollback and the snapshot loader restore each message with index_move_message(). */
START_TEST(a_restored_message_passes_no_other_message_of_its_session)
{
    struct rig rig;
    rig_init(&rig, 1);
    struct session *x = rig_full_link(&rig);
    struct message *oldest = CONTAINER_OF(list_first(&x->unacked), struct message, in_unacked);
    const struct message_position position = message_position(oldest);
    index_move_message(oldest, &position);
    ck_assert_ptr_eq(x->unacked.head.prev, &oldest->in_unacked);
    ck_assert(index_sort_unacked(rig.a));
    ck_assert_ptr_eq(list_first(&x->unacked), &oldest->in_unacked);
    rig_fini(&rig);
}
END_TEST

Suite *
suite_undo_log(void)
{
    Suite *suite = suite_create("undo_log");
    TCase *tc = tcase_create("undo_log");
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, leader_and_follower_agree_after_every_commit_and_rollback, 0, 40);
    tcase_add_test(tc, a_rolled_back_ack_restores_the_messages_position);
    tcase_add_test(tc, a_rolled_back_queue_deletion_restores_all_durable_messages);
    tcase_add_test(tc, a_commit_stops_at_its_mark);
    tcase_add_test(tc, repeated_marks_and_skipped_indexes_are_rolled_back);
    tcase_add_test(tc, a_state_can_be_freed_with_a_full_undo_log);
    tcase_add_test(tc, the_acks_of_a_full_link_are_rolled_back_in_delivery_order);
    tcase_add_test(tc, a_restored_message_passes_no_other_message_of_its_session);
    suite_add_tcase(suite, tc);
    return suite;
}
