/* Calendar: Gregorian dates, and times as people write them. Pure; any thread. */
#ifndef HF_BASE_CALENDAR_H
#define HF_BASE_CALENDAR_H

#include "base/bytes.h"

/* month: 1 to 12. */
uint32_t calendar_month_days(uint32_t year, uint32_t month);
/* Days from 1 January 1970 to a date that is not before it. */
uint64_t calendar_day(uint32_t year, uint32_t month, uint32_t day);

/* Milliseconds since 1970 of one of these:
 *
 *   2026-11-09T10:00Z   RFC 3339, where the seconds may be left out; the zone may not
 *   2026-11-09          the beginning of that day in UTC
 *   1h30m ago           before now_ms, in d, h, m and s
 *   now
 *
 * ST_INVALID: it is none of them, or before 1970. */
enum status
calendar_parse(const char *text, uint64_t now_ms, uint64_t *ret_ms) MUST_USE;

#endif
