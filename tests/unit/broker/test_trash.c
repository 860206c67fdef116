/* Tests the bounds of the trash, and that its bins survive rollbacks and failovers. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/routed_requests.h"

#include "broker/core/internal.h"
#include "broker/core/supported_version.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "broker/publish/trash/bin_shares.h"
#include "broker/publish/trash/unroutable_report.h"
#include "queue/events.h"
#include "queue/message/bulk.h"
#include "queue/trash/trash.h"

#include <stdio.h>
#include <string.h>

#define BACKLOG      2000
#define MARGIN_BYTES 1000000

static void
begin_with_trash(uint64_t budget_bytes)
{
    uint64_t batch;
    begin(budget_bytes, SEGMENT / 4, KEY_MODE_NONE);
    ck_assert_int_eq(broker_raise_format_version(w.b, TRASH_SINCE, &batch), ST_OK);
    tick(1);
}

static void
setup(void)
{
    begin_with_trash(BUDGET);
}

static void
delete_queue(const char *name)
{
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text(name), &batch), ST_OK);
}

static void
delete_backlog(const char *name, uint32_t count)
{
    create_queue(&w, name);
    publish_many((struct publication){0, .queue = name}, count);
    delete_queue(name);
    run_for(100, 10);
}

static uint64_t
count_of(const char *source)
{
    uint64_t count = 0;
    BIN_FOREACH (bin, w.state)
        count += strcmp(bin->bin->source_name, source) == 0 ? bin->counts.messages : 0;
    return count;
}

START_TEST(version_1_has_no_trash)
{
    begin(BUDGET, SEGMENT, KEY_MODE_NONE);
    delete_backlog("old", BACKLOG);
    ck_assert_uint_eq(w.state->trash.bins.count + w.file_count, 0);
    teardown();
}
END_TEST

START_TEST(a_deleted_backlog_keeps_its_files_and_returns_in_order)
{
    create_queue(&w, "lost");
    publish_many((struct publication){0, .queue = "lost"}, BACKLOG);
    const struct queue *q = state_queue_by_name(w.state, slice_from_text("lost"));
    uint64_t file_bytes = q->counts.segment_bytes;
    ck_assert_uint_gt(file_bytes, 0);
    delete_queue("lost");
    ck_assert_uint_eq(w.state->trash.file_bytes, file_bytes);
    tick(1);
    world_fail_over(&w);
    const struct queue *bin = trash_bin_from(w.state, 0);
    const struct task_spec spec = {.kind = TASK_RESTORE, .bin = bin, .last_bin = bin->number};
    ck_assert_uint_eq(broker_start_task(w.b, demo(), &spec), 0);
    tick(1);
    world_fail_over(&w);
    run_for(3000, 5);
    ck_assert_uint_eq(w.state->trash.bins.count, 0);
    consume_in_order(0, BACKLOG);
}
END_TEST

START_TEST(a_rollback_returns_the_messages_and_files_to_their_queue)
{
    publish_many((struct publication){0}, BACKLOG);
    run_for(100, 10);
    delete_queue("demo");
    world_stop(&w);
    ck_assert_uint_eq(w.state->trash.bins.count, 0);
    ck_assert_pstr_eq(world_check(&w), NULL);
    world_lead(&w);
    consume_in_order(0, BACKLOG);
}
END_TEST

START_TEST(a_bin_ends_after_eight_days)
{
    delete_backlog("lost", BACKLOG);
    run_for(BIN_KEEP_MS - DAY_MS / 2, DAY_MS / 8);
    ck_assert_uint_eq(count_of("lost"), BACKLOG);
    run_for(DAY_MS, DAY_MS / 8);
    ck_assert_uint_eq(w.state->trash.bins.count + w.state->trash.file_bytes, 0);
}
END_TEST

START_TEST(the_largest_source_yields_to_a_filling_disk)
{
    delete_backlog("small", BACKLOG / 4);
    delete_backlog("large", 2 * BACKLOG);
    int64_t file_bytes = (int64_t)w.state->trash.file_bytes;
    /* Without the trash, twice its size would be free. */
    const struct disk_space space = {MARGIN_BYTES + file_bytes, MARGIN_BYTES,
                                     MARGIN_BYTES + file_bytes, MARGIN_BYTES, false};
    broker_set_free_space(w.b, STORE_BACKLOG, space);
    run_for(100, 10);
    ck_assert_int_le((int64_t)w.state->trash.file_bytes, file_bytes / 2);
    ck_assert_int_gt((int64_t)w.state->trash.file_bytes, file_bytes / 3);
    ck_assert_uint_eq(count_of("small"), BACKLOG / 4);
    const struct queue *large = trash_bin_after(trash_bin_from(w.state, 0));
    ck_assert_uint_eq(large->counts.messages + bin_missed(large), 2 * BACKLOG);

    broker_set_disk_space(w.b, false);
    run_for(100, 10);
    ck_assert_uint_eq(w.state->trash.bins.count, 0);
}
END_TEST

START_TEST(many_short_lived_queues_do_not_displace_an_old_one)
{
    char name[16];
    publish_many((struct publication){0}, 3);
    tick(60000);
    delete_queue("demo");
    for (unsigned i = 0; i < TRASH_BINS_KEPT + 20; i++) {
        (void)snprintf(name, sizeof name, "test%u", i);
        create_queue(&w, name);
        publish(&w, (struct publication){i, .queue = name});
        delete_queue(name);
    }
    run_for(100, 10);
    ck_assert_uint_eq(w.state->trash.bins.count, TRASH_BINS_KEPT);
    ck_assert_uint_eq(count_of("demo"), 3);
}
END_TEST

START_TEST(a_queue_that_is_purged_every_minute_does_not_displace_a_larger_bin)
{
    struct bulk_result result;
    for (unsigned i = 0; i < TRASH_BINS_KEPT + 5; i++) {
        tick(BIN_BULK_PERIOD_MS);
        publish(&w, (struct publication){.serial = i});
        ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"),
                                     &(struct bulk){.states = BULK_STATE_WAITING}, false, &result),
                         ST_OK);
    }
    delete_backlog("young", 3);
    ck_assert_uint_eq(w.state->trash.bins.count, TRASH_BINS_KEPT);
    ck_assert_uint_eq(count_of("young"), 3);
}
END_TEST

START_TEST(the_bin_of_a_rule_stops_at_its_size_and_counts_what_it_misses)
{
    const uint32_t size_bytes = 1000000, fitting = BIN_RULE_MAX_BYTES / size_bytes;
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_setting(&w, SETTING_MAX_LENGTH, 1);
    for (uint32_t i = 0; i < fitting + 3; i++)
        publish(&w, (struct publication){i, .size_bytes = size_bytes});
    run_for(100, 10);
    const struct queue *bin = trash_bin_from(w.state, 0);
    ck_assert_uint_eq(bin->counts.messages, fitting);
    ck_assert_uint_eq(bin_missed(bin), 2);
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

/* Page-out is turned off (0) or possible (1). */
START_TEST(a_resident_bin_yields_to_short_memory_unless_it_can_be_paged_out)
{
    begin_with_trash(_i == 0 ? 0 : BUDGET);
    delete_backlog("lost", 100);
    ck_assert_uint_eq(count_of("lost"), 100);
    w.b->memory.has_pressure = true;
    run_for(200, 10);
    ck_assert_uint_eq(count_of("lost"), _i == 0 ? 0 : 100);
    teardown();
}
END_TEST

START_TEST(a_bin_is_paged_out_before_a_queue)
{
    const uint32_t count = BUDGET / (BODY_BYTES + MESSAGE_COST_BYTES) * 6 / 10;
    delete_backlog("lost", count);
    publish_many((struct publication){0}, count);
    run_for(200, 10);
    ck_assert_uint_gt(trash_bin_from(w.state, 0)->counts.paged, 0);
    ck_assert_uint_eq(demo()->counts.paged, 0);
    ck_assert_uint_eq(count_of("lost"), count);
}
END_TEST

START_TEST(the_week_before_the_raise_survives_a_failover_and_begins_again_after_a_downgrade)
{
    broker_note_supported_version(w.b, FORMAT_VERSION_CURRENT);
    const uint64_t since_ms = supported_version_of(w.state).since_ms;
    tick(DAY_MS);
    world_fail_over(&w);
    broker_note_supported_version(w.b, FORMAT_VERSION_CURRENT);
    ck_assert_uint_eq(supported_version_of(w.state).version, FORMAT_VERSION_CURRENT);
    ck_assert_uint_eq(supported_version_of(w.state).since_ms, since_ms);
    broker_note_supported_version(w.b, TRASH_SINCE);
    ck_assert_uint_eq(supported_version_of(w.state).version, TRASH_SINCE);
    broker_note_supported_version(w.b, FORMAT_VERSION_CURRENT);
    ck_assert_uint_ge(supported_version_of(w.state).since_ms, since_ms + DAY_MS);
}
END_TEST

/* --- Evictions in the current format version --- */

static void
setup_current(void)
{
    uint64_t batch;
    setup();
    ck_assert_int_eq(broker_raise_format_version(w.b, FORMAT_VERSION_CURRENT, &batch), ST_OK);
    tick(1);
}

/* Deletes `count` new queues, which each have `messages`, without a step of the bounds. */
static void
delete_many(const char *prefix, unsigned count, unsigned messages)
{
    char name[32];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "%s%u", prefix, i);
        create_queue(&w, name);
        for (unsigned j = 0; j < messages; j++)
            publish(&w, (struct publication){j, .queue = name, .size_bytes = 16});
        delete_queue(name);
    }
}

/* Returns the details of the newest event about evictions, or "". The text is static. */
static const char *
last_eviction(void)
{
    static char text[256];
    const struct stored_event *e = events_newest_in_series(
        w.state, &(struct record_event){.action = EVENT_TRASH_EVICT, .actor_kind = ACTOR_CLUSTER});
    if (e == NULL)
        return "";
    (void)snprintf(text, sizeof text, "%.*s", (int)e->fields.details.size,
                   (const char *)e->fields.details.data);
    return text;
}

/* Reports how much space a majority and the fullest member would have without the trash. */
static void
set_space(int64_t majority_bytes, int64_t fullest_bytes)
{
    int64_t base = MARGIN_BYTES - (int64_t)w.state->trash.file_bytes;
    broker_set_free_space(w.b, STORE_BACKLOG,
                          (struct disk_space){base + majority_bytes, MARGIN_BYTES,
                                              base + fullest_bytes, MARGIN_BYTES, false});
}

/* Works like set_space() for a cluster of one node. */
static void
set_own_space(int64_t free_bytes)
{
    set_space(free_bytes, free_bytes);
    w.b->disk.space[STORE_BACKLOG].needs_all = true;
}

START_TEST(old_drops_go_before_a_smaller_purge_and_in_silence)
{
    struct bulk_result result;
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_setting(&w, SETTING_MAX_LENGTH, 1);
    publish_many((struct publication){0}, 6);
    delete_many("old", TRASH_BINS_KEPT - 1, 2);
    const struct trash_forecast f = trash_forecast(w.b, &(struct trash_arrival){.counts = {1}});
    ck_assert(f.displaces && f.lost == 0);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"),
                                 &(struct bulk){.states = BULK_STATE_WAITING}, false, &result),
                     ST_OK);
    run_for(100, 10);
    ck_assert_uint_eq(w.state->trash.bins.count, TRASH_BINS_KEPT);
    ck_assert_uint_eq(count_of("demo"), 1);
    ck_assert_str_eq(last_eviction(), "");
}
END_TEST

START_TEST(the_fewest_and_then_the_oldest_go_and_one_event_a_minute_counts_them)
{
    delete_many("old", TRASH_BINS_KEPT, 2);
    ck_assert_uint_eq(trash_forecast(w.b, &(struct trash_arrival){.counts = {1}}).lost, 1);
    ck_assert_uint_eq(trash_forecast(w.b, &(struct trash_arrival){.counts = {2}}).lost, 0);
    delete_backlog("equal", 2);
    ck_assert_uint_eq(count_of("old0"), 0);
    const char first[] = "\"count\":2,\"bin\":\"_amqp.trash.1\",\"bound\":\"bins\",\"others\":0";
    ck_assert_str_eq(last_eviction(), first);
    delete_backlog("smaller", 1);
    delete_backlog("larger", 3);
    ck_assert_uint_eq(count_of("smaller") + count_of("old1"), 0);
    world_fail_over(&w);
    run_for(EVICTION_REPORT_EVERY_MS / 2, 1000);
    ck_assert_str_eq(last_eviction(), first);
    run_for(EVICTION_REPORT_EVERY_MS, 1000);
    ck_assert_ptr_eq(strstr(last_eviction(), "\"count\":3"), last_eviction());
}
END_TEST

START_TEST(a_burst_of_empty_deletions_displaces_no_bin_with_messages)
{
    delete_many("full", TRASH_BINS_KEPT - 1, 1);
    delete_many("empty", 10000, 0);
    delete_backlog("last", 1);
    run_for(200, 10);
    uint64_t messages = 0;
    BIN_FOREACH (bin, w.state)
        messages += bin->counts.messages;
    ck_assert_uint_eq(messages, TRASH_BINS_KEPT);
    ck_assert_uint_eq(w.state->trash.bins.count, 2 * TRASH_BINS_KEPT);
    const struct queue *oldest = trash_bin_from(w.state, BIN_FIRST_NUMBER + TRASH_BINS_KEPT - 1);
    ck_assert_str_eq(oldest->bin->source_name, "empty9000");
    ck_assert_str_eq(last_eviction(), "");
}
END_TEST

START_TEST(the_forecast_counts_resident_messages)
{
    const struct trash_arrival arrival = {.counts = {600}, .resident_bytes = 60000000};
    set_space(200000000, 200000000);
    ck_assert_uint_ge(trash_forecast(w.b, &arrival).excess_bytes, 10000000);
    set_space(400000000, 400000000);
    ck_assert_uint_eq(trash_forecast(w.b, &arrival).excess_bytes, 0);
}
END_TEST

START_TEST(the_shortage_of_one_member_evicts_only_if_it_lasts)
{
    const int64_t plenty_bytes = INT64_C(1) << 40;
    delete_backlog("lost", BACKLOG);
    for (unsigned i = 0; i < 3; i++) {
        set_space(plenty_bytes, 0);
        run_for(TRASH_SHORTAGE_MS / 2, 1000);
        set_space(plenty_bytes, plenty_bytes);
        run_for(100, 10);
    }
    ck_assert_uint_eq(count_of("lost"), BACKLOG);
    set_space(plenty_bytes, 0);
    run_for(TRASH_SHORTAGE_MS + 2000, 1000);
    ck_assert_uint_eq(w.state->trash.file_bytes, 0);
    ck_assert_ptr_nonnull(strstr(last_eviction(), "\"bound\":\"disk\""));
}
END_TEST

/* The shortage lasts (0), a queue needs the space (1), or the node cannot write (2). */
START_TEST(a_short_shortage_of_the_only_node_evicts_nothing)
{
    delete_backlog("lost", BACKLOG);
    set_own_space(0);
    publish_many((struct publication){0}, 1);
    run_for(TRASH_SHORTAGE_MS / 2, 1000);
    set_own_space(INT64_C(1) << 40);
    run_for(100, 10);
    ck_assert_uint_eq(count_of("lost"), BACKLOG);
    const uint64_t file_bytes = w.state->trash.file_bytes;
    set_own_space(3 * (int64_t)file_bytes);
    run_for(100, 10);
    ck_assert_uint_eq(count_of("lost"), BACKLOG);
    if (_i == 1)
        publish_many((struct publication){0}, BACKLOG / 2);
    broker_set_disk_space(w.b, _i != 2);
    run_for(_i == 0 ? TRASH_SHORTAGE_MS + 2000 : 1000, 100);
    ck_assert_uint_lt(count_of("lost"), BACKLOG);
}
END_TEST

START_TEST(a_running_restore_keeps_its_bins)
{
    delete_backlog("lost", BACKLOG);
    delete_backlog("other", BACKLOG);
    const struct queue *bin = trash_bin_from(w.state, 0);
    const struct task_spec spec = {
        .kind = TASK_RESTORE, .bin = bin, .last_bin = bin->number, .rate = BACKLOG};
    ck_assert_uint_eq(broker_start_task(w.b, demo(), &spec), 0);
    set_space(0, 0);
    broker_set_disk_space(w.b, false);
    run_for(100, 10);
    ck_assert_uint_eq(count_of("other"), 0);
    broker_set_free_space(w.b, STORE_BACKLOG, (struct disk_space){});
    broker_set_disk_space(w.b, true);
    run_for(5000, 5);
    consume_in_order(0, BACKLOG);
}
END_TEST

static void
send_unroutable(const char *key, uint32_t size_bytes)
{
    static const uint8_t body[1000000];
    struct transaction *t = routed_publish("", key, slice_of(body, size_bytes), slice_of(NULL, 0));
    t->sends[0].is_kept = true;
    world_send(&w, transaction_request_new(t, 9, slice_of(NULL, 0)));
    tick(1);
    (void)world_drain(&w);
}

START_TEST(unroutable_messages_are_notified_once_and_reported_for_an_hour_after_the_last)
{
    for (int i = 0; i < 3; i++) {
        send_unroutable("typo", 10);
        run_for(59 * 60000, 60000);
        ck_assert(unroutable_is_reported(trash_bin_from(w.state, 0), w.b->clock.time_ms));
    }
    ck_assert_uint_eq(w.b->event_totals.added[EVENT_UNROUTABLE], 1);
    world_fail_over(&w);
    ck_assert(unroutable_is_reported(trash_bin_from(w.state, 0), w.b->clock.time_ms));
    run_for(2 * 60000, 60000);
    ck_assert(!unroutable_is_reported(trash_bin_from(w.state, 0), w.b->clock.time_ms));
    uint64_t before = w.b->event_totals.added[EVENT_UNROUTABLE];
    send_unroutable("typo", 10);
    ck_assert_uint_eq(w.b->event_totals.added[EVENT_UNROUTABLE], before + 1);
}
END_TEST

START_TEST(a_flood_leaves_space_for_other_senders_and_is_counted_exactly)
{
    const uint32_t size_bytes = 1000000, sent = BIN_RULE_MAX_BYTES / size_bytes;
    for (uint32_t i = 0; i < sent; i++)
        send_unroutable("flood", size_bytes);
    const struct queue *bin = trash_bin_from(w.state, 0);
    const uint64_t flooded = bin->counts.messages;
    ck_assert_uint_le(flooded, sent * 3 / 4 + 2);
    ck_assert_uint_ge(flooded, sent * 3 / 4 - 2);
    ck_assert_uint_eq(bin_missed(bin), sent - flooded);
    for (uint32_t i = 0; i < sent / 4; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "key-%u", i);
        send_unroutable(key, size_bytes);
    }
    ck_assert_uint_gt(bin->counts.messages, flooded);
    ck_assert_uint_le(bin->counts.messages, sent * 7 / 8 + 2);
    ck_assert_uint_eq(bin->counts.messages + bin_missed(bin), sent + sent / 4);
    ck_assert(bin_shares_admit(bin, UINT32_MAX, slice_from_text("flood"), size_bytes));
}
END_TEST

Suite *
suite_trash(void)
{
    Suite *suite = suite_create("trash");
    TCase *own = tcase_create("own setup");
    TCase *tc = tcase_create("trash");
    tcase_add_test(own, version_1_has_no_trash);
    tcase_add_loop_test(own, a_resident_bin_yields_to_short_memory_unless_it_can_be_paged_out, 0,
                        2);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, a_deleted_backlog_keeps_its_files_and_returns_in_order);
    tcase_add_test(tc, a_rollback_returns_the_messages_and_files_to_their_queue);
    tcase_add_test(tc, a_bin_ends_after_eight_days);
    tcase_add_test(tc, the_largest_source_yields_to_a_filling_disk);
    tcase_add_test(tc, many_short_lived_queues_do_not_displace_an_old_one);
    tcase_add_test(tc, a_queue_that_is_purged_every_minute_does_not_displace_a_larger_bin);
    tcase_add_test(tc, the_bin_of_a_rule_stops_at_its_size_and_counts_what_it_misses);
    tcase_add_test(tc, a_bin_is_paged_out_before_a_queue);
    tcase_add_test(
        tc, the_week_before_the_raise_survives_a_failover_and_begins_again_after_a_downgrade);
    TCase *evictions = tcase_create("evictions");
    tcase_add_checked_fixture(evictions, setup_current, teardown);
    tcase_set_timeout(evictions, 120);
    tcase_add_test(evictions, old_drops_go_before_a_smaller_purge_and_in_silence);
    tcase_add_test(evictions, the_fewest_and_then_the_oldest_go_and_one_event_a_minute_counts_them);
    tcase_add_test(evictions, a_burst_of_empty_deletions_displaces_no_bin_with_messages);
    tcase_add_test(evictions, the_forecast_counts_resident_messages);
    tcase_add_test(evictions, the_shortage_of_one_member_evicts_only_if_it_lasts);
    tcase_add_loop_test(evictions, a_short_shortage_of_the_only_node_evicts_nothing, 0, 3);
    tcase_add_test(evictions, a_running_restore_keeps_its_bins);
    TCase *unroutable = tcase_create("unroutable");
    tcase_add_checked_fixture(unroutable, setup_current, teardown);
    tcase_set_timeout(unroutable, 120);
    tcase_add_test(unroutable,
                   unroutable_messages_are_notified_once_and_reported_for_an_hour_after_the_last);
    tcase_add_test(unroutable, a_flood_leaves_space_for_other_senders_and_is_counted_exactly);
    suite_add_tcase(suite, unroutable);
    suite_add_tcase(suite, evictions);
    suite_add_tcase(suite, own);
    suite_add_tcase(suite, tc);
    return suite;
}
