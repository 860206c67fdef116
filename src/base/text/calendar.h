/* Gregorian date arithmetic and parsing of human-readable times. Deterministic and
 * thread-safe. */
#ifndef HF_BASE_CALENDAR_H
#define HF_BASE_CALENDAR_H

#include "base/bytes.h"

/* A date and a time of day in UTC. */
struct calendar_time {
    unsigned year;
    unsigned month; /* 1 to 12 */
    unsigned day;
    unsigned hour;
    unsigned minute;
    unsigned second;
};

/* Returns the date and time that is `secs` seconds after the start of 1970. */
struct calendar_time calendar_time_of(uint64_t secs);
/* Returns the number of days in a month (1 to 12). */
uint32_t calendar_month_days(uint32_t year, uint32_t month);
/* Returns the number of days since 1 January 1970. The date must not be earlier. */
uint64_t calendar_day(uint32_t year, uint32_t month, uint32_t day);
/* Returns the weekday of a result of calendar_day(), from 0 (Sunday) to 6. */
uint32_t calendar_weekday(uint64_t day);

/* Appends a time in the form 2026-11-09T10:00:00.000Z. */
void calendar_put(struct bytes *out, uint64_t unix_ms);

/* Parses a time into milliseconds since 1970. These forms are accepted:
 *
 *   2026-11-09T10:00Z   RFC 3339, with optional seconds and a required time zone
 *   2026-11-09          the start of that day in UTC
 *   1h30m ago           relative to now_ms, with the units d, h, m and s
 *   now
 *
 * Returns ST_INVALID for any other text or a time before 1970. */
enum status calendar_parse(const char *text, uint64_t now_ms, uint64_t *ret_ms) MUST_USE;

#endif
