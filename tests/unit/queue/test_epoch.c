/* Tests the effect of the EPOCH record on consumer sessions and on messages of
 * durability 0. */
#include "queue/state.h"

#include "base/crc32c.h"
#include "rig.h"
#include "suites.h"

static struct rig rig;
static struct queue *q;

static void
setup(void)
{
    rig_init(&rig, 11);
    rig_begin(&rig);
    q = rig_queue(&rig, "q", 2); /* max-tasks is 2. */
}

static void
teardown(void)
{
    rig.is_entry_open = false;
    rig_fini(&rig);
}

/* Closes the open entry, adds an entry with an EPOCH record, and commits both. */
static void
epoch(uint64_t leader)
{
    rig_end(&rig);
    rig.now_ms += 1000;
    rig_begin(&rig);
    struct record record = {.type = RECORD_EPOCH, .leader = leader};
    rig_apply(&rig, &record);
    rig_end(&rig);
    rig_commit(&rig, rig.in_flight_count);
    rig_begin(&rig);
    rig_check(rig.a);
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
}

static struct session *
session_with(uint8_t durability)
{
    struct session *x = rig_session(&rig, q, 5);
    rig_assign(&rig, rig_publish(&rig, q, durability, "x"), x);
    return x;
}

static struct session *
session_that_received(void)
{
    struct session *x = rig_session(&rig, q, 5);
    struct record record = {.type = RECORD_SESSION_RECEIVED, .queue = q->number};
    record.session.session = x->number;
    rig_apply(&rig, &record);
    return x;
}

START_TEST(the_leader_and_the_last_timestamp_before_it_are_kept)
{
    uint64_t timestamp_ms = rig.now_ms;
    epoch(3);
    ck_assert_uint_eq(rig.a->epoch_leader, 3);
    ck_assert_uint_eq(rig.a->epoch_floor_ms, timestamp_ms);
    ck_assert_uint_eq(rig.b->epoch_floor_ms, timestamp_ms);
    ck_assert_uint_gt(rig.a->timestamp_ms, timestamp_ms);
}
END_TEST

START_TEST(a_session_with_a_message_in_flight_is_saved_even_over_max_tasks)
{
    for (int i = 0; i < 4; i++)
        session_with(1);
    epoch(1);
    ck_assert_uint_eq(q->session_order.count, 4);
    ck_assert_uint_eq(q->counts.saved_sessions, 4);
    ck_assert_uint_eq(q->counts.in_flight, 4);
    struct session *x =
        CONTAINER_OF(tree_first(&q->session_order), struct session, in_session_order);
    ck_assert_uint_eq(x->saved_ms, rig.a->timestamp_ms);
}
END_TEST

START_TEST(an_idle_session_is_saved_too)
{
    struct session *received = session_that_received();
    struct session *idle = rig_session(&rig, q, 5);
    epoch(1);
    ck_assert_uint_eq(q->counts.saved_sessions, 2);
    ck_assert(received->is_saved && idle->is_saved);
}
END_TEST

START_TEST(the_leaders_messages_of_durability_0_stay_in_flight)
{
    for (int i = 0; i < 3; i++)
        session_with(0);
    epoch(1);
    ck_assert_uint_eq(q->session_order.count, 3);
    ck_assert_uint_eq(q->counts.messages, 3);
    ck_assert_uint_eq(q->counts.in_flight, 3);
    ck_assert_uint_eq(q->waiting.count, 0);
}
END_TEST

START_TEST(the_timeout_of_a_saved_session_restarts)
{
    struct session *x = session_that_received();
    struct record record = {.type = RECORD_SESSION_SAVE, .queue = q->number};
    record.session.session = x->number;
    rig_apply(&rig, &record);
    uint64_t saved_ms = x->saved_ms;
    session_that_received();
    session_that_received();
    epoch(1);
    ck_assert_uint_gt(x->saved_ms, saved_ms);
    ck_assert_uint_eq(x->saved_ms, rig.a->timestamp_ms);
    ck_assert_uint_eq(q->counts.saved_sessions, 3);
    epoch(2);
    ck_assert_uint_eq(x->saved_ms, rig.a->timestamp_ms);
    ck_assert_uint_eq(q->counts.saved_sessions, 3);
}
END_TEST

START_TEST(the_previous_id_of_a_session_survives_an_epoch)
{
    struct session *x = session_with(1);
    struct uuid first = x->id;
    struct record record = {.type = RECORD_SESSION_SAVE, .queue = q->number};
    record.session.session = x->number;
    rig_apply(&rig, &record);
    record.type = RECORD_SESSION_RESUME;
    record.session.id = rig_id(&rig);
    record.session.capacity = 5;
    rig_apply(&rig, &record);
    epoch(1);
    ck_assert_ptr_eq(queue_session(q, &first), x);
}
END_TEST

START_TEST(an_epoch_can_be_rolled_back)
{
    session_with(1);
    rig_session(&rig, q, 5);
    rig_end(&rig);
    rig_commit(&rig, 1);
    rig_begin(&rig);
    struct record record = {.type = RECORD_EPOCH, .leader = 9};
    rig_apply(&rig, &record);
    ck_assert_uint_eq(q->counts.saved_sessions, 2);
    rig_rollback(&rig);
    ck_assert_uint_eq(q->counts.saved_sessions, 0);
    ck_assert_uint_eq(q->session_order.count, 2);
    ck_assert_uint_eq(rig.a->epoch_leader, 0);
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
}
END_TEST

Suite *
suite_epoch(void)
{
    Suite *suite = suite_create("epoch");
    TCase *tc = tcase_create("epoch");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, the_leader_and_the_last_timestamp_before_it_are_kept);
    tcase_add_test(tc, a_session_with_a_message_in_flight_is_saved_even_over_max_tasks);
    tcase_add_test(tc, an_idle_session_is_saved_too);
    tcase_add_test(tc, the_leaders_messages_of_durability_0_stay_in_flight);
    tcase_add_test(tc, the_timeout_of_a_saved_session_restarts);
    tcase_add_test(tc, the_previous_id_of_a_session_survives_an_epoch);
    tcase_add_test(tc, an_epoch_can_be_rolled_back);
    suite_add_tcase(suite, tc);
    return suite;
}
