/* Tests the bounds of the trash, and that its bins survive rollbacks and failovers. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"

#include "broker/core/internal.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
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
                                     MARGIN_BYTES + file_bytes, MARGIN_BYTES};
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

START_TEST(a_queue_that_is_purged_every_minute_does_not_displace_a_younger_one)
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
    tcase_add_test(tc, a_queue_that_is_purged_every_minute_does_not_displace_a_younger_one);
    tcase_add_test(tc, the_bin_of_a_rule_stops_at_its_size_and_counts_what_it_misses);
    tcase_add_test(tc, a_bin_is_paged_out_before_a_queue);
    suite_add_tcase(suite, own);
    suite_add_tcase(suite, tc);
    return suite;
}
