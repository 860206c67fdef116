/* Converts between the date formats of HTTP and Unix time. */
#include "protocol/http/date.h"

#include "base/text/calendar.h"

#include <string.h>

#define DAY_SECS 86400
#define MIN_YEAR 1970

static const char weekdays[] = "SunMonTueWedThuFriSat";
static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";

static uint64_t
secs_of(const struct calendar_time *d)
{
    uint64_t days = calendar_day(d->year, d->month, d->day);
    return days * DAY_SECS + d->hour * 3600 + d->minute * 60 + d->second;
}

void
http_date_format(uint64_t unix_ms, struct bytes *out)
{
    uint64_t secs = unix_ms / 1000;
    struct calendar_time d = calendar_time_of(secs);
    uint32_t weekday = calendar_weekday(secs / DAY_SECS);
    bytes_printf(out, "%.3s, %02u %.3s %04u %02u:%02u:%02u GMT", &weekdays[weekday * 3], d.day,
                 &months[(d.month - 1) * 3], d.year, d.hour, d.minute, d.second);
}

void
http_timestamp_format(uint64_t unix_ms, struct bytes *out)
{
    struct calendar_time d = calendar_time_of(unix_ms / 1000);
    bytes_printf(out, "%04u%02u%02uT%02u%02u%02uZ", d.year, d.month, d.day, d.hour, d.minute,
                 d.second);
}

/* Returns true if text matches pattern, in which 0 matches any digit, A matches any
 * letter and every other character matches itself. */
static bool
has_form(struct slice text, const char *pattern)
{
    if (text.size != strlen(pattern))
        return false;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        bool is_digit = c >= '0' && c <= '9';
        bool is_letter = (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z');
        if (pattern[i] == '0' ? !is_digit : pattern[i] == 'A' ? !is_letter : c != pattern[i])
            return false;
    }
    return true;
}

static unsigned
number_at(struct slice text, size_t at, size_t digits)
{
    unsigned value = 0;
    for (size_t i = at; i < at + digits; i++)
        value = value * 10 + (unsigned)(text.data[i] - '0');
    return value;
}

/* Returns the month (1 to 12) whose name is at the given offset, or 0 if the name is
 * invalid. */
static unsigned
month_at(struct slice text, size_t at)
{
    for (unsigned i = 0; i < 12; i++)
        if (memcmp(text.data + at, &months[(size_t)i * 3], 3) == 0)
            return i + 1;
    return 0;
}

/* Validates a date and converts it to Unix time. A round trip through calendar_time_of() detects
 * days that the month does not have. */
static enum status
check(struct calendar_time d, uint64_t *ret_unix_ms)
{
    if (d.year < MIN_YEAR || d.month < 1 || d.month > 12 || d.day < 1 || d.hour > 23 ||
        d.minute > 59 || d.second > 60)
        return ST_INVALID;
    if (d.second == 60) /* Treat a leap second as the preceding second. */
        d.second = 59;
    uint64_t secs = secs_of(&d);
    if (calendar_time_of(secs).day != d.day)
        return ST_INVALID;
    *ret_unix_ms = secs * 1000;
    return ST_OK;
}

enum status
http_date_parse(struct slice text, uint64_t *ret_unix_ms)
{
    if (!has_form(text, "AAA, 00 AAA 0000 00:00:00 GMT"))
        return ST_INVALID;
    struct calendar_time d = {
        .year = number_at(text, 12, 4),
        .month = month_at(text, 8),
        .day = number_at(text, 5, 2),
        .hour = number_at(text, 17, 2),
        .minute = number_at(text, 20, 2),
        .second = number_at(text, 23, 2),
    };
    return check(d, ret_unix_ms);
}

enum status
http_timestamp_parse(struct slice text, uint64_t *ret_unix_ms)
{
    if (!has_form(text, "00000000T000000Z"))
        return ST_INVALID;
    struct calendar_time d = {
        .year = number_at(text, 0, 4),
        .month = number_at(text, 4, 2),
        .day = number_at(text, 6, 2),
        .hour = number_at(text, 9, 2),
        .minute = number_at(text, 11, 2),
        .second = number_at(text, 13, 2),
    };
    return check(d, ret_unix_ms);
}
