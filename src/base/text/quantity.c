/* Converts between text and quantities. A value with suffixes is summed in milliseconds or bytes,
 * and then divided by its unit. Nothing is rounded, because a timeout of "500ms" must not become 0,
 * which often means "never". */
#include "base/text/quantity.h"

#include "base/text/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct suffix {
    const char *name;
    uint64_t factor;
};

/* Each list is in descending order, and ends with a NULL name. */
static const struct suffix NO_SUFFIXES[] = {{NULL, 0}};
static const struct suffix DURATIONS[] = {
    {"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}, {NULL, 0},
};
/* clang-format off */
static const struct suffix SIZES[] = {
    {"TiB", UINT64_C(1) << 40}, {"TB", 1000000000000},
    {"GiB", 1 << 30}, {"GB", 1000000000},
    {"MiB", 1 << 20}, {"MB", 1000000},
    {"KiB", 1 << 10}, {"KB", 1000}, {"kB", 1000},
    {"B", 1}, {NULL, 0},
};
/* clang-format on */

static const struct {
    const struct suffix *suffixes;
    uint64_t factor;
    const char *noun;
    const char *syntax;
} UNITS[] = {
    [UNIT_NONE] = {NO_SUFFIXES, 1, "an integer", ""},
    [UNIT_MS] = {DURATIONS, 1, "a duration", " (units: d, h, m, s, ms)"},
    [UNIT_SECS] = {DURATIONS, 1000, "a duration", ", in whole seconds (units: d, h, m, s)"},
    [UNIT_DAYS] = {DURATIONS, 86400000, "a duration", ", in whole days (unit: d)"},
    [UNIT_BYTES] = {SIZES, 1, "a size", " (units: B, KiB, MiB, GiB, TiB, KB, MB, GB, TB)"},
};

enum unit
quantity_unit_of(const char *name)
{
    /* The base protocol defines the names that end with "len" and "memory". */
    static const struct {
        const char *word;
        enum unit unit;
    } words[] = {{"ms", UNIT_MS},       {"secs", UNIT_SECS}, {"days", UNIT_DAYS},
                 {"bytes", UNIT_BYTES}, {"len", UNIT_BYTES}, {"memory", UNIT_BYTES}};
    const char *hyphen = strrchr(name, '-');
    for (size_t i = 0; hyphen != NULL && i < sizeof words / sizeof words[0]; i++)
        if (strcmp(hyphen + 1, words[i].word) == 0)
            return words[i].unit;
    return UNIT_NONE;
}

/* Removes and returns the leading digits of text, or its leading other characters. */
static struct slice
pop_token(struct slice *text, bool wants_digits)
{
    struct slice token = {.data = text->data};
    while (text->size > 0 && (*text->data >= '0' && *text->data <= '9') == wants_digits) {
        text->data++;
        text->size--;
        token.size++;
    }
    return token;
}

bool
quantity_parse(struct slice text, enum unit unit, uint64_t *ret_value)
{
    struct slice rest = text;
    uint64_t sum = 0;
    if (pop_token(&rest, true).size == text.size)
        return decimal_parse(text, UINT64_MAX, ret_value);
    for (const struct suffix *s = UNITS[unit].suffixes; text.size > 0; s++) {
        uint64_t number = 0;
        if (!decimal_parse(pop_token(&text, true), UINT64_MAX, &number))
            return false;
        struct slice name = pop_token(&text, false);
        while (s->name != NULL && !slice_equal(name, slice_from_text(s->name)))
            s++;
        if (s->name == NULL || number > (UINT64_MAX - sum) / s->factor)
            return false;
        sum += number * s->factor;
    }
    if (sum % UNITS[unit].factor != 0)
        return false;
    *ret_value = sum / UNITS[unit].factor;
    return true;
}

bool
quantity_parse_integer(const char *text, uint64_t *ret_value)
{
    return quantity_parse(slice_from_text(text), UNIT_NONE, ret_value);
}

struct quantity_text
quantity_format(uint64_t value, enum unit unit)
{
    struct quantity_text result;
    const char *suffix = "";
    if (unit != UNIT_NONE && value > 0 && value <= UINT64_MAX / UNITS[unit].factor) {
        const struct suffix *s = UNITS[unit].suffixes;
        value *= UNITS[unit].factor;
        while (value % s->factor != 0)
            s++;
        value /= s->factor;
        suffix = s->name;
    }
    (void)snprintf(result.text, sizeof result.text, "%" PRIu64 "%s", value, suffix);
    return result;
}

struct quantity_text
quantity_describe(uint64_t min, uint64_t max, enum unit unit)
{
    struct quantity_text result;
    (void)snprintf(result.text, sizeof result.text, "%.10s from %.24s to %.24s%.50s",
                   UNITS[unit].noun, quantity_format(min, unit).text,
                   quantity_format(max, unit).text, UNITS[unit].syntax);
    return result;
}
