/* Clients through a change of leaders. Each test runs twice: their own node is elected, or the
 * other one. Client 9, on the other node, publishes. */
#include "broker/events.h"
#include "suites.h"
#include "tests/unit/gateway/rig.h"

#include <string.h>

#define NEXT (_i)

static struct rig *rig;

static void
set_up(void)
{
    rig = rig_begin();
    rig_log_in(OTHER, 9, ROLE_PUBLISHER);
}

/* What the leader decides from now on is committed, and the clients' node is not told. */
static void
lose_replies(void)
{
    rig->loses[OLD][HOME] = LOSES_CHANNEL;
}

static void
hand_over(int next)
{
    rig->three.only = 0;
    ck_assert_int_eq(
        replica_transfer(rig_replica(OLD), (uint64_t)next, rig->three.now_ms), ST_OK);
}

START_TEST(a_publish_that_the_log_has_is_answered_from_there)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    lose_replies();
    rig_ask(HOME, rig_message(1, "a"));
    expect_reported(HOME, "");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok");
    ck_assert_ptr_nonnull(queue_message(rig_queue(NEXT), &rig->replied));
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 1);
    ck_assert_uint_eq(rig_status(HOME)->recovered_total, 1);
    ck_assert_uint_eq(rig_status(HOME)->retried_total, 0);
    rig_publish(HOME, 1, "b");
}
END_TEST

START_TEST(publishes_that_the_log_lacks_are_asked_again_in_order)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    lose_replies();
    rig_ask(HOME, rig_message(1, "a"));
    rig_run(20);
    rig->loses[OLD][HOME] = rig->loses[OLD][OTHER] = LOSES_ALL;
    rig_ask(HOME, rig_message(1, "b"));
    rig_ask(HOME, rig_message(1, "c"));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:ok 1:ok");
    ck_assert_uint_eq(rig_status(HOME)->retried_total, 2);
    rig_ask(HOME, rig_login(2, ROLE_SUBSCRIBER));
    expect_reported(HOME, "2:ok 2:got(a) 2:got(b) 2:got(c)");
}
END_TEST

/* Asked again, the second ack would be refused too, or the first one taken. */
START_TEST(a_refusal_before_a_success_is_in_the_log_with_it)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "1:got(a)");
    lose_replies();
    rig_ask(HOME, rig_settle(1, (struct uuid){{1}}, OUTCOME_ACK));
    rig_run(20);
    rig_ask(HOME, rig_settle(1, rig->delivered, OUTCOME_ACK));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:refused 1:ok");
    ck_assert_uint_eq(rig_status(HOME)->recovered_total, 2);
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 0);
}
END_TEST

START_TEST(a_subscriber_gets_what_it_has_missed_and_nothing_twice)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig_log_in(OTHER, 8, ROLE_ADMIN);
    rig_publish(OTHER, 9, "kept");
    struct uuid kept = rig->replied;
    rig_publish(OTHER, 9, "deleted");
    expect_reported(HOME, "1:got(kept) 1:got(deleted)");
    lose_replies();
    struct request *r = rig_admin(8, ADMIN_DELMSG);
    r->admin->has_id = true;
    r->admin->id = rig->delivered;
    rig_ask(OTHER, r);
    expect_reported(OTHER, "8:ok");
    rig_publish(OTHER, 9, "missed");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:notice 1:got(missed)");
    rig_ask(HOME, rig_settle(1, kept, OUTCOME_ACK));
    rig_ask(HOME, rig_settle(1, rig->delivered, OUTCOME_ACK));
    expect_reported(HOME, "1:ok 1:ok");
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 0);
}
END_TEST

START_TEST(a_subscriber_whose_login_is_only_in_the_log_has_its_session)
{
    rig_publish(OTHER, 9, "a");
    lose_replies();
    rig_ask(HOME, rig_login(1, ROLE_SUBSCRIBER));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:got(a)");
    ck_assert_uint_eq(rig_queue(NEXT)->session_order.count, 1);
    ck_assert(!queue_session(rig_queue(NEXT), &rig->replied)->is_saved);
}
END_TEST

START_TEST(an_idle_subscriber_stays_and_one_that_left_meanwhile_does_not)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig_log_in(HOME, 2, ROLE_SUBSCRIBER);
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    rig_close(HOME, 1);
    rig_fail_over(NEXT);
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "2:got(a)");
    ck_assert_uint_eq(rig_status(HOME)->clients, 1);
    ck_assert_uint_eq(rig_queue(NEXT)->session_order.count, 1);
}
END_TEST

static struct request *
resume(uint64_t conn, struct uuid session)
{
    struct request *r = rig_login(conn, ROLE_SUBSCRIBER);
    r->login->has_session = r->login->has_session_id = true;
    r->login->session = session;
    return r;
}

/* Its node reads the new id in the log when the client has given up waiting for it. */
START_TEST(the_id_before_is_good_when_the_reply_to_a_resume_came_too_late)
{
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    struct uuid before = rig->replied;
    rig_publish(OTHER, 9, "a");
    rig_close(HOME, 1);
    (void)rig_reported(HOME);
    lose_replies();
    rig_ask(HOME, resume(2, before));
    rig_run(20);
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    rig_close(HOME, 2);
    rig_fail_over(NEXT);
    rig_ask(OTHER, resume(3, before));
    expect_reported(OTHER, "3:ok 3:got(a)");
}
END_TEST

START_TEST(a_link_goes_on_with_the_credit_that_it_has_left)
{
    rig_ask(HOME, rig_link(1, false));
    rig_ask(HOME, rig_credit(1, 2, 0));
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "1:ok 1:ok 1:got(a)");
    lose_replies();
    rig_publish(OTHER, 9, "b");
    rig_publish(OTHER, 9, "c");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:got(b)");
    rig_ask(HOME, rig_credit(1, 5, 1));
    expect_reported(HOME, "1:ok 1:got(c) 1:drained");
}
END_TEST

START_TEST(a_drain_whose_end_was_lost_ends_under_the_next_leader)
{
    rig_ask(HOME, rig_link(1, false));
    expect_reported(HOME, "1:ok");
    rig_publish(OTHER, 9, "a");
    lose_replies();
    rig_ask(HOME, rig_credit(1, 5, 1));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:got(a) 1:drained");
    rig_publish(OTHER, 9, "b");
    expect_reported(HOME, "");
}
END_TEST

START_TEST(a_taking_link_gets_from_the_log_what_its_queue_has_lost)
{
    rig_ask(HOME, rig_link(1, true));
    rig_ask(HOME, rig_credit(1, 3, 0));
    rig_publish(OTHER, 9, "a");
    expect_reported(HOME, "1:ok 1:ok 1:got(a)");
    lose_replies();
    rig_publish(OTHER, 9, "b");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:got(b)");
    rig_publish(OTHER, 9, "c");
    rig_publish(OTHER, 9, "d");
    expect_reported(HOME, "1:got(c)");
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 1);
}
END_TEST

START_TEST(a_taking_link_that_was_told_nothing_yet_gets_all_in_order)
{
    rig_publish(OTHER, 9, "a");
    lose_replies();
    rig_ask(HOME, rig_link(1, true));
    rig_ask(HOME, rig_credit(1, 3, 0));
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok 1:ok 1:got(a)");
}
END_TEST

START_TEST(a_poll_gets_the_lease_that_the_log_has_or_waits_on)
{
    rig_ask(HOME, rig_receive(1));
    rig_ask(HOME, rig_receive(2));
    lose_replies();
    rig_run(20);
    rig_publish(OTHER, 9, "a");
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:got(a)");
    struct api_request *api_request =
        api_request_new(API_DELETE, 1, slice_from_text("demo"), 1);
    api_request->handles[0] = (struct api_receipt_handle){rig->delivered, rig->lease};
    rig_ask(HOME, api_request);
    expect_reported(HOME, "1:ok");
    rig_publish(OTHER, 9, "b");
    expect_reported(HOME, "2:got(b)");
    ck_assert_uint_eq(rig_status(HOME)->clients, 0);
}
END_TEST

START_TEST(a_poll_waits_no_longer_for_being_asked_again)
{
    struct api_request *api_request = rig_receive(1);
    api_request->has_wait = true;
    api_request->wait_secs = 10;
    rig_ask(HOME, api_request);
    rig_run(6000);
    rig_fail_over(NEXT);
    expect_reported(HOME, "");
    rig_run(5000);
    expect_reported(HOME, "1:ok");
}
END_TEST

/* Its answer names a message that the node's log lacks, and is read again later. */
START_TEST(a_call_whose_answer_waited_for_a_body_is_asked_again_as_it_was)
{
    rig_publish(OTHER, 9, "a");
    rig->loses[OLD][HOME] = LOSES_LOG;
    rig_publish(OTHER, 9, "b");
    rig_ask(HOME, api_request_new(API_PEEK, 1, slice_from_text("demo"), 2));
    rig_run(2);
    rig->loses[HOME][OLD] = LOSES_ALL;
    expect_reported(HOME, "");
    rig_fail_over(OTHER);
    expect_reported(HOME, "1:got(a)");
}
END_TEST

START_TEST(a_purge_of_several_steps_is_not_made_again)
{
    for (int i = 0; i <= LIMIT_BULK_MESSAGES; i++)
        rig_ask(OTHER, rig_message(9, "old"));
    rig_run(500);
    (void)rig_reported(OTHER);
    lose_replies();
    rig_ask(HOME, api_request_new(API_PURGE, 1, slice_from_text("demo"), 0));
    rig_run(100);
    rig_publish(OTHER, 9, "new");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 1);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:ok");
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 1);
}
END_TEST

START_TEST(who_has_the_old_password_is_not_attached)
{
    const struct record_login_set set = {.role = ROLE_SUBSCRIBER, .login.salt = {7}};
    uint64_t batch;
    rig_log_in(HOME, 1, ROLE_SUBSCRIBER);
    rig_log_in(HOME, 2, ROLE_PUBLISHER);
    lose_replies();
    ck_assert_int_eq(broker_set_login(replica_broker(rig_replica(OLD)),
                                      slice_from_text("demo"), &set, &batch),
                     ST_OK);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:close");
    rig_publish(HOME, 2, "a");
}
END_TEST

static void
listen_at(int node, uint64_t conn)
{
    struct request *r = rig_admin(conn, ADMIN_NOTIFICATIONS);
    r->admin->has_subscribe = r->admin->flag = true;
    r->admin->events =
        (struct event_query){EVENTS_NOTIFICATIONS, 10, .after = UINT64_MAX};
    rig_log_in(node, conn, ROLE_ADMIN);
    rig_expect_ok(node, r);
}

START_TEST(a_listener_whose_place_was_taken_meanwhile_is_closed)
{
    listen_at(HOME, 1);
    rig->loses[HOME][OTHER] = LOSES_CHANNEL;
    rig_fail_over(OTHER);
    rig_run(2000); /* it does not wait for HOME any longer */
    for (uint64_t conn = 10; conn < 10 + EVENTS_QUEUE_LISTENERS; conn++)
        listen_at(OTHER, conn);
    rig->loses[HOME][OTHER] = LOSES_NOTHING;
    rig_run(500);
    expect_reported(HOME, "1:close");
}
END_TEST

START_TEST(a_listener_gets_the_notice_that_it_has_missed)
{
    listen_at(HOME, 1);
    rig_log_in(OTHER, 8, ROLE_SUBSCRIBER);
    rig_ask(OTHER, rig_message(9, "a"));
    rig_run(20);
    lose_replies();
    rig_ask(OTHER, rig_settle(8, rig->delivered, OUTCOME_REJECT));
    rig_run(50);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:push");
}
END_TEST

START_TEST(a_client_whose_command_may_have_run_is_closed)
{
    struct request *r = rig_admin(1, ADMIN_REMOTE);
    r->admin->remote.request = blob_copy(slice_from_text("{}"));
    rig_log_in(HOME, 1, ROLE_ADMIN);
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    rig_ask(HOME, r);
    rig_fail_over(NEXT);
    expect_reported(HOME, "1:close");
}
END_TEST

/* Its entry has reached the next leader, and it has never heard so. */
START_TEST(the_clients_of_a_leader_that_was_cut_off_stay)
{
    rig_log_in(OLD, 1, ROLE_PUBLISHER);
    rig->loses[HOME][OLD] = rig->loses[OTHER][OLD] = LOSES_ALL;
    rig_ask(OLD, rig_message(1, "a"));
    rig_run(20);
    rig->loses[OLD][HOME] = rig->loses[OLD][OTHER] = LOSES_ALL;
    rig_ask(OLD, rig_message(1, "b"));
    rig->three.only = (uint64_t)NEXT;
    rig_run(5000);
    expect_reported(OLD, "");
    memset(rig->loses, 0, sizeof rig->loses);
    rig_run(1000);
    expect_reported(OLD, "1:ok 1:ok");
    rig_ask(OLD, rig_login(2, ROLE_SUBSCRIBER));
    expect_reported(OLD, "2:ok 2:got(a) 2:got(b)");
}
END_TEST

START_TEST(a_hand_over_keeps_messages_of_durability_0_once)
{
    rig_log_in(HOME, 1, ROLE_PUBLISHER);
    rig_log_in(OLD, 2, ROLE_SUBSCRIBER);
    lose_replies();
    struct request *r = rig_message(1, "a");
    r->publish.fields.durability = 0;
    rig_ask(HOME, r);
    expect_reported(OLD, "2:got(a)");
    rig->loses[OLD][HOME] = LOSES_NOTHING; /* no beat shows the gap in time */
    hand_over(NEXT);
    expect_reported(HOME, "1:ok");
    ck_assert_uint_eq(rig_status(HOME)->recovered_total, 1);
    rig_ask(OLD, rig_settle(2, rig->delivered, OUTCOME_ACK));
    expect_reported(OLD, "2:ok");
    ck_assert_uint_eq(rig_queue(NEXT)->counts.messages, 0);
}
END_TEST

/* A change of queues holds the delivery, and no state has its message any more. */
START_TEST(a_taking_link_of_the_old_leader_gets_what_was_committed_and_held)
{
    rig_ask(OLD, rig_link(1, true));
    rig_ask(OLD, rig_credit(1, 3, 0));
    expect_reported(OLD, "1:ok 1:ok");
    rig->loses[HOME][OLD] = LOSES_CHANNEL;
    (void)rig_create("other");
    rig_ask(OTHER, rig_message(9, "a"));
    expect_reported(OLD, "");
    ck_assert_uint_eq(rig_queue(OLD)->counts.messages, 0);
    hand_over(NEXT);
    rig_run(200);
    expect_reported(OLD, "1:got(a)");
}
END_TEST

Suite *
stay_suite(void)
{
    const TTest *const tests[] = {
        a_publish_that_the_log_has_is_answered_from_there,
        publishes_that_the_log_lacks_are_asked_again_in_order,
        a_refusal_before_a_success_is_in_the_log_with_it,
        a_subscriber_gets_what_it_has_missed_and_nothing_twice,
        a_subscriber_whose_login_is_only_in_the_log_has_its_session,
        an_idle_subscriber_stays_and_one_that_left_meanwhile_does_not,
        the_id_before_is_good_when_the_reply_to_a_resume_came_too_late,
        a_link_goes_on_with_the_credit_that_it_has_left,
        a_drain_whose_end_was_lost_ends_under_the_next_leader,
        a_taking_link_gets_from_the_log_what_its_queue_has_lost,
        a_taking_link_that_was_told_nothing_yet_gets_all_in_order,
        a_poll_gets_the_lease_that_the_log_has_or_waits_on,
        a_poll_waits_no_longer_for_being_asked_again,
        a_purge_of_several_steps_is_not_made_again,
        who_has_the_old_password_is_not_attached,
        a_listener_gets_the_notice_that_it_has_missed,
        a_client_whose_command_may_have_run_is_closed,
        the_clients_of_a_leader_that_was_cut_off_stay,
        a_hand_over_keeps_messages_of_durability_0_once,
        a_taking_link_of_the_old_leader_gets_what_was_committed_and_held,
    };
    Suite *s = suite_create("stay");
    TCase *t = tcase_create("stay");
    tcase_add_checked_fixture(t, set_up, rig_end);
    for (size_t i = 0; i < sizeof tests / sizeof(const TTest *); i++)
        tcase_add_loop_test(t, tests[i], HOME, OTHER + 1);
    /* In these the clients' node cannot be elected, or must not. */
    tcase_add_test(t, a_call_whose_answer_waited_for_a_body_is_asked_again_as_it_was);
    tcase_add_test(t, a_listener_whose_place_was_taken_meanwhile_is_closed);
    suite_add_tcase(s, t);
    return s;
}
