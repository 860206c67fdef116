/* Tests the timing of file operations with given times. */
#include "base/io_watch.h"

#include "base/minmax.h"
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
    return max_u64(io_watch_check(w, *now_ms), io_watch_take_run(w));
}

START_TEST(slow_reads_are_reported_within_three_seconds)
{
    for (uint64_t took_ms = IO_WATCH_READ_MS; took_ms < 1000; took_ms++) {
        struct io_watch w = {0};
        uint64_t now_ms = 5000;
        while (now_ms < 8000 && read_and_check(&w, &now_ms, took_ms) < IO_WATCH_RUN_MS)
            ;
        ck_assert_uint_ge(now_ms, 7000);
        ck_assert_uint_lt(now_ms, 8000);
    }
}
END_TEST

START_TEST(cached_reads_do_not_hide_slow_reads)
{
    struct io_watch w = {0};
    uint64_t now_ms = 5000;
    for (int i = 0; i < 5; i++) {
        ck_assert_uint_eq(read_and_check(&w, &now_ms, 465), 465);
        ck_assert_uint_eq(read_and_check(&w, &now_ms, 0), 0);
    }
    ck_assert_uint_ge(read_and_check(&w, &now_ms, 465), IO_WATCH_RUN_MS);
}
END_TEST

/* The thread is never idle, its fsyncs are long, and every fourth read waits for the device. */
START_TEST(a_saturated_disk_is_not_slow)
{
    struct io_watch w = {0};
    uint64_t now_ms = 5000;
    for (int i = 0; i < 200; i++) {
        io_watch_begin(&w, now_ms);
        now_ms += 400;
        io_watch_end(&w, now_ms);
        ck_assert_uint_eq(read_and_check(&w, &now_ms, i % 4 == 0 ? 300 : 99), 400);
    }
}
END_TEST

START_TEST(two_pauses_of_the_process_are_not_a_run_of_slow_reads)
{
    struct io_watch w = {0};
    uint64_t now_ms = 5000;
    for (int i = 0; i < 2; i++)
        ck_assert_uint_eq(read_and_check(&w, &now_ms, 60000), IO_WATCH_GAP_MS);
}
END_TEST

Suite *
suite_io_watch(void)
{
    Suite *suite = suite_create("io_watch");
    TCase *tcase = tcase_create("io_watch");
    tcase_add_test(tcase, an_operation_is_reported_while_it_runs_and_once_afterwards);
    tcase_add_test(tcase, a_pause_of_the_process_is_not_a_slow_operation);
    tcase_add_test(tcase, slow_reads_are_reported_within_three_seconds);
    tcase_add_test(tcase, cached_reads_do_not_hide_slow_reads);
    tcase_add_test(tcase, a_saturated_disk_is_not_slow);
    tcase_add_test(tcase, two_pauses_of_the_process_are_not_a_run_of_slow_reads);
    suite_add_tcase(suite, tcase);
    return suite;
}
