/* Builds the tables of nouns and handlers from commands.def, and looks up commands. */
#include "ctl/table.h"

#include <string.h>

static const struct ctl_noun NOUNS[] = {
#define NOUN(noun, help) {noun, help},
#include "command/commands.def"
    {NULL, NULL},
};

static const struct ctl_handlers HANDLERS[] = {
#define CLIENT(f)                          .run_cb = f,
#define LOCAL(f)                           .run_cb = f,
#define WSS(f)                             .wss_cb = f,
#define QUESTION(f)                        .question_cb = f,
#define COMMAND(noun, verb, handlers, ...) {handlers},
#include "command/commands.def"
};

const struct command_def *
table_next(const struct command_def *c)
{
    for (c = c == NULL ? COMMANDS : c + 1; c->noun != NULL; c++)
        if (!c->is_api_only)
            return c;
    return NULL;
}

const struct ctl_handlers *
table_handlers(const struct command_def *c)
{
    return &HANDLERS[c - COMMANDS];
}

const struct ctl_noun *
table_nouns(void)
{
    return NOUNS;
}

static bool
is_verb(const char *word)
{
    FOR_EACH_COMMAND (c)
        if (c->verb != NULL && strcmp(c->verb, word) == 0)
            return true;
    return strcmp(word, "help") == 0;
}

const struct command_def *
table_find(int argc, char **argv, int *ret_used)
{
    const struct command_def *alone = NULL;
    bool has_verbs = false;
    const char *noun = argc > 0 ? command_resolve_noun(argv[0], argc > 1 ? argv[1] : "") : "";
    FOR_EACH_COMMAND (c) {
        if (strcmp(c->noun, noun) != 0)
            continue;
        has_verbs = has_verbs || c->verb != NULL;
        if (c->verb == NULL) {
            alone = c;
        } else if (argc > 1 && strcmp(c->verb, argv[1]) == 0) {
            *ret_used = 2;
            return c;
        }
    }
    /* "backup list" must not write the cluster's data and secrets to a file named "list". A file can
     * have the name "backup", although that is a verb of "data". */
    if (has_verbs && argc > 1 && is_verb(argv[1]) && strcmp(argv[1], noun) != 0)
        alone = NULL;
    *ret_used = alone != NULL ? 1 : 0;
    return alone;
}

const struct ctl_noun *
table_find_noun(const char *name)
{
    for (const struct ctl_noun *n = NOUNS; n->noun != NULL; n++)
        if (strcmp(n->noun, name) == 0)
            return n;
    return NULL;
}

bool
table_has_noun(const struct command_def *c, const char *noun)
{
    return strcmp(c->noun, command_resolve_noun(noun, c->verb != NULL ? c->verb : "")) == 0;
}
