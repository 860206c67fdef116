/* Tests how key-mode affects the delivery of messages with message keys. Each body is
 * one letter, so a reply is compared as a string of letters. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "broker/core/internal.h"
#include "queue/message/keys.h"
#include "rpc/api_request.h"

#include <string.h>

static struct world w;

/* The latest receipt handle of each message, indexed by its one-letter body. */
static struct api_receipt_handle handles[256];
static uint8_t priority; /* The priority of new messages, or 0 for the default. */

static void
setup(void)
{
    fixture_begin(&w);
    priority = 0;
}

static void
teardown(void)
{
    fixture_end(&w);
}

/* Sends one message for each letter. */
static void
send_letters(const char *letters, const char *key, uint32_t delay_secs)
{
    for (; *letters != '\0'; letters++) {
        char body[2] = {*letters, '\0'};
        struct api_request *api_request = demo_request(API_SEND, 1, 1);
        struct api_send *send = &api_request->send[0];
        fill_send(send, "");
        blob_put(send->publish.body);
        send->publish.body = world_body(body, key);
        send->publish.fields.key_size = (uint8_t)strlen(key);
        send->publish.fields.delay_secs = delay_secs;
        if (priority != 0)
            send->publish.fields.priority = priority;
        send->publish.uses_default_delay = false;
        struct api_request *reply = execute(&w, api_request);
        ck_assert_ptr_nonnull(reply);
        ck_assert_uint_eq(reply->code + reply->results[0].code, 0);
        rpc_free(&reply->rpc);
    }
}

static const char *
letters_of(struct api_request *reply)
{
    static char letters[17];
    memset(letters, 0, sizeof letters);
    ck_assert_ptr_nonnull(reply);
    for (unsigned i = 0; i < reply->message_count; i++) {
        uint8_t letter = reply->messages[i].body->data[0];
        handles[letter] = reply->messages[i].handle;
        letters[i] = (char)letter;
    }
    rpc_free(&reply->rpc);
    return letters;
}

/* Receives up to max messages and returns their letters. */
static const char *
receive_letters(uint8_t max)
{
    struct api_request *api_request = demo_request(API_RECEIVE, 2, max);
    api_request->has_lease = true;
    api_request->lease_secs = 10;
    return letters_of(execute(&w, api_request));
}

static void
delete_letter(char letter)
{
    ck_assert_uint_eq(delete_message(&w, &handles[(uint8_t)letter]), 0);
}

static void
requeue(char letter)
{
    ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handles[(uint8_t)letter], 0, 0), 0);
}

START_TEST(ordered_blocks_a_key_while_an_earlier_message_is_in_flight)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    send_letters("abcd", "one", 0);
    send_letters("xy", "two", 0);
    ck_assert_str_eq(receive_letters(3), "abc");
    ck_assert_str_eq(receive_letters(10), "xy");
    requeue('c');
    ck_assert_str_eq(receive_letters(10), "");
    requeue('a');
    ck_assert_str_eq(receive_letters(10), "a");
    delete_letter('a');
    ck_assert_str_eq(receive_letters(10), "");
    delete_letter('b');
    ck_assert_str_eq(receive_letters(10), "cd");
}
END_TEST

START_TEST(ordered_keeps_the_position_of_requeued_messages)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 5);
    send_letters("abc", "one", 0);
    ck_assert_str_eq(receive_letters(2), "ab");
    world_tick(&w, 10000); /* Both leases expire. */
    ck_assert_str_eq(receive_letters(10), "");
    world_tick(&w, 6250);
    ck_assert_str_eq(receive_letters(10), "abc");
}
END_TEST

START_TEST(ordered_is_not_reordered_by_a_delay)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    send_letters("a", "one", 5);
    send_letters("b", "one", 0);
    send_letters("x", "", 5);
    send_letters("yz", "", 0);
    ck_assert_str_eq(receive_letters(10), "yz");
    world_tick(&w, 5000);
    ck_assert_str_eq(receive_letters(10), "abx");
}
END_TEST

START_TEST(ordered_continues_when_the_first_message_is_dead_lettered)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    set_setting(&w, SETTING_WAIT_SECS, 20);
    send_letters("ab", "one", 0);
    ck_assert_str_eq(receive_letters(1), "a");
    ck_assert_ptr_null(execute(&w, demo_request(API_RECEIVE, 5, 10)));
    world_tick(&w, 10000);
    ck_assert_str_eq(letters_of(next_reply(&w)), "b");
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
}
END_TEST

START_TEST(ordered_pushes_one_message_per_key_at_a_time)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    subscribe(&w, 20);
    send_letters("ab", "one", 0);
    send_letters("x", "two", 0);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 2);
    ck_assert_str_eq(receive_letters(10), "");
}
END_TEST

START_TEST(limit_caps_the_in_flight_messages_of_a_key)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_LIMIT);
    set_setting(&w, SETTING_KEY_LIMIT, 2);
    send_letters("abcd", "one", 0);
    send_letters("x", "two", 0);
    send_letters("yz", "", 0);
    ck_assert_str_eq(receive_letters(10), "axyzb");
    delete_letter('b');
    ck_assert_str_eq(receive_letters(10), "c");
    set_setting(&w, SETTING_WAIT_SECS, 20);
    ck_assert_ptr_null(execute(&w, demo_request(API_RECEIVE, 5, 10)));
    set_setting(&w, SETTING_KEY_LIMIT, 3);
    ck_assert_str_eq(letters_of(next_reply(&w)), "d");
}
END_TEST

START_TEST(limit_applies_to_extending_an_expired_lease)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_LIMIT);
    send_letters("ab", "one", 0);
    ck_assert_str_eq(receive_letters(10), "a");
    world_tick(&w, 9000);
    send_letters("x", "one", 0);
    world_tick(&w, 1000); /* Message a now waits behind b and x. */
    ck_assert_str_eq(receive_letters(10), "b");
    ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handles['a'], 20, API_ACCEPTS_OVERDUE),
                      FAILURE_NO_LEASE);
    delete_letter('b');
    ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handles['a'], 20, API_ACCEPTS_OVERDUE), 0);
    ck_assert_str_eq(receive_letters(10), "");
}
END_TEST

START_TEST(fair_serves_the_key_with_the_fewest_in_flight)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_FAIR);
    send_letters("abcd", "one", 0);
    send_letters("xy", "two", 0);
    send_letters("l", "late", 5);
    ck_assert_str_eq(receive_letters(3), "axb");
    ck_assert_str_eq(receive_letters(1), "y");
    world_tick(&w, 5000);
    ck_assert_str_eq(receive_letters(10), "lcd");
}
END_TEST

/* Receives and deletes up to `count` messages one at a time, and returns their letters. */
static const char *
work_alone(unsigned count)
{
    static char letters[17];
    memset(letters, 0, sizeof letters);
    for (unsigned i = 0; i < count && (letters[i] = receive_letters(1)[0]) != '\0'; i++)
        delete_letter(letters[i]);
    return letters;
}

START_TEST(keys_take_turns_with_one_worker_and_after_a_failover)
{
    set_setting(&w, SETTING_KEY_MODE, (uint64_t)_i);
    send_letters("abcde", "one", 0);
    send_letters("klm", "two", 0);
    ck_assert_str_eq(work_alone(3), "akb");
    world_tick(&w, 10);
    send_letters("xy", "three", 0);
    world_fail_over(&w);
    world_tick(&w, 10);
    ck_assert_str_eq(work_alone(16), "lcxmdye");
}
END_TEST

START_TEST(a_turn_does_not_pass_a_higher_priority_or_wait_for_a_delay)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_FAIR);
    send_letters("l", "late", 5);
    send_letters("xy", "two", 0);
    priority = 1;
    send_letters("abc", "one", 0);
    ck_assert_str_eq(work_alone(16), "abcxy");
}
END_TEST

/* The last run begins without a key-mode, so its messages in flight are older than the index. */
START_TEST(a_limit_can_be_set_and_removed_during_a_backlog)
{
    uint64_t batch;
    ck_assert_int_eq(broker_raise_format_version(w.b, 2, &batch), ST_OK);
    set_setting(&w, SETTING_KEY_MODE, _i <= KEY_MODE_AUTO ? (uint64_t)_i : KEY_MODE_NONE);
    send_letters("abcdefg", "one", 0);
    ck_assert_str_eq(receive_letters(3), "abc");
    if (_i > KEY_MODE_AUTO)
        set_setting(&w, SETTING_KEY_MODE, KEY_MODE_AUTO);
    set_setting(&w, SETTING_KEY_LIMIT, 2);
    send_letters("xyz", "", 0);
    ck_assert_str_eq(receive_letters(10), "xyz");
    delete_letter('a');
    ck_assert_str_eq(receive_letters(10), "");
    delete_letter('b');
    ck_assert_str_eq(receive_letters(10), "d");
    set_setting(&w, SETTING_KEY_LIMIT, KEY_LIMIT_ONE);
    delete_letter('c');
    ck_assert_str_eq(receive_letters(10), "");
    delete_letter('d');
    ck_assert_str_eq(receive_letters(10), "e");
    set_setting(&w, SETTING_KEY_LIMIT, LIMIT_MESSAGES);
    ck_assert_str_eq(receive_letters(10), "fg");
}
END_TEST

START_TEST(only_a_limit_of_one_in_an_unlimited_mode_needs_the_second_format)
{
    uint64_t batch;
    const struct record_settings_set set = {
        .count = 2,
        .items = {{SETTING_KEY_MODE, (uint64_t)_i}, {SETTING_KEY_LIMIT, KEY_LIMIT_ONE}}};
    ck_assert_uint_eq(w.state->format_version, 1);
    enum status st = broker_set_settings(w.b, slice_from_text("demo"), &set, &batch);
    ck_assert_int_eq(st, key_mode_is_unlimited((uint64_t)_i) ? ST_VERSION : ST_OK);
}
END_TEST

START_TEST(a_chosen_limit_of_one_outlasts_a_change_of_the_mode)
{
    uint64_t batch;
    ck_assert_int_eq(broker_raise_format_version(w.b, 2, &batch), ST_OK);
    set_setting(&w, SETTING_KEY_MODE, (uint64_t)_i);
    set_setting(&w, SETTING_KEY_LIMIT, KEY_LIMIT_ONE);
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_FAIR);
    send_letters("ab", "one", 0);
    ck_assert_str_eq(receive_letters(10), "a");
}
END_TEST

static uint64_t
startable(void)
{
    return keys_count_startable(state_queue_by_name(w.state, slice_from_text("demo")),
                                broker_cluster_time_ms(w.b));
}

START_TEST(only_the_free_slots_of_a_key_count_as_startable)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_FAIR);
    send_letters("abcdef", "one", 0);
    ck_assert_uint_eq(startable(), UINT64_MAX);
    set_setting(&w, SETTING_KEY_LIMIT, 2);
    send_letters("k", "two", 0);
    send_letters("lm", "two", 5);
    send_letters("n", "late", 5);
    send_letters("xyz", "", 0);
    ck_assert_uint_eq(startable(), 2 + 1 + 3);
    ck_assert_str_eq(receive_letters(10), "akxyzb");
    ck_assert_uint_eq(startable(), 0);
    delete_letter('a');
    world_tick(&w, 5000);
    ck_assert_uint_eq(startable(), 1 + 1 + 1);
}
END_TEST

START_TEST(priorities_apply_across_keys_but_not_within_an_ordered_key)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    send_letters("a", "one", 0);
    priority = 1;
    send_letters("b", "one", 0);
    send_letters("x", "two", 0);
    ck_assert_str_eq(receive_letters(10), "xab");
    delete_letter('x');
    delete_letter('a');
    delete_letter('b');
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_LIMIT);
    send_letters("l", "one", 5);
    priority = 0;
    send_letters("ab", "one", 0);
    ck_assert_str_eq(receive_letters(10), "a");
    world_tick(&w, 5000);
    delete_letter('a');
    ck_assert_str_eq(receive_letters(10), "l");
}
END_TEST

START_TEST(the_mode_changes_only_while_the_queue_is_empty)
{
    uint64_t batch;
    struct record_settings_set set = {.count = 1, .items = {{SETTING_KEY_MODE, KEY_MODE_ORDERED}}};
    send_letters("a", "one", 0);
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("demo"), &set, &batch), ST_EXISTS);
    /* Setting the mode that the queue already has is allowed. */
    set.items[0].value = KEY_MODE_NONE;
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("demo"), &set, &batch), ST_OK);
}
END_TEST

START_TEST(a_peek_shows_messages_that_a_key_blocks)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    send_letters("abc", "one", 0);
    ck_assert_str_eq(receive_letters(1), "a");
    ck_assert_str_eq(letters_of(execute(&w, demo_request(API_PEEK, 2, 10))), "bc");
}
END_TEST

Suite *
suite_keys(void)
{
    Suite *suite = suite_create("keys");
    TCase *tc = tcase_create("keys");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, ordered_blocks_a_key_while_an_earlier_message_is_in_flight);
    tcase_add_test(tc, ordered_keeps_the_position_of_requeued_messages);
    tcase_add_test(tc, ordered_is_not_reordered_by_a_delay);
    tcase_add_test(tc, ordered_continues_when_the_first_message_is_dead_lettered);
    tcase_add_test(tc, ordered_pushes_one_message_per_key_at_a_time);
    tcase_add_test(tc, limit_caps_the_in_flight_messages_of_a_key);
    tcase_add_loop_test(tc, keys_take_turns_with_one_worker_and_after_a_failover, KEY_MODE_LIMIT,
                        KEY_MODE_AUTO + 1);
    tcase_add_test(tc, a_turn_does_not_pass_a_higher_priority_or_wait_for_a_delay);
    tcase_add_loop_test(tc, a_limit_can_be_set_and_removed_during_a_backlog, KEY_MODE_FAIR,
                        KEY_MODE_AUTO + 2);
    tcase_add_loop_test(tc, only_a_limit_of_one_in_an_unlimited_mode_needs_the_second_format,
                        KEY_MODE_ORDERED, KEY_MODE_AUTO + 1);
    tcase_add_loop_test(tc, a_chosen_limit_of_one_outlasts_a_change_of_the_mode, KEY_MODE_NONE,
                        KEY_MODE_LIMIT + 1);
    tcase_add_test(tc, only_the_free_slots_of_a_key_count_as_startable);
    tcase_add_test(tc, limit_applies_to_extending_an_expired_lease);
    tcase_add_test(tc, fair_serves_the_key_with_the_fewest_in_flight);
    tcase_add_test(tc, priorities_apply_across_keys_but_not_within_an_ordered_key);
    tcase_add_test(tc, the_mode_changes_only_while_the_queue_is_empty);
    tcase_add_test(tc, a_peek_shows_messages_that_a_key_blocks);
    suite_add_tcase(suite, tc);
    return suite;
}
