/* Parses times from left to right. Any error sets scan.is_bad, which is checked once at
 * the end. */
#include "base/text/calendar.h"

#include "base/text/quantity.h"

#include <string.h>

#define SECOND_MS    INT64_C(1000)
#define MINUTE_MS    (60 * SECOND_MS)
#define HOUR_MS      (60 * MINUTE_MS)
#define DAY_MS       (24 * HOUR_MS)
#define DAY_SECS     86400
#define ERA_DAYS     146097
#define DAYS_TO_1970 719468 /* The days from 1 March of the year 0 to 1 January 1970. */
#define DIGITS       "0123456789"
/* The maximum number of digits in one number of a time. */
#define DIGITS_MAX   9

static bool
is_leap(uint32_t year)
{
    return (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
}

uint32_t
calendar_month_days(uint32_t year, uint32_t month)
{
    static const uint8_t days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    return days[month - 1] + (month == 2 && is_leap(year) ? 1u : 0u);
}

uint64_t
calendar_day(uint32_t year, uint32_t month, uint32_t day)
{
    uint64_t before = year - 1;
    uint64_t days = before * 365 + before / 4 - before / 100 + before / 400 - 719162;
    for (uint32_t m = 1; m < month; m++)
        days += calendar_month_days(year, m);
    return days + day - 1;
}

uint32_t
calendar_weekday(uint64_t day)
{
    return (uint32_t)((day + 4) % 7); /* 1 January 1970 was a Thursday. */
}

struct scan {
    const char *at;
    bool is_bad;
};

static bool
accept_char(struct scan *s, char c)
{
    bool is_there = *s->at == c;
    s->at += is_there;
    return is_there;
}

static void
expect(struct scan *s, char c)
{
    s->is_bad |= !accept_char(s, c);
}

/* Parses a number with exactly the given count of digits. The result is within min to
 * max even after an error. */
static uint32_t
parse_number(struct scan *s, size_t digits, uint32_t min, uint32_t max)
{
    uint32_t number = 0;
    s->is_bad |= digits == 0 || digits > DIGITS_MAX || strspn(s->at, DIGITS) != digits;
    for (size_t i = 0; i < digits && !s->is_bad; i++)
        number = 10 * number + (uint32_t)(*s->at++ - '0');
    s->is_bad |= number < min || number > max;
    return s->is_bad ? min : number;
}

static int64_t
parse_hour_and_minute(struct scan *s)
{
    int64_t ms = parse_number(s, 2, 0, 23) * HOUR_MS;
    expect(s, ':');
    return ms + parse_number(s, 2, 0, 59) * MINUTE_MS;
}

static int64_t
parse_seconds(struct scan *s)
{
    int64_t ms = parse_number(s, 2, 0, 59) * SECOND_MS;
    if (!accept_char(s, '.'))
        return ms;
    size_t digits = strspn(s->at, DIGITS);
    int64_t fraction = parse_number(s, digits, 0, UINT32_MAX) * SECOND_MS;
    for (size_t i = 0; i < digits; i++)
        fraction /= 10;
    return ms + fraction;
}

static int64_t
parse_date(struct scan *s)
{
    uint32_t year = parse_number(s, 4, 1970, 9999);
    expect(s, '-');
    uint32_t month = parse_number(s, 2, 1, 12);
    expect(s, '-');
    uint32_t day = parse_number(s, 2, 1, calendar_month_days(year, month));
    int64_t ms = (int64_t)calendar_day(year, month, day) * DAY_MS;
    if (!accept_char(s, 'T'))
        return ms;
    ms += parse_hour_and_minute(s);
    if (accept_char(s, ':'))
        ms += parse_seconds(s);
    if (accept_char(s, '+'))
        return ms - parse_hour_and_minute(s);
    if (accept_char(s, '-'))
        return ms + parse_hour_and_minute(s);
    expect(s, 'Z');
    return ms;
}

enum status
calendar_parse(const char *text, uint64_t now_ms, uint64_t *ret_ms)
{
    struct scan s = {.at = text};
    size_t size = strcspn(text, " ");
    uint64_t ago_ms = 0;
    /* A relative time has no default unit, so "5 ago" is invalid. */
    bool is_relative = strcmp(text + size, " ago") == 0 && strspn(text, DIGITS) < size &&
                       quantity_parse(slice_of(text, size), UNIT_MS, &ago_ms) && ago_ms <= now_ms;
    if (is_relative || strcmp(text, "now") == 0) {
        *ret_ms = now_ms - ago_ms;
        return ST_OK;
    }
    int64_t ms = parse_date(&s);
    if (s.is_bad || *s.at != '\0' || ms < 0)
        return ST_INVALID;
    *ret_ms = (uint64_t)ms;
    return ST_OK;
}

/* Days are counted in eras of 400 years that begin on 1 March, so that a leap day is the last day
 * of its year. */
struct calendar_time
calendar_time_of(uint64_t secs)
{
    uint64_t days = secs / DAY_SECS + DAYS_TO_1970;
    uint64_t of_era = days % ERA_DAYS;
    uint64_t year_of_era = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
    uint64_t of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    uint64_t month = (5 * of_year + 2) / 153; /* Month 0 is March. */
    bool is_next_year = month >= 10;
    return (struct calendar_time){
        .year = (unsigned)(days / ERA_DAYS * 400 + year_of_era + is_next_year),
        .month = (unsigned)(is_next_year ? month - 9 : month + 3),
        .day = (unsigned)(of_year - (153 * month + 2) / 5 + 1),
        .hour = (unsigned)(secs / 3600 % 24),
        .minute = (unsigned)(secs / 60 % 60),
        .second = (unsigned)(secs % 60),
    };
}

void
calendar_put(struct bytes *out, uint64_t unix_ms)
{
    struct calendar_time t = calendar_time_of(unix_ms / 1000);
    bytes_printf(out, "%04u-%02u-%02uT%02u:%02u:%02u.%03uZ", t.year, t.month, t.day, t.hour,
                 t.minute, t.second, (unsigned)(unix_ms % 1000));
}
