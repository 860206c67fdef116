/* Tests cron expressions and time zones. Tests with the system's tzdata use past dates, which new
 * laws cannot change. */
#include "base/text/calendar.h"
#include "base/text/cron.h"

#include "suites.h"

#define NEW_YORK "EST5EDT,M3.2.0,M11.1.0"

static uint64_t
ms_of(const char *text)
{
    uint64_t ms = 0;
    ck_assert_int_eq(calendar_parse(text, 0, &ms), ST_OK);
    return ms;
}

static struct cron
cron_of(const char *text)
{
    struct cron cron;
    struct bytes error = {0};
    ck_assert_msg(cron_parse(slice_from_text(text), &cron, &error) == ST_OK, "%s", text);
    return cron;
}

/* The positions in a file from slim_file(). */
enum {
    AT_VERSION = 4,
    AT_LEAPS = 79,
    AT_COUNT = 83,
    AT_TIMES = 95,
    AT_INDEXES = 111,
    AT_TYPES = 113
};

/* Returns a file whose offset is 60 s at first, 120 s from the time 100, and 180 s from 200. */
static struct bytes
slim_file(const char *footer)
{
    struct bytes file = {0};
    for (uint32_t transitions = 0; transitions <= 2; transitions += 2) {
        bytes_put_text(&file, "TZif3");
        memset(bytes_extend(&file, 27), 0, 27);
        bytes_put_u32be(&file, transitions);
        bytes_put_u32be(&file, transitions + 1);
        bytes_put_u32be(&file, 1);
        for (uint64_t i = 1; i <= transitions; i++)
            bytes_put_u64be(&file, 100 * i);
        bytes_put(&file, "\1\2", transitions);
        for (uint32_t i = 1; i <= transitions + 1; i++) {
            bytes_put_u32be(&file, 60 * i);
            bytes_put_u16be(&file, 0);
        }
        bytes_put_u8(&file, 0);
    }
    bytes_printf(&file, "\n%s\n", footer);
    return file;
}

static struct bytes
system_file(const char *name)
{
    char path[128];
    (void)snprintf(path, sizeof(path), "/usr/share/zoneinfo/%s", name);
    FILE *stream = fopen(path, "re");
    ck_assert_msg(stream != NULL, "%s is missing: install tzdata", path);
    struct bytes file = {0};
    bytes_reserve(&file, ZONE_FILE_MAX_BYTES);
    file.size = fread(file.data, 1, ZONE_FILE_MAX_BYTES, stream);
    (void)fclose(stream);
    return file;
}

static struct zone
zone_of(const struct bytes *file)
{
    struct zone zone;
    ck_assert_int_eq(zone_parse(bytes_slice(file), &zone), ST_OK);
    return zone;
}

/* Checks that each of the times is the next occurrence from any start since the time before it. */
static void
check_times(const char *zone_name, const char *text, const char *const *times)
{
    struct bytes file = system_file(zone_name);
    struct zone zone = zone_of(&file);
    struct cron cron = cron_of(text);
    for (; times[1] != NULL; times++) {
        uint64_t from_ms = ms_of(times[0]);
        uint64_t due_ms = ms_of(times[1]);
        for (uint64_t i = 0; i <= 200; i++) {
            uint64_t ms = from_ms + (due_ms - 1 - from_ms) * i / 200;
            ck_assert_int_eq(cron_next(&cron, &zone, ms, &ms), ST_OK);
            ck_assert_msg(ms == due_ms, "%s in %s: expected %s", text, zone_name, times[1]);
        }
    }
    bytes_fini(&file);
}

#define CHECK(zone, text, ...) check_times(zone, text, (const char *const[]){__VA_ARGS__, NULL})

START_TEST(lists_ranges_steps_names_and_macros_select_times)
{
    CHECK("UTC", "* * * * *", "1970-01-01", "1970-01-01T00:01Z");
    CHECK("UTC", " 05,10-50/30\t9  * * * ", "2024-01-01", "2024-01-01T09:05Z", "2024-01-01T09:10Z",
          "2024-01-01T09:40Z", "2024-01-02T09:05Z");
    CHECK("UTC", "0 0 1 JUL-dec/5 *", "2024-01-01", "2024-07-01", "2024-12-01", "2025-07-01");
    CHECK("UTC", "0 0 * * Sat-sun", "2024-01-01", "2024-01-06", "2024-01-07", "2024-01-13");
    CHECK("UTC", "*/60 */24 * * 7", "2024-01-01", "2024-01-07", "2024-01-14");
    CHECK("UTC", "@hourly", "2024-01-01", "2024-01-01T01:00Z");
    CHECK("UTC", "@weekly", "2024-01-01", "2024-01-07", "2024-01-14");
    CHECK("UTC", "@monthly", "2024-01-01", "2024-02-01");
    CHECK("UTC", "@yearly", "2024-01-01", "2025-01-01");
}
END_TEST

START_TEST(steps_can_follow_a_value_and_ranges_can_wrap)
{
    CHECK("UTC", "5/20 * * * ?", "2024-01-01", "2024-01-01T00:05Z", "2024-01-01T00:25Z",
          "2024-01-01T00:45Z", "2024-01-01T01:05Z");
    CHECK("UTC", "0 23-1 * * *", "2024-01-01", "2024-01-01T01:00Z", "2024-01-01T23:00Z",
          "2024-01-02");
    CHECK("UTC", "0 22-2/3 * * *", "2024-01-01", "2024-01-01T01:00Z", "2024-01-01T22:00Z");
    CHECK("UTC", "0 0 31-1 dec-jan *", "2024-01-01", "2024-01-31", "2024-12-01", "2024-12-31",
          "2025-01-01");
    CHECK("UTC", "0 0 * * 6-1", "2024-01-01", "2024-01-06", "2024-01-07", "2024-01-08",
          "2024-01-13");
    CHECK("Europe/Berlin", "30 0/1 * * *", "2021-10-31", "2021-10-31T02:30+02:00",
          "2021-10-31T02:30+01:00");
}
END_TEST

START_TEST(further_fields_are_seconds_or_a_year)
{
    CHECK("UTC", "10/25 * * * * *", "2024-01-01", "2024-01-01T00:00:10Z", "2024-01-01T00:00:35Z",
          "2024-01-01T00:01:10Z");
    CHECK("UTC", "0 0 12 * * ?", "2024-01-01", "2024-01-01T12:00Z", "2024-01-02T12:00Z");
    CHECK("UTC", "0 0 12 * ? *", "2024-01-01", "2024-01-12", "2024-02-12");
    CHECK("UTC", "cron(0 12 * * ? *)", "2024-01-01", "2024-01-01T12:00Z", "2024-01-02T12:00Z");
    CHECK("UTC", "0 18 ? * MON-FRI *", "2024-01-05", "2024-01-05T18:00Z", "2024-01-08T18:00Z");
    CHECK("UTC", "59 15 10 ? * FRI#3 *", "2024-01-01", "2024-01-19T10:15:59Z");
    CHECK("UTC", "0 0 0 * * 0,6", "2024-01-01", "2024-01-06", "2024-01-07", "2024-01-13");
    CHECK("Europe/Berlin", "15,45 30 2 * * *", "2021-03-28", "2021-03-28T03:00+02:00",
          "2021-03-29T02:30:15+02:00");
}
END_TEST

START_TEST(one_day_field_suffices_unless_one_starts_with_an_asterisk)
{
    CHECK("UTC", "0 0 1-31/10 * fri", "2024-01-01", "2024-01-05", "2024-01-11", "2024-01-12");
    CHECK("UTC", "0 0 */10 * fri", "2024-01-01", "2024-03-01", "2024-05-31");
    CHECK("UTC", "0 0 30 2 mon", "2024-01-01", "2024-02-05");
    CHECK("UTC", "0 0 29 2 */7", "2061-01-01", "2088-02-29", "2128-02-29");
}
END_TEST

START_TEST(last_days_and_numbered_weekdays_follow_the_month)
{
    CHECK("UTC", "0 0 L 2 *", "2023-01-01", "2023-02-28", "2024-02-29");
    CHECK("UTC", "0 0 * * 5L", "2024-04-01", "2024-04-26", "2024-05-31");
    CHECK("UTC", "0 0 * * 7#2,mon#5", "2024-01-01", "2024-01-14", "2024-01-29", "2024-02-11",
          "2024-03-10");
}
END_TEST

START_TEST(a_skipped_fixed_time_occurs_once_at_the_end_of_the_gap)
{
    CHECK("Europe/Berlin", "0,30 2 * * *", "2021-03-28", "2021-03-28T03:00+02:00",
          "2021-03-29T02:00+02:00");
    CHECK("Australia/Lord_Howe", "15,45 2 * * *", "2021-10-02", "2021-10-03T02:30+11:00",
          "2021-10-03T02:45+11:00");
    CHECK("America/Sao_Paulo", "@daily", "2018-11-04", "2018-11-04T01:00-02:00",
          "2018-11-05T00:00-02:00");
    CHECK("Pacific/Apia", "0 12 * * *", "2011-12-29T12:00-10:00", "2011-12-31T00:00+14:00",
          "2011-12-31T12:00+14:00");
}
END_TEST

START_TEST(a_repeated_fixed_time_occurs_once)
{
    CHECK("Europe/Berlin", "30 2 * * *", "2021-10-31", "2021-10-31T02:30+02:00",
          "2021-11-01T02:30+01:00");
    CHECK("Europe/Berlin", "0 3 * * *", "2021-10-31", "2021-10-31T03:00+01:00");
    CHECK("Australia/Lord_Howe", "45 1 * * *", "2021-04-03", "2021-04-04T01:45+11:00",
          "2021-04-05T01:45+10:30");
}
END_TEST

START_TEST(wildcard_times_follow_the_clock)
{
    CHECK("Europe/Berlin", "30 * * * *", "2021-10-31", "2021-10-31T02:30+02:00",
          "2021-10-31T02:30+01:00");
    CHECK("Europe/Berlin", "* 2 * * *", "2021-03-28", "2021-03-29T02:00+02:00");
    CHECK("Australia/Lord_Howe", "@hourly", "2021-10-03T01:00+10:30", "2021-10-03T03:00+11:00");
    CHECK("Pacific/Apia", "* * 30 * *", "2011-12-29", "2012-01-30T00:00+14:00");
}
END_TEST

START_TEST(the_search_ends_if_the_zone_skips_every_match)
{
    struct bytes file = slim_file(NEW_YORK);
    struct zone zone = zone_of(&file);
    struct cron cron = cron_of("* 2 * 3 0#2");
    uint64_t ms = 0;
    ck_assert_int_eq(cron_next(&cron, &zone, 0, &ms), ST_NOTFOUND);
    ck_assert_int_eq(cron_next(&cron, &zone, UINT64_MAX, &ms), ST_RANGE);
    ck_assert_int_eq(cron_next(&cron, &(struct zone){0}, 0, &ms), ST_OK);
    ck_assert_uint_eq(ms, ms_of("1970-03-08T02:00Z"));
    bytes_fini(&file);
}
END_TEST

START_TEST(errors_name_the_value_and_the_rule)
{
    char long_text[CRON_TEXT_MAX_BYTES + 2] = {0};
    memset(long_text, '1', CRON_TEXT_MAX_BYTES + 1);
    const char *const rows[][2] = {
        {"", "\"\" must have five fields"},
        {"0 0 0 * * * * *", "\"0 0 0 * * * * *\" must have five fields"},
        {"60 * * * * *", "second \"60\""},
        {"? * * * *", "minute \"?\""},
        {"0 0 9 ? * 2-6", "\"MON-FRI\" if it is from Quartz or EventBridge, or \"TUE-SAT\" if"},
        {"0 9 ? * 6#3,1L *", "\"FRI#3,SUNL\" if it is from Quartz or EventBridge, or \"SAT#3,MONL"},
        {"0 9 ? * 7", "\"SAT\" if it is from Quartz or EventBridge, or \"SUN\" if"},
        {"0 0 9 * * 1-5/2", "or \"MON-FRI/2\" if it is from Spring"},
        {"0 0 9 * * */2", "list the days"},
        {"0 0 9 15W * ?", "W for the nearest working day is not supported"},
        {"0 0 9 LW * ?", "W for the nearest working day is not supported"},
        {"0 0 9 1-7 * MON", "restricts both day fields"},
        {"0 9 * * ? 2030", "restricts the year"},
        {"cron(0 9 * * ? 2030)", "restricts the year"},
        {"cron(0 9 ? * 2 *)", "\"MON\" if it is from Quartz"},
        {"cron(0 12 * * * *)", "\"cron(0\""},
        {"0 9 * * * 2030", "restricts the year"},
        {"0 0 9 * * ? 2030-2040", "restricts the year"},
        {"CRON_TZ=Europe/Berlin 0 9 * * *", "contains a time zone"},
        {"TZ=UTC 0 9 * * *", "--time-zone"},
        {"0 9 * * * America/New_York", "--time-zone"},
        {"0 9 * * MON CET", "--time-zone"},
        {"@daily UTC", "--time-zone"},
        {"@reboot", "or be @hourly"},
        {"1,60 * * * *", "minute \"60\": a value must be 0 to 59"},
        {"1, * * * *", "minute \"\""},
        {"5L * * * *", "minute \"5L\""},
        {"* 24 * * *", "hour \"24\": a value must be 0 to 23"},
        {"* * 0 * *", "day of month \"0\""},
        {"* * * june *", "month \"june\""},
        {"* * * * 8", "day of week \"8\""},
        {"* * * * 5#6", "#1 to #5"},
        {"*/0 * * * *", "\"*/0\": a step must be"},
        {"*/90 * * * *", "\"*/90\": a step must be"},
        {"* * * * mon/2", "\"mon/2\": dialects end the week"},
        {"* * 28-3/2 * *", "\"28-3/2\": months differ"},
        {"0 0 31 2,4 *", "\"0 0 31 2,4 *\" never occurs"},
        {"0 0 */31 * 1#2", "never occurs"},
        {"\x01\x80 * * * *", "\"\\u0001\\x80\""},
        {long_text, "1...\" is too long: the limit is 512 bytes"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct cron cron;
        struct bytes error = {0};
        ck_assert_int_eq(cron_parse(slice_from_text(rows[i][0]), &cron, &error), ST_INVALID);
        bytes_put_u8(&error, 0);
        ck_assert_msg(strstr((char *)error.data, rows[i][1]) != NULL, "%s", (char *)error.data);
        bytes_fini(&error);
    }
}
END_TEST

START_TEST(offsets_come_from_the_table_and_then_from_the_footer)
{
    static const struct {
        const char *footer;
        const char *at;
        int32_t offset_secs;
        const char *end;
    } rows[] = {
        {"", "1970-01-01", 60, "1970-01-01T00:01:40Z"},
        {"", "1970-01-01T00:01:40Z", 120, "1970-01-01T00:03:20Z"},
        {"", "2024-01-01", 180, NULL},
        {"<+0545>-5:45:01", "2024-01-01", 20701, NULL},
        {NEW_YORK, "2024-01-01", -18000, "2024-03-10T07:00Z"},
        {NEW_YORK, "2024-03-10T07:00Z", -14400, "2024-11-03T06:00Z"},
        {"IST-1GMT0,M10.5.0,M3.5.0/1", "2024-01-01", 0, "2024-03-31T01:00Z"},
        {"<-02>2<-01>,M3.5.0/-1,M10.5.0/0", "2026-01-01", -7200, "2026-03-29T01:00Z"},
        {"AAA0BBB,J60,J300", "2024-01-01", 0, "2024-03-01T02:00Z"},
        {"AAA0BBB,59,300", "2024-01-01", 0, "2024-02-29T02:00Z"},
        {"EST5EDT,0/0,J365/25", "2024-01-01T05:00Z", -14400, "2025-01-01T05:00Z"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct bytes file = slim_file(rows[i].footer);
        struct zone zone = zone_of(&file);
        struct zone_period period = zone_period_at(&zone, (int64_t)ms_of(rows[i].at) / 1000);
        ck_assert_int_eq(period.offset_secs, rows[i].offset_secs);
        ck_assert_int_eq(period.end_secs,
                         rows[i].end ? (int64_t)ms_of(rows[i].end) / 1000 : INT64_MAX);
        bytes_fini(&file);
    }
}
END_TEST

START_TEST(malformed_and_unsupported_zone_files_are_rejected)
{
    static const struct {
        size_t at;
        uint8_t value;
        enum status status;
    } edits[] = {
        {0, 'X', ST_INVALID},        {AT_VERSION, 0, ST_VERSION},     {AT_LEAPS + 3, 1, ST_VERSION},
        {AT_COUNT, 255, ST_INVALID}, {AT_TIMES + 7, 200, ST_INVALID}, {AT_INDEXES, 3, ST_INVALID},
        {AT_TYPES, 128, ST_INVALID},
    };
    static const char *const footers[] = {"EST",
                                          "5",
                                          "<A5",
                                          "EST25",
                                          "EST5EDT",
                                          "EST5EDT,J0,J9",
                                          "EST5EDT,M13.1.0,9",
                                          "EST5EDT,1/168,9"};
    struct zone zone;
    for (size_t i = 0; i < COUNT_OF(edits); i++) {
        struct bytes file = slim_file(NEW_YORK);
        file.data[edits[i].at] = edits[i].value;
        ck_assert_int_eq(zone_parse(bytes_slice(&file), &zone), edits[i].status);
        bytes_fini(&file);
    }
    for (size_t i = 0; i < COUNT_OF(footers); i++) {
        struct bytes file = slim_file(footers[i]);
        ck_assert_msg(zone_parse(bytes_slice(&file), &zone) == ST_INVALID, "%s", footers[i]);
        bytes_fini(&file);
    }
    struct bytes file = slim_file(NEW_YORK);
    for (size_t size = 0; size < file.size; size++)
        ck_assert_int_eq(zone_parse(slice_of(file.data, size), &zone), ST_INVALID);
    (void)bytes_extend(&file, ZONE_FILE_MAX_BYTES);
    ck_assert_int_eq(zone_parse(bytes_slice(&file), &zone), ST_RANGE);
    bytes_fini(&file);
}
END_TEST

START_TEST(zone_names_cannot_leave_the_directory)
{
    static const char *const good[] = {"UTC", "Etc/GMT+5", "Etc/GMT-5",
                                       "America/Argentina/La_Rioja"};
    static const char *const bad[] = {"",       "/UTC",       "Etc/",      "Etc//UTC",
                                      "../UTC", "Etc/../UTC", "localtime", "right/UTC"};
    for (size_t i = 0; i < COUNT_OF(good); i++)
        ck_assert_msg(zone_name_is_valid(slice_from_text(good[i])), "%s", good[i]);
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        ck_assert_msg(!zone_name_is_valid(slice_from_text(bad[i])), "%s", bad[i]);
    ck_assert(!zone_name_is_valid(LITERAL("UTC\0")));
}
END_TEST

Suite *
suite_cron(void)
{
    const TTest *const tests[] = {
        lists_ranges_steps_names_and_macros_select_times,
        steps_can_follow_a_value_and_ranges_can_wrap,
        further_fields_are_seconds_or_a_year,
        one_day_field_suffices_unless_one_starts_with_an_asterisk,
        last_days_and_numbered_weekdays_follow_the_month,
        a_skipped_fixed_time_occurs_once_at_the_end_of_the_gap,
        a_repeated_fixed_time_occurs_once,
        wildcard_times_follow_the_clock,
        the_search_ends_if_the_zone_skips_every_match,
        errors_name_the_value_and_the_rule,
        offsets_come_from_the_table_and_then_from_the_footer,
        malformed_and_unsupported_zone_files_are_rejected,
        zone_names_cannot_leave_the_directory,
    };
    return suite_of("cron", tests, COUNT_OF(tests));
}
