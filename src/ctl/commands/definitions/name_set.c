/* Multiplies out the groups of a pattern, and reads each resulting alternative as a name or prefix. */
#include "ctl/commands/definitions/name_set.h"

#include "base/text/split.h"

#include <string.h>

#define PATTERN_BYTES 4096
#define STEPS_MAX     256 /* Limits the alternatives that nested groups produce. */

bool
name_range_contains(const struct name_range *outer, const struct name_range *inner)
{
    return outer->is_prefix ? slice_begins_with(slice_from_text(inner->text), outer->text)
                            : !inner->is_prefix && strcmp(inner->text, outer->text) == 0;
}

bool
name_set_contains(const struct name_set *set, const struct name_range *range)
{
    for (size_t i = 0; i < set->count; i++)
        if (name_range_contains(&set->ranges[i], range))
            return true;
    return false;
}

static bool
add_range(struct name_set *set, const struct name_range *range)
{
    size_t count = 0;
    if (name_set_contains(set, range))
        return true;
    for (size_t i = 0; i < set->count; i++)
        if (!name_range_contains(range, &set->ranges[i]))
            set->ranges[count++] = set->ranges[i];
    if (count == NAME_SET_MAX)
        return false;
    set->ranges[count] = *range;
    set->count = count + 1;
    return true;
}

/* Adds an alternative that has no group. Without ^, it would also match within a name. */
static bool
add_alternative(struct name_set *set, const char *text)
{
    struct name_range range = {};
    const bool is_anchored = text[0] == '^';
    size_t size = 0;
    for (text += is_anchored; text[0] != '\0' && text[0] != '$' && strncmp(text, ".*", 2) != 0;
         text++) {
        if (text[0] == '\\' && text[1] != '\0' && strchr(".-_:/@ ", text[1]) != nullptr)
            text++;
        else if (strchr("\\^*+?[]{}()", text[0]) != nullptr)
            return false;
        else
            set->is_narrowed |= text[0] == '.';
        if (size == ORIGINAL_NAME_BYTES || !is_anchored)
            return false;
        range.text[size++] = text[0];
    }
    range.is_prefix = strcmp(text, "$") != 0;
    if (!range.is_prefix)
        return is_anchored && (size == 0 || add_range(set, &range));
    return (strcmp(text, ".*") == 0 || strcmp(text, ".*$") == 0 ||
            (text[0] == '\0' && is_anchored)) &&
           add_range(set, &range);
}

/* Replaces the first innermost group with each of its alternatives, or else splits the pattern. */
static bool
expand(struct name_set *set, const char *pattern, unsigned *steps)
{
    const char *close = strchrnul(pattern, ')');
    const char *open = memrchr(pattern, '(', (size_t)(close - pattern));
    if (++*steps > STEPS_MAX || (open != nullptr) != (*close == ')'))
        return false;
    if (open == nullptr && strchr(pattern, '|') == nullptr)
        return add_alternative(set, pattern);
    const char *from = open == nullptr ? pattern : open + (strncmp(open, "(?:", 3) == 0 ? 3 : 1);
    const char *after = close + (open != nullptr);
    struct slice rest = slice_of(from, (size_t)(close - from));
    struct bytes text = {};
    bool is_valid = true;
    for (bool is_last = false; is_valid && !is_last;) {
        is_last = memchr(rest.data, '|', rest.size) == nullptr;
        const struct slice part = split_next(&rest, '|');
        bytes_clear(&text);
        bytes_printf(&text, "%.*s%.*s%s%c", open != nullptr ? (int)(open - pattern) : 0, pattern,
                     (int)part.size, (const char *)part.data, after, 0);
        is_valid = expand(set, (const char *)text.data, steps);
    }
    bytes_fini(&text);
    return is_valid;
}

bool
name_set_parse(const char *pattern, struct name_set *ret_set)
{
    /* Removing a parenthesis would change the meaning of these. */
    static const char *const refused[] = {"\\(", "\\)", "\\|", ")*", "(*", "|*", ":*", ")?", "()"};
    unsigned steps = 0;
    *ret_set = (struct name_set){};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        if (strstr(pattern, refused[i]) != nullptr)
            return false;
    /* RabbitMQ reads the empty pattern as ^$. */
    return pattern[0] == '\0' ||
           (strlen(pattern) <= PATTERN_BYTES && expand(ret_set, pattern, &steps));
}
