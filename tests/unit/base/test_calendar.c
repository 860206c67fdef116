/* Tests the parsing of absolute and relative times. */
#include "base/text/calendar.h"

#include "suites.h"

#define NOW_MS UINT64_C(1800000000000)

START_TEST(absolute_and_relative_times_are_parsed)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } rows[] = {
        {"1970-01-01", 0},
        {"2028-02-29", 1835395200000},
        {"2026-11-09T10:00Z", 1794218400000},
        {"2026-11-09T11:00:30.5+01:00", 1794218430500},
        {"2026-12-31T23:59:59.250999999-09:30", 1798795799250},
        {"now", NOW_MS},
        {"90s ago", NOW_MS - 90000},
        {"1d2h3m4s ago", NOW_MS - 93784000},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        uint64_t ms = 1;
        ck_assert_int_eq(calendar_parse(rows[i].text, NOW_MS, &ms), ST_OK);
        ck_assert_uint_eq(ms, rows[i].ms);
    }
}
END_TEST

START_TEST(invalid_times_are_refused)
{
    static const char *const texts[] = {
        "",
        " ago",
        "h ago",
        "5 ago",
        "2h",
        "2hnow",
        "2m1h ago",
        "-2h ago",
        "2h ago ",
        "999999999d ago",
        "99999999999s ago",
        "2026-02-29",
        "2026-13-01",
        "2026-1-1",
        "2026-11-09T",
        "2026-11-09T10:00",
        "2026-11-09T24:00Z",
        "2026-11-09T10:00:00.Z",
        "2026-11-09T10:00Zx",
        "1970-01-01T00:00+01:00",
        "1794218400",
    };
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        uint64_t ms = 0;
        ck_assert_msg(calendar_parse(texts[i], NOW_MS, &ms) == ST_INVALID, "'%s'", texts[i]);
    }
}
END_TEST

Suite *
suite_calendar(void)
{
    const TTest *const tests[] = {
        absolute_and_relative_times_are_parsed,
        invalid_times_are_refused,
    };
    return suite_of("calendar", tests, COUNT_OF(tests));
}
