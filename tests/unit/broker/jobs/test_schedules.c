/* Tests when schedules publish. tests/e2e/queues/schedules.test.mjs tests their commands. */
#include "base/file.h"
#include "base/text/zone.h"
#include "broker/core/internal.h"
#include "broker/jobs/schedules.h"
#include "broker/operator/operate.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/scan_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"

#include <stdio.h>
#include <string.h>

#define HOUR_MS UINT64_C(3600000)
#define TZDATA  "/usr/share/zoneinfo/"

static const char *zone_file; /* The file that the node has for every zone. */

static enum status
read_zone_cb(const char *name, struct bytes *out)
{
    (void)name;
    return file_read(zone_file, ZONE_FILE_MAX_BYTES, out);
}

static void
setup(void)
{
    zone_file = TZDATA "Etc/GMT-1";
    begin_with(&(struct broker_options){.seed = 1,
                                        .resident_bytes = TINY_BUDGET,
                                        .segment_bytes = TINY_SEGMENT,
                                        .read_zone_cb = read_zone_cb},
               KEY_MODE_NONE);
}

static void
create(const char *name, struct schedule_definition d)
{
    struct schedule_fields f = {.name = slice_from_text(name), .definition = d};
    f.definition.body = slice_from_text("00000000");
    f.progress.done_ms = f.progress.next_ms = broker_cluster_time_ms(w.b);
    f.progress.next_ms = occurrence_after(w.b, &f, f.progress.done_ms);
    schedules_change(w.b, demo(), EVENT_SCHEDULE_CREATE, &f);
    world_commit(&w);
}

static void
create_every_second(void)
{
    create("s", (struct schedule_definition){.every_secs = 1});
}

static void
create_nightly(void)
{
    create("s", (struct schedule_definition){.cron = slice_from_text("0 3 * * *"),
                                             .zone = slice_from_text("Here")});
}

static const struct schedule_progress *
progress(void)
{
    return &schedule_after(demo(), 0)->fields.progress;
}

static void
assert_last_has(const char *text)
{
    struct slice all = message_attributes(queue_message(demo(), &progress()->last_id));
    ck_assert_msg(memmem(all.data, all.size, text, strlen(text)) != NULL, "%.*s", (int)all.size,
                  all.data);
}

START_TEST(an_occurrence_is_published_once_whether_or_not_its_entry_commits)
{
    bool is_sync;
    set_setting(&w, SETTING_DEFAULT_DURABILITY, 0);
    set_setting(&w, SETTING_CONTENT_DEDUP, 1);
    create_every_second();
    tick(999);
    ck_assert_uint_eq(demo()->counts.messages, 0);
    world_tick(&w, 1);
    ck_assert(world_submit(&w, &is_sync) != NULL && is_sync);
    if (_i == 1)
        ck_assert(world_commit_one(&w));
    world_fail_over(&w);
    ck_assert_uint_eq(demo()->counts.messages, (unsigned)_i);
    tick(2500);
    ck_assert_uint_eq(demo()->counts.durable, 3);
    assert_last_has("\"scheduled_time\":\"2026-12-01T00:00:03.000Z\"}");
}
END_TEST

START_TEST(one_message_stands_for_an_outage_or_a_restart)
{
    uint64_t down_ms = _i == 0 ? 6500 : 3500;
    create_every_second();
    if (_i == 1)
        schedules_configure(w.b, w.now_ms + 3000, 1000);
    tick(down_ms);
    ck_assert_uint_eq(demo()->counts.messages, 1);
    assert_last_has("00:00:01.000Z\",\"missed_until\":");
    ck_assert_uint_eq(progress()->next_ms, WORLD_WALL_MS + down_ms + 500);
}
END_TEST

START_TEST(each_occurrence_has_the_attributes_with_an_id_of_its_own)
{
    char ids[2][UUID_TEXT_SIZE + 1] = {""};
    char expected[128];
    const char *defined = "{\"a\":\"{{occurrence_id}}\",\"b\":\"{{x}} {{occurrence_id}}\"}";
    create("s",
           (struct schedule_definition){.every_secs = 1, .attributes = slice_from_text(defined)});
    for (uint64_t i = 0; i < 2; i++) {
        run_for(1000, 50);
        ck_assert_uint_eq(progress()->published, i + 1);
        struct slice all = message_attributes(queue_message(demo(), &progress()->last_id));
        memcpy(ids[i], slice_end(all) - 2 - UUID_TEXT_SIZE, UUID_TEXT_SIZE);
        (void)snprintf(expected, sizeof expected, "Z\",\"a\":\"%.36s\",\"b\":\"{{x}} %.36s\"}",
                       ids[i], ids[i]);
        assert_last_has(expected);
    }
    ck_assert_str_ne(ids[0], ids[1]);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

START_TEST(an_occurrence_waits_for_the_disk_without_growing_the_log)
{
    create_nightly();
    broker_set_disk_space(w.b, false);
    tick(2 * HOUR_MS);
    ck_assert_uint_eq(progress()->failure, FAILURE_NO_DISK_SPACE);
    uint64_t index = w.index;
    run_for(5000, 500);
    ck_assert_uint_eq(w.index, index);
    broker_set_disk_space(w.b, true);
    tick(2000);
    ck_assert_ptr_null(schedule_first_failing(demo()));
    assert_last_has("T02:00:00.000Z\"}");
}
END_TEST

START_TEST(a_paged_out_or_leased_message_is_unfinished)
{
    create("s", (struct schedule_definition){.every_secs = 10, .skips_overlap = true});
    publish_many((struct publication){.serial = 1}, 100);
    tick(10000);
    publish_many((struct publication){.serial = 101}, 100);
    run_for(1000, 50);
    ck_assert_ptr_null(queue_message(demo(), &progress()->last_id));
    run_for(10000, 50);
    ck_assert_uint_eq(progress()->skipped, 1);
    consume_in_order(1, 100);
    struct received last = request_messages(&w, API_RECEIVE, 1);
    tick(10000);
    ck_assert_uint_eq(progress()->skipped, 2);
    settle(&w, API_DELETE, last.handles[0]);
    run_for(10000, 50);
    ck_assert_uint_eq(progress()->published, 2);
}
END_TEST

START_TEST(a_paged_out_message_is_searched_only_once)
{
    /* The interval is longer than a scan window is cached. */
    create("s", (struct schedule_definition){.every_secs = 20, .skips_overlap = true});
    publish_many((struct publication){.serial = 1}, 100);
    tick(20000);
    publish_many((struct publication){.serial = 101}, 100);
    run_for(22000, 100);
    ck_assert_uint_gt(w.read_bytes, 0);
    w.read_bytes = 0;
    run_for(40000, 200);
    ck_assert_uint_eq(progress()->skipped, 3);
    ck_assert_uint_eq(w.read_bytes, 0);

    /* Only the last message counts, even if the one that was found remains. */
    if (_i == 1)
        ck_assert_uint_eq(schedules_run_now(w.b, schedule_after(demo(), 0), slice_of(NULL, 0)), 0);
    world_log_in(&w, world_login(&w, ADMIN, ROLE_ADMIN), true);
    tick(1);
    world_send(&w, admin_request(ADMIN_DELMSG, &progress()->last_id));
    run_for(20000, 200);
    ck_assert_uint_eq(progress()->published, 2u + (unsigned)_i);
}
END_TEST

START_TEST(a_search_starts_with_the_segments_of_the_message_key)
{
    teardown();
    begin(0, SEGMENT, KEY_MODE_FAIR);
    create("s", (struct schedule_definition){
                    .every_secs = 10, .skips_overlap = true, .key = slice_from_text("d")});
    publish(&w, (struct publication){.key = "a"});
    tick(10000);
    publish(&w, (struct publication){.key = "a"});
    struct message *own = queue_message(demo(), &progress()->last_id);
    struct message *others[] = {CONTAINER_OF(tree_prev(&own->in_ids), struct message, in_ids),
                                CONTAINER_OF(tree_next(&own->in_ids), struct message, in_ids)};
    segments_write(&w, demo(), others, 2, true);
    segments_write(&w, demo(), &own, 1, true);
    world_commit(&w);
    if (_i == 1) {
        struct schedule_fields f = schedule_after(demo(), 0)->fields;
        f.definition.key = slice_from_text("a");
        schedules_change(w.b, demo(), EVENT_SCHEDULE_CREATE, &f);
    }
    ck_assert_ptr_null(queue_message(demo(), &progress()->last_id));
    w.files[0].is_unavailable = _i == 0;
    run_for(12000, 50);
    ck_assert_uint_eq(progress()->skipped, 1);
}
END_TEST

START_TEST(a_snoozed_message_is_unfinished_and_needs_another_token)
{
    uint64_t rate;
    ck_assert_int_eq(setting_parse(SETTING_DELIVERY_RATE, slice_from_text("1/m"), &rate), ST_OK);
    set_setting(&w, SETTING_DELIVERY_RATE, rate);
    subscribe(&w, 7);
    create("s", (struct schedule_definition){.every_secs = 10, .skips_overlap = true});
    run_for(11000, 1000);
    struct request *r = world_request(RPC_SETTLE, 7);
    r->settle = (struct settle_fields){.id = progress()->last_id,
                                       .has_id = true,
                                       .outcome = OUTCOME_SNOOZE,
                                       .has_retry = true,
                                       .retry_ms = 20000};
    world_send(&w, r);
    run_for(55000, 1000);
    ck_assert_uint_eq(progress()->skipped, 5);
    ck_assert_uint_eq(demo()->totals.delivered, 1);
    run_for(6000, 1000);
    ck_assert_uint_eq(demo()->totals.delivered, 2);
    ck_assert_uint_eq(demo()->totals.failed, 0);
    ck_assert_uint_eq(progress()->published, 1);
}
END_TEST

START_TEST(a_leader_without_the_zone_reports_that_early_and_recovers)
{
    create_nightly();
    zone_file = TZDATA "Missing";
    zone_cache_fini(&w.b->zones);
    world_fail_over(&w);
    tick(10);
    ck_assert_ptr_nonnull(strstr(schedules_failure_text(progress()->failure), "tzdata-legacy"));
    tick(3 * HOUR_MS);
    ck_assert_uint_eq(demo()->counts.messages, 0);
    zone_file = TZDATA "Etc/GMT-1";
    tick(30000);
    assert_last_has("T02:00:00.000Z\"}");
}
END_TEST

START_TEST(an_occurrence_that_new_zone_rules_move_runs_once)
{
    create_nightly();
    zone_file = _i == 0 ? TZDATA "Etc/GMT" : TZDATA "Etc/GMT-2";
    run_for(6 * HOUR_MS, HOUR_MS / 2);
    ck_assert_uint_eq(demo()->counts.messages, 1);
    assert_last_has(_i == 0 ? "T03:00:00.000Z\"}" : "T01:00:00.000Z\"}");
}
END_TEST

START_TEST(a_cron_schedule_keeps_its_time_of_day_despite_a_time_offset)
{
    create_nightly();
    schedules_set_offset(w.b, 5 * HOUR_MS, 0);
    run_for(HOUR_MS / 2, 60000);
    schedules_set_offset(w.b, 5 * HOUR_MS, HOUR_MS);
    run_for(HOUR_MS / 2 - 60000, 60000);
    ck_assert_uint_eq(progress()->published, 0);
    tick(60000);
    ck_assert_uint_eq(progress()->published, 1);
    assert_last_has("01T02:00:00.000Z\"}");

    /* The confirming node is lost, or cluster time steps by the confirmed hour. */
    schedules_set_offset(w.b, (_i == 2 ? 4 : 5) * HOUR_MS, 0);
    if (_i == 1)
        world_fail_over(&w);
    run_for((_i == 2 ? 24 : 23) * HOUR_MS, HOUR_MS);
    ck_assert_uint_eq(progress()->published, 1);
    tick(HOUR_MS);
    assert_last_has("02T02:00:00.000Z\"}");
}
END_TEST

START_TEST(a_queue_with_a_schedule_becomes_idle_but_is_not_unused)
{
    set_setting(&w, SETTING_DELETE_UNUSED_SECS, 600);
    create_nightly();
    run_for(HOUR_MS, 60000);
    ck_assert_ptr_null(leader_queue_next(w.b, NULL));
    tick(HOUR_MS);
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

START_TEST(many_due_schedules_take_several_turns)
{
    for (int i = 0; i < 1000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "s%d", i);
        create(name, (struct schedule_definition){.every_secs = 1});
    }
    tick(1000);
    ck_assert_uint_lt(demo()->counts.messages, 1000);
    run_for(20, 1);
    ck_assert_uint_eq(demo()->counts.messages, 1000);
}
END_TEST

START_TEST(schedules_wait_while_nothing_commits)
{
    bool is_sync;
    create_every_second();
    for (int i = 0; i < 2 * SCHEDULE_BATCHES_MAX; i++) {
        world_tick(&w, 1000);
        (void)world_submit(&w, &is_sync);
    }
    ck_assert_uint_le(progress()->published, SCHEDULE_BATCHES_MAX);
    run_for(100, 50);
    ck_assert_uint_gt(progress()->next_ms, broker_cluster_time_ms(w.b));
}
END_TEST

Suite *
suite_schedules(void)
{
    Suite *suite = suite_create("schedules");
    TCase *tc = tcase_create("schedules");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, an_occurrence_is_published_once_whether_or_not_its_entry_commits, 0, 2);
    tcase_add_loop_test(tc, one_message_stands_for_an_outage_or_a_restart, 0, 2);
    tcase_add_test(tc, each_occurrence_has_the_attributes_with_an_id_of_its_own);
    tcase_add_test(tc, an_occurrence_waits_for_the_disk_without_growing_the_log);
    tcase_add_test(tc, a_paged_out_or_leased_message_is_unfinished);
    tcase_add_loop_test(tc, a_paged_out_message_is_searched_only_once, 0, 2);
    tcase_add_loop_test(tc, a_search_starts_with_the_segments_of_the_message_key, 0, 2);
    tcase_add_test(tc, a_snoozed_message_is_unfinished_and_needs_another_token);
    tcase_add_test(tc, a_leader_without_the_zone_reports_that_early_and_recovers);
    tcase_add_loop_test(tc, an_occurrence_that_new_zone_rules_move_runs_once, 0, 2);
    tcase_add_loop_test(tc, a_cron_schedule_keeps_its_time_of_day_despite_a_time_offset, 0, 3);
    tcase_add_test(tc, a_queue_with_a_schedule_becomes_idle_but_is_not_unused);
    tcase_add_test(tc, many_due_schedules_take_several_turns);
    tcase_add_test(tc, schedules_wait_while_nothing_commits);
    suite_add_tcase(suite, tc);
    return suite;
}
