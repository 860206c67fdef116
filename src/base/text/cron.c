/* The parser turns each field into a bit set. The search visits the zone's periods of constant
 * offset in order, and scans the local days of each period for a match. Its cost is bounded by the
 * days and the periods in CRON_SEARCH_YEARS.
 *
 * A local time is the number of seconds since 1970 on the local clock. */
#include "base/text/cron.h"

#include "base/text/calendar.h"
#include "base/text/printable.h"
#include "base/text/text.h"

#define DAY_SECS        INT64_C(86400)
#define SEARCH_SECS     (DAY_SECS * 366 * CRON_SEARCH_YEARS)
#define YEAR_10000_MS   UINT64_C(253402300800000)
#define QUOTE_MAX_BYTES 48
#define NAME_BYTES      3

/* Bit N of a set stands for the value N. In the set of days, this bit stands for L. */
#define LAST_DAY   0
/* The set of weekdays has seven bits for each of these, and for each of the weeks 1 to 5. */
#define EVERY_WEEK 0
#define LAST_WEEK  6

static const struct field {
    const char *label;
    uint32_t min;
    uint32_t max;
    const char *names; /* The names of the values from min on. */
    const char *rule;
} fields[CRON_FIELD_COUNT] = {
    {"minute", 0, 59, "", "a value must be 0 to 59"},
    {"hour", 0, 23, "", "a value must be 0 to 23"},
    {"day of month", 1, 31, "", "a value must be 1 to 31, or a single L for the last day"},
    {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec",
     "a value must be 1 to 12 or jan to dec"},
    {"day of week", 0, 7, "sunmontuewedthufrisat",
     "a value must be 0 to 7 or sun to sat, and only a single day can end with L or #1 to #5"},
};

static const struct {
    const char *name;
    const char *text;
} macros[] = {
    {"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},   {"@midnight", "0 0 * * *"},
    {"@weekly", "0 0 * * 0"},   {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
    {"@annually", "0 0 1 1 *"},
};

static bool
has(const struct cron *cron, enum cron_field field, uint32_t bit)
{
    return (cron->sets[field] >> bit & 1) != 0;
}

static uint32_t
weekday_bit(uint32_t week, uint32_t weekday)
{
    return 7 * week + weekday % 7;
}

static bool
day_matches(const struct cron *cron, uint32_t day, uint32_t days_left, uint32_t weekday)
{
    bool has_day = has(cron, CRON_DAY, day) || (days_left == 0 && has(cron, CRON_DAY, LAST_DAY));
    bool has_weekday = has(cron, CRON_WEEKDAY, weekday_bit(EVERY_WEEK, weekday)) ||
                       has(cron, CRON_WEEKDAY, weekday_bit((day + 6) / 7, weekday)) ||
                       (days_left < 7 && has(cron, CRON_WEEKDAY, weekday_bit(LAST_WEEK, weekday)));
    return cron->needs_both_days ? has_day && has_weekday : has_day || has_weekday;
}

/* Returns the first matching local time from from_secs on. If there is none before end_secs,
 * returns end_secs. */
static int64_t
find_local(const struct cron *cron, int64_t from_secs, int64_t end_secs)
{
    int64_t secs = from_secs < 0 ? 0 : (from_secs + 59) / 60 * 60;
    while (secs < end_secs) {
        struct calendar_time t = calendar_time_of((uint64_t)secs);
        int64_t day = secs / DAY_SECS;
        uint32_t days_left = calendar_month_days(t.year, t.month) - t.day;
        if (!has(cron, CRON_MONTH, t.month))
            secs = (day + days_left + 1) * DAY_SECS;
        else if (!day_matches(cron, t.day, days_left, calendar_weekday((uint64_t)day)))
            secs = (day + 1) * DAY_SECS;
        else if (!has(cron, CRON_HOUR, t.hour))
            secs += 3600 - secs % 3600;
        else if (!has(cron, CRON_MINUTE, t.minute))
            secs += 60;
        else
            return secs;
    }
    return end_secs;
}

static int64_t
later_of(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static struct zone_period
period_until(const struct zone *zone, int64_t unix_secs, int64_t limit_secs)
{
    struct zone_period period = zone_period_at(zone, unix_secs);
    if (period.end_secs > limit_secs)
        period.end_secs = limit_secs;
    return period;
}

/* Returns the first local time that the clock has not reached before unix_secs. With this, a search
 * that starts in a repeated hour gives the same result as one that passes through it. */
static int64_t
first_unreached(const struct zone *zone, int64_t unix_secs)
{
    int64_t local_secs = INT64_MIN;
    for (int64_t secs = unix_secs - 2 * ZONE_OFFSET_MAX_SECS; secs < unix_secs;) {
        struct zone_period period = period_until(zone, secs, unix_secs);
        local_secs = later_of(local_secs, period.end_secs + period.offset_secs);
        secs = period.end_secs;
    }
    return local_secs;
}

enum status
cron_next(const struct cron *cron, const struct zone *zone, uint64_t after_ms, uint64_t *ret_ms)
{
    if (after_ms >= YEAR_10000_MS)
        return ST_RANGE;
    int64_t secs = (int64_t)(after_ms / 1000) + 1;
    int64_t limit_secs = secs + SEARCH_SECS;
    int64_t unreached_secs = first_unreached(zone, secs);
    while (secs < limit_secs) {
        struct zone_period period = period_until(zone, secs, limit_secs);
        int64_t from_secs = cron->has_fixed_times ? unreached_secs : secs + period.offset_secs;
        int64_t end_secs = period.end_secs + period.offset_secs;
        int64_t found_secs = find_local(cron, from_secs, end_secs);
        if (found_secs < end_secs) {
            /* A time in the gap before this period occurs at the start of the period. */
            *ret_ms = (uint64_t)later_of(found_secs - period.offset_secs, secs) * 1000;
            return ST_OK;
        }
        unreached_secs = later_of(unreached_secs, end_secs);
        secs = period.end_secs;
    }
    return ST_NOTFOUND;
}

/* If *s contains the separator, ends *s before it, stores the text after it, and returns true. */
static bool
cut(struct slice *s, uint8_t separator, struct slice *ret_rest)
{
    for (size_t i = 0; i < s->size; i++) {
        if (ascii_to_lower(s->data[i]) == separator) {
            *ret_rest = slice_after(*s, i + 1);
            s->size = i;
            return true;
        }
    }
    return false;
}

static bool
parse_number(struct slice text, uint32_t min, uint32_t max, uint32_t *ret_number)
{
    uint64_t number = 0;
    if (!decimal_parse(text, max, &number) || number < min)
        return false;
    *ret_number = (uint32_t)number;
    return true;
}

static bool
parse_value(const struct field *field, struct slice text, uint32_t *ret_value)
{
    uint32_t value = field->min;
    for (const char *name = field->names; *name != '\0'; name += NAME_BYTES, value++) {
        bool is_equal = text.size == NAME_BYTES;
        for (size_t i = 0; is_equal && i < NAME_BYTES; i++)
            is_equal = ascii_to_lower(text.data[i]) == (uint8_t)name[i];
        if (is_equal) {
            *ret_value = value;
            return true;
        }
    }
    return parse_number(text, field->min, field->max, ret_value);
}

/* Returns true if the item is a valid use of L or #, and stores its bit. */
static bool
parse_extension(enum cron_field index, struct slice item, uint32_t *ret_bit)
{
    struct slice rest = {0};
    uint32_t week = LAST_WEEK;
    uint32_t weekday = 0;
    if (index == CRON_DAY) {
        *ret_bit = LAST_DAY;
        return item.size == 1 && ascii_to_lower(item.data[0]) == 'l';
    }
    bool has_week = cut(&item, '#', &rest) ? parse_number(rest, 1, 5, &week)
                                           : cut(&item, 'l', &rest) && rest.size == 0;
    if (index != CRON_WEEKDAY || !has_week || !parse_value(&fields[index], item, &weekday))
        return false;
    *ret_bit = weekday_bit(week, weekday);
    return true;
}

/* Adds one item of a list to the set. Returns the rule that the item violates, or NULL. */
static const char *
add_item(enum cron_field index, struct slice item, uint64_t *set)
{
    const struct field *field = &fields[index];
    uint32_t bit = 0;
    if (parse_extension(index, item, &bit)) {
        *set |= UINT64_C(1) << bit;
        return NULL;
    }
    struct slice rest = {0};
    uint32_t first = field->min;
    uint32_t last = field->max;
    uint32_t step = 1;
    bool has_step = cut(&item, '/', &rest);
    if (has_step && !parse_number(rest, 1, last - first + 1, &step))
        return "a step must be at least 1, and at most the number of values of the field";
    if (!slice_equal_text(item, "*")) {
        bool is_range = cut(&item, '-', &rest);
        if (!parse_value(field, item, &first) || !parse_value(field, is_range ? rest : item, &last))
            return field->rule;
        if (has_step && !is_range)
            return "a step must follow * or a range, as in */2 or 1-5/2";
    }
    if (index == CRON_WEEKDAY && first > 0 && last == 0)
        last = 7; /* A range can end on Sunday, as in sat-sun. */
    if (first > last)
        return "a range must ascend, so write two ranges with a comma between them";
    for (uint32_t value = first; value <= last; value += step)
        *set |= UINT64_C(1) << (index == CRON_WEEKDAY ? weekday_bit(EVERY_WEEK, value) : value);
    return NULL;
}

static void
put_quoted(struct bytes *out, struct slice text)
{
    bool is_long = text.size > QUOTE_MAX_BYTES;
    bytes_put_u8(out, '"');
    printable_put_inline(out, slice_of(text.data, is_long ? QUOTE_MAX_BYTES : text.size));
    bytes_put_text(out, is_long ? "...\"" : "\"");
}

static enum status
reject(struct slice text, const char *reason, struct bytes *error)
{
    bytes_put_text(error, "the cron expression ");
    put_quoted(error, text);
    bytes_printf(error, " %s", reason);
    return ST_INVALID;
}

static enum status
parse_list(enum cron_field index, struct slice list, uint64_t *set, struct bytes *error)
{
    for (bool has_more = true; has_more;) {
        struct slice item = list;
        has_more = cut(&item, ',', &list);
        const char *rule = add_item(index, item, set);
        if (rule != NULL) {
            bytes_printf(error, "the cron expression has the invalid %s ", fields[index].label);
            put_quoted(error, item);
            bytes_printf(error, ": %s", rule);
            return ST_INVALID;
        }
    }
    return ST_OK;
}

/* Returns the number of words in text, and stores as many as fit. */
static size_t
split_words(struct slice text, struct slice ret_words[CRON_FIELD_COUNT])
{
    size_t count = 0;
    size_t start = 0;
    for (size_t i = 0; i <= text.size; i++) {
        if (i < text.size && text.data[i] != ' ' && text.data[i] != '\t')
            continue;
        if (i > start && count < CRON_FIELD_COUNT)
            ret_words[count] = slice_of(text.data + start, i - start);
        count += i > start;
        start = i + 1;
    }
    return count;
}

enum status
cron_parse(struct slice text, struct cron *ret_cron, struct bytes *error)
{
    if (text.size > CRON_TEXT_MAX_BYTES) {
        enum status status = reject(text, "is too long", error);
        bytes_printf(error, ": the limit is %d bytes", CRON_TEXT_MAX_BYTES);
        return status;
    }
    struct slice words[CRON_FIELD_COUNT] = {0};
    size_t count = split_words(text, words);
    for (size_t i = 0; count == 1 && i < sizeof(macros) / sizeof(macros[0]); i++) {
        if (slice_equal_text(words[0], macros[i].name))
            count = split_words(slice_from_text(macros[i].text), words);
    }
    if (count != CRON_FIELD_COUNT)
        return reject(text,
                      "must have five fields (minute, hour, day of month, month, day of week) "
                      "or be @hourly, @daily, @weekly, @monthly or @yearly",
                      error);
    struct cron cron = {
        .needs_both_days = words[CRON_DAY].data[0] == '*' || words[CRON_WEEKDAY].data[0] == '*',
        .has_fixed_times = words[CRON_MINUTE].data[0] != '*' && words[CRON_HOUR].data[0] != '*',
    };
    for (enum cron_field i = 0; i < CRON_FIELD_COUNT; i++) {
        if (parse_list(i, words[i], &cron.sets[i], error) != ST_OK)
            return ST_INVALID;
    }
    /* Every date falls on every weekday within the searched years. */
    if (find_local(&cron, 0, SEARCH_SECS) == SEARCH_SECS)
        return reject(text, "never occurs: one of its months must have a matching day", error);
    *ret_cron = cron;
    return ST_OK;
}
