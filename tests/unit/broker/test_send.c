/* Tests of SEND: what goes along with a message, sending one again, and how long the
 * queue keeps it. */
#include "tests/unit/broker/calls.h"
#include "tests/unit/broker/suites.h"

#include <stdio.h>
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

static void
send_with_attributes(const char *text, const char *key, const char *attributes)
{
    struct api_request *api_request = call_about(API_SEND, 1, 1);
    struct api_send *send = &api_request->send[0];
    char behind[64];
    (void)snprintf(behind, sizeof behind, "%s%s", key, attributes);
    send->publish.body = world_body(text, behind);
    send->publish.fields.type = 1;
    send->publish.fields.key_size = (uint8_t)strlen(key);
    send->attributes_size = (uint32_t)strlen(attributes);
    send->attributes_kind = ATTRIBUTES_SQS;
    struct api_request *reply = ask(&w, api_request);
    ck_assert_uint_eq(reply->code + reply->results[0].code, 0);
    rpc_free(&reply->rpc);
}

static void
check_received(const char *text, const char *key, const char *attributes)
{
    struct api_request *reply = ask(&w, call_about(API_RECEIVE, 2, 1));
    ck_assert_uint_eq(reply->message_count, 1);
    const struct api_message *m = &reply->messages[0];
    const uint8_t *at = m->body->data;
    ck_assert(slice_equal(slice_of(at, m->fields.body_size), slice_from_text(text)));
    at += m->fields.body_size;
    ck_assert(slice_equal(slice_of(at, m->fields.key_size), slice_from_text(key)));
    at += m->fields.key_size;
    ck_assert(slice_equal(slice_of(at, m->fields.attributes_size),
                          slice_from_text(attributes)));
    ck_assert_uint_eq(m->fields.attributes_kind,
                      attributes[0] == '\0' ? ATTRIBUTES_NONE : ATTRIBUTES_SQS);
    rpc_free(&reply->rpc);
}

START_TEST(attributes_come_back_as_they_were_also_from_the_next_leader)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    send_with_attributes("one", "key", "color=red");
    send_with_attributes("two", "", "color=blue");
    send_with_attributes("three", "key", "");
    send_with_attributes("four", "", "size=4");
    check_received("one", "key", "color=red");
    world_hand_over(&w);
    check_received("two", "", "color=blue");
    check_received("three", "key", "");
    check_received("four", "", "size=4");
}
END_TEST

/* Doors check these themselves: one that forgets it must not stop the leader. */
START_TEST(fields_that_are_wrong_are_refused)
{
    for (int i = 0; i < 5; i++) {
        struct api_request *api_request = call_about(API_SEND, 1, 1);
        struct api_send *send = &api_request->send[0];
        fill_send(send, "one");
        if (i == 0)
            send->publish.fields.type = 0;
        else if (i == 1)
            send->priority = MESSAGE_PRIORITIES + 1;
        else if (i == 2)
            send->publish.fields.key_size = 4;
        else if (i == 3)
            send->attributes_size = 2; /* whose? */
        else
            send->publish.fields.delay_secs = LIMIT_SCHEDULE_SECS + 1;
        send->has_delay = true;
        struct api_request *reply = ask(&w, api_request);
        ck_assert_uint_eq(reply->results[0].code, FAILURE_INTERNAL);
        rpc_free(&reply->rpc);
    }
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

/* Gives the id that it is answered with; zero when it is refused. */
static struct uuid
send_again(const char *text, const char *dedup)
{
    struct api_request *api_request = call_about(API_SEND, 1, 1);
    struct api_send *send = &api_request->send[0];
    fill_send(send, text);
    send->dedup_size = (uint8_t)strlen(dedup);
    memcpy(send->dedup, dedup, send->dedup_size);
    struct api_request *reply = ask(&w, api_request);
    ck_assert_uint_eq(reply->code, 0);
    struct uuid id = reply->results[0].id;
    ck_assert_uint_eq(reply->results[0].sequence, uuid7_sequence(&id));
    rpc_free(&reply->rpc);
    return id;
}

#define IS_SAME(a, b) (uuid_compare(&(a), &(b)) == 0)

START_TEST(a_message_that_is_sent_again_is_the_same_one)
{
    struct uuid first = send_again("one", "a");
    struct uuid other = send_again("one", "b");
    ck_assert(!IS_SAME(first, other));
    struct uuid again = send_again("other text", "a");
    ck_assert(IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
    /* Also when it is gone, the queue is full, and another node leads. */
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    again = send_again("one", "a");
    ck_assert(IS_SAME(first, again));
    world_fail_over(&w);
    again = send_again("one", "a");
    ck_assert(IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
}
END_TEST

START_TEST(a_dedupid_is_free_again_behind_the_window)
{
    set_setting(&w, SETTING_DEDUP_WINDOW_SECS, 10);
    struct uuid first = send_again("one", "a");
    world_tick(&w, 9999);
    struct uuid again = send_again("one", "a");
    ck_assert(IS_SAME(first, again));
    world_tick(&w, 1);
    again = send_again("one", "a");
    ck_assert(!IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 1);
    for (int i = 0; i < 60; i++) {
        world_tick(&w, 1000);
        world_commit(&w);
    }
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 0);
}
END_TEST

START_TEST(what_was_not_committed_is_not_known_to_the_next_leader)
{
    struct api_request *api_request = call_about(API_SEND, 1, 1);
    fill_send(&api_request->send[0], "one");
    api_request->send[0].dedup_size = 1;
    api_request->send[0].dedup[0] = 'a';
    broker_handle(w.b, &api_request->rpc);
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 1);
    world_fail_over(&w);
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 0);
    send_again("one", "a");
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
}
END_TEST

START_TEST(a_purge_forgets_dedupids)
{
    struct uuid first = send_again("one", "a");
    struct api_request *reply = ask(&w, call_about(API_PURGE, 1, 0));
    ck_assert_uint_eq(reply->code, 0);
    rpc_free(&reply->rpc);
    struct uuid again = send_again("one", "a");
    ck_assert(!IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
}
END_TEST

START_TEST(messages_of_durability_0_are_never_the_same)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, 0);
    struct uuid first = send_again("one", "a");
    struct uuid again = send_again("one", "a");
    ck_assert(!IS_SAME(first, again));
}
END_TEST

START_TEST(an_id_made_of_the_body_needs_a_queue_that_takes_it)
{
    for (unsigned takes = 0; takes < 2; takes++) {
        struct api_request *api_request = call_about(API_SEND, 1, 1);
        fill_send(&api_request->send[0], "one");
        api_request->send[0].dedup_size = 1;
        api_request->send[0].dedup[0] = 'a';
        api_request->send[0].is_body_dedup = true;
        set_setting(&w, SETTING_CONTENT_DEDUP, takes);
        struct api_request *reply = ask(&w, api_request);
        ck_assert_uint_eq(reply->results[0].code, takes ? 0 : FAILURE_NO_DEDUP);
        rpc_free(&reply->rpc);
    }
}
END_TEST

START_TEST(an_expired_message_is_given_to_nobody_and_goes)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_text(&w, "held", 0);
    ck_assert_uint_gt(receive(&w).lease, 0);
    send_text(&w, "delayed", 60);
    world_tick(&w, 30000);
    struct uuid young = send_text(&w, "young", 0);
    world_tick(&w, 30001);
    struct api_receipt_handle handle = receive(&w);
    ck_assert(IS_SAME(handle.id, young));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    /* Nobody asks. */
    for (int i = 0; i < 60; i++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(who_waits_behind_many_expired_ones_gets_the_first_that_is_not)
{
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_many(&w, 2 * LIMIT_BULK_MESSAGES + API_ENTRIES);
    world_tick(&w, 59000);
    struct uuid young = send_text(&w, "young", 0);
    world_tick(&w, 1100); /* ids of so many at once run ahead of the time */
    struct api_request *api_request = call_about(API_RECEIVE, 2, 10);
    api_request->has_wait = true;
    api_request->wait_secs = 20;
    ck_assert_ptr_null(ask(&w, api_request)); /* there are more than one sweep takes */
    world_tick(&w, 1);
    ck_assert_ptr_null(replied(&w));
    world_tick(&w, 1);
    struct api_request *reply = replied(&w);
    ck_assert_ptr_nonnull(reply);
    ck_assert_uint_eq(reply->message_count, 1);
    ck_assert(IS_SAME(reply->messages[0].handle.id, young));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(a_subscriber_is_not_given_what_is_expired)
{
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_text(&w, "old", 0);
    world_tick(&w, 59000);
    send_text(&w, "young", 0);
    world_tick(&w, 1001); /* no sweep is due yet */
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
    subscribe(&w, 5);
    world_tick(&w, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 1);
}
END_TEST

/* The first ids of a new leader are ahead of the time. */
START_TEST(an_expired_message_is_gone_for_every_call_at_once)
{
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    world_commit(&w);
    world_fail_over(&w);
    send_text(&w, "held", 0);
    send_text(&w, "waits", 0);
    world_tick(&w, 59000);
    struct api_receipt_handle handle = receive(&w);
    world_tick(&w, 1100);
    if (_i == 0) {
        ck_assert_uint_eq(receive(&w).lease, 0);
    } else if (_i == 1) {
        ck_assert_uint_eq(delete_message(&w, &handle), FAILURE_GONE);
    } else {
        struct api_request *reply = ask(&w, call_about(API_QUEUE_GET, 1, 0));
        ck_assert_uint_eq(reply->info->waiting + reply->info->in_flight, 0);
        rpc_free(&reply->rpc);
    }
}
END_TEST

START_TEST(a_lease_of_no_time_is_over_for_the_next_call)
{
    set_setting(&w, SETTING_LEASE_SECS, 0);
    send_text(&w, "one", 0);
    rpc_free(&ask(&w, call_about(API_RECEIVE, 2, 1))->rpc);
    ck_assert_uint_eq(receive(&w).lease, 2);
}
END_TEST

START_TEST(a_dead_letter_goes_so_long_after_its_death)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    set_setting(&w, SETTING_DLQ_RETENTION_SECS, 100);
    send_text(&w, "one", 0);
    world_tick(&w, 40000);
    ck_assert_uint_gt(receive(&w).lease, 0);
    world_tick(&w, 10000); /* it dies */
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
    for (int i = 0; i < 99; i++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
    for (int i = 0; i < 60; i++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 0);
}
END_TEST

Suite *
suite_send(void)
{
    Suite *suite = suite_create("send");
    TCase *tc = tcase_create("send");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, attributes_come_back_as_they_were_also_from_the_next_leader,
                        0, 3);
    tcase_add_test(tc, fields_that_are_wrong_are_refused);
    tcase_add_test(tc, a_message_that_is_sent_again_is_the_same_one);
    tcase_add_test(tc, a_dedupid_is_free_again_behind_the_window);
    tcase_add_test(tc, what_was_not_committed_is_not_known_to_the_next_leader);
    tcase_add_test(tc, a_purge_forgets_dedupids);
    tcase_add_test(tc, messages_of_durability_0_are_never_the_same);
    tcase_add_test(tc, an_id_made_of_the_body_needs_a_queue_that_takes_it);
    tcase_add_loop_test(tc, an_expired_message_is_given_to_nobody_and_goes, 0, 3);
    tcase_add_test(tc, who_waits_behind_many_expired_ones_gets_the_first_that_is_not);
    tcase_add_test(tc, a_subscriber_is_not_given_what_is_expired);
    tcase_add_test(tc, a_dead_letter_goes_so_long_after_its_death);
    tcase_add_loop_test(tc, an_expired_message_is_gone_for_every_call_at_once, 0, 3);
    tcase_add_test(tc, a_lease_of_no_time_is_over_for_the_next_call);
    suite_add_tcase(suite, tc);
    return suite;
}
