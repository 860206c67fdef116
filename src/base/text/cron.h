/* Parses cron expressions and computes their occurrences. Deterministic and thread-safe.
 *
 * An expression is a macro such as @daily, or the five fields of Debian's crontab(5). The day of
 * month L is the last day. The day of week 5L is the last Friday of the month, and 5#2 is the
 * second. A range such as 22-2 wraps around, and 5/20 steps from 5 to the end of the field. The day
 * field ? and the prefix 0/ of a minute or hour count as an asterisk.
 *
 * Spring and Quartz put a field for seconds first. Quartz and EventBridge put a year last, which
 * must be an asterisk here. EventBridge requires a ? in a day field, and its position tells the two
 * forms with six fields apart. What these dialects and Unix read differently is rejected in an
 * expression that has a ? or more than five fields. An expression with a ? may be inside cron(...).
 *
 * If a day field starts with an asterisk, a day must match both day fields. Otherwise one suffices.
 *
 * If the minute or hour starts with an asterisk, the expression occurs whenever the local clock
 * shows a matching time. Any other expression has fixed times, each of which occurs when the local
 * clock first reaches or passes it. A repeated time therefore occurs once, and all times in a gap
 * share one occurrence at the end of the gap. */
#ifndef HF_BASE_CRON_H
#define HF_BASE_CRON_H

#include "base/text/zone.h"

#define CRON_TEXT_MAX_BYTES 512
/* The rarest date, 29 February on a given weekday, recurs within 40 years. */
#define CRON_SEARCH_YEARS   50

enum cron_field {
    CRON_SECOND,
    CRON_MINUTE,
    CRON_HOUR,
    CRON_DAY,
    CRON_MONTH,
    CRON_WEEKDAY,
    CRON_FIELD_COUNT
};

/* A parsed expression, which owns no memory. The fields are private. */
struct cron {
    uint64_t sets[CRON_FIELD_COUNT];
    bool needs_both_days;
    bool has_fixed_times;
};

/* Parses an expression.
 *
 * If text is malformed, ambiguous or matches no date, returns ST_INVALID and appends a message to `error`.
 * The message is one printable line of less than 1 KiB, without a NUL. */
enum status cron_parse(struct slice text, struct cron *ret_cron, struct bytes *error) MUST_USE;

/* Finds the first occurrence that is later than after_ms. Times are milliseconds since 1970 in UTC.
 *
 * Returns ST_RANGE if after_ms is after the year 9999, and ST_NOTFOUND if there is no occurrence
 * within CRON_SEARCH_YEARS. The latter happens if the zone skips every matching time, as New York
 * does for "* 2 * 3 0#2". To validate an expression for a zone, call this function once. */
enum status cron_next(const struct cron *cron,
                      const struct zone *zone,
                      uint64_t after_ms,
                      uint64_t *ret_ms) MUST_USE;

#endif
