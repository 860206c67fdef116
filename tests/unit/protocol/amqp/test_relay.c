/* Tests the anonymous relay against a real broker. The client has logged in with an access key, and
 * handle 0 is the relay link. */
#include "tests/unit/protocol/amqp/client.h"

#define TO(address)     "PROPERTIES(_ _ '" address "')"
#define TOPIC_MARK      "MESSAGE_ANNOTATIONS{#x-opt-jms-dest# [5101]} "
#define QUEUE_MARK      "MESSAGE_ANNOTATIONS{#x-opt-jms-dest# [5100]} "
#define ACCEPTED        "DISPOSITION(yes 0 0 yes ACCEPTED())"
#define REJECTED(error) "DISPOSITION(yes 0 0 yes REJECTED(amqp:" error "))"

static void
setup(void)
{
    rig_init(&rig, true);
    create_news_and_cms();
    send_header(3);
    send_frames("SASL_INIT(#PLAIN# [a00a00696400736563726574])");
    send_header(0);
    send_frames("OPEN('client'); BEGIN(_ 0 100000 100000); ATTACH('s' 0 no _ _ _ "
                "TARGET() _ _ 0)");
    EXPECT("*; *; *; *; OPEN(*); BEGIN(*); ATTACH(* TARGET(_ *); FLOW(* 0 1024 _ no)");
}

/* Returns the number of messages in the queue, or -1 if it does not exist. */
static int
messages_in(const char *name)
{
    const struct queue *q = state_queue_by_name(rig.world.state, slice_from_text(name));
    return q == NULL ? -1 : (int)q->counts.messages;
}

static const char *const routes[][2] = {
    {TO("demo"), "demo"},           {TO("queues/demo"), "demo"},
    {TO("/queues/demo"), "demo"},   {QUEUE_MARK TO("demo"), "demo"},
    {TO("created"), "created"},     {TO("topics/news"), "cms"},
    {TOPIC_MARK TO("news"), "cms"},
};

START_TEST(message_goes_to_the_address_in_its_properties)
{
    send_frames("TRANSFER(0 0) %s", routes[_i][0]);
    EXPECT_OF(received_so_far(), "");
    EXPECT(ACCEPTED);
    ck_assert_int_eq(messages_in(routes[_i][1]), 1);
}
END_TEST

static const char *const unroutable[][2] = {
    {"VALUE'no address'", REJECTED("not-found")},
    {TO("/exchanges/demo"), REJECTED("not-found")},
    {TO("topics/missing"), REJECTED("not-found")},
    {TO("a b"), REJECTED("invalid-field")},
    {TO("queues/demo") " SEQUENCE(1)", REJECTED("not-implemented")},
    {TO("demo") " DATA*5000*", REJECTED("link:message-size-exceeded")},
};

START_TEST(unroutable_message_is_rejected_and_the_link_stays_attached)
{
    const struct record_settings_set small = {1, {{SETTING_MAX_MESSAGE_BYTES, 4096}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(rig.world.b, slice_from_text("demo"), &small, &batch),
                     ST_OK);
    send_frames("TRANSFER(0 0) %s", unroutable[_i][0]);
    EXPECT(unroutable[_i][1]);
    send_frames("TRANSFER(0 0) " TO("demo"));
    EXPECT(ACCEPTED);
    ck_assert_int_eq(messages_in("demo"), 1);
}
END_TEST

START_TEST(message_above_the_size_limit_leaves_the_link_attached)
{
    send_frames("TRANSFER(0 0 _ _ _ yes) " TO("demo"));
    for (unsigned frame = 0; frame < LIMIT_MESSAGE_BYTES / 60000; frame++)
        send_frames("TRANSFER(0 0 _ _ _ yes) DATA*65000*");
    ck_assert_uint_eq(rig.sockets.stream.partial.held_bytes, 0);
    send_frames("TRANSFER(0); TRANSFER(0 0) " TO("demo"));
    EXPECT(REJECTED("link:message-size-exceeded") "; " ACCEPTED);
    ck_assert(messages_in("demo") == 1 && demo()->totals.rejected[REJECTED_TOO_LARGE] == 1);
}
END_TEST

START_TEST(unroutable_presettled_message_detaches_the_link)
{
    send_frames("TRANSFER(0 0 _ _ yes) " TO("topics/missing") "; TRANSFER(0 1) " TO("demo"));
    EXPECT("DISPOSITION(yes 1 1 yes ACCEPTED()); DETACH(0 yes amqp:not-found)");
}
END_TEST

START_TEST(permission_is_checked_for_each_message)
{
    rig_set_key(&rig, "secret", "", "demo:publish");
    send_frames("TRANSFER(0 0) " TO("other"));
    EXPECT(REJECTED("unauthorized-access"));
    ck_assert_int_eq(messages_in("other"), -1);
    send_frames("TRANSFER(0 0) " TO("demo"));
    EXPECT(ACCEPTED);
    /* The key loses the permission while the next message is on its way to the leader. */
    send_frames("TRANSFER(0 0) " TO("demo"));
    rig_set_key(&rig, "secret", "", "other:publish");
    EXPECT(REJECTED("unauthorized-access"));
    send_frames("TRANSFER(0 0) " TO("other"));
    EXPECT(ACCEPTED);
    ck_assert_int_eq(messages_in("demo"), 1);
}
END_TEST

START_TEST(keys_that_may_be_old_deny_nothing)
{
    rig_set_key(&rig, "secret", "", "demo:publish");
    rig.keys->may_be_old = true;
    send_frames(_i == 0 ? "TRANSFER(0 0) " TO("other") : "ATTACH('r' 5 yes _ _ SOURCE('other'))");
    EXPECT("");
    ck_assert_int_eq(rig.sockets.stream.cutoff, CUTOFF_NODE);
}
END_TEST

START_TEST(queue_with_the_name_of_a_topic_needs_the_annotation_and_manage)
{
    send_frames("TRANSFER(0 0) " QUEUE_MARK TO("news"));
    EXPECT("DISPOSITION(* REJECTED(*))");
    rig_set_key(&rig, "secret", "", "*:publish,manage");
    send_frames("TRANSFER(0 0) " TO("news"));
    EXPECT("DISPOSITION(* REJECTED(*))");
    send_frames("TRANSFER(0 0) " QUEUE_MARK TO("news"));
    EXPECT(ACCEPTED);
    ck_assert_int_eq(messages_in("news"), 1);
    ck_assert_int_eq(messages_in("cms"), 0);
}
END_TEST

START_TEST(transaction_reaches_all_destinations_or_none)
{
    send_frames(
        "ATTACH('c' 1 no _ _ _ COORDINATOR() _ _ 0); TRANSFER(1 0) VALUE DECLARE();"
        "TRANSFER(0 1 _ _ yes _ _ TRANSACTIONAL_STATE(<1>)) " TO(
            "demo") ";"
                    "TRANSFER(0 2 _ _ yes _ _ TRANSACTIONAL_STATE(<1>)) " TOPIC_MARK TO("news"));
    EXPECT("ATTACH(*); FLOW(*); DISPOSITION(* DECLARED(<1>))");
    if (_i == 1)
        rig_set_key(&rig, "secret", "", "demo:publish");
    send_frames("TRANSFER(1 0) VALUE DISCHARGE(<1>)");
    EXPECT(_i == 0 ? ACCEPTED : REJECTED("transaction:rollback"));
    ck_assert_int_eq(messages_in("demo"), _i == 0);
    ck_assert_int_eq(messages_in("cms"), _i == 0);
}
END_TEST

Suite *
suite_relay(void)
{
    Suite *suite = suite_create("relay");
    TCase *tc = tcase_create("relay");
    tcase_add_checked_fixture(tc, setup, client_teardown);
    tcase_add_loop_test(tc, message_goes_to_the_address_in_its_properties, 0,
                        sizeof routes / sizeof routes[0]);
    tcase_add_loop_test(tc, unroutable_message_is_rejected_and_the_link_stays_attached, 0,
                        sizeof unroutable / sizeof unroutable[0]);
    tcase_add_test(tc, unroutable_presettled_message_detaches_the_link);
    tcase_add_test(tc, queue_with_the_name_of_a_topic_needs_the_annotation_and_manage);
    tcase_add_test(tc, message_above_the_size_limit_leaves_the_link_attached);
    tcase_add_loop_test(tc, keys_that_may_be_old_deny_nothing, 0, 2);
    tcase_add_test(tc, permission_is_checked_for_each_message);
    tcase_add_loop_test(tc, transaction_reaches_all_destinations_or_none, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
