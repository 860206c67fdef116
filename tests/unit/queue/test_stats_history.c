/* Tests the storage, lookup, trimming and encoding of statistics rows
 * (queue/stats_history.h). */
#include "queue/stats_history.h"

#include "suites.h"

#include <string.h>

#define FIRST_DAY 20000u
#define DAY_SECS  86400u

struct seen {
    uint64_t count;
    struct stats_history_row first;
    struct stats_history_row last;
};

static void
visit_row(void *ctx, const struct stats_history_row *row)
{
    struct seen *seen = ctx;
    if (seen->count++ == 0)
        seen->first = *row;
    seen->last = *row;
}

static struct stats_history_row
row_at(uint64_t at_secs)
{
    struct stats_history_row row = {.at_secs = at_secs};
    for (int i = 0; i < STATS_HISTORY_COLUMNS_MAX; i++)
        row.columns[i] = 1000 + at_secs / 300 * 7919 % 50 + (uint64_t)i;
    return row;
}

static void
fill(struct stats_history *h, uint64_t rows, uint64_t step_secs)
{
    for (uint64_t i = 0; i < rows; i++) {
        struct stats_history_row row =
            row_at((uint64_t)FIRST_DAY * DAY_SECS + i * step_secs);
        stats_history_add(h, &row);
    }
}

START_TEST(ten_years_are_small_and_a_day_is_found)
{
    struct stats_history *h = stats_history_new(9);
    uint64_t rows = 3652ull * 288;
    fill(h, rows, 300);
    ck_assert_uint_eq(stats_history_row_count(h), rows);
    ck_assert_uint_lt(stats_history_size_bytes(h), rows * 16);
    struct seen seen = {0};
    stats_history_day(h, FIRST_DAY + 2000, visit_row, &seen);
    ck_assert_uint_eq(seen.count, 288);
    struct stats_history_row first = row_at((FIRST_DAY + 2000ull) * DAY_SECS);
    struct stats_history_row last = row_at((FIRST_DAY + 2001ull) * DAY_SECS - 300);
    ck_assert_mem_eq(&seen.first, &first, sizeof first);
    ck_assert_mem_eq(&seen.last, &last, sizeof last);
    memset(&seen, 0, sizeof seen);
    stats_history_day(h, FIRST_DAY - 1, visit_row, &seen);
    stats_history_day(h, FIRST_DAY + 3652, visit_row, &seen);
    ck_assert_uint_eq(seen.count, 0);
    stats_history_free(h);
}
END_TEST

START_TEST(extreme_values_round_trip)
{
    struct stats_history *h = stats_history_new(2);
    struct stats_history_row rows[4] = {{5, {0, UINT64_MAX}},
                                        {5, {UINT64_MAX, 0}},
                                        {86399, {1, UINT64_MAX / 2}},
                                        {86400, {UINT64_MAX, 7}}};
    struct seen seen = {0};
    for (int i = 0; i < 4; i++)
        stats_history_add(h, &rows[i]);
    stats_history_day(h, 0, visit_row, &seen);
    ck_assert_uint_eq(seen.count, 3);
    ck_assert_mem_eq(&seen.first, &rows[0], sizeof rows[0]);
    ck_assert_mem_eq(&seen.last, &rows[2], sizeof rows[2]);
    memset(&seen, 0, sizeof seen);
    stats_history_day(h, 1, visit_row, &seen);
    ck_assert_uint_eq(seen.count, 1);
    ck_assert_mem_eq(&seen.last, &rows[3], sizeof rows[3]);
    stats_history_free(h);
}
END_TEST

START_TEST(removing_the_last_row_restores_the_previous_state)
{
    struct stats_history *h = stats_history_new(3);
    uint32_t crcs[600];
    for (uint64_t i = 0; i < 600; i++) {
        crcs[i] = stats_history_crc(h);
        struct stats_history_row row = row_at(FIRST_DAY * (uint64_t)DAY_SECS + i * 300);
        stats_history_add(h, &row);
    }
    for (uint64_t i = 600; i > 300; i--) {
        stats_history_remove_last(h);
        ck_assert_uint_eq(stats_history_crc(h), crcs[i - 1]);
    }
    for (uint64_t i = 300; i < 600; i++) {
        ck_assert_uint_eq(stats_history_crc(h), crcs[i]);
        struct stats_history_row row = row_at(FIRST_DAY * (uint64_t)DAY_SECS + i * 300);
        stats_history_add(h, &row);
    }
    for (uint64_t i = 600; i > 0; i--)
        stats_history_remove_last(h);
    ck_assert_uint_eq(stats_history_row_count(h), 0);
    stats_history_free(h);
}
END_TEST

START_TEST(trimmed_days_can_be_restored)
{
    struct stats_history *h = stats_history_new(3);
    fill(h, 10ull * 288, 300);
    uint32_t crc = stats_history_crc(h);
    uint64_t size = stats_history_row_count(h);
    for (uint64_t day = 0; day <= 11; day++) {
        struct stats_history *cut = stats_history_cut(h, FIRST_DAY + day);
        uint64_t gone = day > 10 ? 10 : day;
        ck_assert_uint_eq(stats_history_row_count(cut), gone * 288);
        ck_assert_uint_eq(stats_history_row_count(h), size - gone * 288);
        stats_history_uncut(h, cut);
        ck_assert_uint_eq(stats_history_crc(h), crc);
        ck_assert_uint_eq(stats_history_row_count(h), size);
    }
    stats_history_trim(h, FIRST_DAY + 9);
    ck_assert_uint_eq(stats_history_row_count(h), 288);
    struct stats_history_row row = row_at((FIRST_DAY + 10ull) * DAY_SECS);
    stats_history_add(h, &row);
    stats_history_trim(h, UINT64_MAX);
    ck_assert_uint_eq(stats_history_row_count(h), 0);
    stats_history_add(h, &row);
    ck_assert_uint_eq(stats_history_row_count(h), 1);
    stats_history_free(h);
}
END_TEST

START_TEST(a_day_may_take_several_blocks)
{
    struct stats_history *h = stats_history_new(9);
    fill(h, 20000, 1);
    ck_assert_uint_gt(stats_history_block_count(h), 1);
    struct seen seen = {0};
    stats_history_day(h, FIRST_DAY, visit_row, &seen);
    ck_assert_uint_eq(seen.count, 20000);
    struct stats_history_row last = row_at((uint64_t)FIRST_DAY * DAY_SECS + 19999);
    ck_assert_mem_eq(&seen.last, &last, sizeof last);
    stats_history_free(h);
}
END_TEST

/* A block of statistics rows is valid only if it starts after the previous block has
 * ended. In this test, the second block of a day ends after the first but overlaps
 * it. */
START_TEST(a_block_that_begins_before_the_last_row_is_refused)
{
    struct bytes out = {0};
    struct stats_history *h = stats_history_new(9);
    struct stats_history *late = stats_history_new(9);
    uint64_t day_secs = (uint64_t)FIRST_DAY * DAY_SECS;
    for (uint64_t i = 0; i < 2; i++) {
        struct stats_history_row row = row_at(day_secs + 100 + i * 200);
        struct stats_history_row later = row_at(day_secs + 200 + i * 200);
        stats_history_add(h, &row);
        stats_history_add(late, &later);
    }
    stats_history_block_encode(late, 0, &out);
    struct reader r = reader_of(slice_of(out.data, out.size));
    ck_assert_int_eq(stats_history_block_decode(h, &r), ST_CORRUPT);
    ck_assert_uint_eq(stats_history_row_count(h), 2);
    stats_history_free(h);
    stats_history_free(late);
    bytes_fini(&out);
}
END_TEST

START_TEST(the_encoding_round_trips_and_corruption_never_crashes)
{
    struct stats_history *h = stats_history_new(3);
    struct stats_history *again = NULL;
    struct bytes out = {0};
    fill(h, 40, 7200);
    stats_history_encode(h, &out);
    struct reader r = reader_of(slice_of(out.data, out.size));
    ck_assert_int_eq(stats_history_decode(&r, &again), ST_OK);
    ck_assert(reader_done(&r));
    ck_assert_uint_eq(stats_history_crc(again), stats_history_crc(h));
    struct stats_history_row row = row_at((uint64_t)(FIRST_DAY + 9) * DAY_SECS);
    stats_history_add(h, &row);
    stats_history_add(again, &row);
    ck_assert_uint_eq(stats_history_crc(again), stats_history_crc(h));
    stats_history_free(again);
    for (size_t size = 0; size < out.size; size++) {
        r = reader_of(slice_of(out.data, size));
        ck_assert_int_eq(stats_history_decode(&r, &again), ST_CORRUPT);
    }
    for (size_t bit = 0; bit < out.size * 8; bit++) {
        out.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        r = reader_of(slice_of(out.data, out.size));
        if (stats_history_decode(&r, &again) == ST_OK)
            stats_history_free(again);
        out.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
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
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, ten_years_are_small_and_a_day_is_found);
    tcase_add_test(tc, extreme_values_round_trip);
    tcase_add_test(tc, removing_the_last_row_restores_the_previous_state);
    tcase_add_test(tc, trimmed_days_can_be_restored);
    tcase_add_test(tc, a_day_may_take_several_blocks);
    tcase_add_test(tc, a_block_that_begins_before_the_last_row_is_refused);
    tcase_add_test(tc, the_encoding_round_trips_and_corruption_never_crashes);
    suite_add_tcase(suite, tc);
    return suite;
}
