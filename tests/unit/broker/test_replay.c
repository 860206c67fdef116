/* Tests the replays, redrives and dead letters of subscriptions. */
#include "broker/core/internal.h"
#include "broker/lifecycle/rewind.h"
#include "broker/topic/archive.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"

static struct news n;

static void
setup(void)
{
    news_begin(&n);
}

static void
teardown(void)
{
    news_check_snapshot(&n);
    fixture_end(&n.w);
}

static const struct task_spec REPLAY = {.kind = TASK_REPLAY, .from_ms = WORLD_WALL_MS};
static const struct task_spec REDRIVE = {.kind = TASK_REDRIVE};

static void
expect(enum task_state state, uint64_t moved, unsigned failure)
{
    const struct queue_task *task = task_by_age(world_queue(&n.w), 0);
    ck_assert_int_eq(task->state, state);
    ck_assert_uint_eq(task->moved, moved);
    ck_assert_uint_eq(task->failure, failure);
}

/* Publishes count messages that reach the archive but not the subscription. */
static void
archive(int count)
{
    ck_assert_uint_eq(news_set_filter(&n, (struct filter){"x", ""}), 0);
    news_publish_many(&n, count);
    ck_assert_uint_eq(news_set_filter(&n, (struct filter){"", ""}), 0);
}

static void
fail_on(int messages)
{
    news_advance(&n, 8);
    for (int i = 0; i < 5 * messages; i++) {
        struct api_receipt_handle handle = receive(&n.w);
        ck_assert_uint_eq(settle_by_handle(&n.w, API_EXTEND, &handle, 0, 0), 0);
    }
}

static uint64_t
dead_letters(void)
{
    return news_queue(&n, "demo.dlq")->counts.messages;
}

START_TEST(P2_a_range_includes_its_start_and_excludes_its_end)
{
    for (int i = 0; i < 5; i++)
        archive(1);
    struct task_spec spec = {
        .kind = TASK_REPLAY, .from_ms = WORLD_WALL_MS + 1, .before_ms = WORLD_WALL_MS + 3};
    ck_assert_uint_eq(news_start(&n, spec), 0);
    ck_assert_str_eq(news_consume(&n), "r2 r3");
    expect(TASK_FINISHED, 2, 0);
    spec.from_ms += 3;
    ck_assert_uint_eq(news_start(&n, spec), FAILURE_RANGE);
    spec.from_ms = WORLD_WALL_MS - 8 * 24 * HOUR_MS;
    ck_assert_uint_eq(news_start(&n, spec), FAILURE_RANGE);
}
END_TEST

START_TEST(a_replay_is_rejected_if_its_range_is_reversed_after_clamping)
{
    archive(1);
    /* Cluster time has not caught up with this clock step yet. */
    n.w.wall_ms += 8 * HOUR_MS;
    world_tick(&n.w, 1);
    uint64_t now_ms = broker_cluster_time_ms(n.w.b);
    struct task_spec spec = {.kind = TASK_REPLAY, .from_ms = now_ms + 500};
    ck_assert_uint_eq(news_start(&n, spec), FAILURE_RANGE);
    spec.before_ms = now_ms + HOUR_MS;
    ck_assert_uint_eq(news_start(&n, spec), FAILURE_RANGE);
    spec.from_ms = spec.before_ms = now_ms;
    ck_assert_uint_eq(news_start(&n, spec), FAILURE_RANGE);
    spec.before_ms = 0;
    ck_assert_uint_eq(news_start(&n, spec), 0);
}
END_TEST

START_TEST(P4_a_replay_waits_for_a_message_that_is_still_queued)
{
    archive(1);
    news_publish_many(&n, 2);
    archive(1);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 50);
    expect(TASK_RUNNING, 1, 0);
    ck_assert_uint_eq(n.read_bytes, n.w.archive.size);
    const struct queue *q = world_queue(&n.w);
    ck_assert_str_eq(broker_task_waits_for(n.w.b, q, task_by_age(q, 0)),
                     "a consumer: the next message is still in the subscription");
    ck_assert_str_eq(news_consume(&n), "2 3 r1 r2 r3 r4");
}
END_TEST

START_TEST(an_old_handle_does_not_act_on_the_replayed_copy)
{
    news_publish_many(&n, 1);
    struct api_receipt_handle old = receive(&n.w);
    for (int round = 0; round < 2; round++) {
        ck_assert_uint_eq(delete_message(&n.w, &old), 0);
        ck_assert_uint_eq(news_start(&n, REPLAY), 0);
        news_advance(&n, 8);
        struct api_receipt_handle handle = receive(&n.w);
        ck_assert_uint_eq(delete_message(&n.w, &old), FAILURE_NO_LEASE);
        ck_assert_uint_eq(settle_by_handle(&n.w, API_DELETE, &old, 0, API_ACCEPTS_OLD_HANDLE),
                          FAILURE_NO_LEASE);
        old = handle;
    }
}
END_TEST

START_TEST(P5_a_replay_leaves_capacity_for_new_messages)
{
    archive(REPLAY_WAITING_MESSAGES + 500);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 50);
    expect(TASK_RUNNING, REPLAY_WAITING_MESSAGES, 0);
    news_publish_many(&n, 1);
    ck_assert_uint_eq(world_queue(&n.w)->counts.messages, REPLAY_WAITING_MESSAGES + 1);
}
END_TEST

START_TEST(P7_the_next_leader_resumes_from_the_committed_position)
{
    struct task_spec spec = REPLAY;
    spec.rate = 10;
    archive(6);
    ck_assert_uint_eq(news_start(&n, spec), 0);
    for (uint64_t round = 1; round <= 3; round++) {
        news_advance(&n, 3);
        news_check_snapshot(&n);
        world_tick(&n.w, 100);
        expect(TASK_RUNNING, round + 1, 0);
        world_fail_over(&n.w);
        expect(TASK_RUNNING, round, 0);
    }
    ck_assert_str_eq(news_consume(&n), "r1 r2 r3 r4 r5 r6");
}
END_TEST

START_TEST(P8_a_time_is_found_without_scanning_the_archive)
{
    for (int hour = 0; hour < 50; hour++) {
        archive(2);
        world_tick(&n.w, HOUR_MS);
    }
    /* The retention time of a replayed message starts at the replay, so these old
     * messages do not expire. */
    set_setting(&n.w, SETTING_RETENTION_SECS, 60);
    struct task_spec spec = {.kind = TASK_REPLAY,
                             .from_ms = WORLD_WALL_MS + 30 * HOUR_MS,
                             .before_ms = WORLD_WALL_MS + 31 * HOUR_MS};
    ck_assert_uint_eq(news_start(&n, spec), 0);
    ck_assert_str_eq(news_consume(&n), "r61 r62");
    ck_assert_uint_le(n.read_bytes, n.w.archive.size / 25);
}
END_TEST

START_TEST(P9_a_dry_replay_counts_without_delivering)
{
    struct task_spec spec = {.kind = TASK_DRY_REPLAY, .from_ms = WORLD_WALL_MS};
    archive(3000);
    ck_assert_uint_eq(news_start(&n, spec), 0);
    ck_assert_str_eq(news_consume(&n), "");
    expect(TASK_FINISHED, 3000, 0);
    spec.key = slice_from_text("another");
    ck_assert_uint_eq(news_start(&n, spec), 0);
    news_advance(&n, 8);
    expect(TASK_FINISHED, 0, 0);
}
END_TEST

static const size_t DAMAGED_AT[] = {0, 1, 3, 4, 20, 70, 150};

START_TEST(corrupt_data_is_not_delivered_and_the_replay_resumes_after_repair)
{
    archive(3);
    size_t at = n.w.archive.size / 3 + DAMAGED_AT[_i];
    n.w.archive.data[at] ^= 0x10;
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    ck_assert_str_eq(news_consume(&n), "r1");
    ck_assert_uint_gt(n.suspects, 0);
    n.w.archive.data[at] ^= 0x10;
    ck_assert_str_eq(news_consume(&n), "r2 r3");
}
END_TEST

START_TEST(a_clock_step_does_not_fail_a_replay_that_waits_for_a_repair)
{
    archive(3);
    n.is_lost = true;
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 10);
    broker_tick(n.w.b, n.w.now_ms, broker_cluster_time_ms(n.w.b) + TASK_STALL_TIMEOUT_MS);
    news_advance(&n, 10);
    expect(TASK_RUNNING, 0, 0);
}
END_TEST

START_TEST(S1_a_replay_fails_when_the_archive_cannot_be_read_or_is_dropped)
{
    archive(3);
    n.is_lost = true;
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, TASK_STALL_TIMEOUT_MS / 100 + 10);
    expect(TASK_FAILED, 0, FAILURE_ARCHIVE_READ);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    broker_drop_segments(n.w.b, news_queue(&n, "news")->number, 1);
    news_advance(&n, 1);
    expect(TASK_FAILED, 0, FAILURE_ARCHIVE_GONE);
}
END_TEST

START_TEST(L2_daily_task_limits_survive_a_failover)
{
    const struct task_spec move = {.kind = TASK_MOVE};
    set_setting(&n.w, SETTING_MAX_REPLAYS_PER_DAY, 2);
    set_setting(&n.w, SETTING_MAX_REDRIVES_PER_DAY, 1);
    for (int day = 0; day < 2; day++) {
        ck_assert_uint_eq(news_start(&n, REPLAY), 0);
        ck_assert_uint_eq(news_start(&n, REPLAY), FAILURE_TASK_RUNNING);
        ck_assert_uint_eq(news_start(&n, REDRIVE), 0);
        news_advance(&n, 1);
        ck_assert_uint_eq(news_start(&n, REPLAY), 0);
        news_check_snapshot(&n);
        world_fail_over(&n.w);
        news_advance(&n, 1);
        ck_assert_uint_eq(news_start(&n, REPLAY), FAILURE_DAY_LIMIT);
        ck_assert_uint_eq(news_start(&n, REDRIVE), FAILURE_DAY_LIMIT);
        ck_assert_uint_eq(broker_start_task(n.w.b, news_queue(&n, "demo.dlq"), &move),
                          FAILURE_DAY_LIMIT);
        world_tick(&n.w, 24 * HOUR_MS);
    }
}
END_TEST

START_TEST(D7_dead_letter_retention_starts_at_dead_lettering)
{
    set_setting(&n.w, SETTING_DLQ_RETENTION_SECS, 7200);
    news_publish_many(&n, 1);
    world_tick(&n.w, 5 * HOUR_MS);
    fail_on(1);
    world_tick(&n.w, 2 * HOUR_MS - 1);
    ck_assert_uint_eq(dead_letters(), 1);
    world_tick(&n.w, 60000);
    ck_assert_uint_eq(dead_letters(), 0);
}
END_TEST

START_TEST(a_broken_handler_does_not_fill_the_node_with_dead_letters)
{
    n.w.b->memory.budget_bytes = 4 << 20;
    for (int i = 0; i < 12; i++) {
        ck_assert_uint_eq(news_publish(&n, "", "", 600000), 0);
        fail_on((int)world_queue(&n.w)->counts.messages);
    }
    ck_assert_uint_eq(news_start(&n, REDRIVE), 0);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4 5 6 7 8 9 10 11 12");
}
END_TEST

START_TEST(R3_a_limited_redrive_is_atomic)
{
    const struct task_spec some = {.kind = TASK_REDRIVE, .max = 2};
    news_publish_many(&n, 4);
    fail_on(3);
    ck_assert_uint_eq(broker_start_task(n.w.b, world_queue(&n.w), &some), 0);
    world_fail_over(&n.w);
    ck_assert_uint_eq(dead_letters(), 3);
    ck_assert_uint_eq(news_start(&n, some), 0);
    expect(TASK_FINISHED, 2, 0);
    ck_assert_uint_eq(dead_letters(), 1);
    ck_assert_str_eq(news_consume(&n), "4 1 2");
}
END_TEST

START_TEST(a_dead_letter_and_its_replayed_copy_are_merged)
{
    news_publish_many(&n, 2);
    fail_on(2);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    fail_on(1);
    ck_assert_uint_eq(dead_letters(), 2);
    ck_assert_uint_eq(news_start(&n, REDRIVE), 0);
    ck_assert_str_eq(news_consume(&n), "r2 1");
    ck_assert_uint_eq(dead_letters(), 0);
    ck_assert_uint_eq(news_queue(&n, "demo")->ledger.removed[REMOVED_MERGED], 1);
    ck_assert_uint_eq(news_queue(&n, "demo.dlq")->ledger.removed[REMOVED_MERGED], 1);
}
END_TEST

START_TEST(a_dlq_cannot_dead_letter_into_its_subscription)
{
    struct api_request *api_request =
        api_request_new(API_QUEUE_SET, 1, slice_from_text("demo.dlq"), 0);
    api_request->has_dead_letter_queue = true;
    api_request->target_size = 4;
    memcpy(api_request->target, "demo", api_request->target_size);
    ck_assert_uint_eq(execute(&n.w, api_request)->code, FAILURE_IN_USE);
    rpc_free(&api_request->rpc);
}
END_TEST

START_TEST(another_setting_leaves_the_retention_of_dead_letters_alone)
{
    news_set(&n, "demo.dlq", SETTING_RETENTION_SECS, 0);
    news_publish_many(&n, 1);
    fail_on(1);
    set_setting(&n.w, SETTING_LEASE_SECS, 90);
    world_tick(&n.w, 15 * 24 * HOUR_MS);
    ck_assert_uint_eq(dead_letters(), 1);
}
END_TEST

START_TEST(a_limited_redrive_has_a_scan_limit)
{
    const struct task_spec some = {
        .kind = TASK_REDRIVE, .max = 1, .key = slice_from_text("absent")};
    news_set(&n, "demo.dlq", SETTING_MAX_MESSAGES, 2 * TASK_SCAN_MAX);
    while (dead_letters() <= TASK_SCAN_MAX) {
        struct api_request *api_request =
            api_request_new(API_SEND, 1, slice_from_text("demo.dlq"), API_ENTRIES);
        for (int i = 0; i < API_ENTRIES; i++)
            fill_send(&api_request->send[i], "x");
        broker_handle(n.w.b, &api_request->rpc);
        ck_assert_uint_eq(api_request->results[0].code, 0);
    }
    ck_assert_uint_eq(news_start(&n, some), 0);
    expect(TASK_FAILED, 0, FAILURE_LONG_SEARCH);
    world_drain(&n.w);
}
END_TEST

START_TEST(a_replay_pauses_while_the_broker_is_quiet)
{
    archive(2);
    broker_set_quiet(n.w.b, true);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 50);
    expect(TASK_RUNNING, 0, 0);
    broker_set_quiet(n.w.b, false);
    ck_assert_str_eq(news_consume(&n), "r1 r2");
}
END_TEST

START_TEST(a_replay_does_not_need_the_segment_after_its_range)
{
    struct task_spec spec = REPLAY;
    spec.before_ms = WORLD_WALL_MS + HOUR_MS;
    archive(2);
    size_t second_segment = n.w.archive.size;
    world_tick(&n.w, HOUR_MS);
    archive(1);
    n.w.archive.data[second_segment] ^= 0x10;
    ck_assert_uint_eq(news_start(&n, spec), 0);
    ck_assert_str_eq(news_consume(&n), "r1 r2");
    expect(TASK_FINISHED, 2, 0);
}
END_TEST

START_TEST(waiting_for_capacity_after_a_failed_read_does_not_fail_a_replay)
{
    set_setting(&n.w, SETTING_MAX_MESSAGES, 2);
    archive(1);
    n.is_lost = true;
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 2);
    n.is_lost = false;
    if (_i == 0)
        news_publish_many(&n, 1);
    else
        broker_set_disk_space(n.w.b, false);
    news_advance(&n, TASK_STALL_TIMEOUT_MS / 100 + 10);
    broker_set_disk_space(n.w.b, true);
    (void)news_consume(&n);
    expect(TASK_FINISHED, 1, 0);
}
END_TEST

START_TEST(a_replay_or_a_start_in_the_past_displaces_nothing)
{
    archive(5);
    news_advance(&n, 1);
    if (_i == 1)
        ck_assert_uint_eq(news_subscribe(&n, "late", (struct filter){"", ""}, WORLD_WALL_MS), 0);
    const char *name = _i == 1 ? "late" : "demo";
    news_set(&n, name, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    news_set(&n, name, SETTING_MAX_LENGTH, 2);
    if (_i == 0)
        ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 10);
    ck_assert_uint_eq(news_queue(&n, name)->totals.received, 2);
    if (_i == 0)
        ck_assert_str_eq(news_consume(&n), "r1 r2 r3 r4 r5");
}
END_TEST

START_TEST(a_replay_whose_next_message_does_not_fit_stops_reading_and_reports_it)
{
    archive(5);
    news_set(&n, "demo", SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    news_set(&n, "demo", SETTING_MAX_LENGTH, 2);
    news_set(&n, "demo", SETTING_DELAY_SECS, 600);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 10);
    uint64_t read_bytes = n.read_bytes;
    news_advance(&n, 50);
    expect(TASK_RUNNING, 2, 0);
    ck_assert_uint_eq(n.read_bytes, read_bytes);
    const struct queue *q = world_queue(&n.w);
    ck_assert_pstr_eq(broker_task_waits_for(n.w.b, q, task_by_age(q, 0)),
                      "a consumer: the subscription is full");
}
END_TEST

START_TEST(a_replay_keeps_space_for_the_delayed_messages_that_it_has_added)
{
    n.delay_secs = 600;
    archive(2);
    n.delay_secs = 0;
    archive(2);
    news_set(&n, "demo", SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    news_set(&n, "demo", SETTING_MAX_LENGTH, 2);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 10);
    expect(TASK_RUNNING, 2, 0);
    world_fail_over(&n.w);
    news_advance(&n, 50);
    expect(TASK_RUNNING, 2, 0);
}
END_TEST

START_TEST(a_publish_during_a_replay_displaces_nothing)
{
    archive(5);
    news_set(&n, "demo", SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    news_set(&n, "demo", SETTING_MAX_LENGTH, 4);
    (void)receive(&n.w);
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    news_advance(&n, 10);
    news_publish_many(&n, 2);
    news_advance(&n, 10);
    ck_assert_str_eq(news_consume(&n), "r1 r2 6 7 r3 r4 r5");
}
END_TEST

static const enum setting_id KEEPING_LIMITS[] = {SETTING_MAX_LENGTH, SETTING_MAX_LENGTH_BYTES,
                                                 SETTING_MESSAGE_TTL_MS};

START_TEST(a_replay_or_rewind_fails_if_the_queue_keeps_no_message)
{
    archive(2);
    news_set(&n, "demo", KEEPING_LIMITS[_i % 3], 0);
    const struct task_spec spec = {.kind = _i < 3 ? TASK_REPLAY : TASK_DRY_REPLAY,
                                   .from_ms = WORLD_WALL_MS};
    ck_assert_uint_eq(broker_start_task(n.w.b, news_queue(&n, "demo"), &spec), 0);
    news_advance(&n, 10);
    unsigned code = rewind_check(n.w.b, news_subscription(&n, "demo")->topic,
                                 slice_from_text("demo"), WORLD_WALL_MS);
    expect(TASK_FAILED, 0, code);
    ck_assert_ptr_nonnull(strstr(failure_text(code), "message-ttl-ms"));
}
END_TEST

START_TEST(a_subscription_whose_queue_keeps_no_message_catches_up)
{
    news_set(&n, "demo", SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    news_set(&n, "demo", KEEPING_LIMITS[_i], 0);
    broker_set_paused(n.w.b, news_subscription(&n, "demo"), true);
    news_publish_many(&n, 50);
    broker_set_paused(n.w.b, news_subscription(&n, "demo"), false);
    world_commit(&n.w);
    world_fail_over(&n.w);
    news_advance(&n, 10);
    ck_assert_str_eq(subscription_state_name(news_subscription(&n, "demo")), "live");
}
END_TEST

START_TEST(a_rewind_keeps_the_messages_by_which_the_subscription_lags)
{
    broker_set_paused(n.w.b, news_subscription(&n, "demo"), true);
    news_publish_many(&n, 2);
    news_advance(&n, 5);
    uint64_t from_ms = n.w.b->clock.time_ms;
    news_advance(&n, 5);
    news_publish_many(&n, 1);
    rewind_start(n.w.b, news_subscription(&n, "demo"), from_ms, 0);
    broker_set_paused(n.w.b, news_subscription(&n, "demo"), false);
    news_advance(&n, 10);
    ck_assert_str_eq(news_consume(&n), "1 2 3");
}
END_TEST

START_TEST(a_rewind_fails_if_its_queue_stops_keeping_messages)
{
    archive(20);
    news_set(&n, "demo", SETTING_ON_OVERFLOW, _i < 3 ? ON_OVERFLOW_DROP_HEAD : ON_OVERFLOW_REJECT);
    news_set(&n, "demo", SETTING_MAX_LENGTH, 4);
    rewind_start(n.w.b, news_subscription(&n, "demo"), WORLD_WALL_MS, 0);
    news_advance(&n, 10);
    ck_assert(position_is_replaying(&news_subscription(&n, "demo")->fields.position));
    news_set(&n, "demo", KEEPING_LIMITS[_i % 3], 0);
    news_advance(&n, 50);
    const struct subscription *sub = news_subscription(&n, "demo");
    ck_assert_str_eq(subscription_state_name(sub), "live");
    ck_assert(sub->fields.position.rewind.has_gap);
    ck_assert_uint_eq(sub->fields.position.missed, 16);
}
END_TEST

START_TEST(a_failed_rewind_misses_only_the_messages_before_its_end_time)
{
    archive(10);
    news_advance(&n, 5);
    uint64_t until_ms = n.w.b->clock.time_ms;
    news_advance(&n, 5);
    archive(10);
    news_set(&n, "demo", SETTING_MAX_LENGTH, 4);
    rewind_start(n.w.b, news_subscription(&n, "demo"), WORLD_WALL_MS, until_ms);
    news_advance(&n, 10);
    news_set(&n, "demo", SETTING_MAX_LENGTH, 0);
    news_advance(&n, 50);
    const struct subscription_position *position = &news_subscription(&n, "demo")->fields.position;
    ck_assert(position->rewind.has_gap && position->rewind.has_ended);
    ck_assert_uint_eq(position->missed, 6);
}
END_TEST

START_TEST(dry_replays_do_not_starve_real_replays_of_reads)
{
    const struct task_spec dry = {.kind = TASK_DRY_REPLAY, .from_ms = WORLD_WALL_MS};
    struct segment_read read;
    archive(1);
    for (char name[] = "dry-a"; name[4] < 'a' + 16; name[4]++) {
        ck_assert_uint_eq(news_subscribe(&n, name, (struct filter){"", ""}, 0), 0);
        ck_assert_uint_eq(broker_start_task(n.w.b, news_queue(&n, name), &dry), 0);
    }
    world_tick(&n.w, 100);
    world_commit(&n.w);
    while (broker_take_segment_read(n.w.b, &read))
        ; /* These reads remain pending. */
    ck_assert_uint_eq(news_start(&n, REPLAY), 0);
    ck_assert_str_eq(news_consume(&n), "r1");
}
END_TEST

/* The snapshot does not record which messages have moved. */
START_TEST(a_copy_that_moved_to_another_subscription_is_not_reported_as_gone)
{
    news_publish_many(&n, 1);
    ck_assert_uint_eq(news_subscribe(&n, "other", (struct filter){"", ""}, 0), 0);
    struct api_receipt_handle handle = receive(&n.w);
    ck_assert_uint_eq(settle_by_handle(&n.w, API_EXTEND, &handle, 0, 0), 0);
    ck_assert_uint_eq(
        news_start(&n, (struct task_spec){.kind = TASK_MOVE, .target = slice_from_text("other")}),
        0);
    news_advance(&n, 2);
    expect(TASK_FINISHED, 1, 0);
    news_check_snapshot(&n);
    world_fail_over(&n.w);
    ck_assert_uint_eq(settle_by_handle(&n.w, API_DELETE, &handle, 0, API_ACCEPTS_OLD_HANDLE),
                      FAILURE_NO_LEASE);
}
END_TEST

Suite *
suite_replay(void)
{
    Suite *suite = suite_create("replay");
    TCase *tc = tcase_create("replay");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, P2_a_range_includes_its_start_and_excludes_its_end);
    tcase_add_test(tc, a_replay_is_rejected_if_its_range_is_reversed_after_clamping);
    tcase_add_test(tc, P4_a_replay_waits_for_a_message_that_is_still_queued);
    tcase_add_test(tc, an_old_handle_does_not_act_on_the_replayed_copy);
    tcase_add_test(tc, P5_a_replay_leaves_capacity_for_new_messages);
    tcase_add_test(tc, P7_the_next_leader_resumes_from_the_committed_position);
    tcase_add_test(tc, P8_a_time_is_found_without_scanning_the_archive);
    tcase_add_test(tc, P9_a_dry_replay_counts_without_delivering);
    tcase_add_loop_test(tc, corrupt_data_is_not_delivered_and_the_replay_resumes_after_repair, 0,
                        sizeof DAMAGED_AT / sizeof DAMAGED_AT[0]);
    tcase_add_test(tc, a_clock_step_does_not_fail_a_replay_that_waits_for_a_repair);
    tcase_add_test(tc, S1_a_replay_fails_when_the_archive_cannot_be_read_or_is_dropped);
    tcase_add_test(tc, L2_daily_task_limits_survive_a_failover);
    tcase_add_test(tc, D7_dead_letter_retention_starts_at_dead_lettering);
    tcase_add_test(tc, a_broken_handler_does_not_fill_the_node_with_dead_letters);
    tcase_add_test(tc, R3_a_limited_redrive_is_atomic);
    tcase_add_test(tc, a_dead_letter_and_its_replayed_copy_are_merged);
    tcase_add_test(tc, a_dlq_cannot_dead_letter_into_its_subscription);
    tcase_add_test(tc, another_setting_leaves_the_retention_of_dead_letters_alone);
    tcase_add_test(tc, a_limited_redrive_has_a_scan_limit);
    tcase_add_test(tc, a_replay_pauses_while_the_broker_is_quiet);
    tcase_add_test(tc, a_replay_does_not_need_the_segment_after_its_range);
    tcase_add_loop_test(tc, waiting_for_capacity_after_a_failed_read_does_not_fail_a_replay, 0, 2);
    tcase_add_loop_test(tc, a_replay_or_a_start_in_the_past_displaces_nothing, 0, 2);
    tcase_add_test(tc, a_replay_whose_next_message_does_not_fit_stops_reading_and_reports_it);
    tcase_add_test(tc, a_replay_keeps_space_for_the_delayed_messages_that_it_has_added);
    tcase_add_test(tc, a_publish_during_a_replay_displaces_nothing);
    tcase_add_loop_test(tc, a_replay_or_rewind_fails_if_the_queue_keeps_no_message, 0, 6);
    tcase_add_test(tc, a_rewind_keeps_the_messages_by_which_the_subscription_lags);
    tcase_add_loop_test(tc, a_rewind_fails_if_its_queue_stops_keeping_messages, 0, 6);
    tcase_add_test(tc, a_failed_rewind_misses_only_the_messages_before_its_end_time);
    tcase_add_loop_test(tc, a_subscription_whose_queue_keeps_no_message_catches_up, 0, 3);
    tcase_add_test(tc, dry_replays_do_not_starve_real_replays_of_reads);
    tcase_add_test(tc, a_copy_that_moved_to_another_subscription_is_not_reported_as_gone);
    suite_add_tcase(suite, tc);
    return suite;
}
