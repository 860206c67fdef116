/* Tests the encoding of statistics rows. */
#include "tests/unit/queue/suites.h"

#include "queue/stats_history.h"

#define COLUMNS STATS_HISTORY_COLUMNS_MAX

static struct stats_history_row
extreme_row(uint32_t number)
{
    static const uint64_t values[] = {0, UINT64_MAX, 1, UINT64_C(1) << 63, INT64_MAX};
    struct stats_history_row row = {.at_secs = 1796000000 + (uint64_t)number / 2 * 50000};
    for (uint32_t i = 0; i < COLUMNS; i++)
        row.columns[i] = values[number * i % 5];
    return row;
}

static struct stats_history *
history_of(uint32_t count)
{
    struct stats_history *h = stats_history_new(COLUMNS);
    for (uint32_t i = 0; i < count; i++) {
        struct stats_history_row row = extreme_row(i);
        stats_history_add(h, &row);
    }
    return h;
}

static void
expect_rows(const struct stats_history *h, uint32_t first, uint32_t end)
{
    struct reader r = reader_of(stats_history_rows(h));
    struct stats_history_row row = {0};
    ck_assert_uint_eq(h->row_count, end - first);
    for (uint32_t i = first; i < end; i++) {
        struct stats_history_row expected = extreme_row(i);
        ck_assert(stats_rows_next(&r, COLUMNS, &row));
        ck_assert_mem_eq(&row, &expected, sizeof row);
    }
    ck_assert(reader_done(&r));
    const struct stats_history_row last = stats_history_last(h);
    ck_assert_mem_eq(&row, &last, sizeof row);
}

START_TEST(removing_the_last_row_restores_the_previous_state)
{
    struct stats_history *h = history_of(20);
    for (uint32_t count = 20; count-- > 0;) {
        stats_history_remove_last(h);
        expect_rows(h, 0, count);
    }
    stats_history_free(h);
}
END_TEST

START_TEST(a_tail_has_the_newest_rows)
{
    struct stats_history *h = history_of(20);
    for (uint32_t count = 0; count < 22; count++) {
        struct stats_history *tail = stats_history_tail(h, count);
        expect_rows(tail, count < 20 ? 20 - count : 0, 20);
        stats_history_free(tail);
    }
    stats_history_free(h);
}
END_TEST

START_TEST(the_encoding_round_trips_and_corruption_never_crashes)
{
    struct stats_history *h = history_of(20);
    struct bytes out = {0};
    stats_history_encode(h, &out);
    for (size_t i = 0; i < out.size; i++) {
        struct stats_history *copy = history_of(0);
        struct reader r = reader_of(slice_of(out.data, out.size));
        enum status status = stats_history_decode(copy, &r);
        ck_assert(status == ST_OK || (i > 0 && status == ST_CORRUPT));
        if (i == 0)
            expect_rows(copy, 0, 20);
        stats_history_free(copy);
        out.data[out.size - 1 - i] ^= 0x81;
    }
    stats_history_free(h);
    bytes_fini(&out);
}
END_TEST

Suite *
suite_stats_history(void)
{
    Suite *suite = suite_create("stats_history");
    TCase *tc = tcase_create("stats_history");
    tcase_add_test(tc, removing_the_last_row_restores_the_previous_state);
    tcase_add_test(tc, a_tail_has_the_newest_rows);
    tcase_add_test(tc, the_encoding_round_trips_and_corruption_never_crashes);
    suite_add_tcase(suite, tc);
    return suite;
}
