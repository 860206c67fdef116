/* Tests repeated receive requests, and messages that are dead-lettered at their next delivery. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "base/mem.h"
#include "broker/consumer/receive_attempts.h"
#include "broker/core/internal.h"
#include "broker/core/message_history.h"
#include "broker/lifecycle/expiry_step.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/state.h"

#include <string.h>

#define LEASE_MS 10000 /* The lease that receive() and attempt_request() ask for. */

static struct world w;

/* The parts of a RECEIVE reply that the tests compare. */
struct received {
    uint32_t count;
    uint32_t deliveries; /* Of the first message. */
    struct api_receipt_handle handles[3];
};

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

static struct api_request *
attempt_request(uint64_t id, uint8_t entries)
{
    struct api_request *request = demo_request(API_RECEIVE, 1, entries);
    request->attempt = id << 32;
    request->has_lease = true;
    request->lease_secs = LEASE_MS / 1000;
    return request;
}

static struct received
take_reply(struct api_request *reply)
{
    ck_assert_ptr_nonnull(reply);
    struct received got = {.count = reply->message_count};
    for (uint32_t i = 0; i < got.count; i++)
        got.handles[i] = reply->messages[i].handle;
    got.deliveries = got.count > 0 ? reply->messages[0].deliveries : 0;
    rpc_free(&reply->rpc);
    return got;
}

static struct received
attempt(uint64_t id, uint8_t entries)
{
    return take_reply(execute(&w, attempt_request(id, entries)));
}

static void
assert_same(struct received a, struct received b)
{
    ck_assert_uint_gt(a.count, 0);
    ck_assert_mem_eq(&a, &b, sizeof a);
}

START_TEST(a_repeated_receive_gets_the_same_leases_and_restarts_them)
{
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    send_many(&w, API_ENTRIES);
    struct received first = attempt(1, 3);
    struct received other = attempt(2, 3);
    ck_assert_mem_ne(&first, &other, sizeof first);
    for (int i = 0; i < 3; i++) {
        world_tick(&w, LEASE_MS - 1);
        assert_same(attempt(1, 3), first);
    }
    ck_assert_uint_eq(attempt(1, 1).count, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.leased, 3);
}
END_TEST

START_TEST(a_new_leader_repeats_a_receive)
{
    send_many(&w, API_ENTRIES);
    struct received first = attempt(1, 3);
    struct received second = attempt(2, 2);
    world_fail_over(&w);
    assert_same(attempt(2, 2), second);
    assert_same(attempt(1, 3), first);
}
END_TEST

START_TEST(a_snapshot_with_an_attempt_can_be_loaded)
{
    struct snapshot_loader *loader = snapshot_loader_new();
    struct state *loaded;
    struct blob *chunk;
    send_many(&w, 1);
    /* The attempt is a hash, so it can have any bit set. */
    ck_assert_uint_eq(attempt(UINT32_MAX, 1).count, 1);
    struct snapshot *snapshot = snapshot_begin(w.state);
    snapshot_step(snapshot, UINT32_MAX);
    for (; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        ck_assert_int_eq(snapshot_loader_feed(loader, blob_slice(chunk)), ST_OK);
    snapshot_end(snapshot);
    ck_assert_int_eq(snapshot_loader_finish(loader, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), state_digest(w.state));
    state_free(loaded);
}
END_TEST

/* Odd cases have a failover before the repetition. */
START_TEST(a_changed_lease_ends_the_attempt)
{
    send_many(&w, API_ENTRIES);
    struct received first = attempt(1, 3);
    if (_i / 2 == 0)
        ck_assert_uint_eq(delete_message(&w, &first.handles[0]), 0);
    else if (_i / 2 == 1)
        ck_assert_uint_eq(settle_by_handle(&w, API_EXTEND, &first.handles[1], 60, 0), 0);
    else
        world_tick(&w, LEASE_MS);
    world_commit(&w);
    if (_i % 2 == 1)
        world_fail_over(&w);
    struct received next = attempt(1, 3);
    ck_assert_uint_eq(next.count, 3);
    ck_assert_int_gt(uuid_compare(&next.handles[0].id, &first.handles[2].id), 0);
    assert_same(attempt(1, 3), next);
}
END_TEST

START_TEST(an_attempt_ends_after_five_minutes)
{
    send_text(&w, "job", 0);
    struct api_request *request = attempt_request(1, 1);
    request->lease_secs = 3600;
    ck_assert_uint_eq(take_reply(execute(&w, request)).count, 1);
    world_tick(&w, ATTEMPT_WINDOW_MS);
    ck_assert_uint_eq(attempt(1, 1).count, 0);
}
END_TEST

START_TEST(a_waiting_repetition_gets_the_messages_of_the_first_request)
{
    for (uint64_t conn = 2; conn <= 3; conn++) {
        struct api_request *poll = attempt_request(1, 1);
        poll->rpc.conn = conn;
        poll->has_wait = true;
        poll->wait_secs = 2;
        ck_assert_ptr_null(execute(&w, poll));
    }
    send_text(&w, "job", 0);
    struct api_request *reply = next_reply(&w);
    /* The leases must stay, because the repetition may deliver them. */
    ck_assert_ptr_null(api_new_release(&reply->rpc));
    struct received first = take_reply(reply);
    world_tick(&w, 2000);
    assert_same(take_reply(next_reply(&w)), first);
}
END_TEST

START_TEST(ended_attempts_are_freed)
{
    send_text(&w, "job", 0);
    ck_assert_uint_eq(attempt(1, 1).count, 1);
    for (uint64_t id = 2; id < 50; id++) {
        send_text(&w, "job", 0);
        struct received got = attempt(id, 1);
        ck_assert_uint_eq(delete_message(&w, &got.handles[0]), 0);
    }
    /* attempts_prune() returns false only if it finds `max` attempts to free. */
    ck_assert(attempts_prune(w.b, leader_queue_use(world_queue(&w)), 4));
    ck_assert_uint_eq(attempt(1, 1).count, 1);
}
END_TEST

/* Building the index visits every lease, so an expiry step must not make a request repeat that. */
START_TEST(the_index_of_attempts_lasts_as_long_as_the_leases)
{
    send_text(&w, "job", 0);
    receive(&w);
    ck_assert_uint_eq(attempt(1, 1).count, 0);
    struct leader_queue *lq = leader_queue_use(world_queue(&w));
    expiry_step(w.b, lq);
    ck_assert_ptr_nonnull(lq->attempts);
    world_tick(&w, LEASE_MS);
    expiry_step(w.b, lq);
    ck_assert_ptr_null(lq->attempts);
}
END_TEST

START_TEST(the_history_shows_an_attempt_as_one_lease)
{
    struct uuid id = send_text(&w, "job", 0);
    assert_same(attempt(1, 1), attempt(1, 1));
    struct history_report *report = mem_alloc(sizeof *report);
    message_history_report(world_queue(&w), queue_message(world_queue(&w), &id), 0, report);
    ck_assert_uint_eq(report->count, 2);
    ck_assert_str_eq(report->events[1].name, "delivered");
    ck_assert_uint_eq(report->events[1].session, 0);
    mem_free(report);
}
END_TEST

/* Leaves one message waiting after its only allowed delivery, and returns its handle. */
static struct api_receipt_handle
use_up_deliveries(void)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    set_setting(&w, SETTING_EXHAUST_ON, EXHAUST_ON_DELIVERY);
    send_text(&w, "slow", 0);
    struct api_receipt_handle handle = receive(&w);
    world_tick(&w, LEASE_MS);
    world_commit(&w);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight + world_queue(&w)->counts.dead, 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    return handle;
}

START_TEST(an_exhausted_message_is_dead_lettered_by_the_next_receive)
{
    create_queue(&w, "dead");
    const struct queue *dead = state_queue_by_name(w.state, slice_from_text("dead"));
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, dead->number);
    set_setting(&w, SETTING_DEFAULT_DURABILITY, (uint64_t)_i);
    use_up_deliveries();
    struct uuid fresh = send_text(&w, "fresh", 0);
    ck_assert_uint_eq(dead->counts.messages, 0);
    struct api_receipt_handle got = receive(&w);
    ck_assert_int_eq(uuid_compare(&got.id, &fresh), 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    ck_assert_uint_eq(world_queue(&w)->totals.dead_for[DEAD_ATTEMPTS], _i > 0);
    ck_assert_uint_eq(dead->counts.messages, _i > 0);
}
END_TEST

START_TEST(an_exhausted_message_is_delivered_while_the_dead_letter_queue_is_full)
{
    struct record_settings_set set = {1, {{SETTING_MAX_MESSAGES, 1}}};
    uint64_t batch;
    create_queue(&w, "dead");
    struct slice name = slice_from_text("dead");
    ck_assert_int_eq(broker_set_settings(w.b, name, &set, &batch), ST_OK);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, state_queue_by_name(w.state, name)->number);
    use_up_deliveries();
    send_text(&w, "poison", 0);
    /* This fills the dead-letter queue. */
    struct api_receipt_handle exhausted = receive(&w);
    struct uuid fresh = send_text(&w, "fresh", 0);
    world_tick(&w, LEASE_MS);
    world_commit(&w);
    world_fail_over(&w);
    /* The exhausted message must not starve the newer one. */
    struct api_receipt_handle first = receive(&w);
    ck_assert_int_eq(uuid_compare(&first.id, &fresh), 0);
    ck_assert_uint_eq(receive(&w).lease, exhausted.lease + 1);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 0);
}
END_TEST

START_TEST(an_exhausted_message_is_not_delivered_to_a_subscriber)
{
    use_up_deliveries();
    world_fail_over(&w);
    subscribe(&w, 2);
    world_commit(&w);
    world_drain(&w);
    ck_assert_uint_eq(world_queue(&w)->counts.dead_for[DEAD_ATTEMPTS], 1);
}
END_TEST

START_TEST(a_slow_consumer_can_delete_an_exhausted_message)
{
    struct api_receipt_handle handle = use_up_deliveries();
    ck_assert_uint_eq(settle_by_handle(&w, API_DELETE, &handle, 0, API_ACCEPTS_OVERDUE), 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_higher_limit_makes_an_exhausted_message_deliverable)
{
    struct api_receipt_handle handle = use_up_deliveries();
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    ck_assert_uint_eq(receive(&w).lease, handle.lease + 1);
}
END_TEST

START_TEST(an_exhausted_message_does_not_wait_behind_newer_messages)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    set_setting(&w, SETTING_EXHAUST_ON, EXHAUST_ON_DELIVERY);
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 60);
    send_many(&w, API_ENTRIES);
    receive(&w);
    world_tick(&w, LEASE_MS);
    receive(&w);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
}
END_TEST

Suite *
suite_receive(void)
{
    Suite *suite = suite_create("receive");
    TCase *tc = tcase_create("receive");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_repeated_receive_gets_the_same_leases_and_restarts_them, 0, 3);
    tcase_add_test(tc, a_new_leader_repeats_a_receive);
    tcase_add_test(tc, a_snapshot_with_an_attempt_can_be_loaded);
    tcase_add_loop_test(tc, a_changed_lease_ends_the_attempt, 0, 6);
    tcase_add_test(tc, an_attempt_ends_after_five_minutes);
    tcase_add_test(tc, a_waiting_repetition_gets_the_messages_of_the_first_request);
    tcase_add_test(tc, ended_attempts_are_freed);
    tcase_add_test(tc, the_index_of_attempts_lasts_as_long_as_the_leases);
    tcase_add_test(tc, the_history_shows_an_attempt_as_one_lease);
    tcase_add_loop_test(tc, an_exhausted_message_is_dead_lettered_by_the_next_receive, 0, 3);
    tcase_add_test(tc, an_exhausted_message_is_delivered_while_the_dead_letter_queue_is_full);
    tcase_add_test(tc, an_exhausted_message_is_not_delivered_to_a_subscriber);
    tcase_add_test(tc, a_slow_consumer_can_delete_an_exhausted_message);
    tcase_add_test(tc, a_higher_limit_makes_an_exhausted_message_deliverable);
    tcase_add_test(tc, an_exhausted_message_does_not_wait_behind_newer_messages);
    suite_add_tcase(suite, tc);
    return suite;
}
