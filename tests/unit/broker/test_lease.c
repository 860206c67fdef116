/* Tests of leases: messages that are asked for by calls, held until a time, and what
 * becomes of those that nobody finishes. */
#include "tests/unit/broker/calls.h"
#include "tests/unit/broker/suites.h"

#include "base/mem.h"
#include "broker/internal.h"
#include "queue/waiting.h"
#include "rpc/api_request.h"

#include <string.h>

static struct world w;

static void
setup(void)
{
    calls_begin(&w);
}

static void
teardown(void)
{
    calls_end(&w);
}

START_TEST(a_message_is_received_by_one_and_deleted_by_its_handle)
{
    struct uuid id = send_text(&w, "one", 0);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_int_eq(uuid_compare(&handle.id, &id), 0);
    ck_assert_uint_eq(receive(&w).lease, 0);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    ck_assert_uint_eq(delete_message(&w, &handle), FAILURE_GONE);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_lease_ends_and_its_handle_never_acts_on_the_next_holder)
{
    send_text(&w, "one", 0);
    struct api_receipt_handle first = receive(&w);
    world_tick(&w, 9999);
    ck_assert_uint_eq(receive(&w).lease, 0);
    world_tick(&w, 1);
    struct api_receipt_handle second = receive(&w);
    ck_assert_uint_eq(second.lease, first.lease + 1);
    ck_assert_uint_eq(settle_by(&w, API_DELETE, &first, 0, API_ACCEPTS_OVERDUE),
                      FAILURE_NO_LEASE);
    ck_assert_uint_eq(settle_by(&w, API_EXTEND, &first, 50, API_ACCEPTS_OVERDUE),
                      FAILURE_NO_LEASE);
    ck_assert_uint_eq(delete_message(&w, &second), 0);
}
END_TEST

/* Receives a message whose last lease number is number, on both nodes. */
static struct api_receipt_handle
receive_after_lease(uint32_t number)
{
    struct uuid id = send_text(&w, "one", 0);
    queue_message(world_queue(&w), &id)->delivery.lease = number;
    queue_message(state_queue(w.other, world_queue(&w)->number), &id)->delivery.lease =
        number;
    return receive(&w);
}

START_TEST(lease_numbers_wrap_around_to_one)
{
    struct api_receipt_handle handle = receive_after_lease(UINT32_MAX);
    ck_assert_uint_eq(handle.lease, 1);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);

    handle = receive_after_lease(UINT32_MAX - 1);
    ck_assert_uint_eq(settle_by(&w, API_EXTEND, &handle, 20, API_RENEWS), 0);
    ck_assert_uint_eq(delete_message(&w, &handle), FAILURE_NO_LEASE);
    handle.lease = 1;
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
}
END_TEST

START_TEST(a_handle_that_is_over_counts_while_nobody_else_got_the_message)
{
    send_text(&w, "one", 0);
    struct api_receipt_handle handle = receive(&w);
    world_tick(&w, 10000);
    ck_assert_uint_eq(delete_message(&w, &handle), FAILURE_NO_LEASE);
    ck_assert_uint_eq(settle_by(&w, API_EXTEND, &handle, 20, API_ACCEPTS_OVERDUE), 0);
    ck_assert_uint_eq(receive(&w).lease, 0);
    world_tick(&w, 20000);
    ck_assert_uint_eq(settle_by(&w, API_DELETE, &handle, 0, API_ACCEPTS_OVERDUE), 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_lease_is_extended_renewed_and_given_back)
{
    send_text(&w, "one", 0);
    struct api_receipt_handle handle = receive(&w);
    struct api_receipt_handle old = handle;
    ck_assert_uint_eq(settle_by(&w, API_EXTEND, &handle, 30, 0), 0);
    world_tick(&w, 29999);
    ck_assert_uint_eq(settle_by(&w, API_EXTEND, &handle, 30, API_RENEWS), 0);
    handle.lease++;
    ck_assert_uint_eq(delete_message(&w, &old), FAILURE_NO_LEASE);
    world_tick(&w, 29999);
    ck_assert_uint_eq(receive(&w).lease, 0);
    ck_assert_uint_eq(settle_by(&w, API_EXTEND, &handle, 0, 0), 0);
    ck_assert_uint_eq(receive(&w).lease, handle.lease + 1);
}
END_TEST

/* Seconds until who waits gets a message. */
static int
await_message(void)
{
    struct api_request *reply = NULL;
    int secs = 0;
    for (; (reply = replied(&w)) == NULL; secs++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(reply->message_count, 1);
    ck_assert_uint_eq(delete_message(&w, &reply->messages[0].handle), 0);
    rpc_free(&reply->rpc);
    return secs;
}

START_TEST(who_waits_is_served_when_a_message_comes_a_delay_or_a_lease_ends)
{
    set_setting(&w, SETTING_WAIT_SECS, 20);
    ck_assert_ptr_null(ask(&w, call_about(API_RECEIVE, 5, 10)));
    struct api_request *api_request = call_about(API_SEND, 1, 1);
    fill_send(&api_request->send[0], "one");
    broker_handle(w.b, &api_request->rpc);
    rpc_free(&replied(&w)->rpc); /* the send's reply */
    ck_assert_int_eq(await_message(), 0);
    send_text(&w, "delayed", 5);
    ck_assert_ptr_null(ask(&w, call_about(API_RECEIVE, 5, 10)));
    ck_assert_int_eq(await_message(), 5);
    send_text(&w, "leased", 0);
    ck_assert_uint_gt(receive(&w).lease, 0);
    ck_assert_ptr_null(ask(&w, call_about(API_RECEIVE, 5, 10)));
    ck_assert_int_eq(await_message(), 10);
}
END_TEST

START_TEST(who_waits_gets_nothing_when_the_time_is_up_or_the_connection_is_gone)
{
    set_setting(&w, SETTING_WAIT_SECS, 7);
    ck_assert_ptr_null(ask(&w, call_about(API_RECEIVE, 5, 1)));
    ck_assert_ptr_null(ask(&w, call_about(API_RECEIVE, 6, 1)));
    broker_handle(w.b, &world_signal(RPC_CLOSED, 5)->rpc);
    world_tick(&w, 6999);
    ck_assert_ptr_null(replied(&w));
    world_tick(&w, 1);
    struct api_request *reply = replied(&w);
    ck_assert_uint_eq(reply->rpc.conn, 6);
    ck_assert_uint_eq(reply->message_count, 0);
    rpc_free(&reply->rpc);
    send_text(&w, "one", 0);
    ck_assert_uint_gt(world_queue(&w)->waiting.count, 0);
}
END_TEST

START_TEST(a_long_poll_keeps_its_real_length_while_cluster_time_is_slowed)
{
    set_setting(&w, SETTING_WAIT_SECS, 20);
    broker_set_slowed(w.b, true);
    ck_assert_ptr_null(ask(&w, call_about(API_RECEIVE, 5, 1)));
    world_tick(&w, 9999);
    ck_assert_ptr_null(replied(&w));
    world_tick(&w, 1);
    struct api_request *reply = replied(&w);
    ck_assert_ptr_nonnull(reply);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(a_queue_that_goes_answers_who_waits)
{
    uint64_t batch;
    set_setting(&w, SETTING_WAIT_SECS, 7);
    create_queue(&w, "other");
    ck_assert_ptr_null(ask(&w, call_about(API_PEEK, 5, 1)));
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    struct api_request *reply = replied(&w);
    ck_assert_uint_eq(reply->code, FAILURE_NO_QUEUE);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(a_queue_that_goes_answers_who_purges_it)
{
    uint64_t batch;
    send_many(&w, LIMIT_BULK_MESSAGES + API_ENTRIES);
    create_queue(&w, "other");
    ck_assert_ptr_null(ask(&w, call_about(API_PURGE, 5, 0))); /* it goes on */
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    struct api_request *reply = replied(&w);
    ck_assert_ptr_nonnull(reply);
    ck_assert_uint_eq(reply->code, FAILURE_NO_QUEUE);
    rpc_free(&reply->rpc);
}
END_TEST

/* Its new handle would be that of whoever gets the message next. */
START_TEST(what_is_given_back_is_not_renewed)
{
    send_text(&w, "one", 0);
    struct api_request *api_request = call_about(API_EXTEND, 3, 1);
    api_request->handles[0] = receive(&w);
    api_request->flags = API_RENEWS;
    struct api_request *reply = ask(&w, api_request);
    ck_assert_uint_eq(reply->results[0].code, 0);
    ck_assert_uint_lt(reply->results[0].lease, receive(&w).lease);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(an_answer_has_fewer_messages_when_they_are_long)
{
    static char text[LIMIT_RECEIVE_BYTES / 2 + 1];
    memset(text, 'x', sizeof text - 1);
    for (int i = 0; i < 3; i++)
        send_text(&w, text, 0);
    for (int i = 0; i < 3; i++) {
        struct api_request *reply =
            ask(&w, call_about(i == 0 ? API_PEEK : API_RECEIVE, 2, 10));
        ck_assert_uint_eq(reply->message_count, i < 2 ? 2 : 1);
        rpc_free(&reply->rpc);
    }
}
END_TEST

START_TEST(a_peek_changes_nothing)
{
    send_text(&w, "one", 0);
    send_text(&w, "two", 0);
    send_text(&w, "later", 5);
    for (int i = 0; i < 2; i++) {
        struct api_request *reply = ask(&w, call_about(API_PEEK, 2, 10));
        ck_assert_uint_eq(reply->message_count, 2);
        ck_assert_uint_eq(reply->messages[0].deliveries, 0);
        ck_assert_uint_eq(reply->messages[0].first_ms, 0);
        rpc_free(&reply->rpc);
    }
}
END_TEST

/* Gives it back by the end of the lease and by hand. */
static void
exhaust(uint64_t deliveries)
{
    for (uint64_t i = 0; i < deliveries; i++) {
        struct api_receipt_handle handle = receive(&w);
        ck_assert_uint_gt(handle.lease, 0);
        if (i % 2 == 0)
            world_tick(&w, 10000);
        else
            ck_assert_uint_eq(settle_by(&w, API_EXTEND, &handle, 0, 0), 0);
    }
    ck_assert_uint_eq(receive(&w).lease, 0);
}

START_TEST(a_message_is_given_so_many_times_and_dies)
{
    const struct queue *q = world_queue(&w);
    set_setting(&w, SETTING_MAX_DELIVERIES, 3);
    send_text(&w, "one", 0);
    exhaust(3);
    ck_assert_uint_eq(q->counts.dead_for[DEAD_ATTEMPTS], 1);
    ck_assert_uint_eq(q->totals.dead_for[DEAD_ATTEMPTS], 1);
    set_setting(&w, SETTING_ON_EXHAUSTED, POLICY_DISCARD);
    send_text(&w, "two", 0);
    exhaust(3);
    ck_assert_uint_eq(q->counts.messages, 1);
}
END_TEST

START_TEST(dead_letters_go_to_another_queue_while_it_is_there)
{
    uint64_t batch;
    create_queue(&w, "dead");
    struct queue *to = state_queue_by_name(w.state, slice_from_text("dead"));
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, to->number);
    struct uuid id = send_text(&w, "one", 0);
    exhaust(1);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
    struct api_request *api_request =
        api_request_new(API_RECEIVE, 9, slice_from_text("dead"), 1);
    struct api_request *reply = ask(&w, api_request);
    ck_assert_uint_eq(reply->message_count, 1);
    ck_assert_int_eq(uuid_compare(&reply->messages[0].handle.id, &id), 0);
    ck_assert_str_eq(reply->messages[0].source_queue, "demo");
    ck_assert_uint_eq(reply->messages[0].deliveries, 2);
    rpc_free(&reply->rpc);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("dead"), &batch), ST_OK);
    send_text(&w, "two", 0);
    exhaust(1);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
}
END_TEST

START_TEST(each_return_waits_twice_as_long)
{
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 5);
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 15);
    send_text(&w, "one", 0);
    static const uint64_t delays[] = {5, 10, 15, 15};
    for (int i = 0; i < 4; i++) {
        ck_assert_uint_gt(receive(&w).lease, 0);
        world_tick(&w, 10000);
        world_tick(&w, 1000 * delays[i] - 1);
        ck_assert_uint_eq(receive(&w).lease, 0);
        world_tick(&w, 1);
    }
    ck_assert_uint_gt(receive(&w).lease, 0);
}
END_TEST

START_TEST(a_queue_counts_returns_to_itself_alone)
{
    uint64_t batch;
    struct record_settings_set retries = {.count = 1,
                                          .items = {{SETTING_RETRY_DELAY_SECS, 5}}};
    create_queue(&w, "dead");
    const struct queue *to = state_queue_by_name(w.state, slice_from_text("dead"));
    ck_assert_int_eq(
        broker_set_settings(w.b, slice_from_text("dead"), &retries, &batch), ST_OK);
    set_setting(&w, SETTING_MAX_DELIVERIES, 3);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, to->number);
    send_text(&w, "one", 0);
    exhaust(3);
    struct api_request *api_request =
        api_request_new(API_RECEIVE, 9, slice_from_text("dead"), 1);
    rpc_free(&ask(&w, api_request)->rpc);
    world_tick(&w, 30000);
    ck_assert_uint_eq(to->waiting.count, 1);
    ck_assert_uint_eq(waiting_first(to)->ready_ms, broker_cluster_time_ms(w.b) + 5000);
}
END_TEST

START_TEST(a_handle_is_good_at_the_next_leader)
{
    send_text(&w, "one", 0);
    struct api_receipt_handle handle = receive(&w);
    world_fail_over(&w);
    ck_assert_uint_eq(receive(&w).lease, 0);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
}
END_TEST

/* One is leased; the other waits again, and its old handle must stay void. */
START_TEST(leases_of_durability_0_are_passed_on)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, 0);
    send_text(&w, "one", 0);
    struct api_receipt_handle old = receive(&w);
    send_text(&w, "two", 0);
    struct api_receipt_handle held = receive(&w);
    ck_assert_uint_eq(settle_by(&w, API_EXTEND, &old, 0, 0), 0);
    world_hand_over(&w);
    world_tick(&w, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
    ck_assert_uint_eq(receive(&w).lease, old.lease + 1);
    ck_assert_uint_eq(settle_by(&w, API_DELETE, &old, 0, API_ACCEPTS_OVERDUE),
                      FAILURE_NO_LEASE);
    ck_assert_uint_eq(delete_message(&w, &held), 0);
}
END_TEST

START_TEST(sessions_and_polls_take_turns)
{
    subscribe(&w, 20);
    for (uint64_t conn = 21; conn < 23; conn++) {
        struct api_request *api_request = call_about(API_RECEIVE, conn, 1);
        api_request->has_wait = true;
        api_request->wait_secs = 20;
        ck_assert_ptr_null(ask(&w, api_request));
    }
    for (int i = 0; i < 4; i++)
        send_text(&w, "one", 0);
    ck_assert_uint_eq(world_queue(&w)->counts.leased, 2);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 4);
}
END_TEST

START_TEST(many_leases_that_end_at_once_come_back_in_steps)
{
    const struct queue *q = world_queue(&w);
    for (int i = 0; i < 3 * TICK_LEASES_MAX / API_ENTRIES; i++) {
        struct api_request *api_request = call_about(API_SEND, 1, API_ENTRIES);
        for (int j = 0; j < API_ENTRIES; j++)
            fill_send(&api_request->send[j], "x");
        rpc_free(&ask(&w, api_request)->rpc);
        rpc_free(&ask(&w, call_about(API_RECEIVE, 2, API_ENTRIES))->rpc);
    }
    ck_assert_uint_eq(q->counts.leased, 3 * TICK_LEASES_MAX);
    for (uint64_t left = 3; left > 0; left--) {
        world_tick(&w, left == 3 ? 30000 : 1);
        ck_assert_uint_eq(q->counts.leased, (left - 1) * TICK_LEASES_MAX);
    }
}
END_TEST

START_TEST(all_queues_share_the_steps_in_which_leases_end)
{
    create_queue(&w, "other");
    const struct queue *other = state_queue_by_name(w.state, slice_from_text("other"));
    for (int i = 0; i < 2 * TICK_LEASES_MAX; i++) {
        struct slice name = slice_from_text(i % 2 == 0 ? "demo" : "other");
        struct api_request *send = api_request_new(API_SEND, 1, name, 1);
        fill_send(&send->send[0], "x");
        broker_handle(w.b, &send->rpc);
        broker_handle(w.b, &api_request_new(API_RECEIVE, 2, name, 1)->rpc);
    }
    world_commit(&w);
    world_drain(&w);
    world_tick(&w, 30000);
    ck_assert_pstr_eq(world_check(&w), NULL);
    ck_assert_uint_eq(world_queue(&w)->counts.leased + other->counts.leased,
                      TICK_LEASES_MAX);
    world_tick(&w, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.leased + other->counts.leased, 0);
}
END_TEST

START_TEST(a_purge_takes_all_but_dead_letters)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    send_text(&w, "dead", 0);
    exhaust(1);
    send_text(&w, "held", 0);
    ck_assert_uint_gt(receive(&w).lease, 0);
    send_text(&w, "waiting", 0);
    send_text(&w, "delayed", 50);
    struct api_request *reply = ask(&w, call_about(API_PURGE, 2, 0));
    ck_assert_uint_eq(reply->code, 0);
    rpc_free(&reply->rpc);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    reply = ask(&w, call_about(API_PURGE, 2, 0));
    ck_assert_uint_eq(reply->code, FAILURE_PURGED);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(a_message_that_is_too_long_is_refused_alone_or_with_all)
{
    set_setting(&w, SETTING_MAX_MESSAGE_BYTES, 1024);
    for (uint8_t flags = 0; flags <= API_IS_ATOMIC; flags += API_IS_ATOMIC) {
        struct api_request *api_request = call_about(API_SEND, 1, 2);
        api_request->flags = flags;
        for (uint32_t i = 0; i < 2; i++) {
            fill_send(&api_request->send[i], "x");
            api_request->send[i].counted_bytes = 1024 + i;
        }
        struct api_request *reply = ask(&w, api_request);
        ck_assert_uint_eq(reply->code, flags == 0 ? 0 : FAILURE_BODY_SIZE);
        ck_assert_uint_eq(reply->results[1].code, FAILURE_BODY_SIZE);
        rpc_free(&reply->rpc);
        ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    }
}
END_TEST

START_TEST(a_subscriber_that_drops_uses_up_deliveries_too)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    subscribe(&w, 20);
    send_text(&w, "one", 0);
    world_send(&w, world_request(RPC_LOGOUT, 20));
    world_commit(&w);
    world_drain(&w);
    ck_assert_uint_eq(world_queue(&w)->counts.dead_for[DEAD_ATTEMPTS], 1);
}
END_TEST

Suite *
suite_lease(void)
{
    Suite *suite = suite_create("lease");
    TCase *tc = tcase_create("lease");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_message_is_received_by_one_and_deleted_by_its_handle);
    tcase_add_test(tc, a_lease_ends_and_its_handle_never_acts_on_the_next_holder);
    tcase_add_test(tc, lease_numbers_wrap_around_to_one);
    tcase_add_test(tc, a_handle_that_is_over_counts_while_nobody_else_got_the_message);
    tcase_add_test(tc, a_lease_is_extended_renewed_and_given_back);
    tcase_add_test(tc,
                   who_waits_is_served_when_a_message_comes_a_delay_or_a_lease_ends);
    tcase_add_test(
        tc, who_waits_gets_nothing_when_the_time_is_up_or_the_connection_is_gone);
    tcase_add_test(tc, a_long_poll_keeps_its_real_length_while_cluster_time_is_slowed);
    tcase_add_test(tc, a_queue_that_goes_answers_who_waits);
    tcase_add_test(tc, a_queue_that_goes_answers_who_purges_it);
    tcase_add_test(tc, what_is_given_back_is_not_renewed);
    tcase_add_test(tc, an_answer_has_fewer_messages_when_they_are_long);
    tcase_add_test(tc, a_peek_changes_nothing);
    tcase_add_test(tc, a_message_is_given_so_many_times_and_dies);
    tcase_add_test(tc, dead_letters_go_to_another_queue_while_it_is_there);
    tcase_add_test(tc, each_return_waits_twice_as_long);
    tcase_add_test(tc, a_queue_counts_returns_to_itself_alone);
    tcase_add_test(tc, a_handle_is_good_at_the_next_leader);
    tcase_add_test(tc, leases_of_durability_0_are_passed_on);
    tcase_add_test(tc, sessions_and_polls_take_turns);
    tcase_add_test(tc, many_leases_that_end_at_once_come_back_in_steps);
    tcase_add_test(tc, all_queues_share_the_steps_in_which_leases_end);
    tcase_add_test(tc, a_purge_takes_all_but_dead_letters);
    tcase_add_test(tc, a_message_that_is_too_long_is_refused_alone_or_with_all);
    tcase_add_test(tc, a_subscriber_that_drops_uses_up_deliveries_too);
    suite_add_tcase(suite, tc);
    return suite;
}
