/* Tests the timing of file operations with given times. */
#include "base/io_watch.h"

#include "suites.h"

START_TEST(an_operation_is_reported_while_it_runs_and_once_afterwards)
{
    struct io_watch w = {0};
    io_watch_begin(&w, 5000);
    for (uint64_t ms = 0; ms < 1000; ms += 100)
        ck_assert_uint_eq(io_watch_check(&w, 5000 + ms), ms);
    io_watch_end(&w, 6000);
    io_watch_begin(&w, 6000);
    io_watch_end(&w, 6001);
    ck_assert_uint_eq(io_watch_check(&w, 6050), 1000);
    ck_assert_uint_eq(io_watch_check(&w, 6100), 0);
}
END_TEST

START_TEST(a_pause_of_the_process_is_not_a_slow_operation)
{
    struct io_watch w = {0};
    io_watch_begin(&w, 5000);
    ck_assert_uint_eq(io_watch_check(&w, 5000), 0);
    ck_assert_uint_eq(io_watch_check(&w, 65000), IO_WATCH_GAP_MS);
    io_watch_end(&w, 65001);
    ck_assert_uint_eq(io_watch_check(&w, 65002), IO_WATCH_GAP_MS + 2);
}
END_TEST

static uint64_t
read_and_check(struct io_watch *w, uint64_t *now_ms, uint64_t took_ms)
{
    io_watch_begin(w, *now_ms);
    *now_ms += took_ms;
    io_watch_end_read(w, *now_ms);
    return io_watch_check(w, *now_ms);
}

START_TEST(only_consecutive_slow_reads_add_up)
{
    struct io_watch w = {0};
    uint64_t now_ms = 5000;
    for (int round = 0; round < 3; round++) {
        ck_assert_uint_eq(read_and_check(&w, &now_ms, 99), 99);
        for (int i = 0; i < 9; i++)
            ck_assert_uint_eq(read_and_check(&w, &now_ms, 200), 200);
    }
    ck_assert_uint_eq(read_and_check(&w, &now_ms, 200), 2000);
}
END_TEST

Suite *
suite_io_watch(void)
{
    Suite *suite = suite_create("io_watch");
    TCase *tcase = tcase_create("io_watch");
    tcase_add_test(tcase, an_operation_is_reported_while_it_runs_and_once_afterwards);
    tcase_add_test(tcase, a_pause_of_the_process_is_not_a_slow_operation);
    tcase_add_test(tcase, only_consecutive_slow_reads_add_up);
    suite_add_tcase(suite, tcase);
    return suite;
}
