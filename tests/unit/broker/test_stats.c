/* Tests the stats history, in particular the storage that an idle queue uses. */
#include "tests/unit/broker/api_helpers.h"
#include "tests/unit/broker/suites.h"

#include "base/mem.h"
#include "broker/internal.h"
#include "broker/stats.h"
#include "queue/stats_history.h"

#define PERIOD_MS 300000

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
advance(int periods)
{
    for (int i = 0; i < periods; i++) {
        world_tick(&w, PERIOD_MS);
        world_commit(&w);
    }
}

/* Checks that today's rows are one period apart, and returns the number of rows with
 * messages. */
static uint32_t
read_today(uint32_t *ret_count)
{
    struct stats_row_view *rows = NULL;
    uint32_t busy = 0;
    uint64_t today = w.b->clock.time_ms / STATS_DAY_MS;
    ck_assert_int_eq(stats_read(w.b, leader_queue_of(world_queue(&w)), false, today,
                                &rows, ret_count),
                     ST_OK);
    for (uint32_t i = 0; i < *ret_count; i++) {
        busy += rows[i].columns[0] > 0;
        if (i > 0)
            ck_assert_uint_eq(rows[i].at_secs, rows[i - 1].at_secs + PERIOD_MS / 1000);
    }
    mem_free(rows);
    return busy;
}

START_TEST(an_idle_queue_stores_one_row_and_reports_every_period)
{
    uint32_t count = 0;
    advance(20);
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->stats), 1);
    ck_assert_uint_eq(read_today(&count), 0);
    ck_assert_uint_eq(count, 20);
    send_text(&w, "one", 0);
    advance(3);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    advance(7);
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->stats), 5);
    ck_assert_uint_eq(read_today(&count), 3);
    ck_assert_uint_eq(count, 30);
    advance(288); /* The queue was idle yesterday, and no row is stored today. */
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->stats), 5);
    ck_assert_uint_eq(read_today(&count), 0);
    ck_assert_uint_eq(count, 30 + 1); /* This includes the row at midnight. */
}
END_TEST

START_TEST(a_usage_row_does_not_count_as_queue_activity)
{
    advance(100);
    uint64_t count = stats_history_row_count(world_queue(&w)->usage);
    advance(100);
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->usage), count);
}
END_TEST

START_TEST(rows_of_many_queues_are_written_over_several_ticks)
{
    enum { TICK_ROWS = 256 };
    char name[] = "q000";
    for (int i = 0; i < 2 * TICK_ROWS; i++) {
        name[1] = (char)('0' + i / 100);
        name[2] = (char)('0' + i / 10 % 10);
        name[3] = (char)('0' + i % 10);
        create_queue(&w, name);
    }
    w.b->work.limits[WORK_TIMERS].class_steps = TICK_ROWS * WORK_DECISION_STEPS;
    world_tick(&w, PERIOD_MS);
    uint64_t rows = 0;
    for (int tick = 0; tick < 20; tick++) {
        uint64_t before = rows;
        rows = 0;
        LIST_FOREACH (node, &w.state->queues)
            rows += stats_history_row_count(
                CONTAINER_OF(node, struct queue, in_state)->stats);
        ck_assert_uint_le(rows - before, TICK_ROWS);
        world_tick(&w, 1);
        world_commit(&w);
    }
    ck_assert_uint_eq(rows, 2 * TICK_ROWS + 1);
}
END_TEST

Suite *
suite_stats(void)
{
    Suite *suite = suite_create("stats");
    TCase *tc = tcase_create("stats");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, an_idle_queue_stores_one_row_and_reports_every_period);
    tcase_add_test(tc, rows_of_many_queues_are_written_over_several_ticks);
    tcase_add_test(tc, a_usage_row_does_not_count_as_queue_activity);
    suite_add_tcase(suite, tc);
    return suite;
}
