/* Tests topics and subscriptions: fan-out, catching up from the archive, and the
 * archive's limits. */
#include "base/crc32c.h"
#include "broker/core/internal.h"
#include "broker/jobs/schedules.h"
#include "broker/operator/operate.h"
#include "broker/topic/archive.h"
#include "queue/message/bulk.h"
#include "queue/trash/bin_notes.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/segment_helpers.h"

#include <stdio.h>
#include <string.h>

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

static const struct filter ALL = {"", ""};

static uint64_t
count_in(const char *name)
{
    return news_queue(&n, name)->counts.messages;
}

static const struct topic *
topic(void)
{
    return news_queue(&n, "news")->topic;
}

static const struct subscription_position *
demo(void)
{
    return &news_subscription(&n, "demo")->fields.position;
}

static void
set_paused(bool is_paused)
{
    broker_set_paused(n.w.b, news_subscription(&n, "demo"), is_paused);
}

static enum status
delete_named(const char *name)
{
    uint64_t batch;
    return broker_delete_queue(n.w.b, slice_from_text(name), &batch);
}

static const struct {
    struct filter filter;
    const char *gets;
} FILTERS[] = {
    {{"", ""}, "1 2 3 4"},  {{"article", ""}, "1 3"},
    {{"art", ""}, ""},      {{"video,article", ""}, "1 2 3"},
    {{"", "news/"}, "1 2"}, {{"article", "news/sport"}, "1"},
};

START_TEST(a_subscription_gets_the_messages_that_match_its_filter)
{
    ck_assert_uint_eq(news_set_filter(&n, FILTERS[_i].filter), 0);
    news_publish(&n, "article", "news/sport/1", 1);
    news_publish(&n, "video", "news/sport", 1);
    news_publish(&n, "article", "news", 1);
    news_publish(&n, "", "", 1);
    ck_assert_uint_eq(count_in("news"), 0);
    ck_assert_str_eq(news_consume(&n), FILTERS[_i].gets);
}
END_TEST

START_TEST(a_refusal_changes_nothing)
{
    create_queue(&n.w, "b.dlq");
    ck_assert_uint_eq(news_create_topic(&n), FAILURE_NAME_TAKEN);
    ck_assert_uint_eq(news_subscribe(&n, "b", ALL, 0), FAILURE_NAME_TAKEN);
    ck_assert_uint_eq(news_subscribe(&n, "a b", ALL, 0), FAILURE_NAME);
    ck_assert_uint_eq(news_subscribe(&n, "a", (struct filter){"x,", ""}, 0), FAILURE_TOPIC_FILTER);
    ck_assert_uint_eq(news_subscribe(&n, "a", ALL, n.w.wall_ms + 5000), FAILURE_RANGE);
    ck_assert_uint_eq(news_publish(&n, "a,b", "", 1), FAILURE_LABELS);
    ck_assert_int_eq(delete_named("demo.dlq"), ST_CONFLICT);
    ck_assert_uint_eq(broker_open_bytes(n.w.b), 0);
}
END_TEST

START_TEST(a_hundred_subscriptions_share_one_body_in_log_memory_and_snapshot)
{
    char name[16];
    bool is_sync;
    for (int i = 1; i < 100; i++) {
        (void)snprintf(name, sizeof name, "s%d", i);
        ck_assert_uint_eq(news_subscribe(&n, name, ALL, 0), 0);
    }
    size_t before = news_check_snapshot(&n);
    news_publish(&n, "", "", 100000);
    ck_assert_uint_lt(world_submit(&n.w, &is_sync)->blob->size, 100200);
    ck_assert_uint_eq(count_in("s99"), 1);
    ck_assert_uint_lt(n.w.state->shared_bytes + n.w.state->messages_bytes, 130000);
    ck_assert_uint_lt(news_check_snapshot(&n) - before, 111000);
    for (int i = 1; i < 100; i++) {
        (void)snprintf(name, sizeof name, "s%d", i);
        ck_assert_int_eq(delete_named(name), ST_OK);
    }
    ck_assert_str_eq(news_consume(&n), "1");
    ck_assert_uint_eq(n.w.state->shared_bytes + n.w.other->shared_bytes, 0);
}
END_TEST

static void
publish_delayed(uint64_t delay_ms)
{
    struct api_request *r = api_request_new(API_SEND, 1, slice_from_text("news"), 1);
    struct publish_fields *publish = &r->send[0].publish;
    publish->fields.type = BODY_TEXT;
    publish->fields.delay_secs = (uint32_t)(delay_ms / 1000);
    publish->uses_default_delay = publish->allows_late_delay = false;
    ck_assert(publish_set_parts(publish, &(struct publish_parts){.body = slice_from_text("m")}));
    broker_handle(n.w.b, &r->rpc);
    ck_assert_uint_eq(r->results[0].code, 0);
}

START_TEST(a_leader_rolls_back_uncommitted_topic_changes)
{
    news_publish_many(&n, 2);
    publish_delayed(HOUR_MS);
    news_publish(&n, "", "", 10);
    broker_drop_segments(n.w.b, news_queue(&n, "news")->number, 1);
    ck_assert_uint_eq(news_subscribe(&n, "other", ALL, 0), 0);
    set_paused(true);
    news_publish(&n, "", "", 10);
    ck_assert_int_eq(delete_named("demo"), ST_OK);
    ck_assert_int_eq(delete_named("other"), ST_OK);
    ck_assert_int_eq(delete_named("topics/news"), ST_OK);
    world_stop(&n.w);
    world_lead(&n.w);
    news_publish_many(&n, 1);
    ck_assert_str_eq(news_consume(&n), "1 2 3");
    ck_assert_uint_eq(topic()->segments[0].crc, crc32c(0, n.w.archive.data, n.w.archive.size));
    ck_assert_uint_eq(topic()->segments[0].delay_secs, 0);
}
END_TEST

START_TEST(a_full_subscription_catches_up_in_order_and_blocks_no_other)
{
    ck_assert_uint_eq(news_subscribe(&n, "other", ALL, 0), 0);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 2);
    news_publish_many(&n, 7);
    ck_assert_uint_eq(count_in("demo"), 2);
    ck_assert_uint_eq(count_in("other"), 7);
    ck_assert_uint_eq(subscription_lag(news_subscription(&n, "demo")), 5);
    news_check_snapshot(&n);
    world_fail_over(&n.w);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4 5 6 7");
    ck_assert(!demo()->is_behind);
}
END_TEST

START_TEST(a_resumed_subscription_becomes_live_under_constant_publishing)
{
    set_paused(true);
    news_publish_many(&n, 3);
    ck_assert_str_eq(news_consume(&n), "");
    set_paused(false);
    for (int i = 0; i < 4; i++) {
        /* This publish is still uncommitted when the subscription checks whether it has
         * caught up with the archive. */
        news_publish(&n, "", "", 10);
        news_advance(&n, 1);
    }
    ck_assert(!demo()->is_behind);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4 5 6 7");
}
END_TEST

START_TEST(a_new_subscription_backfills_messages_larger_than_one_read)
{
    ck_assert_int_eq(delete_named("demo"), ST_OK);
    news_publish_many(&n, 2);
    for (int i = 0; i < 3; i++)
        news_publish(&n, "", "", i == 1 ? 5 : 3 * ARCHIVE_READ_BYTES);
    ck_assert_uint_eq(news_subscribe(&n, "demo", ALL, n.w.wall_ms), 0);
    news_publish_many(&n, 1);
    ck_assert_str_eq(news_consume(&n), "3 4 5 6");
    ck_assert_uint_eq(n.suspects, 0);
}
END_TEST

START_TEST(P1_the_archive_retains_messages_without_a_subscription)
{
    ck_assert_int_eq(delete_named("demo"), ST_OK);
    news_set(&n, "news", SETTING_DEFAULT_DURABILITY, 0);
    news_publish_many(&n, 2);
    world_tick(&n.w, HOUR_MS);
    news_publish_many(&n, 3);
    world_tick(&n.w, 167 * HOUR_MS - 1000);
    ck_assert_uint_eq(topic_seek(topic(), 0).sequence, 1);
    world_tick(&n.w, 60000);
    ck_assert_uint_eq(news_subscribe(&n, "demo", ALL, WORLD_WALL_MS), FAILURE_RANGE);
    ck_assert_uint_eq(news_subscribe(&n, "demo", ALL, topic()->since_ms), 0);
    ck_assert_str_eq(news_consume(&n), "3 4 5");
}
END_TEST

START_TEST(the_archive_obeys_its_size_limit_and_missed_messages_are_counted)
{
    news_set(&n, "news", SETTING_ARCHIVE_MAX_BYTES, 600);
    set_paused(true);
    news_publish_many(&n, 10);
    ck_assert_uint_le(topic_archive_bytes(topic()), 600);
    set_paused(false);
    ck_assert_str_eq(news_consume(&n), "8 9 10");
    ck_assert_uint_eq(demo()->missed, 7);
}
END_TEST

START_TEST(without_an_archive_a_full_subscription_refuses_and_a_paused_one_catches_up)
{
    set_setting(&n.w, SETTING_MAX_MESSAGES, 1);
    news_publish_many(&n, 1);
    news_set(&n, "news", SETTING_ARCHIVE_MAX_BYTES, 0);
    ck_assert_uint_eq(news_publish(&n, "", "", 1), FAILURE_QUEUE_FULL);
    set_paused(true);
    news_publish_many(&n, 2);
    world_tick(&n.w, HOUR_MS);
    set_paused(false);
    news_publish_many(&n, 1);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4");
    ck_assert_uint_eq(demo()->missed, 0);
    world_tick(&n.w, HOUR_MS);
    ck_assert_uint_eq(topic_archive_bytes(topic()), 0);
}
END_TEST

START_TEST(the_lag_is_kept_beyond_archive_days_for_the_retention_of_its_queue)
{
    bool has_retention = _i == 1;
    set_setting(&n.w, SETTING_RETENTION_SECS, has_retention ? 14 * DAY_MS / 1000 : 0);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 1);
    news_publish_many(&n, 1);
    set_paused(true);
    ck_assert_str_eq(news_consume(&n), "1");
    for (int i = 0; i < 3; i++) {
        world_tick(&n.w, i == 0 ? HOUR_MS : 8 * DAY_MS);
        news_publish_many(&n, 1);
    }
    ck_assert_uint_eq(topic_seek(topic(), 0).sequence, has_retention ? 3 : 2);
    uint64_t since_ms =
        topic_replayable_since_ms(news_queue(&n, "news"), broker_cluster_time_ms(n.w.b));
    ck_assert_uint_eq(topic_seek(topic(), since_ms).sequence, 4);
    struct api_request *get = execute(
        &n.w, api_request_new(API_TOPIC_GET, 1, slice_from_text(TOPIC_NAME_PREFIX "news"), 0));
    ck_assert_uint_eq(get->code, 0);
    ck_assert_uint_eq(get->info->archive_since_ms, since_ms);
    rpc_free(&get->rpc);
    ck_assert_uint_eq(news_subscribe(&n, "late", ALL, topic()->since_ms), FAILURE_RANGE);
    ck_assert_uint_eq(news_subscribe(&n, "late", ALL, since_ms - 1), FAILURE_RANGE);
    ck_assert_uint_eq(news_subscribe(&n, "late", ALL, since_ms), 0);
    set_paused(false);
    ck_assert_str_eq(news_consume(&n), has_retention ? "3 4" : "2 3 4");
    ck_assert_uint_eq(demo()->missed, has_retention);
    world_tick(&n.w, HOUR_MS);
    ck_assert_uint_eq(topic_seek(topic(), 0).sequence, 4);
}
END_TEST

START_TEST(the_lag_of_a_purge_is_kept_beyond_archive_days_until_its_bin_ends)
{
    uint64_t batch;
    ck_assert_int_eq(broker_raise_format_version(n.w.b, BIN_NOTES_SINCE, &batch), ST_OK);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 1);
    news_publish_many(&n, 3);
    world_tick(&n.w, 8 * DAY_MS);
    struct bulk_result result;
    const struct bulk bulk = {.states = BULK_STATE_WAITING};
    ck_assert_int_eq(broker_bulk(n.w.b, slice_from_text("demo"), &bulk, false, &result), ST_OK);
    world_commit(&n.w);
    ck_assert_uint_eq(bin_lag_count(trash_bin_from(n.w.state, 0)), 2);
    world_tick(&n.w, 7 * DAY_MS);
    ck_assert_uint_eq(topic_seek(topic(), 0).sequence, 1);
    for (int i = 0; i < 3; i++)
        world_tick(&n.w, DAY_MS);
    ck_assert_uint_eq(topic_archive_bytes(topic()), 0);
}
END_TEST

START_TEST(the_lag_is_kept_during_the_delay_of_its_queue)
{
    set_setting(&n.w, SETTING_RETENTION_SECS, 60);
    set_setting(&n.w, SETTING_DELAY_SECS, 2 * DAY_MS / 1000);
    news_set(&n, "topics/news", SETTING_ARCHIVE_DAYS, 1);
    set_paused(true);
    news_publish_many(&n, 1);
    world_tick(&n.w, DAY_MS + HOUR_MS);
    set_paused(false);
    news_advance(&n, 5);
    ck_assert_uint_eq(demo()->missed, 0);
    world_tick(&n.w, DAY_MS - HOUR_MS);
    ck_assert_str_eq(news_consume(&n), "1");
}
END_TEST

/* The first copy fills the queue, so no consumer can prevent the lag. If _i is 1, the subscription
 * stays paused until the retention has ended too. */
START_TEST(the_lag_is_kept_during_the_delay_of_its_publisher)
{
    set_setting(&n.w, SETTING_RETENTION_SECS, 3 * HOUR_MS / 1000);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 1);
    news_set(&n, "topics/news", SETTING_ARCHIVE_DAYS, 1);
    publish_delayed(2 * DAY_MS);
    publish_delayed(2 * DAY_MS);
    publish_delayed(HOUR_MS);
    news_advance(&n, 1);
    news_check_snapshot(&n);
    set_paused(_i == 1);
    world_tick(&n.w, DAY_MS + HOUR_MS);
    news_advance(&n, 5);
    world_tick(&n.w, DAY_MS + (_i == 1 ? 3 * HOUR_MS : 0));
    news_advance(&n, 5);
    set_paused(false);
    ck_assert_str_eq(news_consume(&n), _i == 1 ? "" : "1 2");
    ck_assert_uint_eq(demo()->missed, _i == 1 ? 2 : 0);
}
END_TEST

START_TEST(an_empty_queue_with_a_lag_is_not_deleted_as_unused)
{
    const struct subscription_options options = {0};
    struct queue_spec spec = {.name = slice_from_text("bound")};
    uint64_t batch;
    settings_defaults(spec.tier, spec.settings);
    spec.settings[SETTING_DELETE_UNUSED_SECS] = 60;
    ck_assert_int_eq(broker_create_queue(n.w.b, &spec, &batch), ST_OK);
    ck_assert_uint_eq(broker_bind(n.w.b, news_queue(&n, "news"), spec.name, &options, 0), 0);
    broker_set_paused(n.w.b, news_subscription(&n, "bound"), true);
    news_publish_many(&n, 1);
    world_tick(&n.w, HOUR_MS);
    ck_assert_ptr_nonnull(news_queue(&n, "bound"));
}
END_TEST

/* The filter of the paused subscription selects the schedule's message only if _i is 1. */
START_TEST(a_schedule_waits_only_for_a_lag_that_has_its_message)
{
    struct schedule_fields f = {.name = slice_from_text("s"),
                                .definition = {.every_secs = 1,
                                               .skips_overlap = true,
                                               .body = slice_from_text("1"),
                                               .kind = slice_from_text(_i == 1 ? "mail" : "tick")}};
    ck_assert_uint_eq(news_set_filter(&n, (struct filter){.kinds = "mail"}), 0);
    set_paused(true);
    f.progress.done_ms = f.progress.next_ms = broker_cluster_time_ms(n.w.b);
    f.progress.next_ms = occurrence_after(n.w.b, &f, f.progress.done_ms);
    schedules_change(n.w.b, news_queue(&n, "news"), EVENT_SCHEDULE_CREATE, &f);
    news_advance(&n, 35);
    ck_assert_uint_eq(schedule_after(news_queue(&n, "news"), 0)->fields.progress.published,
                      _i == 1 ? 1 : 3);
}
END_TEST

/* More queues need a search than there are scan windows. Only the filter of the last queue
 * selects the schedule's message, and only if _i is 1. */
START_TEST(a_schedule_searches_the_backlogs_of_many_subscriptions)
{
    static const char *const NAMES[] = {"s1", "s2", "s3", "s4", "s5", "s6"};
    struct schedule_fields f = {.name = slice_from_text("s"),
                                .definition = {.every_secs = 10,
                                               .skips_overlap = true,
                                               .body = slice_from_text("1"),
                                               .kind = slice_from_text("tick")}};
    n.w.is_paging = true;
    ck_assert_uint_eq(news_set_filter(&n, (struct filter){.kinds = "mail"}), 0);
    for (int i = 0; i < 6; i++) {
        struct filter filter = _i == 1 && i == 5 ? ALL : (struct filter){.kinds = "mail"};
        ck_assert_uint_eq(news_subscribe(&n, NAMES[i], filter, 0), 0);
    }
    f.progress.done_ms = f.progress.next_ms = broker_cluster_time_ms(n.w.b);
    f.progress.next_ms = occurrence_after(n.w.b, &f, f.progress.done_ms);
    schedules_change(n.w.b, news_queue(&n, "news"), EVENT_SCHEDULE_CREATE, &f);
    ck_assert_uint_eq(news_publish(&n, "mail", "", 1), 0);
    news_advance(&n, 110);
    ck_assert_uint_eq(news_publish(&n, "mail", "", 1), 0);
    for (int i = 0; i < 6; i++)
        segments_page_out(&n.w, news_queue(&n, NAMES[i]), 3, NULL);
    for (int i = 0; i < 750; i++) {
        world_tick(&n.w, 20);
        world_commit(&n.w);
    }
    const struct schedule *x = schedule_after(news_queue(&n, "news"), 0);
    ck_assert_uint_eq(x->fields.progress.published, _i == 1 ? 1 : 2);
    ck_assert_uint_eq(x->fields.progress.skipped, _i == 1 ? 1 : 0);
}
END_TEST

START_TEST(neither_a_topic_nor_a_subscription_is_deleted_as_unused)
{
    /* This simulates a delete-unused-secs value from holdfast.conf. */
    news_set(&n, "news", SETTING_DELETE_UNUSED_SECS, 60);
    news_set(&n, "demo", SETTING_DELETE_UNUSED_SECS, 60);
    set_paused(true);
    news_publish_many(&n, 1);
    world_tick(&n.w, HOUR_MS);
    ck_assert_int_eq(delete_named("demo"), ST_OK);
    world_tick(&n.w, HOUR_MS);
    ck_assert_ptr_nonnull(news_queue(&n, "news"));
}
END_TEST

START_TEST(a_topic_deduplicates_at_every_durability)
{
    news_set(&n, "news", SETTING_DEFAULT_DURABILITY, 0);
    for (int i = 0; i < 2; i++) {
        struct api_request *api_request = api_request_new(API_SEND, 1, slice_from_text("news"), 1);
        fill_send(&api_request->send[0], "x");
        set_send_dedup(api_request->send, "d");
        rpc_free(&execute(&n.w, api_request)->rpc);
    }
    ck_assert_str_eq(news_consume(&n), "1");
}
END_TEST

START_TEST(subscriptions_are_limited_and_fan_out_counts_as_work)
{
    char name[16];
    for (int i = 1; i <= LIMIT_SUBSCRIPTIONS; i++) {
        (void)snprintf(name, sizeof name, "s%d", i);
        ck_assert_uint_eq(news_subscribe(&n, name, ALL, 0),
                          i < LIMIT_SUBSCRIPTIONS ? 0 : FAILURE_SUBSCRIPTIONS);
    }
    ck_assert_ptr_null(news_queue(&n, name));
    world_commit(&n.w);
    for (int i = 0; i < 10; i++)
        ck_assert_uint_eq(news_publish(&n, "", "", 1), 0);
    ck_assert(!work_may_start(n.w.b, WORK_REQUESTS));
    world_tick(&n.w, 1);
    ck_assert(work_may_start(n.w.b, WORK_REQUESTS));
}
END_TEST

Suite *
suite_topics(void)
{
    Suite *suite = suite_create("topics");
    TCase *tc = tcase_create("topics");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_subscription_gets_the_messages_that_match_its_filter, 0,
                        sizeof FILTERS / sizeof FILTERS[0]);
    tcase_add_test(tc, a_refusal_changes_nothing);
    tcase_add_test(tc, a_hundred_subscriptions_share_one_body_in_log_memory_and_snapshot);
    tcase_add_test(tc, a_leader_rolls_back_uncommitted_topic_changes);
    tcase_add_test(tc, a_full_subscription_catches_up_in_order_and_blocks_no_other);
    tcase_add_test(tc, a_resumed_subscription_becomes_live_under_constant_publishing);
    tcase_add_test(tc, a_new_subscription_backfills_messages_larger_than_one_read);
    tcase_add_test(tc, P1_the_archive_retains_messages_without_a_subscription);
    tcase_add_test(tc, the_archive_obeys_its_size_limit_and_missed_messages_are_counted);
    tcase_add_test(tc, without_an_archive_a_full_subscription_refuses_and_a_paused_one_catches_up);
    tcase_add_loop_test(tc, the_lag_is_kept_beyond_archive_days_for_the_retention_of_its_queue, 0,
                        2);
    tcase_add_test(tc, the_lag_of_a_purge_is_kept_beyond_archive_days_until_its_bin_ends);
    tcase_add_test(tc, the_lag_is_kept_during_the_delay_of_its_queue);
    tcase_add_loop_test(tc, the_lag_is_kept_during_the_delay_of_its_publisher, 0, 2);
    tcase_add_test(tc, an_empty_queue_with_a_lag_is_not_deleted_as_unused);
    tcase_add_loop_test(tc, a_schedule_waits_only_for_a_lag_that_has_its_message, 0, 2);
    tcase_add_loop_test(tc, a_schedule_searches_the_backlogs_of_many_subscriptions, 0, 2);
    tcase_add_test(tc, neither_a_topic_nor_a_subscription_is_deleted_as_unused);
    tcase_add_test(tc, a_topic_deduplicates_at_every_durability);
    tcase_add_test(tc, subscriptions_are_limited_and_fan_out_counts_as_work);
    suite_add_tcase(suite, tc);
    return suite;
}
