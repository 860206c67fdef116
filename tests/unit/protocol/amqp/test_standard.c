/* Tests the behaviour that the AMQP standard requires on plain addresses: outcomes, the
 * end of a link, settle modes and messages. */
#include "tests/unit/protocol/amqp/client.h"

#include "protocol/amqp/internal.h"
#include "queue/message/message_history.h"
#include "queue/message/requeue.h"

#include <string.h>

/* A FLOW frame for the receiver, with the client's delivery count and the link credit. */
#define CREDIT(count, more)   "FLOW(0 100000 0 0 1 " #count " " #more ")"
#define RECEIVER(address)     "ATTACH('r' 1 yes _ _ SOURCE(" address "))"
/* A transfer with the header fields first-acquirer and delivery-count. */
#define MESSAGE(header, text) "TRANSFER(*) HEADER(no 4 _ " header ") VALUE'" text "'"

static unsigned next_transfer;

static void
setup(void)
{
    client_setup();
    next_transfer = 0;
    send_frames("ATTACH('s' 0 no _ _ _ TARGET('demo') _ _ 0)");
    EXPECT("ATTACH('s' 0 yes 2 0 _ TARGET('demo' *); FLOW(*)");
}

static void
publish(const char *sections)
{
    send_frames("TRANSFER(0 %u _ _ yes) %s", next_transfer++, sections);
    rig_run(&rig);
}

static void
set(enum setting_id id, uint64_t value)
{
    struct record_settings_set change = {1, {{id, value}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(rig.world.b, slice_from_text("demo"), &change, &batch),
                     ST_OK);
}

/* Publishes a and b, and delivers a to a receiver with this source. */
static void
receive_first_of_two(const char *source)
{
    publish("VALUE'a'");
    publish("VALUE'b'");
    send_frames("ATTACH('r' 1 yes _ _ SOURCE(%s)); " CREDIT(0, 1), source);
    EXPECT("ATTACH(*); " MESSAGE("yes 0", "a"));
}

#define WITH_DEFAULT(outcome) "'demo' _ _ _ _ _ _ _ " outcome

/* The source, the delivery state for the message a, and the next transfer. */
static const char *const outcomes[][3] = {
    {"'demo'", "ACCEPTED()", MESSAGE("yes 0", "b")},
    {"'demo'", "RELEASED()", MESSAGE("no 0", "a")},
    {"'/queues/demo'", "RELEASED()", MESSAGE("no 0", "a")},
    {"'queues/demo'", "RELEASED()", MESSAGE("yes 0", "b")},
    {"'demo'", "MODIFIED()", MESSAGE("no 0", "a")},
    {"'demo'", "MODIFIED(no no)", MESSAGE("no 0", "a")},
    {"'demo'", "MODIFIED(yes)", MESSAGE("no 1", "a")},
    {"'demo'", "[00539945]", MESSAGE("no 1", "a")},
    {"'demo'", "", MESSAGE("no 1", "a")},
    {WITH_DEFAULT("RELEASED()"), "", MESSAGE("no 0", "a")},
    {WITH_DEFAULT("RELEASED()"), "RECEIVED(0 0)", MESSAGE("no 0", "a")},
    {WITH_DEFAULT("ACCEPTED()"), "", MESSAGE("yes 0", "b")},
};

START_TEST(outcome_decides_the_position_and_the_delivery_count)
{
    receive_first_of_two(outcomes[_i][0]);
    send_frames("DISPOSITION(yes 0 _ yes %s); " CREDIT(1, 1), outcomes[_i][1]);
    EXPECT(outcomes[_i][2]);
}
END_TEST

START_TEST(only_failed_deliveries_count_towards_max_deliveries)
{
    set(SETTING_MAX_DELIVERIES, 2);
    publish("VALUE'a'");
    send_frames(RECEIVER("'demo'") "; " CREDIT(0, 100));
    for (unsigned i = 0; i < 6; i++) {
        rig_run(&rig);
        ck_assert_uint_eq(demo()->counts.dead, 0);
        send_frames("DISPOSITION(yes %u _ yes %s)", i, i < 4 ? "RELEASED()" : "MODIFIED(yes)");
    }
    rig_run(&rig);
    ck_assert_uint_eq(demo()->counts.dead, 1);
}
END_TEST

START_TEST(failed_message_waits_for_the_retry_delay)
{
    set(SETTING_RETRY_DELAY_SECS, 5);
    receive_first_of_two("'demo'");
    send_frames("DISPOSITION(yes 0 _ yes MODIFIED(yes)); " CREDIT(1, 5));
    EXPECT(MESSAGE("yes 0", "b"));
    rig_wait(&rig, 6250);
    EXPECT(MESSAGE("no 1", "a"));
}
END_TEST

START_TEST(rejected_message_is_dead_lettered_with_its_error)
{
    set(SETTING_ON_REJECT, _i == 0 ? POLICY_DEAD_LETTER : POLICY_AUTO);
    receive_first_of_two("'demo'");
    send_frames("DISPOSITION(yes 0 _ yes REJECTED(ERROR(#app:stock# 'no tea')))");
    EXPECT("");
    ck_assert_uint_eq(demo()->counts.dead, 1);
    const struct message *m = CONTAINER_OF(tree_first(&demo()->dead), struct message, in_ids);
    ck_assert_uint_eq(m->dead_reason, DEAD_NACK);
    ck_assert(slice_equal(blob_slice(m->history->text), slice_from_text("app:stock: no tea")));
}
END_TEST

/* The frames that end the receiver, and the next receiver's first transfer. */
static const char *const endings[][2] = {
    {"DETACH(1 yes)", MESSAGE("no 0", "a")},
    {"END(); BEGIN(_ 0 9 9)", MESSAGE("no 0", "a")},
    {"DETACH(1 yes ERROR(#app:crash#))", MESSAGE("no 1", "a")},
    {"END(ERROR(#app:crash#)); BEGIN(_ 0 9 9)", MESSAGE("no 1", "a")},
};

START_TEST(unsettled_message_keeps_its_place_when_its_link_ends)
{
    receive_first_of_two(WITH_DEFAULT("MODIFIED(yes)"));
    send_frames("%s", endings[_i][0]);
    (void)receive_frames();
    send_frames(RECEIVER("'demo'"));
    EXPECT("ATTACH(*)");
    send_frames(CREDIT(0, 1));
    EXPECT(endings[_i][1]);
}
END_TEST

/* The receiver accepts any message but the first, on which it crashes. */
START_TEST(only_the_message_that_crashes_its_receivers_is_dead_lettered)
{
    set(SETTING_MAX_DELIVERIES, _i == 0 ? 5 : 0);
    publish("VALUE'poison'");
    publish("VALUE'b'");
    publish("VALUE'c'");
    for (unsigned crashes = 0; demo()->counts.dead == 0; crashes++) {
        ck_assert_uint_lt(crashes, 5);
        send_frames(RECEIVER("'demo'") "; " CREDIT(0, 9));
        ck_assert_ptr_nonnull(strstr(receive_frames(), "'poison'"));
        send_frames("DETACH(1 yes ERROR(#app:crash#))");
        EXPECT("DETACH(*)");
    }
    ck_assert_uint_eq(demo()->counts.dead, 1);
    send_frames(RECEIVER("'demo'") "; " CREDIT(0, 9));
    EXPECT("ATTACH(*); " MESSAGE("no 2", "b"));
}
END_TEST

START_TEST(shutdown_of_the_node_uses_up_no_attempt)
{
    set(SETTING_MAX_DELIVERIES, 1);
    receive_first_of_two(_i == 0 ? "'demo'" : "'queues/demo'");
    amqp_protocol()->end(&rig.sockets.stream, CLOSE_REASON_STOPPING);
    EXPECT("");
    rig_disconnect(&rig);
    const struct message *m = CONTAINER_OF(tree_first(&demo()->messages), struct message, in_ids);
    ck_assert_uint_eq(demo()->counts.dead, 0);
    ck_assert_uint_eq(m->deliveries, 1);
    ck_assert_uint_eq(message_attempts(m), 0);
}
END_TEST

START_TEST(settle_modes_are_granted)
{
    send_frames("ATTACH('t' 2 no 0 1 _ TARGET('demo') _ _ 0)");
    EXPECT("ATTACH('t' 2 yes 0 1 *); FLOW(*)");
    send_frames("TRANSFER(2 0) VALUE'a'; TRANSFER(0 1) VALUE'b'");
    EXPECT("DISPOSITION(yes 0 0 no ACCEPTED()); DISPOSITION(yes 1 1 yes ACCEPTED())");
    send_frames("DISPOSITION(no 0 0 yes); ATTACH('r' 1 yes 2 1 SOURCE('demo')); " CREDIT(0, 1));
    EXPECT("ATTACH('r' 1 no 2 1 SOURCE('demo' * #move# _ MODIFIED(yes) *); " MESSAGE("yes 0", "a"));
    send_frames("DISPOSITION(yes 0 _ no ACCEPTED())");
    EXPECT("DISPOSITION(no 0 0 yes ACCEPTED())");
}
END_TEST

START_TEST(sequence_body_arrives_unchanged)
{
    publish("SEQUENCE(1 'a') SEQUENCE(2)");
    send_frames(RECEIVER("'demo'") "; " CREDIT(0, 1));
    EXPECT("ATTACH(*); TRANSFER(*) HEADER(*) SEQUENCE(1 'a') SEQUENCE(2)");
}
END_TEST

static void
publish_expiring(const char *text, unsigned ttl_ms, int64_t from_now_ms)
{
    const struct amqp *a = rig.sockets.stream.state;
    const struct amqp_options *options = &a->context->options;
    uint64_t at_ms = options->wall_ms_cb(options->context) + (uint64_t)from_now_ms;
    send_frames("TRANSFER(0 %u _ _ yes) HEADER(no 4 %u) PROPERTIES(_ _ _ _ _ _ _ _ "
                "[83%016llx]) VALUE'%s'",
                next_transfer++, ttl_ms, (unsigned long long)at_ms, text);
    rig_run(&rig);
}

START_TEST(message_expires_at_the_earlier_of_its_two_times)
{
    send_frames(RECEIVER("'demo'") "; " CREDIT(0, 1));
    EXPECT("ATTACH(*)");
    publish_expiring("past", 0, -5);
    rig_wait(&rig, 10);
    publish_expiring("distant", 0, INT64_C(1) << 32);
    EXPECT("TRANSFER(*VALUE'distant'");
    publish_expiring("time", 9000, 1000);
    publish_expiring("ttl", 1000, 9000);
    publish_expiring("fresh", 0, 9000);
    rig_wait(&rig, 1500);
    send_frames(CREDIT(1, 9));
    EXPECT("TRANSFER(*VALUE'fresh'");
}
END_TEST

START_TEST(topic_accepts_any_subject)
{
    create_news_and_cms();
    send_frames("ATTACH('t' 2 no _ _ _ TARGET('news' _ _ _ _ _ #topic#) _ _ 0);" RECEIVER(
        "'cms'") "; " CREDIT(0, 1));
    (void)receive_frames();
    send_frames("TRANSFER(2 0 _ _ yes) PROPERTIES(_ _ _ 'a b') "
                "APPLICATION_PROPERTIES{'topic' 7}");
    EXPECT("TRANSFER(*PROPERTIES(_ _ _ 'a b') APPLICATION_PROPERTIES{'topic' 7}");
}
END_TEST

START_TEST(queue_gets_the_name_of_a_topic_only_on_request)
{
    create_news_and_cms();
    send_frames("ATTACH('t' 2 no _ _ _ TARGET('news') _ _ 0)");
    EXPECT("ATTACH(*); DETACH(2 yes amqp:not-found)");
    send_frames("ATTACH('u' 3 no _ _ _ TARGET('news' _ _ _ _ _ [e00801a3057175657565]) _ _ 0)");
    EXPECT("ATTACH(*); FLOW(*)");
    const struct queue *q = state_queue_by_name(rig.world.state, slice_from_text("news"));
    ck_assert_int_eq(queue_dead_route(q, DEAD_NACK).form, DEAD_STAYS);
}
END_TEST

START_TEST(link_may_exceed_the_default_capacity_but_not_a_lower_one)
{
    const unsigned count = LIMIT_CAPACITY + 9;
    if (_i == 1)
        set(SETTING_MAX_SUBSCRIBER_CAPACITY, 7);
    for (unsigned i = 0; i < count; i++)
        rig_publish(&rig, message_fields_default(),
                    &(struct publish_parts){.body = slice_from_text("a")});
    send_frames(RECEIVER("'demo'") "; " CREDIT(0, 5000));
    rig_run(&rig);
    ck_assert_uint_eq(demo()->counts.in_flight, _i == 1 ? 7 : count);
}
END_TEST

START_TEST(unknown_handle_ends_its_session_after_earlier_outcomes)
{
    static const char *const frames[] = {"TRANSFER(7 1)", "FLOW(0 9 0 9 7 0 1)", "DETACH(7)"};
    send_frames("TRANSFER(0 0) VALUE'a'; %s; TRANSFER(0 1) VALUE'b'; DETACH(0)", frames[_i]);
    EXPECT("DISPOSITION(yes 0 0 yes ACCEPTED()); END(amqp:session:unattached-handle)");
    send_frames("END(); BEGIN(_ 0 9 9); " RECEIVER("'demo'") "; " CREDIT(0, 9));
    EXPECT("BEGIN(*); ATTACH(*); " MESSAGE("yes 0", "a"));
}
END_TEST

Suite *
suite_standard(void)
{
    Suite *suite = suite_create("standard");
    TCase *tc = tcase_create("standard");
    tcase_add_checked_fixture(tc, setup, client_teardown);
    tcase_add_loop_test(tc, outcome_decides_the_position_and_the_delivery_count, 0,
                        sizeof outcomes / sizeof outcomes[0]);
    tcase_add_test(tc, only_failed_deliveries_count_towards_max_deliveries);
    tcase_add_test(tc, failed_message_waits_for_the_retry_delay);
    tcase_add_loop_test(tc, rejected_message_is_dead_lettered_with_its_error, 0, 2);
    tcase_add_loop_test(tc, unsettled_message_keeps_its_place_when_its_link_ends, 0,
                        sizeof endings / sizeof endings[0]);
    tcase_add_loop_test(tc, only_the_message_that_crashes_its_receivers_is_dead_lettered, 0, 2);
    tcase_add_loop_test(tc, shutdown_of_the_node_uses_up_no_attempt, 0, 2);
    tcase_add_test(tc, settle_modes_are_granted);
    tcase_add_test(tc, sequence_body_arrives_unchanged);
    tcase_add_test(tc, message_expires_at_the_earlier_of_its_two_times);
    tcase_add_test(tc, topic_accepts_any_subject);
    tcase_add_test(tc, queue_gets_the_name_of_a_topic_only_on_request);
    tcase_add_loop_test(tc, link_may_exceed_the_default_capacity_but_not_a_lower_one, 0, 2);
    tcase_add_loop_test(tc, unknown_handle_ends_its_session_after_earlier_outcomes, 0, 3);
    suite_add_tcase(suite, tc);
    return suite;
}
