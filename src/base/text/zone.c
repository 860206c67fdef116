/* A TZif file has a block with 32-bit times, which is skipped, a block with 64-bit times, and a
 * footer with a POSIX TZ rule for all later times. zone_parse() validates everything that a lookup
 * reads, so lookups use the tables in place. Any error sets reader.bad. */
#include "base/text/zone.h"

#include "base/text/calendar.h"
#include "base/text/text.h"

#define HOUR_SECS  3600
#define DAY_SECS   INT64_C(86400)
/* Dates and weekdays repeat after 400 years. */
#define ERA_SECS   (146097 * DAY_SECS)
#define TIME_BYTES 8
#define TYPE_BYTES 6

static bool
is_letter(uint8_t c)
{
    return ascii_to_lower(c) >= 'a' && ascii_to_lower(c) <= 'z';
}

static bool
is_name_char(uint8_t c)
{
    return is_letter(c) || ascii_is_digit(c) || c == '+' || c == '-' || c == '_';
}

bool
zone_name_is_valid(struct slice name)
{
    if (name.size > ZONE_NAME_MAX_BYTES)
        return false;
    bool is_first = true;
    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        bool is_allowed = is_first ? c >= 'A' && c <= 'Z' : is_name_char(c) || c == '/';
        if (!is_allowed)
            return false;
        is_first = c == '/';
    }
    return !is_first;
}

static int64_t
transition_secs(const struct zone *zone, size_t index)
{
    return (int64_t)__builtin_bswap64(get_u64(zone->times.data + index * TIME_BYTES));
}

static int32_t
type_offset_secs(const struct zone *zone, size_t type)
{
    return (int32_t)__builtin_bswap32(get_u32(zone->types.data + type * TYPE_BYTES));
}

/* Returns the offset after the first `count` transitions. */
static int32_t
offset_after(const struct zone *zone, size_t count)
{
    return type_offset_secs(zone, count == 0 ? 0 : zone->type_indexes.data[count - 1]);
}

static size_t
read_count(struct reader *r)
{
    uint32_t count = __builtin_bswap32(read_u32(r));
    r->bad |= count > ZONE_FILE_MAX_BYTES;
    return r->bad ? 0 : count;
}

/* Reads a header and its data block. */
static enum status
read_tables(struct reader *r, size_t time_bytes, struct zone *zone)
{
    if (!slice_equal_text(read_slice(r, 4), "TZif"))
        return ST_INVALID;
    uint8_t version = read_u8(r);
    (void)read_slice(r, 15);
    size_t utc_flags = read_count(r);
    size_t standard_flags = read_count(r);
    size_t leap_seconds = read_count(r);
    size_t transitions = read_count(r);
    size_t types = read_count(r);
    size_t abbreviation_bytes = read_count(r);
    zone->times = read_slice(r, transitions * time_bytes);
    zone->type_indexes = read_slice(r, transitions);
    zone->types = read_slice(r, types * TYPE_BYTES);
    (void)read_slice(r, abbreviation_bytes + standard_flags + utc_flags);
    if (r->bad)
        return ST_INVALID;
    return version < '2' || leap_seconds > 0 ? ST_VERSION : ST_OK;
}

static bool
tables_are_valid(const struct zone *zone)
{
    size_t types = zone->types.size / TYPE_BYTES;
    for (size_t i = 0; i < types; i++) {
        int32_t offset_secs = type_offset_secs(zone, i);
        if (offset_secs < -ZONE_OFFSET_MAX_SECS || offset_secs > ZONE_OFFSET_MAX_SECS)
            return false;
    }
    for (size_t i = 0; i < zone->type_indexes.size; i++) {
        if (zone->type_indexes.data[i] >= types)
            return false;
        if (i > 0 && transition_secs(zone, i) <= transition_secs(zone, i - 1))
            return false;
    }
    return types > 0;
}

static uint8_t
peek(const struct reader *r)
{
    return reader_left(r) > 0 ? *r->at : 0;
}

static bool
accept_char(struct reader *r, uint8_t c)
{
    return peek(r) == c && read_u8(r) == c;
}

static void
expect(struct reader *r, uint8_t c)
{
    if (!accept_char(r, c))
        r->bad = true;
}

static struct slice
read_while(struct reader *r, bool (*is_wanted)(uint8_t))
{
    size_t size = 0;
    while (size < reader_left(r) && is_wanted(r->at[size]))
        size++;
    return read_slice(r, size);
}

static uint32_t
read_number(struct reader *r, uint32_t min, uint32_t max)
{
    uint64_t number = 0;
    if (!decimal_parse(read_while(r, ascii_is_digit), max, &number) || number < min)
        r->bad = true;
    return (uint32_t)number;
}

/* Reads [+|-]hh[:mm[:ss]] and returns it in seconds. */
static int32_t
read_time(struct reader *r, uint32_t max_hours)
{
    bool is_negative = !accept_char(r, '+') && accept_char(r, '-');
    uint32_t secs = read_number(r, 0, max_hours) * HOUR_SECS;
    if (accept_char(r, ':'))
        secs += read_number(r, 0, 59) * 60;
    if (accept_char(r, ':'))
        secs += read_number(r, 0, 59);
    return is_negative ? -(int32_t)secs : (int32_t)secs;
}

/* Skips an abbreviation such as CET or <+1030>. */
static void
skip_abbreviation(struct reader *r)
{
    bool is_quoted = accept_char(r, '<');
    if (read_while(r, is_quoted ? is_name_char : is_letter).size == 0)
        r->bad = true;
    if (is_quoted)
        expect(r, '>');
}

static struct zone_change
read_change(struct reader *r)
{
    struct zone_change change = {.kind = ZONE_DAY_OF_YEAR};
    expect(r, ',');
    if (accept_char(r, 'M')) {
        change.kind = ZONE_WEEKDAY;
        change.month = read_number(r, 1, 12);
        expect(r, '.');
        change.week = read_number(r, 1, 5);
        expect(r, '.');
        change.day = read_number(r, 0, 6);
    } else if (accept_char(r, 'J')) {
        change.kind = ZONE_JULIAN_DAY;
        change.day = read_number(r, 1, 365);
    } else {
        change.day = read_number(r, 0, 365);
    }
    change.time_secs = accept_char(r, '/') ? read_time(r, 167) : 2 * HOUR_SECS;
    return change;
}

/* Reads a rule such as CET-1CEST,M3.5.0,M10.5.0/3. POSIX offsets are positive in the west. If the
 * footer is empty, the last offset continues. */
static void
read_footer(struct reader *r, struct zone *zone)
{
    expect(r, '\n');
    if (accept_char(r, '\n')) {
        zone->standard_secs = offset_after(zone, zone->type_indexes.size);
        return;
    }
    skip_abbreviation(r);
    zone->standard_secs = -read_time(r, 24);
    if (accept_char(r, '\n'))
        return;
    skip_abbreviation(r);
    zone->has_daylight = true;
    zone->daylight_secs = peek(r) == ',' ? zone->standard_secs + HOUR_SECS : -read_time(r, 24);
    zone->daylight_start = read_change(r);
    zone->daylight_end = read_change(r);
    expect(r, '\n');
}

enum status
zone_parse(struct slice file, struct zone *ret_zone)
{
    if (file.size > ZONE_FILE_MAX_BYTES)
        return ST_RANGE;
    struct reader r = reader_of(file);
    struct zone zone = {0};
    enum status status = read_tables(&r, sizeof(uint32_t), &zone);
    if (status == ST_OK)
        status = read_tables(&r, TIME_BYTES, &zone);
    if (status != ST_OK)
        return status;
    if (!tables_are_valid(&zone))
        return ST_INVALID;
    /* Later versions of the format may append data after the footer. */
    read_footer(&r, &zone);
    if (r.bad)
        return ST_INVALID;
    *ret_zone = zone;
    return ST_OK;
}

/* Returns the day of the change in a year, counted from 1 January 1970. */
static uint64_t
change_day(const struct zone_change *change, uint32_t year)
{
    if (change->kind == ZONE_DAY_OF_YEAR)
        return calendar_day(year, 1, 1) + change->day;
    if (change->kind == ZONE_JULIAN_DAY) {
        bool is_after_leap_day = change->day > 31 + 28 && calendar_month_days(year, 2) == 29;
        return calendar_day(year, 1, 1) + change->day - 1 + is_after_leap_day;
    }
    uint64_t first = calendar_day(year, change->month, 1);
    uint32_t days = (change->day + 7 - calendar_weekday(first)) % 7 + 7 * (change->week - 1);
    return first + (days < calendar_month_days(year, change->month) ? days : days - 7);
}

/* Finds the changes before and after unix_secs. A change can fall into an adjacent year, so two
 * years on each side are examined. They are taken from the next era, because the calendar functions
 * start in 1970. */
static struct zone_period
rule_period_at(const struct zone *zone, int64_t unix_secs)
{
    struct zone_period period = {zone->standard_secs, INT64_MAX};
    if (!zone->has_daylight)
        return period;
    const struct zone_change *changes[] = {&zone->daylight_start, &zone->daylight_end};
    const int32_t offsets_before[] = {zone->standard_secs, zone->daylight_secs};
    uint32_t this_year = calendar_time_of((uint64_t)(unix_secs + ERA_SECS)).year;
    int64_t start_secs = INT64_MIN;
    for (uint32_t year = this_year - 2; year <= this_year + 2; year++) {
        for (size_t i = 0; i < 2; i++) {
            int64_t day_secs = (int64_t)change_day(changes[i], year) * DAY_SECS - ERA_SECS;
            int64_t at_secs = day_secs + changes[i]->time_secs - offsets_before[i];
            if (at_secs > unix_secs && at_secs < period.end_secs)
                period.end_secs = at_secs;
            /* The later year wins a tie, which expresses permanent daylight saving time. */
            if (at_secs <= unix_secs && at_secs >= start_secs) {
                start_secs = at_secs;
                period.offset_secs = offsets_before[1 - i];
            }
        }
    }
    return period;
}

struct zone_period
zone_period_at(const struct zone *zone, int64_t unix_secs)
{
    size_t low = 0;
    size_t high = zone->type_indexes.size;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (transition_secs(zone, middle) <= unix_secs)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == zone->type_indexes.size)
        return rule_period_at(zone, unix_secs);
    return (struct zone_period){offset_after(zone, low), transition_secs(zone, low)};
}
