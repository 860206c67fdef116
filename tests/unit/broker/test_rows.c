/* Tests of rows of statistics: what a queue that nobody uses costs. */
#include "tests/unit/broker/calls.h"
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
    calls_begin(&w);
}

static void
teardown(void)
{
    calls_end(&w);
}

static void
pass(int periods)
{
    for (int i = 0; i < periods; i++) {
        world_tick(&w, PERIOD_MS);
        world_commit(&w);
    }
}

/* Fails unless they are a period apart, and gives how many have messages. */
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

START_TEST(a_queue_that_nobody_uses_stores_one_row_and_shows_them_all)
{
    uint32_t count = 0;
    pass(20);
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->stats), 1);
    ck_assert_uint_eq(read_today(&count), 0);
    ck_assert_uint_eq(count, 20);
    send_text(&w, "one", 0);
    pass(3);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    pass(7);
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->stats), 5);
    ck_assert_uint_eq(read_today(&count), 3);
    ck_assert_uint_eq(count, 30);
    pass(288); /* yesterday ended so, and today nothing was written */
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->stats), 5);
    ck_assert_uint_eq(read_today(&count), 0);
    ck_assert_uint_eq(count, 30 + 1); /* with that of midnight */
}
END_TEST

START_TEST(a_usage_row_is_no_use_of_its_queue)
{
    pass(100);
    uint64_t count = stats_history_row_count(world_queue(&w)->usage);
    pass(100);
    ck_assert_uint_eq(stats_history_row_count(world_queue(&w)->usage), count);
}
END_TEST

START_TEST(rows_of_many_queues_are_made_in_several_turns)
{
    char name[] = "q000";
    for (int i = 0; i < 2 * TICK_ROWS_MAX; i++) {
        name[1] = (char)('0' + i / 100);
        name[2] = (char)('0' + i / 10 % 10);
        name[3] = (char)('0' + i % 10);
        create_queue(&w, name);
    }
    world_tick(&w, PERIOD_MS);
    uint64_t rows = 0;
    for (int turn = 0; turn < 4; turn++) {
        uint64_t before = rows;
        rows = 0;
        LIST_FOREACH (node, &w.state->queues)
            rows += stats_history_row_count(
                CONTAINER_OF(node, struct queue, in_state)->stats);
        ck_assert_uint_le(rows - before, TICK_ROWS_MAX);
        world_tick(&w, 1);
        world_commit(&w);
    }
    ck_assert_uint_eq(rows, 2 * TICK_ROWS_MAX + 1);
}
END_TEST

Suite *
suite_rows(void)
{
    Suite *suite = suite_create("rows");
    TCase *tc = tcase_create("rows");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_queue_that_nobody_uses_stores_one_row_and_shows_them_all);
    tcase_add_test(tc, rows_of_many_queues_are_made_in_several_turns);
    tcase_add_test(tc, a_usage_row_is_no_use_of_its_queue);
    suite_add_tcase(suite, tc);
    return suite;
}
