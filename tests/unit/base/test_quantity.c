/* Tests the parser and the formatter of integers, durations and sizes. */
#include "base/text/quantity.h"
#include "suites.h"

START_TEST(values_are_converted_to_their_unit)
{
    static const struct {
        const char *name;
        const char *text;
        uint64_t value;
        const char *formatted;
    } rows[] = {
        {"count", "18446744073709551615", UINT64_MAX, "18446744073709551615"},
        {"max-replays-per-day", "060", 60, "60"},
        {"lease-secs", "60", 60, "1m"},
        {"lease-secs", "1h30m", 5400, "90m"},
        {"lease-secs", "2000ms", 2, "2s"},
        {"lease-secs", "0d", 0, "0"},
        {"election-timeout-ms", "1m5ms", 60005, "60005ms"},
        {"archive-days", "48h", 2, "2d"},
        {"max-ws-msg-len", "256KiB", 262144, "256KiB"},
        {"resident-bytes", "2MB", 2000000, "2MB"},
        {"max-messages-memory", "1024GiB", UINT64_C(1) << 40, "1TiB"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        enum unit unit = quantity_unit_of(rows[i].name);
        uint64_t value = 0;
        ck_assert_msg(quantity_parse(slice_from_text(rows[i].text), unit, &value), "row %zu", i);
        ck_assert_uint_eq(value, rows[i].value);
        struct quantity_text formatted = quantity_format(value, unit);
        ck_assert_str_eq(formatted.text, rows[i].formatted);
    }
}
END_TEST

START_TEST(malformed_inexact_and_overflowing_values_are_rejected)
{
    /* clang-format off */
    static const char *const texts[][12] = {
        [UNIT_NONE] = {"", "-1", "+1", " 1", "1 ", "1s", "1B", "0x1", "18446744073709551616"},
        [UNIT_MS] = {"1s18446744073709551615ms", "1ms1ms"},
        [UNIT_SECS] = {"h", "1h30", "1m1h", "1h1h", "1.5h", "500ms", "1M", "1KiB", "213503982335d"},
        [UNIT_DAYS] = {"36h"},
        [UNIT_BYTES] = {"1m", "1K", "1Mb", "16777216TiB"},
    };
    /* clang-format on */
    uint64_t value = 7;
    for (enum unit unit = 0; unit < COUNT_OF(texts); unit++)
        for (const char *const *text = texts[unit]; *text != NULL; text++)
            ck_assert_msg(!quantity_parse(slice_from_text(*text), unit, &value), "%s", *text);
    ck_assert_uint_eq(value, 7);
}
END_TEST

START_TEST(formatted_values_are_parsed_exactly)
{
    uint64_t seed = 1;
    for (unsigned i = 0; i < 2000; i++) {
        enum unit unit = i % (UNIT_BYTES + 1);
        uint64_t value = random_next(&seed) >> i % 64 << i % 41;
        uint64_t parsed = 0;
        struct quantity_text formatted = quantity_format(value, unit);
        ck_assert(quantity_parse(slice_from_text(formatted.text), unit, &parsed));
        ck_assert_uint_eq(parsed, value);
    }
}
END_TEST

Suite *
suite_quantity(void)
{
    const TTest *tests[] = {values_are_converted_to_their_unit,
                            malformed_inexact_and_overflowing_values_are_rejected,
                            formatted_values_are_parsed_exactly};
    return suite_of("quantity", tests, COUNT_OF(tests));
}
