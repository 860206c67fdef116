/* Tests local transactions against a real broker. In every test, handle 0 is a sender to the
 * queue "demo", handle 1 is a receiver from it, and handle 2 is a coordinator that has declared
 * transaction 1. */
#include "tests/unit/protocol/amqp/client.h"

#include "protocol/amqp/transaction.h"
#include "queue/message/waiting.h"
#include "tests/unit/protocol/amqp/notation.h"

#include <stdio.h>

#define IN(id)                "_ _ _ _ _ TRANSACTIONAL_STATE(<" #id ">)"
#define OUTCOME(id, how)      "TRANSACTIONAL_STATE(<" #id "> " how ")"
#define ACK(id)               OUTCOME(id, "ACCEPTED()")
#define COMMIT(id)            "TRANSFER(2 99) VALUE DISCHARGE(<" #id "> no)"
#define ROLLBACK(id)          "TRANSFER(2 99) VALUE DISCHARGE(<" #id "> yes)"
#define DISCHARGED            "DISPOSITION(yes 99 99 yes ACCEPTED())"
#define REFUSED(error)        "DISPOSITION(yes 99 99 yes REJECTED(amqp:" error "))"
/* A transfer with the header fields first-acquirer and delivery-count. */
#define MESSAGE(header, text) "TRANSFER(*) HEADER(no 4 _ " header ") VALUE'" text "'"
#define AGAIN(text)           MESSAGE("no 1", text)

static void
declare(unsigned id)
{
    char pattern[64];
    (void)snprintf(pattern, sizeof pattern, "DISPOSITION(yes 98 98 yes DECLARED(<%u>))", id);
    send_frames("TRANSFER(2 98) VALUE DECLARE()");
    EXPECT(pattern);
}

static void
setup(void)
{
    client_setup();
    send_frames("ATTACH('s' 0 no _ _ _ TARGET('demo') _ _ 0)");
    EXPECT("ATTACH(*); FLOW(*)");
    send_frames("ATTACH('r' 1 yes _ _ SOURCE('demo'))");
    EXPECT("ATTACH(*)");
    send_frames("ATTACH('c' 2 no _ _ SOURCE() COORDINATOR(#amqp:local-transactions#) _ _ 0)");
    EXPECT("ATTACH('c' 2 yes * COORDINATOR(?*) *); FLOW(* 2 0 1024 _ no)");
    declare(1);
}

/* Publishes a and b, and receives them as the deliveries 0 and 1. The receiver keeps some
 * credit. */
static void
receive_two(void)
{
    send_frames("TRANSFER(0 0 _ _ yes) VALUE'a'; TRANSFER(0 1 _ _ yes) VALUE'b';"
                "FLOW(0 100000 0 0 1 0 10)");
    EXPECT(MESSAGE("yes 0", "a") "; " MESSAGE("yes 0", "b"));
}

static void
set(enum setting_id id, uint64_t value)
{
    struct record_settings_set change = {1, {{id, value}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(rig.world.b, slice_from_text("demo"), &change, &batch),
                     ST_OK);
}

/* Sends a frame on the session with channel 1. */
static void
send_on_second_session(const char *text)
{
    struct bytes body = {0};
    (void)notation_encode(text, &body);
    rig_frame(&rig, 0, 1, slice_of(body.data, body.size));
    bytes_fini(&body);
}

static const struct amqp *
connection(void)
{
    return rig.sockets.stream.state;
}

START_TEST(sends_are_stored_at_the_commit_and_only_for_that_transaction)
{
    declare(2);
    send_frames("TRANSFER(0 0 " IN(1) ") DATA<a>; TRANSFER(0 1 " IN(
        1) ") DATA<b>;"
           "TRANSFER(0 2 " IN(
               2) ") DATA<c>;"
                  "TRANSFER(0 3 _ _ yes _ _ TRANSACTIONAL_STATE(<1>)) DATA<presettled>;"
                  "TRANSFER(0 4 _ _ _ yes _ TRANSACTIONAL_STATE(<1>)) [005375a002];"
                  "TRANSFER(0) [6162];"
                  "TRANSFER(0 5 _ _ _ yes _ TRANSACTIONAL_STATE(<1>)) DATA<aborted>;"
                  "TRANSFER(0 _ _ _ _ _ _ _ _ yes)");
    EXPECT("DISPOSITION(yes 0 1 yes " ACK(1) "); DISPOSITION(yes 2 2 yes " ACK(
        2) "); "
           "DISPOSITION(yes 4 4 yes " ACK(1) ")");
    ck_assert_uint_eq(demo()->counts.messages, 0);
    send_frames(COMMIT(1));
    EXPECT_OF(received_so_far(), "");
    EXPECT(DISCHARGED);
    send_frames(ROLLBACK(2));
    EXPECT(DISCHARGED);
    ck_assert_uint_eq(demo()->counts.messages, 4);
    send_frames(COMMIT(1));
    EXPECT(REFUSED("transaction:unknown-id"));
}
END_TEST

START_TEST(buffered_sends_return_their_credit_and_count_as_memory)
{
    for (unsigned id = 0; id < 3000; id++)
        send_frames("TRANSFER(0 %u _ _ yes _ _ TRANSACTIONAL_STATE(<1>)) DATA*100*", id);
    EXPECT("FLOW(*); FLOW(*); FLOW(*); FLOW(*); FLOW(* 0 2560 1024 _ no)");
    ck_assert_uint_gt(rig.sockets.stream.stored_bytes, 3000 * 200);
    send_frames(COMMIT(1));
    EXPECT(DISCHARGED);
    ck_assert_uint_eq(demo()->counts.messages, 3000);
    ck_assert_uint_eq(rig.sockets.stream.stored_bytes, 0);
}
END_TEST

START_TEST(commit_applies_outcomes_and_settles_the_unsettled_deliveries)
{
    receive_two();
    send_frames("DISPOSITION(yes 0 _ yes " ACK(1) "); DISPOSITION(yes 1 _ no " ACK(1) ")");
    EXPECT("");
    ck_assert_uint_eq(demo()->counts.messages, 2);
    send_frames(COMMIT(1));
    EXPECT("DISPOSITION(no 1 1 yes ACCEPTED()); " DISCHARGED);
    ck_assert_uint_eq(demo()->counts.messages, 0);
}
END_TEST

START_TEST(rollback_requeues_settled_deliveries_and_keeps_unsettled_ones)
{
    receive_two();
    send_frames("DISPOSITION(yes 0 1 no " ACK(1) "); DISPOSITION(yes 0 _ yes);" ROLLBACK(1));
    EXPECT(DISCHARGED "; " AGAIN("a"));
    declare(2);
    send_frames("DISPOSITION(yes 1 _ no " ACK(2) ");" ROLLBACK(2));
    EXPECT(DISCHARGED);
    /* Proton repeats the old state when the application settles the delivery. */
    send_frames("DISPOSITION(yes 1 _ yes " ACK(2) ")");
    EXPECT(AGAIN("b"));
}
END_TEST

START_TEST(commit_that_the_broker_rejects_changes_nothing)
{
    receive_two();
    set(SETTING_MAX_MESSAGES, 3);
    send_frames(
        "DISPOSITION(yes 0 _ yes " ACK(1) "); TRANSFER(0 2 " IN(1) "); TRANSFER(0 3 " IN(1) ")");
    EXPECT("DISPOSITION(yes 2 3 yes " ACK(1) ")");
    send_frames(COMMIT(1));
    EXPECT(REFUSED("transaction:rollback"));
    rig_wait(&rig, 1250); /* A message whose target is full returns after a back-off. */
    EXPECT(AGAIN("a"));
    ck_assert_uint_eq(demo()->counts.messages, 2);
}
END_TEST

/* Frames that make transaction 1 fail, and the server's response to them. */
static const char *const faults[][2] = {
    {"TRANSFER(0 3 " IN(1) ") 'no section'",
     "DISPOSITION(yes 3 3 yes " OUTCOME(1, "REJECTED(amqp:decode-error)") ")"},
    {"TRANSFER(0 3 _ _ yes _ _ TRANSACTIONAL_STATE(<1>)) 'no section'", ""},
    {"TRANSFER(0 3 _ 7); TRANSFER(0 4 " IN(1) ")", "DISPOSITION(*); DETACH(0 *)"},
    {"TRANSFER(0 3 _ _ _ yes _ TRANSACTIONAL_STATE(<1>)); TRANSFER(0 3 " IN(2) ")",
     "DISPOSITION(*); DETACH(0 yes amqp:invalid-field)"},
};

START_TEST(lost_send_prevents_the_commit)
{
    receive_two();
    send_frames("DISPOSITION(yes 0 _ yes " ACK(1) "); TRANSFER(0 2 " IN(1) ")");
    EXPECT("DISPOSITION(*)");
    send_frames("%s", faults[_i][0]);
    EXPECT(faults[_i][1]);
    send_frames(COMMIT(1));
    EXPECT(REFUSED("transaction:rollback") "; " AGAIN("a"));
    ck_assert_uint_eq(demo()->counts.messages, 2);
}
END_TEST

START_TEST(commit_with_an_incomplete_send_detaches_the_coordinator)
{
    declare(2);
    send_frames("TRANSFER(0 0 _ _ _ yes _ TRANSACTIONAL_STATE(<1>)) DATA<a>;" COMMIT(1));
    EXPECT("DETACH(2 yes amqp:transaction:rollback)");
    ck_assert_uint_eq(connection()->transactions.count, 0);
    send_frames("TRANSFER(0)");
    EXPECT("DISPOSITION(yes 0 0 yes REJECTED(amqp:transaction:unknown-id))");
}
END_TEST

START_TEST(unknown_transaction_is_an_error_on_the_link_that_names_it)
{
    receive_two();
    send_frames("TRANSFER(0 2 " IN(7) "); TRANSFER(0 3 _ _ yes _ _ TRANSACTIONAL_STATE('1'))");
    EXPECT("DISPOSITION(yes 2 2 yes REJECTED(amqp:transaction:unknown-id)); "
           "DETACH(0 yes amqp:transaction:unknown-id)");
    send_frames("DISPOSITION(yes 0 1 yes " ACK(7) ")");
    EXPECT("DETACH(1 yes amqp:transaction:unknown-id)");
    ck_assert_uint_eq(demo()->counts.messages, 2);
    send_frames(COMMIT(1));
    EXPECT(DISCHARGED);
}
END_TEST

static const char *const bad_commands[][2] = {
    {"TRANSFER(2 99) VALUE DECLARE(<xid>)", REFUSED("not-implemented")},
    {"TRANSFER(2 99) VALUE DISCHARGE()", REFUSED("transaction:unknown-id")},
    {"TRANSFER(2 99) VALUE DISCHARGE(<4294967297>)", REFUSED("transaction:unknown-id")},
    {"TRANSFER(2 99) VALUE DISCHARGE(<1> 'no')", REFUSED("decode-error")},
    {"TRANSFER(2 99) VALUE'declare'", REFUSED("decode-error")},
    {"TRANSFER(2 99)", REFUSED("decode-error")},
    {"TRANSFER(2 99 _ _ yes) VALUE DECLARE()", "DETACH(2 yes amqp:illegal-state)"},
    {"TRANSFER(2 99) DATA*5000*", "DISPOSITION(*); DETACH(2 yes amqp:link:message-size-exceeded)"},
    {"FLOW(0 100000 0 0 1 0 1 _ _ _ {#txn-id# <1>})", "DETACH(1 yes amqp:not-implemented)"},
    {"FLOW(0 100000 0 0 1 0 1 _ _ _ {#rabbitmq:deferral-tokens# 'a'})",
     "DETACH(1 yes amqp:not-implemented)"},
    {"ATTACH('d' 3 no _ _ SOURCE(_ _ _ _ _ _ _ _ _ #amqp:accepted:list#) COORDINATOR() "
     "_ _ 0);"
     "TRANSFER(3 99) VALUE DISCHARGE(<7>)",
     "ATTACH(*); FLOW(*); DETACH(3 yes amqp:transaction:unknown-id)"},
};

START_TEST(invalid_command_gets_the_error_of_the_standard)
{
    send_frames("%s", bad_commands[_i][0]);
    EXPECT(bad_commands[_i][1]);
}
END_TEST

/* Sends presettled messages of 60,000 bytes in the transaction. */
static void
send_large(unsigned transaction, unsigned count)
{
    for (; count > 0; count--)
        send_frames("TRANSFER(0 0 _ _ yes _ _ TRANSACTIONAL_STATE(<%u>)) DATA*60000*", transaction);
    (void)receive_frames();
}

START_TEST(oversized_transaction_fails_but_keeps_its_deliveries_until_the_discharge)
{
    receive_two();
    send_frames("DISPOSITION(yes 0 _ yes " ACK(1) ")");
    send_large(1, LIMIT_TRANSACTION_BYTES / 60000 + 1);
    ck_assert_uint_eq(rig.sockets.stream.stored_bytes, 0);
    send_frames("DISPOSITION(yes 1 _ yes " ACK(1) "); TRANSFER(0 5 " IN(1) ")");
    EXPECT("DISPOSITION(yes 5 5 yes " OUTCOME(1, "REJECTED(amqp:resource-limit-exceeded)") ")");
    send_frames(COMMIT(1));
    EXPECT(REFUSED("transaction:rollback") "; " AGAIN("a") "; " AGAIN("b"));
    ck_assert_uint_eq(demo()->counts.messages, 2);
}
END_TEST

START_TEST(number_and_total_size_of_transactions_are_limited)
{
    for (unsigned id = 2; id <= AMQP_MAX_TRANSACTIONS; id++)
        send_frames("TRANSFER(2 98) VALUE DECLARE()");
    for (unsigned id = 1; id <= 3; id++)
        send_large(id, 100);
    ck_assert_uint_ge(rig.sockets.stream.stored_bytes, 200 * 60000);
    ck_assert_uint_le(rig.sockets.stream.stored_bytes, AMQP_MAX_TRANSACTION_BYTES);
    send_frames("TRANSFER(2 99) VALUE DECLARE();" COMMIT(3));
    EXPECT(REFUSED("resource-limit-exceeded") "; " REFUSED("transaction:rollback"));
}
END_TEST

START_TEST(transaction_lasts_as_long_as_a_job_of_an_hour)
{
    receive_two();
    send_frames("DISPOSITION(yes 0 1 yes " ACK(1) ")");
    for (unsigned ms = 0; ms < 3600000; ms += RIG_IDLE_MS) {
        rig_wait(&rig, RIG_IDLE_MS);
        send_frames("FLOW(0 100000 0 0)");
    }
    EXPECT("");
    send_frames(COMMIT(1));
    EXPECT(DISCHARGED);
    ck_assert_uint_eq(demo()->counts.messages, 0);
}
END_TEST

START_TEST(delivery_that_has_timed_out_prevents_the_commit)
{
    set(SETTING_ACK_TIMEOUT_SECS, 5);
    send_frames("TRANSFER(0 0 _ _ yes) VALUE'a'; FLOW(0 100000 0 0 1 0 1)");
    EXPECT(MESSAGE("yes 0", "a"));
    if (_i == 0)
        send_frames("DISPOSITION(yes 0 _ yes " ACK(1) ")");
    rig_wait(&rig, 15000);
    EXPECT("");
    if (_i == 1)
        send_frames("DISPOSITION(yes 0 _ yes " ACK(1) ")");
    send_frames("TRANSFER(0 1 _ _ yes _ _ TRANSACTIONAL_STATE(<1>));" COMMIT(1));
    EXPECT(REFUSED("transaction:rollback"));
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

START_TEST(links_can_be_closed_before_the_discharge)
{
    receive_two();
    send_frames("DISPOSITION(yes 0 _ no " ACK(1) "); TRANSFER(0 2 " IN(
        1) ") VALUE'c';"
           "DETACH(0 yes); DETACH(1 yes); ATTACH('r' 1 yes _ _ SOURCE('demo'));"
           "FLOW(0 100000 0 0 1 0 10)");
    EXPECT("DISPOSITION(*); DETACH(0 yes _); DETACH(1 yes _); ATTACH(*); " MESSAGE("* 0", "b"));
    send_frames(_i == 0 ? COMMIT(1) : ROLLBACK(1));
    EXPECT(_i == 0 ? DISCHARGED "; " MESSAGE("yes 0", "c") : DISCHARGED "; " AGAIN("a"));
    ck_assert_uint_eq(demo()->counts.messages, 2);
    ck_assert_uint_eq(demo()->session_order.count, 1);
    ck_assert_uint_eq(connection()->held.links.count, 0);
}
END_TEST

START_TEST(transaction_outlives_the_session_of_its_links)
{
    receive_two();
    send_on_second_session("BEGIN(_ 0 100000 100000)");
    send_on_second_session("ATTACH('d' 2 no _ _ _ COORDINATOR() _ _ 0)");
    send_on_second_session("TRANSFER(2 98) VALUE DECLARE()");
    send_frames("DISPOSITION(yes 0 1 yes " ACK(2) "); END()");
    EXPECT("BEGIN(*); ATTACH(*); FLOW(*); *; *");
    send_on_second_session(COMMIT(2));
    EXPECT(DISCHARGED);
    ck_assert_uint_eq(demo()->counts.messages, 0);
    ck_assert_uint_eq(demo()->session_order.count, 0);
}
END_TEST

static const char *const endings[] = {"DETACH(2 yes)", "END()", "CLOSE()", "DETACH(77)",
                                      "DETACH(1 yes)"};

START_TEST(end_of_the_coordinator_rolls_back)
{
    receive_two();
    send_frames("FLOW(0 100000 0 0 1 2 0); DISPOSITION(yes 0 _ yes " ACK(
                    1) "); DISPOSITION(yes 1 _ yes ACCEPTED());"
                       "TRANSFER(0 2 " IN(1) "); %s",
                endings[_i]);
    (void)receive_frames();
    if (_i == 4)
        rig_disconnect(&rig);
    else
        ck_assert_uint_eq(connection()->transactions.count, 0);
    ck_assert_uint_eq(demo()->counts.messages, 1);
    ck_assert_uint_eq(waiting_first(demo())->deliveries, 1);
}
END_TEST

START_TEST(prefixed_addresses_have_no_transactions)
{
    send_frames("ATTACH('q' 3 no _ _ _ TARGET('queues/demo') _ _ 0)");
    EXPECT("ATTACH(*); FLOW(*)");
    send_frames("TRANSFER(3 0 " IN(1) ");" COMMIT(1));
    EXPECT("DISPOSITION(*); DETACH(3 yes amqp:not-implemented); " REFUSED("transaction:rollback"));
}
END_TEST

Suite *
suite_transactions(void)
{
    Suite *suite = suite_create("transactions");
    TCase *tc = tcase_create("transactions");
    tcase_add_checked_fixture(tc, setup, client_teardown);
    tcase_add_test(tc, sends_are_stored_at_the_commit_and_only_for_that_transaction);
    tcase_add_test(tc, buffered_sends_return_their_credit_and_count_as_memory);
    tcase_add_test(tc, commit_applies_outcomes_and_settles_the_unsettled_deliveries);
    tcase_add_test(tc, rollback_requeues_settled_deliveries_and_keeps_unsettled_ones);
    tcase_add_test(tc, commit_that_the_broker_rejects_changes_nothing);
    tcase_add_loop_test(tc, lost_send_prevents_the_commit, 0, sizeof faults / sizeof faults[0]);
    tcase_add_test(tc, commit_with_an_incomplete_send_detaches_the_coordinator);
    tcase_add_test(tc, unknown_transaction_is_an_error_on_the_link_that_names_it);
    tcase_add_loop_test(tc, invalid_command_gets_the_error_of_the_standard, 0,
                        sizeof bad_commands / sizeof bad_commands[0]);
    tcase_add_test(tc, oversized_transaction_fails_but_keeps_its_deliveries_until_the_discharge);
    tcase_add_test(tc, number_and_total_size_of_transactions_are_limited);
    tcase_add_test(tc, transaction_lasts_as_long_as_a_job_of_an_hour);
    tcase_add_loop_test(tc, delivery_that_has_timed_out_prevents_the_commit, 0, 2);
    tcase_add_loop_test(tc, links_can_be_closed_before_the_discharge, 0, 2);
    tcase_add_test(tc, transaction_outlives_the_session_of_its_links);
    tcase_add_loop_test(tc, end_of_the_coordinator_rolls_back, 0,
                        sizeof endings / sizeof endings[0]);
    tcase_add_test(tc, prefixed_addresses_have_no_transactions);
    suite_add_tcase(suite, tc);
    return suite;
}
