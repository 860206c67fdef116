/* Replaces the names in a command line by stored names. */
#include "command/names.h"

#include "base/text/virtual_host.h"

#include <stdio.h>

#define TARGET_SETTING "dead-letter-queue="
#define ORIGIN_TERM    "origin="

struct placing {
    struct options *o;
    struct slice host;
    bool has_name;
    char *error;
};

/* Returns the stored name for a text that a person has typed, or an empty slice if there is none. A
 * new object cannot get a hashed name, because only a declaration records the original one. */
static struct slice
store(struct slice host, struct slice name, bool is_topic, bool is_new, char *out)
{
    const struct hosted_name parts = virtual_host_split(name);
    const bool has_host = host.size > 0 && slice_equal(parts.host, host);
    struct slice stored = virtual_host_join(host, has_host ? parts.name : name, is_topic, out);
    if (virtual_host_allows_name(stored) && slice_equal(virtual_host_of(out), host))
        return stored;
    return is_new || name.size == 0 || name.size > ORIGINAL_NAME_BYTES
               ? slice_from_text("")
               : virtual_host_store_name(host, name, is_topic, out);
}

/* Returns `size` bytes of o->lists, or NULL on an error. */
static char *
reserve(struct placing *p, size_t size)
{
    if (size > sizeof p->o->lists - p->o->lists_used) {
        (void)options_fail(p->error, "the names and repeated options are too long");
        return NULL;
    }
    p->o->lists_used += size;
    return p->o->lists + p->o->lists_used - size;
}

/* Returns a copy of the word in which the name after the first `offset` bytes is replaced, or NULL
 * on an error. */
static char *
place(struct placing *p, const char *word, size_t offset, enum parameter_names names, bool is_new)
{
    char buffer[STORED_NAME_BYTES + 1];
    const struct slice name = slice_from_text(word + offset);
    struct slice stored = store(p->host, name_plain(name),
                                names == NAMES_TOPIC || name_is_topic(name), is_new, buffer);
    if (stored.size == 0) {
        (void)options_fail(
            p->error,
            "'%.200s' is not a valid name in this vhost: it is empty or too long, or "
            "has characters other than A-Z, a-z, 0-9, '-', '_' and '.'",
            word + offset);
        return NULL;
    }
    if (!name_is_topic(name))
        stored = name_plain(stored);
    const size_t size = offset + stored.size + 1;
    char *copy = reserve(p, size);
    if (copy == NULL)
        return NULL;
    (void)snprintf(copy, size, "%.*s%s", (int)offset, word, (const char *)stored.data);
    p->has_name = true;
    return copy;
}

static bool
place_options(struct placing *p, const struct command_def *c, enum option_scope program)
{
    struct parameter option;
    for (enum option_id id = 0; id < OPTION_IDS; id++) {
        if (!p->o->given[id] || !command_option(c, id, program, &option) ||
            option.names == NAMES_NOTHING)
            continue;
        const char *text = place(p, option_text(p->o, id), 0, option.names, id == OPTION_AS);
        if (text == NULL)
            return false;
        memcpy((char *)p->o + option.offset, &text, sizeof text);
    }
    return true;
}

static bool
place_arguments(struct placing *p, const struct command_def *c, size_t count, char **args)
{
    const bool is_new =
        c->verb != NULL && (strcmp(c->verb, "create") == 0 || strcmp(c->verb, "declare") == 0);
    const struct parameter *argument = NULL;
    for (size_t i = 0; i < count; i++) {
        if (command_argument(c, i) != NULL) /* The last one can stand for several. */
            argument = command_argument(c, i);
        struct slice target = slice_from_text(args[i]);
        char *word = args[i];
        if (argument->names != NAMES_NOTHING)
            word = place(p, word, 0, argument->names, is_new);
        else if (argument->kind == PARAMETER_SETTINGS && strcmp(argument->name, "settings") == 0 &&
                 slice_skip_prefix(&target, TARGET_SETTING) && target.size > 0)
            word = place(p, word, strlen(TARGET_SETTING), NAMES_QUEUE, false);
        if (word == NULL)
            return false;
        args[i] = word;
    }
    return true;
}

/* Replaces the queue in the term origin= of --filter. */
static bool
place_origin(struct placing *p)
{
    const char *filter = p->o->filter;
    const char *origin = option_find_term(filter, ORIGIN_TERM);
    const char *text = option_filter_text(filter);
    if (origin == NULL || (text != NULL && text < origin))
        return true;
    const char *rest = origin + option_term_size(origin);
    char *term = reserve(p, (size_t)(rest - origin) + 1);
    if (term == NULL)
        return false;
    (void)option_read_term(origin, term);
    if (strcmp(term, ORIGIN_TERM "*") == 0)
        return true;
    term = place(p, term, strlen(ORIGIN_TERM), NAMES_QUEUE, false);
    if (term == NULL)
        return false;
    const size_t size = (size_t)(origin - filter) + strlen(term) + strlen(rest) + 1;
    char *copy = reserve(p, size);
    if (copy == NULL)
        return false;
    (void)snprintf(copy, size, "%.*s%s%s", (int)(origin - filter), filter, term, rest);
    p->o->filter = copy;
    return true;
}

bool
command_place_names(const struct command_def *c,
                    enum option_scope program,
                    struct options *o,
                    size_t count,
                    char **args,
                    char ret_error[OPTIONS_ERROR_BYTES])
{
    struct placing p = {.o = o, .error = ret_error};
    if (o->vhost == NULL)
        return true;
    if (!virtual_host_parse(slice_from_text(o->vhost), &p.host))
        return options_fail(ret_error, "invalid --vhost: " VIRTUAL_HOST_RULE);
    if (!place_options(&p, c, program) || !place_arguments(&p, c, count, args))
        return false;
    /* The command would otherwise use a default queue, which can be in another host. */
    if (!p.has_name && !command_lists_option(c, OPTION_VHOST))
        return options_fail(ret_error,
                            "with --vhost, this command requires the name of a queue or topic");
    return place_origin(&p);
}
