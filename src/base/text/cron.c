/* The parser turns each field into a bit set. The search visits the zone's periods of constant
 * offset in order, and scans the local days of each period for a match. Its cost is bounded by the
 * days and the periods in CRON_SEARCH_YEARS.
 *
 * A local time is the number of seconds since 1970 on the local clock. */
#include "base/text/cron.h"

#include "base/text/calendar.h"
#include "base/text/printable.h"
#include "base/text/text.h"

#include <string.h>

#define DAY_SECS        INT64_C(86400)
#define SEARCH_SECS     (DAY_SECS * 366 * CRON_SEARCH_YEARS)
#define YEAR_10000_MS   UINT64_C(253402300800000)
#define QUOTE_MAX_BYTES 48
#define NAME_BYTES      3
#define WORDS_MAX       (CRON_FIELD_COUNT + 1) /* The last word can be a year. */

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
    {"second", 0, 59, "", "a value must be 0 to 59"},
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
    int64_t secs = from_secs < 0 ? 0 : from_secs;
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
        else if (!has(cron, CRON_MINUTE, t.minute) || cron->sets[CRON_SECOND] >> t.second == 0)
            secs += 60 - t.second;
        else if (!has(cron, CRON_SECOND, t.second))
            secs += __builtin_ctzll(cron->sets[CRON_SECOND] >> t.second);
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
    if (index == CRON_DAY && item.size > 0 && ascii_to_lower(item.data[item.size - 1]) == 'w')
        return "W for the nearest working day is not supported, so give a fixed day, L for the "
               "last day, or a day of week such as MON#1";
    struct slice rest = {0};
    uint32_t first = field->min;
    uint32_t last = field->max;
    uint32_t step = 1;
    bool has_step = cut(&item, '/', &rest);
    if (has_step && !parse_number(rest, 1, last - first + 1, &step))
        return "a step must be at least 1, and at most the number of values of the field";
    bool is_day = index == CRON_DAY || index == CRON_WEEKDAY;
    if (!slice_equal_text(item, "*") && !(is_day && !has_step && slice_equal_text(item, "?"))) {
        bool is_range = cut(&item, '-', &rest);
        if (!parse_value(field, item, &first) || !parse_value(field, is_range ? rest : item, &last))
            return field->rule;
        if (has_step && !is_range && index == CRON_WEEKDAY)
            return "dialects end the week on different days, so list the days, as in MON,WED,FRI";
        if (has_step && !is_range)
            last = field->max;
    }
    if (first > last && has_step && index == CRON_DAY)
        return "months differ in length, so list the days, as in 28,30,1";
    uint32_t count = index == CRON_WEEKDAY ? 7 : field->max - field->min + 1;
    for (uint32_t value = first; value <= (first > last ? last + count : last); value += step)
        *set |= UINT64_C(1) << (field->min + (value - field->min) % count);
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
split_words(struct slice text, struct slice ret_words[WORDS_MAX])
{
    size_t count = 0;
    size_t start = 0;
    for (size_t i = 0; i <= text.size; i++) {
        if (i < text.size && text.data[i] != ' ' && text.data[i] != '\t')
            continue;
        if (i > start && count < WORDS_MAX)
            ret_words[count] = slice_of(text.data + start, i - start);
        count += i > start;
        start = i + 1;
    }
    return count;
}

/* --- Dialects --- */

static bool
is_open_day(struct slice word)
{
    return word.data[0] == '*' || word.data[0] == '?';
}

static bool
is_open_time(struct slice word)
{
    return word.data[0] == '*' || slice_begins_with(word, "0/");
}

/* Returns true if six words end with a year, as in EventBridge, and do not start with seconds. */
static bool
ends_with_year(const struct slice *words)
{
    uint32_t year;
    return slice_equal_text(words[2], "?") || slice_equal_text(words[4], "?") ||
           parse_number(words[5], 1970, 9999, &year);
}

/* Appends a valid day of week, in quotes and with names for its numbers. `one` is the weekday that
 * the number 1 stands for. Returns the set of the numbers that were replaced. */
static uint32_t
put_named_weekdays(struct bytes *out, struct slice word, uint32_t one)
{
    struct bytes named = {0};
    uint32_t numbers = 0;
    bool is_value = true;
    for (size_t i = 0; i < word.size; i++) {
        uint8_t c = word.data[i];
        is_value = c == ',' || (is_value && c != '#' && c != '/');
        if (!is_value || !ascii_is_digit(c)) {
            bytes_put_u8(&named, c);
        } else if (i + 1 == word.size || !ascii_is_digit(word.data[i + 1])) {
            uint32_t number = (uint32_t)(c - '0');
            numbers |= 1u << number;
            bytes_put(&named, &"SUNMONTUEWEDTHUFRISAT"[(number + one + 6) % 7 * NAME_BYTES],
                      NAME_BYTES);
        }
    }
    put_quoted(out, slice_of(named.data, named.size));
    bytes_fini(&named);
    return numbers;
}

/* Rejects valid day fields if Unix, Spring, Quartz and EventBridge do not agree on their meaning. */
static enum status
check_dialects(struct slice text, const struct slice *words, struct bytes *error)
{
    struct slice weekday = words[CRON_WEEKDAY];
    if (!is_open_day(words[CRON_DAY]) && !is_open_day(weekday))
        return reject(text,
                      "restricts both day fields, which dialects combine differently: write five "
                      "fields if one match suffices, or a day such as MON#1 for the first Monday",
                      error);
    if (memmem(weekday.data, weekday.size, "*/", 2) != NULL)
        return reject(text,
                      "steps through the week, which dialects start on different days: list the "
                      "days, as in MON,WED,FRI",
                      error);
    struct bytes advice = {0};
    bytes_put_text(&advice, "has numbers for weekdays, which differ between dialects: write ");
    uint32_t numbers = put_named_weekdays(&advice, weekday, 0);
    bytes_put_text(&advice, " if it is from Quartz or EventBridge, or ");
    (void)put_named_weekdays(&advice, weekday, 1);
    bytes_put_text(&advice, " if it is from Spring or Unix");
    bytes_put_u8(&advice, 0);
    /* Only Spring and Unix have the number 0. */
    enum status status =
        numbers == 0 || (numbers & 1) != 0 ? ST_OK : reject(text, (char *)advice.data, error);
    bytes_fini(&advice);
    return status;
}

/* Removes the cron(...) that surrounds an expression in EventBridge. Without the question mark that
 * EventBridge requires, six fields would be read as those of Spring, so the text stays invalid. */
static struct slice
unwrap(struct slice text)
{
    if (!slice_begins_with(text, "cron(") || text.data[text.size - 1] != ')' ||
        memchr(text.data, '?', text.size) == NULL)
        return text;
    return slice_after(slice_of(text.data, text.size - 1), strlen("cron("));
}

/* Returns true for TZ=ZONE, CRON_TZ=ZONE and a name such as Europe/Berlin. If the word is_extra,
 * which means that it follows a complete expression, also for UTC or an abbreviation such as CET. */
static bool
is_time_zone(struct slice word, bool is_extra)
{
    struct slice city = {0}, area = word;
    uint32_t value;
    if (slice_contains(word, slice_from_text("TZ=")))
        return true;
    if (!ascii_is_alnum(word.data[0]) || ascii_is_digit(word.data[0]))
        return false;
    if (cut(&area, '/', &city))
        return city.size > 2 && !ascii_is_digit(city.data[0]);
    return is_extra && !parse_value(&fields[CRON_WEEKDAY], word, &value) &&
           (slice_begins_with(word, "UTC") || slice_begins_with(word, "GMT") ||
            (word.size <= 4 && word.data[word.size - 1] == 'T'));
}

/* Stores one word for each field. *ret_is_unix is true for five fields without a question mark. */
static enum status
split_fields(struct slice text,
             struct slice words[WORDS_MAX],
             bool *ret_is_unix,
             struct bytes *error)
{
    size_t count = split_words(unwrap(text), words);
    for (size_t i = 0; i < count && i < WORDS_MAX; i++) {
        if (is_time_zone(words[i], i >= 5 || words[0].data[0] == '@'))
            return reject(text,
                          "contains a time zone: remove it, and give a name such as Europe/Berlin "
                          "with --time-zone, or with time-zone in JSON",
                          error);
    }
    for (size_t i = 0; count == 1 && i < sizeof(macros) / sizeof(macros[0]); i++) {
        if (slice_equal_text(words[0], macros[i].name))
            count = split_words(slice_from_text(macros[i].text), words);
    }
    if (count < 5 || count > WORDS_MAX)
        return reject(text,
                      "must have five fields (minute, hour, day of month, month, day of week), "
                      "which may follow a field for seconds, "
                      "or be @hourly, @daily, @weekly, @monthly or @yearly",
                      error);
    *ret_is_unix = count == 5 && memchr(text.data, '?', text.size) == NULL;
    if (count == 5 || (count == 6 && ends_with_year(words))) {
        memmove(words + 1, words, count++ * sizeof *words);
        words[CRON_SECOND] = slice_from_text("0");
    }
    if (count == WORDS_MAX && !slice_equal_text(words[WORDS_MAX - 1], "*"))
        return reject(text,
                      "restricts the year: omit that field, and delete the schedule when it is no "
                      "longer needed",
                      error);
    return ST_OK;
}

enum status
cron_parse(struct slice text, struct cron *ret_cron, struct bytes *error)
{
    if (text.size > CRON_TEXT_MAX_BYTES) {
        enum status status = reject(text, "is too long", error);
        bytes_printf(error, ": the limit is %d bytes", CRON_TEXT_MAX_BYTES);
        return status;
    }
    struct slice words[WORDS_MAX] = {0};
    bool is_unix = false;
    if (split_fields(text, words, &is_unix, error) != ST_OK)
        return ST_INVALID;
    struct cron cron = {
        .needs_both_days = is_open_day(words[CRON_DAY]) || is_open_day(words[CRON_WEEKDAY]),
        .has_fixed_times = !is_open_time(words[CRON_MINUTE]) && !is_open_time(words[CRON_HOUR]),
    };
    for (enum cron_field i = 0; i < CRON_FIELD_COUNT; i++) {
        if (parse_list(i, words[i], &cron.sets[i], error) != ST_OK)
            return ST_INVALID;
    }
    if (!is_unix && check_dialects(text, words, error) != ST_OK)
        return ST_INVALID;
    /* Every date falls on every weekday within the searched years. */
    if (find_local(&cron, 0, SEARCH_SECS) == SEARCH_SECS)
        return reject(text, "never occurs: one of its months must have a matching day", error);
    *ret_cron = cron;
    return ST_OK;
}
