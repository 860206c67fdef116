/* Tests the formatting and parsing of HTTP dates and ISO 8601 basic timestamps. */
#include "protocol/http/date.h"

#include "tests/unit/protocol/http/suites.h"

static const struct {
    uint64_t secs;
    const char *date;
    const char *timestamp;
} dates[] = {
    {0, "Thu, 01 Jan 1970 00:00:00 GMT", "19700101T000000Z"},
    {784111777, "Sun, 06 Nov 1994 08:49:37 GMT", "19941106T084937Z"},
    {951782400, "Tue, 29 Feb 2000 00:00:00 GMT", "20000229T000000Z"},
    {1798761599, "Thu, 31 Dec 2026 23:59:59 GMT", "20261231T235959Z"},
    {4107542400, "Mon, 01 Mar 2100 00:00:00 GMT", "21000301T000000Z"},
};

START_TEST(a_date_is_written_and_read)
{
    for (size_t i = 0; i < COUNT_OF(dates); i++) {
        struct bytes out = {0};
        http_date_format(dates[i].secs * 1000 + 999, &out);
        ck_assert_str_eq(text_of(&out), dates[i].date);
        bytes_fini(&out);
        uint64_t ms = 1;
        ck_assert_int_eq(http_date_parse(slice_from_text(dates[i].date), &ms), ST_OK);
        ck_assert_uint_eq(ms, dates[i].secs * 1000);
        ck_assert_int_eq(http_timestamp_parse(slice_from_text(dates[i].timestamp), &ms), ST_OK);
        ck_assert_uint_eq(ms, dates[i].secs * 1000);
    }
}
END_TEST

START_TEST(invalid_dates_are_refused)
{
    static const char *const wrong[] = {
        "",
        "yesterday",
        "Sun, 06 Nov 1994 08:49:37 UTC",
        "Sun, 06 Nov 1994 08:49:37 GMT ",
        "Sun, 6 Nov 1994 08:49:37 GMT",
        "Sun, 06 Nuv 1994 08:49:37 GMT",
        "Sun, 00 Nov 1994 08:49:37 GMT",
        "Sun, 31 Nov 1994 08:49:37 GMT",
        "Thu, 29 Feb 2100 08:49:37 GMT",
        "Sun, 06 Nov 1969 08:49:37 GMT",
        "Sun, 06 Nov 1994 24:49:37 GMT",
        "Sun, 06 Nov 1994 08:60:37 GMT",
        "Sun, 06 Nov 1994 08:49:61 GMT",
        "Sunday, 06-Nov-94 08:49:37 GMT",
        "19941106T084937",
        "19941306T084937Z",
        "19940006T084937Z",
        "1994-11-06T08:49Z",
    };
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        uint64_t ms = 7;
        ck_assert_int_eq(http_date_parse(slice_from_text(wrong[i]), &ms), ST_INVALID);
        ck_assert_int_eq(http_timestamp_parse(slice_from_text(wrong[i]), &ms), ST_INVALID);
        ck_assert_uint_eq(ms, 7);
    }
}
END_TEST

Suite *
suite_date(void)
{
    const TTest *const tests[] = {a_date_is_written_and_read, invalid_dates_are_refused};
    return suite_of("date", tests, COUNT_OF(tests));
}
