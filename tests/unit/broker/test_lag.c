/* Tests when the subscription of a dedicated queue falls behind, and that its consumers and bulk
 * operations still reach every message. */
#include "broker/core/internal.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "queue/message/bulk.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/tenant_helpers.h"
#include "tests/unit/broker/support/visits.h"

#include <stdio.h>

#define LARGE_BYTES 50000u
/* With 32 subscriptions, a dedicated queue falls behind at 1 MiB, which is this many messages. */
#define ACCEPTED    21u
#define COUNT       100u
#define HOUR_SECS   3600u

static struct queue *
named(const char *name)
{
    return state_queue_or_topic(w.state, slice_from_text(name));
}

static uint64_t
lag(void)
{
    return queue_lag(w.state, demo());
}

static void
create_dedicated(const char *name, struct subscription_options options)
{
    struct subscription_spec spec = {.topic = slice_from_text("news"), .options = options};
    world_spec(&spec.queue, name);
    subscription_defaults(spec.queue.settings);
    ck_assert_uint_eq(broker_create_subscription(w.b, &spec), 0);
    world_commit(&w);
}

static void
create_many(unsigned count, struct subscription_options options)
{
    while (count-- > 0) {
        char name[16];
        (void)snprintf(name, sizeof name, "s%u", count);
        create_dedicated(name, options);
    }
}

/* Creates the topic "news" and deletes "demo". */
static void
begin_topic(void)
{
    struct queue_spec spec;
    uint64_t batch;
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    world_spec(&spec, "news");
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
}

/* Subscribes "demo" to a topic whose 31 other subscriptions match no message. */
static void
begin_demo(bool is_dedicated, enum key_mode mode)
{
    static const struct subscription_options all = {.language = FILTER_NONE};
    begin_topic();
    create_many(31, (struct subscription_options){.language = FILTER_LABELS,
                                                  .filter = slice_from_text("other ")});
    if (is_dedicated) {
        create_dedicated("demo", all);
    } else {
        create_queue(&w, "demo");
        ck_assert_uint_eq(broker_bind(w.b, named("news"), slice_from_text("demo"), &all, 0), 0);
    }
    set_setting(&w, SETTING_KEY_MODE, mode);
    world_commit(&w);
}

static void
publish_large(uint32_t first, uint32_t count, const char *key, uint32_t delay_secs)
{
    publish_many((struct publication){first, "news", key, delay_secs, .size_bytes = LARGE_BYTES},
                 count);
}

/* Polls for up to ten seconds, and leases one message. */
static struct received
await_message(void)
{
    struct received r = request_messages(&w, API_RECEIVE, 1);
    for (unsigned i = 0; i < 100 && r.count == 0; i++) {
        run_for(100, 10);
        r = request_messages(&w, API_RECEIVE, 1);
    }
    return r;
}

/* Checks and deletes the next `count` messages. */
static void
expect(uint32_t first, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct received r = await_message();
        ck_assert_uint_eq(r.count, 1);
        ck_assert_uint_eq(r.serials[0], first + i);
        settle(&w, API_DELETE, r.handles[0]);
    }
}

static void
start(struct task_spec spec)
{
    ck_assert_uint_eq(broker_start_task(w.b, demo(), &spec), 0);
    world_commit(&w);
}

static const struct queue_task *
finished_task(void)
{
    run_for(5000, 10);
    ck_assert_int_eq(task_by_age(demo(), 0)->state, TASK_FINISHED);
    return task_by_age(demo(), 0);
}

/* Bit 0 of the iteration selects a dedicated queue, and bit 1 an ordered one. */
START_TEST(dedicated_and_bound_queues_deliver_the_same_after_delays_and_redrives)
{
    char key[16];
    begin_demo(_i & 1, _i & 2 ? KEY_MODE_ORDERED : KEY_MODE_NONE);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    publish_large(0, COUNT, "late", HOUR_SECS);
    for (uint32_t i = COUNT; i < 2 * COUNT; i++) {
        (void)snprintf(key, sizeof key, "%u", i);
        publish_large(i, 1, key, 0);
    }
    for (uint32_t i = COUNT; i < 2 * COUNT; i++) {
        struct received r = await_message();
        ck_assert_uint_eq(r.count, 1);
        ck_assert_uint_eq(r.serials[0], i);
        settle(&w, API_EXTEND, r.handles[0]);
    }
    run_for(100000, 1000); /* The consumer is gone. */
    start((struct task_spec){.kind = TASK_REDRIVE});
    ck_assert_uint_eq(finished_task()->moved, COUNT);
    ck_assert_uint_lt(queue_resident_bytes(demo()), 4 * BUDGET);
    fail_over();
    expect(COUNT, COUNT);
    ck_assert_uint_eq(await_message().count, 0);
    tick(1000 * HOUR_SECS);
    expect(0, COUNT);
}
END_TEST

START_TEST(a_consumer_that_waits_for_a_page_in_leaves_the_lag_in_the_archive)
{
    begin_demo(true, _i == 0 ? KEY_MODE_NONE : KEY_MODE_ORDERED);
    publish_large(0, COUNT, "a", 0);
    run_for(1000, 10);
    ck_assert_uint_eq(demo()->counts.messages, ACCEPTED);
    ck_assert_uint_gt(demo()->counts.paged, 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        expect(i, 1);
        run_for(200, 20);
        ck_assert_uint_le(demo()->counts.messages, ACCEPTED);
    }
    ck_assert_uint_eq(lag(), 0);
}
END_TEST

START_TEST(a_blocked_key_does_not_stop_the_other_keys)
{
    begin_demo(true, KEY_MODE_ORDERED);
    publish_large(0, COUNT, "a", 0);
    publish_large(COUNT, 1, "b", 0);
    struct received first = await_message();
    expect(COUNT, 1);
    ck_assert_uint_gt(demo()->counts.paged, COUNT / 2);
    settle(&w, API_DELETE, first.handles[0]);
    expect(1, COUNT - 1);
}
END_TEST

START_TEST(a_key_at_its_delivery_rate_does_not_stop_the_other_keys)
{
    uint64_t rate;
    begin_demo(true, KEY_MODE_ORDERED);
    ck_assert_int_eq(setting_parse(SETTING_KEY_DELIVERY_RATE, slice_from_text("1/h"), &rate),
                     ST_OK);
    set_setting(&w, SETTING_KEY_DELIVERY_RATE, rate);
    publish_large(0, COUNT, "a", 0);
    publish_large(COUNT, 1, "b", 0);
    expect(0, 1);
    expect(COUNT, 1);
}
END_TEST

START_TEST(a_paused_queue_is_not_starved)
{
    begin_demo(true, KEY_MODE_NONE);
    broker_pause_queue(w.b, demo(), true);
    publish_large(0, COUNT, NULL, HOUR_SECS);
    ck_assert_uint_eq(await_message().count, 0);
    ck_assert_uint_eq(demo()->counts.messages, ACCEPTED);
}
END_TEST

START_TEST(messages_in_flight_do_not_make_a_subscription_fall_behind)
{
    begin_demo(true, KEY_MODE_NONE);
    for (uint32_t i = 0; i < COUNT; i += 2) {
        publish_large(i, 2, NULL, 0);
        ck_assert_uint_eq(lag(), 0);
        ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 2).count, 2);
    }
}
END_TEST

START_TEST(a_replay_waits_for_the_paged_out_messages_that_it_repeats)
{
    begin_demo(true, KEY_MODE_NONE);
    uint64_t from_ms = w.wall_ms;
    publish_large(0, 9, NULL, 0);
    run_for(1000, 10);
    ck_assert_uint_gt(demo()->counts.paged, 0);
    start((struct task_spec){.kind = TASK_REPLAY, .from_ms = from_ms});
    expect(0, 9);
    expect(0, 9);
    ck_assert_uint_eq(finished_task()->moved, 9);
    ck_assert_uint_eq(demo()->counts.messages, 0);
}
END_TEST

/* The segments contain only delayed messages, which are newer than the replayed ones. */
START_TEST(a_replay_does_not_visit_every_segment_for_each_message)
{
    const uint32_t count = 400;
    begin_demo(false, KEY_MODE_NONE);
    struct task_spec replay = {.kind = TASK_REPLAY, .from_ms = w.wall_ms};
    publish_many((struct publication){0, "news", .size_bytes = 8}, count);
    consume_in_order(0, count);
    run_for(2000, 100);
    replay.before_ms = w.wall_ms - 1000;
    publish_many((struct publication){0, "demo", NULL, 600, .size_bytes = LARGE_BYTES}, COUNT);
    run_for(1000, 10);
    uint64_t segments = demo()->segments.count;
    ck_assert_uint_ge(segments, 40);
    start(replay);
    (void)visits_take();
    for (unsigned i = 0; i < 100 && task_by_age(demo(), 0)->moved < count; i++)
        tick(1);
    ck_assert_uint_eq(task_by_age(demo(), 0)->moved, count);
    ck_assert_uint_lt(visits_take(), count * segments / 4);
}
END_TEST

/* The publisher also owns the queues. It has either a quota or a small disk. */
START_TEST(copies_that_do_not_fit_make_subscriptions_fall_behind)
{
    const uint64_t max_bytes = _i < 2 ? 4 * COUNT * LARGE_BYTES : 80u << 20;
    begin_topic();
    tenant_set_key(&w, "KEY", _i % 2 == 0 ? max_bytes : QUOTA_AUTO);
    tenant_act_as(&w, "KEY");
    create_dedicated("demo", (struct subscription_options){.language = FILTER_NONE});
    create_many(_i < 2 ? 7 : LIMIT_SUBSCRIPTIONS - 1,
                (struct subscription_options){.language = FILTER_NONE});
    for (enum store_kind kind = 0; kind < STORE_KINDS && _i % 2 == 1; kind++)
        broker_set_free_space(w.b, kind,
                              (struct disk_space){(int64_t)max_bytes, .margin_bytes = 1u << 20});
    for (uint32_t i = 0; i < COUNT; i++) {
        ck_assert_uint_eq(tenant_send(&w, "KEY", "news", LARGE_BYTES, NULL), 0);
        tick(10);
    }
    ck_assert_uint_gt(lag(), 0);
    ck_assert_uint_lt(tenant_usage(tenant_named(&w, "KEY"), QUOTA_STORED_BYTES), max_bytes / 4 * 3);
    for (uint32_t i = 0; i < COUNT; i++) {
        struct received r = await_message();
        ck_assert_uint_eq(r.count, 1);
        settle(&w, API_DELETE, r.handles[0]);
    }
}
END_TEST

START_TEST(a_starved_queue_leaves_half_of_the_quota_to_the_publisher)
{
    begin_topic();
    tenant_set_key(&w, "KEY", 2 * COUNT * LARGE_BYTES);
    tenant_act_as(&w, "KEY");
    create_dedicated("demo", (struct subscription_options){.language = FILTER_NONE});
    set_setting(&w, SETTING_DELAY_SECS, HOUR_SECS);
    for (uint32_t i = 0; i < COUNT; i++) {
        ck_assert_uint_eq(tenant_send(&w, "KEY", "news", LARGE_BYTES, NULL), 0);
        ck_assert_uint_eq(request_messages(&w, API_RECEIVE, 1).count, 0);
        run_for(200, 20);
    }
    ck_assert_uint_gt(lag(), 0);
}
END_TEST

/* Each queue without an owner is a tenant with its own share of the disk. */
START_TEST(starved_queues_leave_disk_space_to_the_publisher)
{
    const int64_t disk_bytes = 40 << 20;
    begin_topic();
    tenant_set_key(&w, "KEY", QUOTA_AUTO);
    create_dedicated("demo", (struct subscription_options){.language = FILTER_NONE});
    create_many(31, (struct subscription_options){.language = FILTER_NONE});
    const struct topic *t = named("news")->topic;
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(w.b, kind, (struct disk_space){disk_bytes, .margin_bytes = 1u << 20});
    for (uint32_t i = 0; i < COUNT; i++) {
        for (uint32_t k = 0; i % 10 == 0 && k < t->reader_count; k++) {
            struct slice name = t->readers[k]->fields.queue;
            rpc_free(&await_reply(&w, api_request_new(API_RECEIVE, 2, name, 1))->rpc);
        }
        publish_large(i, 1, NULL, HOUR_SECS);
        run_for(200, 20);
    }
    ck_assert_uint_lt(w.state->backlog_bytes, (uint64_t)disk_bytes / 8 * 5);
    ck_assert_uint_eq(t->end.sequence, COUNT + 1);
    ck_assert_uint_eq(tenant_send(&w, "KEY", "news", LARGE_BYTES, NULL), 0);
}
END_TEST

START_TEST(the_number_of_waiting_messages_includes_the_lag)
{
    begin_demo(true, KEY_MODE_NONE);
    publish_large(0, COUNT, NULL, 0);
    ck_assert_uint_eq(lag(), COUNT - ACCEPTED);
    struct api_request *request = await_reply(&w, demo_request(API_QUEUE_GET, 2, 1));
    ck_assert_uint_eq(request->info->waiting, COUNT);
    rpc_free(&request->rpc);
}
END_TEST

/* In iteration 1, the leader changes. In iteration 2, the queue has a delay instead. */
START_TEST(a_promotion_covers_the_lag)
{
    begin_demo(true, KEY_MODE_NONE);
    if (_i == 2)
        set_setting(&w, SETTING_DELAY_SECS, HOUR_SECS);
    publish_large(0, COUNT, NULL, _i == 2 ? 0 : HOUR_SECS);
    run_for(5000, 100);
    start((struct task_spec){.kind = TASK_PROMOTE});
    if (_i == 1)
        fail_over();
    ck_assert_uint_eq(finished_task()->moved, COUNT);
    ck_assert_uint_eq(finished_task()->total, COUNT);
    expect(0, COUNT);
}
END_TEST

START_TEST(a_promotion_reports_the_lag_of_a_full_or_paused_subscription)
{
    begin_demo(_i & 1, KEY_MODE_NONE);
    publish_large(0, 10, NULL, HOUR_SECS);
    if (_i & 2)
        broker_set_paused(w.b, queue_only_subscription(w.state, demo()), true);
    else
        set_setting(&w, SETTING_MAX_MESSAGES, 10);
    publish_large(10, 30, NULL, HOUR_SECS);
    start((struct task_spec){.kind = TASK_PROMOTE});
    const struct queue_task *task = finished_task();
    ck_assert_uint_eq(task->moved, 10);
    ck_assert_uint_eq(task->total, 40);
    ck_assert_uint_eq(task->remaining[REMAINING_ARCHIVED], 30);
}
END_TEST

START_TEST(a_promotion_leaves_a_lag_without_delays_in_the_archive)
{
    begin_demo(true, KEY_MODE_NONE);
    publish_large(0, COUNT, NULL, 0);
    start((struct task_spec){.kind = TASK_PROMOTE});
    ck_assert_uint_eq(finished_task()->total, 0);
    ck_assert_uint_eq(lag(), COUNT - ACCEPTED);
}
END_TEST

START_TEST(a_queue_with_a_lag_is_not_deleted_as_empty)
{
    begin_demo(false, KEY_MODE_NONE);
    broker_set_paused(w.b, queue_only_subscription(w.state, demo()), true);
    publish_large(0, 3, NULL, 0);
    struct api_request *request = demo_request(API_UNDECLARE, 2, 1);
    request->flags = API_IF_EMPTY;
    ck_assert_uint_eq(await_reply(&w, request)->code, FAILURE_NOT_EMPTY);
    ck_assert_uint_eq(request->ready_count, 3);
    rpc_free(&request->rpc);
}
END_TEST

START_TEST(only_a_complete_purge_also_removes_the_lag)
{
    struct bulk bulk = {.states = BULK_STATE_WAITING, .max = 1};
    struct bulk_result result;
    begin_demo(true, KEY_MODE_NONE);
    w.b->pager.limits.budget_bytes = 0;
    publish_large(0, COUNT, NULL, 0);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &bulk, false, &result), ST_OK);
    bulk.max = 0;
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &bulk, true, &result), ST_OK);
    ck_assert_uint_eq(lag(), COUNT - ACCEPTED);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &bulk, false, &result), ST_OK);
    publish_large(COUNT, 1, NULL, 0);
    expect(COUNT, 1);
    ck_assert_uint_eq(queue_only_subscription(w.state, demo())->fields.position.missed, 0);
}
END_TEST

START_TEST(without_an_archive_a_dedicated_queue_pages_out_everything)
{
    struct record_settings_set change = {.count = 1, .items = {{SETTING_ARCHIVE_MAX_BYTES, 0}}};
    uint64_t batch;
    begin_demo(true, KEY_MODE_NONE);
    ck_assert_int_eq(
        broker_set_settings(w.b, slice_from_text(named("news")->name), &change, &batch), ST_OK);
    publish_large(0, COUNT, NULL, 0);
    run_for(1000, 10);
    ck_assert_uint_eq(demo()->counts.messages, COUNT);
    ck_assert_uint_lt(queue_resident_bytes(demo()), 2 * BUDGET);
    expect(0, COUNT);
}
END_TEST

Suite *
suite_lag(void)
{
    Suite *suite = suite_create("lag");
    TCase *tc = tcase_create("lag");
    tcase_set_tags(tc, "slow");
    tcase_add_checked_fixture(tc, NULL, teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, dedicated_and_bound_queues_deliver_the_same_after_delays_and_redrives,
                        0, 4);
    tcase_add_loop_test(tc, a_consumer_that_waits_for_a_page_in_leaves_the_lag_in_the_archive, 0,
                        2);
    tcase_add_test(tc, a_blocked_key_does_not_stop_the_other_keys);
    tcase_add_test(tc, a_key_at_its_delivery_rate_does_not_stop_the_other_keys);
    tcase_add_test(tc, a_paused_queue_is_not_starved);
    tcase_add_test(tc, messages_in_flight_do_not_make_a_subscription_fall_behind);
    tcase_add_test(tc, a_replay_waits_for_the_paged_out_messages_that_it_repeats);
    tcase_add_test(tc, a_replay_does_not_visit_every_segment_for_each_message);
    tcase_add_loop_test(tc, copies_that_do_not_fit_make_subscriptions_fall_behind, 0, 4);
    tcase_add_test(tc, a_starved_queue_leaves_half_of_the_quota_to_the_publisher);
    tcase_add_test(tc, starved_queues_leave_disk_space_to_the_publisher);
    tcase_add_test(tc, the_number_of_waiting_messages_includes_the_lag);
    tcase_add_loop_test(tc, a_promotion_covers_the_lag, 0, 3);
    tcase_add_loop_test(tc, a_promotion_reports_the_lag_of_a_full_or_paused_subscription, 0, 4);
    tcase_add_test(tc, a_promotion_leaves_a_lag_without_delays_in_the_archive);
    tcase_add_test(tc, a_queue_with_a_lag_is_not_deleted_as_empty);
    tcase_add_test(tc, only_a_complete_purge_also_removes_the_lag);
    tcase_add_test(tc, without_an_archive_a_dedicated_queue_pages_out_everything);
    suite_add_tcase(suite, tc);
    return suite;
}
