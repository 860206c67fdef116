/* Tests API_SEND: message attributes, deduplication and retention. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include <stdio.h>
#include <string.h>

static struct world w;

static void
setup(void)
{
    fixture_begin(&w);
}

static void
teardown(void)
{
    fixture_end(&w);
}

static void
send_with_attributes(const char *text, const char *key, const char *attributes)
{
    struct api_request *api_request = demo_request(API_SEND, 1, 1);
    struct api_send *send = &api_request->send[0];
    char suffix[64];
    (void)snprintf(suffix, sizeof suffix, "%s%s", key, attributes);
    send->publish.body = world_body(text, suffix);
    send->publish.fields.type = 1;
    send->publish.fields.key_size = (uint8_t)strlen(key);
    send->publish.fields.attributes_size = (uint32_t)strlen(attributes);
    send->publish.fields.attributes_kind = attributes[0] != '\0' ? ATTRIBUTES_SQS : ATTRIBUTES_NONE;
    struct api_request *reply = execute(&w, api_request);
    ck_assert_uint_eq(reply->code + reply->results[0].code, 0);
    rpc_free(&reply->rpc);
}

static void
check_received(const char *text, const char *key, const char *attributes)
{
    struct api_request *reply = execute(&w, demo_request(API_RECEIVE, 2, 1));
    ck_assert_uint_eq(reply->message_count, 1);
    const struct api_message *m = &reply->messages[0];
    const uint8_t *at = m->body->data;
    ck_assert(slice_equal(slice_of(at, m->fields.body_size), slice_from_text(text)));
    at += m->fields.body_size;
    ck_assert(slice_equal(slice_of(at, m->fields.key_size), slice_from_text(key)));
    at += m->fields.key_size;
    ck_assert(slice_equal(slice_of(at, m->fields.attributes_size), slice_from_text(attributes)));
    ck_assert_uint_eq(m->fields.attributes_kind,
                      attributes[0] == '\0' ? ATTRIBUTES_NONE : ATTRIBUTES_SQS);
    rpc_free(&reply->rpc);
}

START_TEST(attributes_survive_a_leadership_transfer)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    send_with_attributes("one", "key", "color=red");
    send_with_attributes("two", "", "color=blue");
    send_with_attributes("three", "key", "");
    send_with_attributes("four", "", "size=4");
    check_received("one", "key", "color=red");
    world_transfer_leadership(&w);
    check_received("two", "", "color=blue");
    check_received("three", "key", "");
    check_received("four", "", "size=4");
}
END_TEST

/* The protocol handlers normally reject messages with these invalid fields. If a
 * handler lacks such a check, the leader must reject the message and not crash. */
START_TEST(invalid_fields_are_rejected)
{
    for (int i = 0; i < 5; i++) {
        struct api_request *api_request = demo_request(API_SEND, 1, 1);
        struct api_send *send = &api_request->send[0];
        fill_send(send, "one");
        if (i == 0)
            send->publish.fields.type = 0;
        else if (i == 1)
            send->publish.fields.priority = MESSAGE_PRIORITIES + 1;
        else if (i == 2)
            send->publish.fields.key_size = 4;
        else if (i == 3)
            send->publish.fields.attributes_size = 2; /* The kind of the attributes is not set. */
        else
            send->publish.fields.delay_secs = LIMIT_SCHEDULE_SECS + 1;
        send->publish.uses_default_delay = false;
        struct api_request *reply = execute(&w, api_request);
        ck_assert_uint_eq(reply->results[0].code, FAILURE_INTERNAL);
        rpc_free(&reply->rpc);
    }
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

/* Sends a message with a deduplication id. Returns the id in the reply, which is zero
 * after a rejection. */
static struct uuid
send_with_dedup_id(const char *text, const char *dedup)
{
    struct api_request *api_request = demo_request(API_SEND, 1, 1);
    struct api_send *send = &api_request->send[0];
    fill_send(send, text);
    set_send_dedup(send, dedup);
    struct api_request *reply = execute(&w, api_request);
    ck_assert_uint_eq(reply->code, 0);
    struct uuid id = reply->results[0].id;
    ck_assert_uint_eq(reply->results[0].sequence, uuid7_sequence(&id));
    rpc_free(&reply->rpc);
    return id;
}

#define IS_SAME(a, b) (uuid_compare(&(a), &(b)) == 0)

START_TEST(a_duplicate_send_returns_the_first_id)
{
    struct uuid first = send_with_dedup_id("one", "a");
    struct uuid other = send_with_dedup_id("one", "b");
    ck_assert(!IS_SAME(first, other));
    struct uuid again = send_with_dedup_id("other text", "a");
    ck_assert(IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
    /* Deduplication still works after the message is deleted, when the queue is full,
     * and after a failover. */
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    again = send_with_dedup_id("one", "a");
    ck_assert(IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->totals.rejected[REJECTED_MAX_MESSAGES], 0);
    struct api_request *request = demo_request(API_SEND, 1, 1);
    fill_send(&request->send[0], "no duplicate");
    rpc_free(&execute(&w, request)->rpc);
    ck_assert_uint_eq(world_queue(&w)->totals.rejected[REJECTED_MAX_MESSAGES], 1);
    world_fail_over(&w);
    again = send_with_dedup_id("one", "a");
    ck_assert(IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
}
END_TEST

START_TEST(a_dedup_id_can_be_reused_after_the_window)
{
    set_setting(&w, SETTING_DEDUP_WINDOW_SECS, 10);
    struct uuid first = send_with_dedup_id("one", "a");
    world_tick(&w, 9999);
    struct uuid again = send_with_dedup_id("one", "a");
    ck_assert(IS_SAME(first, again));
    world_tick(&w, 1);
    again = send_with_dedup_id("one", "a");
    ck_assert(!IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 1);
    for (int i = 0; i < 60; i++) {
        world_tick(&w, 1000);
        world_commit(&w);
    }
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 0);
}
END_TEST

START_TEST(an_uncommitted_dedup_id_is_lost_in_a_failover)
{
    struct api_request *api_request = demo_request(API_SEND, 1, 1);
    fill_send(&api_request->send[0], "one");
    set_send_dedup(api_request->send, "a");
    broker_handle(w.b, &api_request->rpc);
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 1);
    world_fail_over(&w);
    ck_assert_uint_eq(world_queue(&w)->dedups.count, 0);
    send_with_dedup_id("one", "a");
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
}
END_TEST

START_TEST(a_purge_clears_dedup_ids)
{
    struct uuid first = send_with_dedup_id("one", "a");
    struct api_request *reply = execute(&w, demo_request(API_PURGE, 1, 0));
    ck_assert_uint_eq(reply->code, 0);
    rpc_free(&reply->rpc);
    struct uuid again = send_with_dedup_id("one", "a");
    ck_assert(!IS_SAME(first, again));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
}
END_TEST

START_TEST(a_default_durability_of_0_keeps_deduplication)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, 0);
    struct uuid first = send_with_dedup_id("one", "a");
    struct uuid again = send_with_dedup_id("one", "a");
    ck_assert(IS_SAME(first, again));
    set_setting(&w, SETTING_CONTENT_DEDUP, 1);
    first = send_text(&w, "two", 0);
    again = send_text(&w, "two", 0);
    ck_assert(IS_SAME(first, again));
}
END_TEST

START_TEST(a_content_based_dedup_id_requires_content_dedup)
{
    for (unsigned is_enabled = 0; is_enabled < 2; is_enabled++) {
        struct api_request *api_request = demo_request(API_SEND, 1, 1);
        fill_send(&api_request->send[0], "one");
        set_send_dedup(api_request->send, "a");
        api_request->send[0].is_body_dedup = true;
        set_setting(&w, SETTING_CONTENT_DEDUP, is_enabled);
        struct api_request *reply = execute(&w, api_request);
        ck_assert_uint_eq(reply->results[0].code, is_enabled ? 0 : FAILURE_NO_DEDUP);
        rpc_free(&reply->rpc);
    }
}
END_TEST

START_TEST(an_expired_message_is_not_delivered_and_is_deleted)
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
    /* The last message expires without any request. */
    for (int i = 0; i < 60; i++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_long_poll_skips_many_expired_messages)
{
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_many(&w, 2 * LIMIT_BULK_MESSAGES + API_ENTRIES);
    world_tick(&w, 59000);
    struct uuid young = send_text(&w, "young", 0);
    world_tick(&w, 1100); /* The ids of a large burst run ahead of the clock. */
    struct api_request *api_request = demo_request(API_RECEIVE, 2, 10);
    api_request->has_wait = true;
    api_request->wait_secs = 20;
    /* The expired messages are too many for one bulk operation to remove. */
    ck_assert_ptr_null(execute(&w, api_request));
    world_tick(&w, 1);
    ck_assert_ptr_null(next_reply(&w));
    world_tick(&w, 1);
    struct api_request *reply = next_reply(&w);
    ck_assert_ptr_nonnull(reply);
    ck_assert_uint_eq(reply->message_count, 1);
    ck_assert(IS_SAME(reply->messages[0].handle.id, young));
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(a_short_poll_skips_many_expired_messages)
{
    const bool has_young = _i == 1;
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_many(&w, 4 * LIMIT_BULK_MESSAGES);
    world_tick(&w, 59000);
    if (has_young)
        send_text(&w, "young", 0);
    world_tick(&w, 1100);
    struct api_request *reply = execute(&w, demo_request(API_RECEIVE, 2, 10));
    for (int i = 0; i < 10 && reply == NULL; i++) {
        world_tick(&w, 1);
        reply = next_reply(&w);
    }
    ck_assert_ptr_nonnull(reply);
    ck_assert_uint_eq(reply->message_count, has_young);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, has_young);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(an_expired_message_is_not_pushed_to_a_consumer)
{
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    send_text(&w, "old", 0);
    world_tick(&w, 59000);
    send_text(&w, "young", 0);
    world_tick(&w, 1001); /* No bulk expiry is due yet. */
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
    subscribe(&w, 5);
    world_tick(&w, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 1);
}
END_TEST

/* The first ids of a new leader are ahead of the clock. */
START_TEST(an_expired_message_is_invisible_to_every_request)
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
        struct api_request *reply = execute(&w, demo_request(API_QUEUE_GET, 1, 0));
        ck_assert_uint_eq(reply->info->waiting + reply->info->in_flight, 0);
        rpc_free(&reply->rpc);
    }
}
END_TEST

START_TEST(a_zero_length_lease_has_expired_by_the_next_request)
{
    set_setting(&w, SETTING_LEASE_SECS, 0);
    struct uuid id = send_text(&w, "one", 0);
    rpc_free(&execute(&w, demo_request(API_RECEIVE, 2, 1))->rpc);
    uint32_t first = queue_message(world_queue(&w), &id)->delivery.lease;
    ck_assert_uint_gt(first, 0);
    ck_assert_uint_eq(receive(&w).lease, first + 1);
}
END_TEST

START_TEST(a_dead_letter_expires_after_the_dlq_retention)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    set_setting(&w, SETTING_DLQ_RETENTION_SECS, 100);
    send_text(&w, "one", 0);
    world_tick(&w, 40000);
    ck_assert_uint_gt(receive(&w).lease, 0);
    world_tick(&w, 10000); /* The message is dead-lettered. */
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
    for (int i = 0; i < 99; i++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
    for (int i = 0; i < 60; i++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 0);
}
END_TEST

static struct uuid
send_amqp(const char *sections, size_t size)
{
    struct api_request *request = demo_request(API_SEND, 1, 1);
    request->send[0].publish.body = blob_copy(slice_of(sections, size));
    request->send[0].publish.fields.type = BODY_AMQP;
    request = execute(&w, request);
    ck_assert_uint_eq(request->results[0].code, 0);
    struct uuid id = request->results[0].id;
    rpc_free(&request->rpc);
    return id;
}

START_TEST(content_dedup_compares_only_the_body_of_an_amqp_message)
{
    static const char header_and_value[] = "\0\x53\x70\x45\0\x53\x77\xa1\x03one";
    static const char split_data[] = "\0\x53\x75\xa0\x01o\0\x53\x75\xa0\x02ne";
    static const char other_value[] = "\0\x53\x77\xa1\x03two";
    set_setting(&w, SETTING_CONTENT_DEDUP, 1);
    struct uuid first = send_text(&w, "one", 0);
    struct uuid id = send_amqp(header_and_value, sizeof header_and_value - 1);
    ck_assert(IS_SAME(first, id));
    id = send_amqp(split_data, sizeof split_data - 1);
    ck_assert(IS_SAME(first, id));
    id = send_amqp(other_value, sizeof other_value - 1);
    ck_assert(!IS_SAME(first, id));
}
END_TEST

Suite *
suite_send(void)
{
    Suite *suite = suite_create("send");
    TCase *tc = tcase_create("send");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, attributes_survive_a_leadership_transfer, 1, 3);
    tcase_add_test(tc, invalid_fields_are_rejected);
    tcase_add_test(tc, a_duplicate_send_returns_the_first_id);
    tcase_add_test(tc, a_dedup_id_can_be_reused_after_the_window);
    tcase_add_test(tc, an_uncommitted_dedup_id_is_lost_in_a_failover);
    tcase_add_test(tc, a_purge_clears_dedup_ids);
    tcase_add_test(tc, a_default_durability_of_0_keeps_deduplication);
    tcase_add_test(tc, a_content_based_dedup_id_requires_content_dedup);
    tcase_add_loop_test(tc, an_expired_message_is_not_delivered_and_is_deleted, 0, 3);
    tcase_add_test(tc, a_long_poll_skips_many_expired_messages);
    tcase_add_loop_test(tc, a_short_poll_skips_many_expired_messages, 0, 2);
    tcase_add_test(tc, an_expired_message_is_not_pushed_to_a_consumer);
    tcase_add_test(tc, a_dead_letter_expires_after_the_dlq_retention);
    tcase_add_loop_test(tc, an_expired_message_is_invisible_to_every_request, 0, 3);
    tcase_add_test(tc, a_zero_length_lease_has_expired_by_the_next_request);
    tcase_add_test(tc, content_dedup_compares_only_the_body_of_an_amqp_message);
    suite_add_tcase(suite, tc);
    return suite;
}
