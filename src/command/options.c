/* Builds the option table and parses command lines with it. */
#include "command/options.h"

#include "base/text/nearest.h"
#include "base/text_file.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const struct parameter OPTIONS[OPTION_IDS] = {
#define OPTION(id_, type_, field, name_, ...)                                                      \
    {.kind = PARAMETER_OPTION,                                                                     \
     .id = OPTION_##id_,                                                                           \
     .type = TYPE_##type_,                                                                         \
     .offset = offsetof(struct options, field),                                                    \
     .name = name_,                                                                                \
     __VA_ARGS__},
#include "command/commands.def"
};

const struct parameter *
option_info(enum option_id id)
{
    return &OPTIONS[id];
}

uint64_t
option_number(const struct options *o, enum option_id id)
{
    return *(const uint64_t *)((const char *)o + OPTIONS[id].offset);
}

const char *
option_text(const struct options *o, enum option_id id)
{
    return *(const char *const *)((const char *)o + OPTIONS[id].offset);
}

static bool
is_known(const struct parameter *p, enum option_scope program)
{
    return p->scope == SCOPE_SHARED || p->scope == program;
}

const struct parameter *
option_find(struct slice name, enum option_scope program)
{
    for (const struct parameter *p = OPTIONS; p < OPTIONS + OPTION_IDS; p++)
        if (is_known(p, program) && slice_equal(name, slice_from_text(p->name)))
            return p;
    return NULL;
}

bool
options_fail(char ret_error[OPTIONS_ERROR_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(ret_error, OPTIONS_ERROR_BYTES, format, args);
    va_end(args);
    return false;
}

enum unit
parameter_unit(const struct parameter *p)
{
    if (p->kind != PARAMETER_OPTION || p->type != TYPE_NUMBER)
        return UNIT_NONE;
    return strcmp(p->value, "SECS") == 0    ? UNIT_SECS
           : strcmp(p->value, "DAYS") == 0  ? UNIT_DAYS
           : strcmp(p->value, "BYTES") == 0 ? UNIT_BYTES
                                            : UNIT_NONE;
}

/* Returns true if text is one of the alternatives in choices, such as "a|b|c". */
static bool
is_choice(const char *choices, const char *text)
{
    for (const char *p = choices;; p++) {
        size_t size = strcspn(p, "|");
        if (slice_equal(slice_of(p, size), slice_from_text(text)))
            return true;
        p += size;
        if (*p == '\0')
            return false;
    }
}

bool
parameter_check(const struct parameter *p, const char *text, char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *dashes = p->kind == PARAMETER_OPTION ? "--" : "";
    const char *name = p->kind == PARAMETER_OPTION ? p->name : p->value;
    uint64_t amount = strlen(text);
    if (p->choices != NULL && !is_choice(p->choices, text))
        return options_fail(ret_error, "%s%s takes %s", dashes, name, p->choices);
    if ((p->type != TYPE_NUMBER ||
         quantity_parse(slice_from_text(text), parameter_unit(p), &amount)) &&
        amount >= p->min && (p->max == 0 || amount <= p->max))
        return true;
    if (p->type != TYPE_NUMBER)
        return options_fail(ret_error, "%s%s takes a text of %" PRIu64 " to %" PRIu64 " bytes",
                            dashes, name, p->min, p->max);
    return options_fail(ret_error, "%s%s takes %s", dashes, name,
                        quantity_describe(p->min, p->max, parameter_unit(p)).text);
}

/* Returns the separator of a list option, which is a comma for "NAME,..." and a space
 * for "NAME ...". Returns 0 if the option is not a list. */
static char
list_separator(const struct parameter *p)
{
    size_t size = strlen(p->value);
    if (p->is_repeated)
        return '\n';
    return size > 4 && strcmp(p->value + size - 3, "...") == 0 ? p->value[size - 4] : '\0';
}

static bool
set_value(struct options *o, const struct parameter *p, const char *text, char *error)
{
    void *field = (char *)o + p->offset;
    if (strcmp(p->value, "JSON") == 0)
        text = text_file_skip_bom(text);
    if (!parameter_check(p, text, error))
        return false;
    if (p->type == TYPE_NUMBER)
        return quantity_parse(slice_from_text(text), parameter_unit(p), field);
    if (p->id == OPTION_QUEUE && o->queue_count++ < OPTIONS_QUEUES_MAX)
        o->queues[o->queue_count - 1] = text;
    if (o->given[p->id] && list_separator(p) != '\0') {
        const char *earlier = option_text(o, p->id);
        size_t size = strlen(earlier) + 1;
        /* The list that was joined last grows in place. */
        if (size <= o->lists_used && earlier == o->lists + o->lists_used - size)
            o->lists_used -= size;
        char *joined = o->lists + o->lists_used;
        if (size + strlen(text) >= sizeof o->lists - o->lists_used)
            return options_fail(error, "the combined values of --%s are too long", p->name);
        memmove(joined, earlier, size);
        joined[size - 1] = list_separator(p);
        memcpy(joined + size, text, strlen(text) + 1);
        o->lists_used += size + strlen(text) + 1;
        text = joined;
    }
    *(const char **)field = text;
    return true;
}

static bool
fail_unknown(const char *word, enum option_scope program, char *error)
{
    size_t dashes = word[1] == '-' ? 2 : 1;
    size_t size = strcspn(word, "=");
    struct nearest n;
    nearest_begin(&n, slice_of(word + dashes, size - dashes));
    for (const struct parameter *p = OPTIONS; p < OPTIONS + OPTION_IDS; p++)
        if (is_known(p, program))
            nearest_consider(&n, slice_from_text(p->name));
    if (dashes == 1 && size > 2 && n.best[0] == '\0')
        return options_fail(error,
                            "there is no option %.*s: put a name that begins with '-' after "
                            "the options and '--'",
                            (int)size, word);
    return options_fail(
        error, "there is no option %.*s%s%s%s: add --help to a command to list its options",
        (int)size, word, n.best[0] != '\0' ? " (--" : "", n.best, n.best[0] != '\0' ? "?)" : "");
}

/* Parses the option in word. next is the following argument or NULL. Returns the number
 * of arguments consumed, or 0 on failure. */
static size_t
read_option(
    struct options *o, enum option_scope program, const char *word, const char *next, char *error)
{
    size_t size = strcspn(word, "=");
    bool has_value = word[size] == '=';
    const struct parameter *p =
        word[1] == '-' ? option_find(slice_of(word + 2, size - 2), program) : NULL;
    if (p == NULL)
        return fail_unknown(word, program, error);
    if (p->type == TYPE_FLAG && has_value)
        return options_fail(error, "--%s takes no value", p->name);
    if (p->type != TYPE_FLAG && !has_value && next == NULL)
        return options_fail(error, "--%s needs a value: %s", p->name, p->value);
    if (p->type == TYPE_FLAG)
        *(bool *)((char *)o + p->offset) = true;
    else if (!set_value(o, p, has_value ? word + size + 1 : next, error))
        return 0;
    o->given[p->id] = true;
    return p->type == TYPE_FLAG || has_value ? 1 : 2;
}

bool
options_read(struct options *o,
             enum option_scope program,
             size_t argc,
             char *const *argv,
             char **ret_args,
             size_t *ret_count,
             char ret_error[OPTIONS_ERROR_BYTES])
{
    bool is_over = false; /* True after "--". */
    size_t count = 0;
    for (size_t i = 0, used; i < argc; i += used) {
        const char *word = program == SCOPE_CLI && strcmp(argv[i], "-h") == 0 ? "--help" : argv[i];
        /* holdfastctl treats "-x" as an option, because the user probably mistyped one.
         * The server treats it as an ordinary argument, such as a name. */
        bool is_option =
            !is_over && word[0] == '-' && (program == SCOPE_CLI ? word[1] != '\0' : word[1] == '-');
        used = 1;
        if (!is_option)
            ret_args[count++] = argv[i];
        else if (strcmp(word, "--") == 0)
            is_over = true;
        else
            used = read_option(o, program, word, i + 1 < argc ? argv[i + 1] : NULL, ret_error);
        if (used == 0)
            return false;
    }
    *ret_count = count;
    return true;
}

size_t
option_term_size(const char *terms)
{
    size_t size = strcspn(terms, ",");
    while (terms[size] == ',' && terms[size + 1] == ',')
        size += 2 + strcspn(terms + size + 2, ",");
    return size;
}

const char *
option_read_term(const char *terms, char *ret_term)
{
    size_t size = option_term_size(terms);
    const char *next = terms[size] == ',' ? terms + size + 1 : NULL;
    for (size_t i = 0; i < size; i++) {
        i += terms[i] == ',';
        *ret_term++ = terms[i];
    }
    *ret_term = '\0';
    return next;
}

const char *
option_find_term(const char *filter, const char *prefix)
{
    while (filter != NULL && strncmp(filter, prefix, strlen(prefix)) != 0) {
        filter += option_term_size(filter);
        filter = *filter == ',' ? filter + 1 : NULL;
    }
    return filter;
}

const char *
option_filter_text(const char *filter)
{
    return option_find_term(filter, FILTER_TEXT);
}
