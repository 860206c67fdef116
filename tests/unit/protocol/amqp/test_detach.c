/* Tests which commits an attach, drain, detach or end waits for, and which frames wait with it.
 *
 * Each test starts with two sessions. Each has the producer 0, and the first also has the consumer 1,
 * which has received one message. */
#include "tests/unit/protocol/amqp/client.h"

#include "queue/message/waiting.h"

#define SENDER   "ATTACH('s' 0 no _ _ _ TARGET('demo'))"
#define RECEIVER "ATTACH('r' 1 yes _ _ SOURCE('demo')); FLOW(0 100000 0 0 1 0 10)"
#define ACCEPT   "DISPOSITION(yes 0 0 yes ACCEPTED())"

static const char *const endings[][2] = {{"DETACH(1 yes)", "DETACH(1 yes _)"}, {"END()", "END()"}};

static void
setup(void)
{
    client_setup();
    send_frames_on(1, "BEGIN(_ 0 100000 100000); " SENDER);
    send_frames(SENDER);
    (void)receive_frames();
    send_frames("TRANSFER(0 0) HEADER(yes) DATA<a>; " RECEIVER);
    (void)receive_frames();
    ck_assert_uint_eq(demo()->counts.in_flight, 1);
}

START_TEST(a_producer_waits_only_for_the_creation_of_its_queue)
{
    send_frames_on(1, "TRANSFER(0 0) DATA<b>; ATTACH('t' 2 no _ _ _ TARGET('demo'))");
    EXPECT_OF(received_so_far(), "ATTACH('t' *); FLOW(*)");
    send_frames("ATTACH('u' 2 no _ _ _ TARGET('new')); ATTACH('v' 3 no _ _ _ TARGET('new'))");
    EXPECT_OF(received_so_far(), "");
}
END_TEST

START_TEST(a_drain_waits_only_for_its_own_deliveries)
{
    send_frames("ATTACH('t' 2 no _ _ _ TARGET('other'))");
    (void)receive_frames();
    send_frames("TRANSFER(2 1) DATA<b>; FLOW(1 100000 0 0 1 1 10 _ yes)");
    EXPECT_OF(received_so_far(), "FLOW(* 1 11 0 _ yes)");
    send_frames("TRANSFER(0 2 _ _ yes) HEADER(yes) DATA<c>; FLOW(1 100000 0 0 1 11 10 _ yes)");
    EXPECT_OF(received_so_far(), "");
    EXPECT("DISPOSITION(*); TRANSFER(*) DATA<c>; FLOW(* 1 21 0 _ yes)");
}
END_TEST

START_TEST(the_reply_does_not_wait_for_another_session)
{
    send_frames_on(1, "TRANSFER(0 0) DATA<b>");
    send_frames("%s", endings[_i][0]);
    EXPECT_OF(received_so_far(), endings[_i][1]);
    EXPECT("DISPOSITION(yes 0 0 yes ACCEPTED())");
}
END_TEST

START_TEST(the_reply_waits_for_its_outcomes_while_another_session_continues)
{
    send_frames(ACCEPT "; %s", endings[_i][0]);
    send_frames_on(1, "TRANSFER(0 0 _ _ yes) DATA<b>; FLOW(0 100000 1 0 _ _ _ _ _ yes)");
    EXPECT_OF(received_so_far(), "FLOW(*)");
    ck_assert_uint_eq(demo()->counts.messages, 1);
    EXPECT(endings[_i][1]);
    /* The second message was assigned to the consumer, but was not sent to it. */
    send_frames_on(1, RECEIVER);
    EXPECT("ATTACH(*); TRANSFER(*) HEADER(* 0) DATA<b>");
}
END_TEST

static const struct {
    const char *frames, *reply;
} confirmations[] = {
    {"DETACH(1 yes)", "DETACH(1 yes _)"},
    {"END()", "END()"},
    {"CLOSE()", "CLOSE(_)"},
    {"DETACH(7 yes); END(); CLOSE()", "END(*unattached-handle*); CLOSE(_)"},
};

START_TEST(a_settled_outcome_is_synced_only_before_the_reply)
{
    uint64_t before = rig.world.index;
    send_frames(ACCEPT);
    EXPECT("");
    ck_assert_uint_eq(demo()->totals.acked, 1);
    ck_assert_uint_le(rig.world.synced_index, before);
    send_frames("%s", confirmations[_i].frames);
    EXPECT_OF(received_so_far(), "");
    EXPECT(confirmations[_i].reply);
    ck_assert_uint_gt(rig.world.synced_index, before);
}
END_TEST

START_TEST(an_unsettled_outcome_is_synced)
{
    static const char *const outcomes[] = {"ACCEPTED()", "REJECTED()", "RELEASED()",
                                           "MODIFIED(yes)"};
    uint64_t before = rig.world.index;
    send_frames("DISPOSITION(yes 0 0 no %s)", outcomes[_i]);
    (void)receive_frames();
    ck_assert_uint_eq(rig.world.synced_index, before + 1);
}
END_TEST

START_TEST(other_links_of_the_session_continue_during_a_detach)
{
    send_frames("TRANSFER(0 1 _ _ yes) DATA<b>; DETACH(0 yes); " ACCEPT);
    EXPECT_OF(received_so_far(), "");
    ck_assert_uint_eq(demo()->totals.acked, 1);
    EXPECT("DETACH(0 yes _); TRANSFER(*) * DATA<b>");
}
END_TEST

START_TEST(an_end_follows_the_outcomes_and_detaches_of_its_session)
{
    send_frames(ACCEPT "; DETACH(1 no); TRANSFER(0 1) DATA<b>; END()");
    EXPECT_OF(received_so_far(), "");
    EXPECT("DETACH(1 no _); DISPOSITION(yes 1 1 yes ACCEPTED()); END()");
}
END_TEST

START_TEST(a_channel_can_be_reused_before_the_reply)
{
    send_frames(ACCEPT "; END(); BEGIN(_ 0 100000 100000)");
    EXPECT_OF(received_so_far(), "");
    EXPECT("END(); BEGIN(0 *)");
}
END_TEST

START_TEST(a_frame_for_a_detaching_link_ends_the_session)
{
    send_frames(ACCEPT "; DETACH(1 yes); DETACH(1 yes)");
    EXPECT("DETACH(1 yes _); END(*unattached-handle*)");
}
END_TEST

START_TEST(a_commit_outlives_the_coordinator_that_declared_it)
{
    send_frames("ATTACH('c' 2 no _ _ SOURCE() COORDINATOR() _ _ 0); TRANSFER(2 1) VALUE DECLARE();"
                "ATTACH('d' 3 no _ _ SOURCE() COORDINATOR() _ _ 0);"
                "TRANSFER(0 2 _ _ yes _ _ TRANSACTIONAL_STATE(<1>)) DATA<b>");
    (void)receive_frames();
    send_frames("TRANSFER(3 3) VALUE DISCHARGE(<1> no); DETACH(2 yes); END()");
    EXPECT_OF(received_so_far(), "DETACH(2 yes _)");
    EXPECT("DISPOSITION(yes 3 3 yes ACCEPTED()); END()");
    ck_assert_uint_eq(demo()->counts.messages, 2);
}
END_TEST

START_TEST(a_disconnect_before_the_reply_is_not_a_crash)
{
    send_frames("TRANSFER(0 1) HEADER(yes) DATA<b>");
    (void)receive_frames();
    send_frames(ACCEPT "; %s", endings[_i][0]);
    EXPECT_OF(received_so_far(), "");
    rig_disconnect(&rig);
    rig_run(&rig);
    const struct message *m = waiting_ready(demo(), UINT64_MAX);
    ck_assert_uint_eq(demo()->counts.messages, 1);
    ck_assert_uint_eq(m->delivery.solo_losses + m->delivery.shared_losses, 0);
}
END_TEST

Suite *
suite_detach(void)
{
    Suite *suite = suite_create("detach");
    TCase *tc = tcase_create("detach");
    tcase_add_checked_fixture(tc, setup, client_teardown);
    tcase_add_test(tc, a_producer_waits_only_for_the_creation_of_its_queue);
    tcase_add_test(tc, a_drain_waits_only_for_its_own_deliveries);
    tcase_add_loop_test(tc, the_reply_does_not_wait_for_another_session, 0, 2);
    tcase_add_loop_test(tc, the_reply_waits_for_its_outcomes_while_another_session_continues, 0, 2);
    tcase_add_loop_test(tc, a_settled_outcome_is_synced_only_before_the_reply, 0, 4);
    tcase_add_loop_test(tc, an_unsettled_outcome_is_synced, 0, 4);
    tcase_add_test(tc, other_links_of_the_session_continue_during_a_detach);
    tcase_add_test(tc, an_end_follows_the_outcomes_and_detaches_of_its_session);
    tcase_add_test(tc, a_channel_can_be_reused_before_the_reply);
    tcase_add_test(tc, a_frame_for_a_detaching_link_ends_the_session);
    tcase_add_test(tc, a_commit_outlives_the_coordinator_that_declared_it);
    tcase_add_loop_test(tc, a_disconnect_before_the_reply_is_not_a_crash, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
