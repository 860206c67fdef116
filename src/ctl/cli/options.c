/* Builds the option table and parses the command line with it. */
#include "ctl/cli/options.h"

#include "base/nearest.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct option_info TABLE[OPTION_IDS] = {
#define X(id, type, field, name, value, min, max, reach, help)                         \
    {name, OPTION_TYPE_##type,  value, help, offsetof(struct options, field), min,     \
     max,  OPTION_REACH_##reach},
    OPTIONS(X)
#undef X
};

_Static_assert(OPTION_IDS <= 64, "a set of options is 64 bits");

const struct option_info *
option_info(enum option_id id)
{
    return &TABLE[id];
}

uint64_t
option_number(const struct options *o, enum option_id id)
{
    uint64_t value;
    memcpy(&value, (const char *)o + TABLE[id].offset, sizeof value);
    return value;
}

/* Returns true if text is one of the alternatives in choices, such as "a|b|c". */
static bool
is_choice(const char *choices, const char *text)
{
    size_t size = strcspn(text, "|");
    if (text[size] != '\0')
        return false;
    for (const char *p = choices; p != NULL; p = strchr(p, '|')) {
        p += *p == '|';
        if (size > 0 && strncmp(p, text, size) == 0 &&
            (p[size] == '\0' || p[size] == '|'))
            return true;
    }
    return false;
}

static enum ctl_exit
set_number(struct options *o, const struct option_info *info, const char *text)
{
    char *end = NULL;
    errno = 0;
    unsigned long long v = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || errno != 0 || *end != '\0' || v < info->min ||
        v > info->max)
        return ctl_fail(o, CTL_USAGE, "--%s takes an integer from %llu to %llu%s",
                        info->name, (unsigned long long)info->min,
                        (unsigned long long)info->max,
                        strcmp(info->value, "SECS") == 0 ? ", in seconds" : "");
    memcpy((char *)o + info->offset, &(uint64_t){v}, sizeof(uint64_t));
    return CTL_DONE;
}

/* Returns the separator of a list option, which is a comma for "NAME,..." and a space
 * for "NAME ...". Returns 0 if the option is not a list. */
static char
list_separator(const struct option_info *info)
{
    size_t size = info->value != NULL ? strlen(info->value) : 0;
    return size > 4 && strcmp(info->value + size - 3, "...") == 0
               ? info->value[size - 4]
               : '\0';
}

static enum ctl_exit
add_to_list(struct options *o, const struct option_info *info, const char *text)
{
    struct ctl_state *s = o->state;
    const char **field = (const char **)((char *)o + info->offset);
    char *joined = s->lists + s->lists_used;
    size_t left = sizeof s->lists - s->lists_used;
    int size = snprintf(joined, left, "%s%c%s", *field, list_separator(info), text);
    if (size < 0 || (size_t)size >= left)
        return ctl_fail(o, CTL_USAGE, "the combined values of --%s are too long",
                        info->name);
    s->lists_used += (size_t)size + 1;
    *field = joined;
    return CTL_DONE;
}

static enum ctl_exit
set_option(struct options *o, enum option_id id, const char *text)
{
    const struct option_info *info = &TABLE[id];
    void *field = (char *)o + info->offset;
    if ((o->given & UINT64_C(1) << id) != 0 && list_separator(info) != '\0')
        return add_to_list(o, info, text);
    o->given |= UINT64_C(1) << id;
    switch (info->type) {
    case OPTION_TYPE_FLAG:
        *(bool *)field = true;
        return CTL_DONE;
    case OPTION_TYPE_TEXT:
    case OPTION_TYPE_FILE:
        if (strchr(info->value, '|') != NULL && !is_choice(info->value, text))
            return ctl_fail(o, CTL_USAGE, "--%s takes %s", info->name, info->value);
        *(const char **)field = text;
        return CTL_DONE;
    case OPTION_TYPE_NUMBER:
        break;
    }
    return set_number(o, info, text);
}

static enum ctl_exit
refuse(const struct options *o, const char *dashes, struct slice name)
{
    struct nearest n;
    nearest_begin(&n, name);
    for (int i = 0; i < OPTION_IDS; i++)
        nearest_consider(&n, slice_from_text(TABLE[i].name));
    return ctl_fail(
        o, CTL_USAGE,
        "there is no option %s%.*s%s%s%s: add --help to a command to list its options",
        dashes, (int)name.size, (const char *)name.data,
        n.best[0] != '\0' ? " (--" : "", n.best, n.best[0] != '\0' ? "?)" : "");
}

/* Parses one option. word is the text after "--", and next is the following argument or
 * NULL. Returns the number of arguments consumed in ret_used. */
static enum ctl_exit
parse_option(struct options *o, const char *word, const char *next, int *ret_used)
{
    size_t size = strcspn(word, "=");
    const char *value = word[size] == '=' ? word + size + 1 : NULL;
    for (int i = 0; i < OPTION_IDS; i++) {
        const struct option_info *info = &TABLE[i];
        if (strlen(info->name) != size || memcmp(info->name, word, size) != 0)
            continue;
        *ret_used = 1;
        if (info->type == OPTION_TYPE_FLAG && value != NULL)
            return ctl_fail(o, CTL_USAGE, "--%s takes no value", info->name);
        if (info->type != OPTION_TYPE_FLAG && value == NULL) {
            if (next == NULL)
                return ctl_fail(o, CTL_USAGE, "--%s needs a value: %s", info->name,
                                info->value);
            value = next;
            *ret_used = 2;
        }
        return set_option(o, (enum option_id)i, value);
    }
    return refuse(o, "--", slice_of(word, size));
}

enum ctl_exit
options_parse(int argc,
              char **argv,
              struct ctl_state *state,
              struct options *ret_options,
              int *ret_count)
{
    struct options *o = ret_options;
    bool is_over = false; /* True after "--". */
    int count = 0;
    *o = (struct options){
        .state = state,
        .timeout_secs = 10,
        .durability = 1,
        .capacity = 256,
        .publishers = 4,
        .subscribers = 4,
        .window = 256,
        .size_bytes = 1024,
        .seconds = 10,
        .interval_secs = 1,
        .reconnect_secs = 60,
    };
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++)
        /* Detect --json even if an earlier option is invalid. */
        if (strcmp(argv[i], "--json") == 0)
            o->is_json = true;
    for (int i = 1; i < argc;) {
        int used = 1;
        enum ctl_exit code = CTL_DONE;
        if (is_over || argv[i][0] != '-' || argv[i][1] == '\0')
            argv[count++] = argv[i];
        else if (strcmp(argv[i], "--") == 0)
            is_over = true;
        else if (argv[i][1] == '-')
            code =
                parse_option(o, argv[i] + 2, i + 1 < argc ? argv[i + 1] : NULL, &used);
        else
            code = refuse(o, "-", slice_from_text(argv[i] + 1));
        if (code != CTL_DONE)
            return code;
        i += used;
    }
    *ret_count = count;
    return CTL_DONE;
}
