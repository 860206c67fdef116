/* Tests of deletes that arrive after the visibility timeout. Such a delete removes the
 * message or fails, and FAILURE_GONE means that the message no longer exists. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include "broker/core/internal.h"
#include "broker/operator/task.h"
#include "queue/message/handle_index.h"

#include <string.h>

#define LEASE_MS 10000 /* The lease that receive() requests. */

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

/* Deletes as SQS does on a queue that is not a FIFO queue. */
static unsigned
delete_late(const struct api_receipt_handle *handle)
{
    return settle_by_handle(&w, API_DELETE, handle, 0,
                            API_ACCEPTS_OVERDUE | API_ACCEPTS_OLD_HANDLE);
}

static void
send_with_key(const char *key)
{
    struct api_request *api_request = demo_request(API_SEND, 1, 1);
    api_request->send[0].publish.body = world_body("job", key);
    api_request->send[0].publish.fields.type = 1;
    api_request->send[0].publish.fields.key_size = (uint8_t)strlen(key);
    ck_assert_ptr_eq(execute(&w, api_request), api_request);
    ck_assert_uint_eq(api_request->code + api_request->results[0].code, 0);
    rpc_free(&api_request->rpc);
}

static struct api_receipt_handle
receive_and_time_out(void)
{
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_gt(handle.lease, 0);
    world_tick(&w, LEASE_MS);
    return handle;
}

static uint64_t
message_count(void)
{
    return world_queue(&w)->counts.messages;
}

static struct queue *
new_queue(const char *name)
{
    create_queue(&w, name);
    return state_queue_by_name(w.state, slice_from_text(name));
}

static void
run_task(const struct queue *source, enum task_kind kind, const char *target)
{
    struct task_spec spec = {.kind = kind, .target = slice_from_text(target)};
    world_tick(&w, 1);
    ck_assert_uint_eq(broker_start_task(w.b, source, &spec), 0);
    for (int i = 0; i < 3; i++) {
        world_commit(&w);
        world_tick(&w, 1);
    }
    ck_assert_uint_eq(task_by_age(source, 0)->moved, 1);
}

START_TEST(an_expired_handle_deletes_in_every_key_mode)
{
    set_setting(&w, SETTING_KEY_MODE, (uint64_t)_i);
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 5);
    send_with_key("k");
    send_with_key("k");
    struct api_receipt_handle handle = receive_and_time_out();
    ck_assert_uint_eq(delete_late(&handle), 0);
    ck_assert_uint_eq(delete_late(&handle), FAILURE_GONE);
    ck_assert_uint_eq(message_count(), 1);
    ck_assert_uint_gt(receive(&w).lease, 0);
}
END_TEST

START_TEST(an_earlier_handle_deletes_a_redelivered_message)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    send_text(&w, "job", 0);
    struct api_receipt_handle first = receive_and_time_out();
    receive_and_time_out();
    struct api_receipt_handle third = receive(&w);
    ck_assert_uint_eq(delete_late(&first), 0);
    ck_assert_uint_eq(message_count(), 0);
    ck_assert_uint_eq(delete_late(&third), FAILURE_GONE);
}
END_TEST

START_TEST(an_earlier_handle_deletes_after_a_lease_that_reached_no_client)
{
    send_text(&w, "job", 0);
    struct api_receipt_handle first = receive_and_time_out();
    struct api_request *lost = execute(&w, demo_request(API_RECEIVE, 1, 1));
    ck_assert_ptr_null(execute(&w, api_new_release(&lost->rpc)));
    rpc_free(&lost->rpc);
    ck_assert_uint_eq(delete_late(&first), 0);
}
END_TEST

START_TEST(an_earlier_handle_deletes_a_message_that_a_subscriber_has)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    send_text(&w, "job", 0);
    struct api_receipt_handle handle = receive_and_time_out();
    subscribe(&w, 20);
    ck_assert_int_eq(queue_message(world_queue(&w), &handle.id)->state, MESSAGE_UNACKED);
    ck_assert_uint_eq(delete_late(&handle), 0);
    ck_assert_uint_eq(message_count(), 0);
}
END_TEST

START_TEST(an_earlier_handle_does_not_release_a_key_that_is_in_flight)
{
    set_setting(&w, SETTING_KEY_MODE, _i == 0 ? KEY_MODE_ORDERED : KEY_MODE_LIMIT);
    send_with_key("k");
    struct api_receipt_handle first = receive_and_time_out();
    ck_assert_uint_gt(receive(&w).lease, first.lease);
    send_with_key("k");
    ck_assert_uint_eq(delete_late(&first), FAILURE_NO_LEASE);
    ck_assert_uint_eq(receive(&w).lease, 0);
    world_tick(&w, LEASE_MS);
    ck_assert_uint_eq(delete_late(&first), 0);
}
END_TEST

START_TEST(a_message_without_a_key_has_no_order_to_protect)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    send_text(&w, "job", 0);
    struct api_receipt_handle first = receive_and_time_out();
    ck_assert_uint_gt(receive(&w).lease, first.lease);
    ck_assert_uint_eq(delete_late(&first), 0);
}
END_TEST

START_TEST(a_fifo_queue_rejects_an_expired_handle)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    send_with_key("k");
    struct api_receipt_handle handle = receive_and_time_out();
    ck_assert_uint_eq(settle_by_handle(&w, API_DELETE, &handle, 0, API_ACCEPTS_OVERDUE),
                      FAILURE_NO_LEASE);
}
END_TEST

START_TEST(a_handle_that_was_never_issued_is_rejected)
{
    struct api_receipt_handle handle = {send_text(&w, "job", 0), 0};
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    uint32_t issued = receive(&w).lease;
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    handle.lease = issued + 1;
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
}
END_TEST

/* The dead letter stays in its queue if _i is 0, and moves to another queue if _i is 1. */
START_TEST(a_dead_lettered_or_redriven_message_is_not_reported_as_gone)
{
    const struct queue *source = _i == 0 ? world_queue(&w) : new_queue("dead");
    if (_i == 1)
        set_setting(&w, SETTING_DEAD_LETTER_QUEUE, source->number);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    send_text(&w, "job", 0);
    struct api_receipt_handle handle = receive_and_time_out();
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    run_task(source, _i == 0 ? TASK_REDRIVE : TASK_MOVE, "");
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    struct api_receipt_handle redriven = receive(&w);
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    ck_assert_uint_eq(delete_late(&redriven), 0);
    ck_assert_uint_eq(delete_late(&handle), FAILURE_GONE);
}
END_TEST

/* A task moves the message from its queue if _i is 0, and from the dead-letter queue if
 * _i is 1. */
START_TEST(a_moved_message_is_not_reported_as_gone)
{
    const struct queue *source = _i == 0 ? world_queue(&w) : new_queue("dead");
    create_queue(&w, "other");
    if (_i == 1) {
        set_setting(&w, SETTING_DEAD_LETTER_QUEUE, source->number);
        set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    }
    send_text(&w, "job", 0);
    struct api_receipt_handle handle = receive_and_time_out();
    run_task(source, TASK_MOVE, "other");
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
}
END_TEST

/* A delete must remove a message that is past its retention time. If the message stayed
 * in the queue, raising the retention time would make it deliverable again. */
START_TEST(a_message_past_its_retention_is_really_deleted)
{
    send_text(&w, "job", 0);
    struct api_receipt_handle handle = receive(&w);
    world_tick(&w, 5000);
    set_setting(&w, SETTING_RETENTION_SECS, 1);
    delete_late(&handle);
    ck_assert_uint_eq(message_count(), 0);
}
END_TEST

/* After a failover, the timestamps in new message ids are ahead of cluster time. A
 * message can therefore appear to be newer than the task that moved it. */
START_TEST(a_message_that_moved_after_a_failover_is_not_reported_as_gone)
{
    create_queue(&w, "other");
    world_fail_over(&w);
    send_text(&w, "job", 0);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &handle, 0, 0), 0);
    run_task(world_queue(&w), TASK_MOVE, "other");
    ck_assert_uint_lt(task_by_age(world_queue(&w), 0)->ended_ms, uuid7_ms(&handle.id));
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
}
END_TEST

START_TEST(a_message_in_a_former_dead_letter_queue_is_not_reported_as_gone)
{
    uint64_t batch;
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, new_queue("dead")->number);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    send_text(&w, "job", 0);
    struct api_receipt_handle handle = receive_and_time_out();
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, new_queue("other")->number);
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, 0);
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    world_fail_over(&w);
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    create_queue(&w, "demo");
    ck_assert_uint_eq(delete_late(&handle), FAILURE_NO_LEASE);
}
END_TEST

START_TEST(a_repeated_delete_of_a_newer_message_needs_no_search)
{
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, new_queue("dead")->number);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    send_text(&w, "failing", 0);
    receive_and_time_out();
    send_text(&w, "job", 0);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_late(&handle), 0);
    ck_assert(!queue_may_have_moved(w.state, world_queue(&w), &handle.id));
    ck_assert_uint_eq(delete_late(&handle), FAILURE_GONE);
}
END_TEST

START_TEST(a_repeated_delete_searches_only_where_the_messages_of_its_queue_went)
{
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, new_queue("dead")->number);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    send_text(&w, "job", 0);
    send_text(&w, "failing", 0);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_late(&handle), 0);
    struct api_receipt_handle failed = receive_and_time_out();
    uint64_t steps[2];
    tenant_set_key(&w, "KEY", QUOTA_AUTO);
    for (int i = 0; i < 2; i++) {
        const struct queue *unrelated = new_queue(i == 0 ? "a" : "b");
        world_drain(&w);
        ck_assert_uint_eq(tenant_send(&w, "KEY", unrelated->name, 1, NULL), 0);
        handle_index_add(w.state,
                         CONTAINER_OF(tree_first(&unrelated->messages), struct message, in_ids));
        work_begin_iteration(w.b);
        ck_assert_uint_eq(delete_late(&handle), FAILURE_GONE);
        steps[i] = work_report(w.b).steps;
    }
    ck_assert_uint_eq(steps[1], steps[0]);
    run_task(queue_dead_target(w.state, world_queue(&w)), TASK_MOVE, "a");
    ck_assert_uint_eq(delete_late(&failed), FAILURE_NO_LEASE);
}
END_TEST

/* Only a durable message is admitted with memory for an entry. */
START_TEST(the_handle_index_needs_no_memory_beyond_the_admission)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, new_queue("dead")->number);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    uint64_t empty_bytes = memory_used_bytes(w.b);
    send_text(&w, "job", 0);
    receive_and_time_out();
    ck_assert_uint_eq(w.state->handles.count, _i > 0);
    ck_assert_uint_eq(memory_used_bytes(w.b) - empty_bytes,
                      _i > 0 ? message_max_cost_bytes(strlen("job"), true) : 0);
}
END_TEST

Suite *
suite_late_delete(void)
{
    Suite *suite = suite_create("late_delete");
    TCase *tc = tcase_create("late_delete");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, an_expired_handle_deletes_in_every_key_mode, 0, 4);
    tcase_add_loop_test(tc, an_earlier_handle_deletes_a_redelivered_message, 0, 3);
    tcase_add_loop_test(tc, an_earlier_handle_deletes_a_message_that_a_subscriber_has, 0, 3);
    tcase_add_loop_test(tc, an_earlier_handle_does_not_release_a_key_that_is_in_flight, 0, 2);
    tcase_add_test(tc, an_earlier_handle_deletes_after_a_lease_that_reached_no_client);
    tcase_add_test(tc, a_message_without_a_key_has_no_order_to_protect);
    tcase_add_test(tc, a_fifo_queue_rejects_an_expired_handle);
    tcase_add_test(tc, a_handle_that_was_never_issued_is_rejected);
    tcase_add_loop_test(tc, a_dead_lettered_or_redriven_message_is_not_reported_as_gone, 0, 2);
    tcase_add_loop_test(tc, a_moved_message_is_not_reported_as_gone, 0, 2);
    tcase_add_test(tc, a_message_past_its_retention_is_really_deleted);
    tcase_add_test(tc, a_message_that_moved_after_a_failover_is_not_reported_as_gone);
    tcase_add_test(tc, a_message_in_a_former_dead_letter_queue_is_not_reported_as_gone);
    tcase_add_test(tc, a_repeated_delete_of_a_newer_message_needs_no_search);
    tcase_add_test(tc, a_repeated_delete_searches_only_where_the_messages_of_its_queue_went);
    tcase_add_loop_test(tc, the_handle_index_needs_no_memory_beyond_the_admission, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
