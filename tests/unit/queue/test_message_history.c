/* Tests which events a message's history records (queue/message/message_history.h) and how much
 * memory it uses. */
#include "queue/message/message_history.h"

#include "base/mem.h"
#include "rig.h"
#include "suites.h"

static struct rig rig;
static struct queue *q;
static uint64_t step_ms; /* The time for which a message stays in flight. */

static void
setup(void)
{
    step_ms = 1000;
    rig_init(&rig, 5);
    rig_begin(&rig);
    q = rig_queue(&rig, "q", 10);
    rig_end(&rig);
    rig_commit(&rig, 1);
    rig_begin(&rig);
}

static void
teardown(void)
{
    rig_fini(&rig);
}

/* Delivers the message to a session and then ends the session. */
static void
deliver_and_requeue(struct message *m)
{
    struct session *x = rig_session(&rig, q, 5);
    rig_assign(&rig, m, x);
    rig.now_ms += step_ms;
    struct record record = {.type = RECORD_SESSION_END, .queue = q->number};
    record.session.session = x->number;
    record.session.order = q->next_order;
    rig_apply(&rig, &record);
}

START_TEST(a_first_delivery_allocates_no_history)
{
    struct session *x = rig_session(&rig, q, 5);
    struct message *m = rig_publish(&rig, q, 2, "x");
    rig_assign(&rig, m, x);
    ck_assert_ptr_null(m->history);
}
END_TEST

START_TEST(events_are_recorded_from_the_first_requeue)
{
    struct message *m = rig_publish(&rig, q, 2, "x");
    uint64_t begin_ms = rig.now_ms;
    deliver_and_requeue(m);
    deliver_and_requeue(m);
    message_to_dlq(rig.a, m, DEAD_MOVED, begin_ms + 3000);
    message_release(rig.a, m, q->next_order, begin_ms + 4000);
    static const uint8_t kinds[] = {MSG_HISTORY_ENDED, MSG_HISTORY_DELIVERED, MSG_HISTORY_ENDED,
                                    MSG_HISTORY_MOVED, MSG_HISTORY_REDRIVEN};
    ck_assert_ptr_nonnull(m->history);
    ck_assert_uint_eq(m->history->count, 5);
    ck_assert_uint_eq(m->history->dropped, 0);
    for (int i = 0; i < 5; i++)
        ck_assert_uint_eq(m->history->events[i].kind, kinds[i]);
    ck_assert_uint_eq(m->history->events[0].session, 1);
    ck_assert_uint_eq(m->history->events[1].session, 2);
    ck_assert_uint_eq(m->history->events[3].session, 0);
    ck_assert_uint_eq(m->history->events[2].at_ms, begin_ms + 2000);
    ck_assert_uint_eq(m->history->events[4].at_ms, begin_ms + 4000);
    ck_assert_uint_eq(m->deliveries, 0);
    ck_assert_str_eq(msg_history_name(MSG_HISTORY_ENDED), "returned");
    ck_assert_str_eq(msg_history_reason(MSG_HISTORY_ENDED), "session-end");
}
END_TEST

START_TEST(the_reasons_for_ending_a_delivery_are_distinguished)
{
    struct message *m = rig_publish(&rig, q, 1, "x");
    struct session *x = rig_session(&rig, q, 5);
    rig_assign(&rig, m, x);
    session_save(rig.a, x, rig.now_ms);
    session_end(rig.a, x, &(struct requeue){.now_ms = rig.now_ms, .order = q->next_order});
    ck_assert_uint_eq(m->history->events[0].kind, MSG_HISTORY_EXPIRED);
    x = rig_session(&rig, q, 5);
    rig_assign(&rig, m, x);
    session_close(rig.a, x, &(struct requeue){.now_ms = rig.now_ms, .order = q->next_order});
    ck_assert_uint_eq(m->history->events[2].kind, MSG_HISTORY_CLOSED);
    x = rig_session(&rig, q, 5);
    rig_assign(&rig, m, x);
    message_to_dlq(rig.a, m, DEAD_NACK, rig.now_ms);
    ck_assert_uint_eq(m->history->events[4].kind, MSG_HISTORY_NACKED);
    ck_assert_uint_eq(m->history->events[4].session, x->number);
}
END_TEST

START_TEST(the_first_and_the_last_events_are_retained)
{
    struct message *m = rig_publish(&rig, q, 1, "x");
    uint64_t begin_ms = rig.now_ms;
    for (int i = 0; i < 20; i++)
        deliver_and_requeue(m); /* 39 events */
    ck_assert_uint_eq(m->history->count, MSG_HISTORY_MAX);
    ck_assert_uint_eq(m->history->dropped, 39 - MSG_HISTORY_MAX);
    ck_assert_uint_eq(m->history->events[0].at_ms, begin_ms + 1000);
    ck_assert_uint_eq(m->history->events[MSG_HISTORY_FIRST - 1].session, 3);
    ck_assert_uint_eq(m->history->events[MSG_HISTORY_FIRST].session, 15);
    ck_assert_uint_eq(m->history->events[MSG_HISTORY_MAX - 1].at_ms, begin_ms + 20000);
    ck_assert_uint_eq(m->history->events[MSG_HISTORY_MAX - 1].session, 20);
}
END_TEST

START_TEST(a_rollback_removes_uncommitted_events)
{
    step_ms = 0; /* An entry has only one timestamp. */
    struct message *m = rig_publish(&rig, q, 1, "x");
    for (int i = 0; i < _i; i++)
        deliver_and_requeue(m);
    rig_end(&rig);
    rig_commit(&rig, 1);
    uint64_t before = state_digest(rig.a);
    ck_assert_uint_eq(before, state_digest(rig.b));
    rig_begin(&rig);
    for (int i = 0; i < 12; i++)
        deliver_and_requeue(m);
    ck_assert_uint_ne(state_digest(rig.a), before);
    rig_rollback(&rig);
    ck_assert_uint_eq(state_digest(rig.a), before);
    rig_check(rig.a);
    ck_assert((m->history == NULL) == (_i == 0));
    rig_begin(&rig);
}
END_TEST

START_TEST(a_topic_message_keeps_only_its_latest_reading_in_a_dead_letter_queue)
{
    struct message *m = rig_publish(&rig, q, 1, "x");
    rig_end(&rig);
    rig_commit(&rig, 1);
    const struct message original = *m;
    rig.a->undo_log = NULL; /* The first two events count as committed. */
    msg_history_add(rig.a, m, &(struct msg_history_event){.kind = MSG_HISTORY_NACKED});
    m->delivery.source_queue = q->number;
    m->fields.envelope_size = 1;
    msg_history_add(rig.a, m, &(struct msg_history_event){1, 7, MSG_HISTORY_DELIVERED});
    rig.a->undo_log = rig.undo_log;
    rig_begin(&rig);
    msg_history_add(rig.a, m, &(struct msg_history_event){2, 7, MSG_HISTORY_RELEASED});
    msg_history_add(rig.a, m, &(struct msg_history_event){3, 8, MSG_HISTORY_DELIVERED});
    ck_assert(m->history->count == 2 && msg_history_delivered_ms(m) == 3);
    rig_rollback(&rig);
    ck_assert(m->history->count == 2 && msg_history_delivered_ms(m) == 1);
    m->delivery = original.delivery;
    m->fields = original.fields;
    rig_begin(&rig);
}
END_TEST

START_TEST(a_message_of_durability_0_has_no_history)
{
    struct message *m = rig_publish(&rig, q, 0, "x");
    rig_assign(&rig, m, rig_session(&rig, q, 5));
    message_release(rig.a, m, q->next_order, rig.now_ms);
    ck_assert_ptr_null(m->history);
}
END_TEST

START_TEST(a_decoded_history_has_the_original_capacity)
{
    struct bytes out = {0};
    struct message *m = rig_publish(&rig, q, 1, "x");
    struct message back = {.fields = {.durability = 1}};
    rig_assign(&rig, m, rig_session(&rig, q, 5));
    message_release(rig.a, m, q->next_order, rig.now_ms);
    ck_assert_ptr_nonnull(m->history);
    msg_history_encode(&out, m->history);
    struct reader r = reader_of(slice_of(out.data, out.size));
    ck_assert_int_eq(msg_history_decode(&r, &back), ST_OK);
    ck_assert_uint_eq(back.history->count, m->history->count);
    ck_assert_uint_eq(back.history->capacity, m->history->capacity);
    mem_free(back.history);
    bytes_fini(&out);
}
END_TEST

Suite *
suite_msg_history(void)
{
    Suite *suite = suite_create("message_history");
    TCase *tc = tcase_create("message_history");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_first_delivery_allocates_no_history);
    tcase_add_test(tc, events_are_recorded_from_the_first_requeue);
    tcase_add_test(tc, the_reasons_for_ending_a_delivery_are_distinguished);
    tcase_add_test(tc, the_first_and_the_last_events_are_retained);
    tcase_add_loop_test(tc, a_rollback_removes_uncommitted_events, 0, 20);
    tcase_add_test(tc, a_topic_message_keeps_only_its_latest_reading_in_a_dead_letter_queue);
    tcase_add_test(tc, a_message_of_durability_0_has_no_history);
    tcase_add_test(tc, a_decoded_history_has_the_original_capacity);
    suite_add_tcase(suite, tc);
    return suite;
}
