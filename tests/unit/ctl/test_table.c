/* Checks the definitions in command/commands.def, and the validation that uses them. */
#include "ctl/table.h"

#include "suites.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* The longest command summary that fits in the help, where it starts at column 36 of
 * 80. */
#define SUMMARY_BYTES 44
#define WORDS_MAX     16

START_TEST(definitions_are_consistent)
{
    for (const struct command_def *c = COMMANDS; c->noun != NULL; c++) {
        bool has_server = (c->handlers & HAS_SERVER) != 0;
        bool is_optional = false;
        const struct parameter *p;
        ck_assert_msg(c->handlers != 0, "%s has no handler", c->noun);
        ck_assert((c->handlers & HAS_LOCAL) == 0 || c->handlers == HAS_LOCAL);
        ck_assert(!has_server || command_def_find(c->noun, c->verb) == c);
        ck_assert(has_server || (!c->is_api_only && c->reply == NULL));
        ck_assert(c->reply == NULL || c->reply_schema == NULL);
        ck_assert(!has_server || (c->handlers & HAS_WSS) == 0);
        ck_assert(c->is_api_only || !c->is_argv_only);
        ck_assert((c->permission.any_of != 0) == (c->permission.scope == PERMISSION_ON_ALL ||
                                                  c->permission.scope == PERMISSION_ON_QUEUE));
        for (size_t i = 0; (p = command_argument(c, i)) != NULL; i++) {
            ck_assert_msg(!is_optional || !p->is_required, "%s %s: %s", c->noun, c->verb, p->value);
            is_optional = !p->is_required;
        }
    }
}
END_TEST

START_TEST(every_prompt_can_be_skipped)
{
    FOR_EACH_COMMAND (c) {
        if (c->question == NULL)
            continue;
        ck_assert_msg(command_option(c, OPTION_YES, SCOPE_CLI, NULL), "%s %s: no --yes", c->noun,
                      c->verb);
        ck_assert(strstr(c->question, "%s") == NULL || command_argument(c, 0)->is_required);
    }
}
END_TEST

START_TEST(help_texts_have_one_form)
{
    FOR_EACH_COMMAND (c) {
        size_t size = strlen(c->summary);
        ck_assert_msg(size > 0 && size <= SUMMARY_BYTES, "%s: %s", c->noun, c->summary);
        ck_assert_msg(!isupper((unsigned char)c->summary[0]) ||
                          isupper((unsigned char)c->summary[1]),
                      "%s", c->summary);
        ck_assert_msg(c->summary[size - 1] != '.', "%s", c->summary);
    }
    for (enum option_id i = 0; i < OPTION_IDS; i++) {
        const struct parameter *info = option_info(i);
        ck_assert(info->name != NULL && info->help != NULL);
        ck_assert((info->type == TYPE_FLAG) == (info->value == NULL));
        ck_assert(info->type != TYPE_NUMBER || info->max > 0);
        /* Each program that knows the option finds it by its name. */
        const struct slice name = slice_from_text(info->name);
        ck_assert(info->scope == SCOPE_SERVER || option_find(name, SCOPE_CLI) == info);
        ck_assert(info->scope == SCOPE_CLI || option_find(name, SCOPE_SERVER) == info);
    }
}
END_TEST

START_TEST(commands_of_a_noun_are_adjacent_and_found)
{
    const char *last = "";
    FOR_EACH_COMMAND (c) {
        char *words[] = {(char *)(uintptr_t)c->noun,
                         (char *)(uintptr_t)(c->verb != NULL ? c->verb : "anything")};
        int used = 0;
        ck_assert_ptr_nonnull(table_find_noun(c->noun));
        for (const struct command_def *d = COMMANDS; d != c; d++)
            ck_assert(strcmp(c->noun, last) == 0 || strcmp(c->noun, d->noun) != 0);
        last = c->noun;
        ck_assert_ptr_eq(table_find(2, words, &used), c);
        ck_assert_int_eq(used, c->verb != NULL ? 2 : 1);
    }
    for (const struct ctl_noun *n = table_nouns(); n->noun != NULL; n++) {
        bool has_command = false;
        FOR_EACH_COMMAND (c)
            has_command |= strcmp(c->noun, n->noun) == 0;
        ck_assert_msg(has_command, "%s has no command", n->noun);
    }
}
END_TEST

START_TEST(unknown_and_api_only_commands_are_not_found)
{
    char *words[] = {(char[]){"queue"}, (char[]){"lists"}};
    char *api_only[] = {(char[]){"queue"}, (char[]){"inspect"}};
    int used = 7;
    ck_assert_ptr_null(table_find(2, words, &used));
    ck_assert_int_eq(used, 0);
    ck_assert_ptr_null(table_find(1, words, &used));
    ck_assert_ptr_null(table_find(0, words, &used));
    ck_assert_ptr_null(table_find(2, api_only, &used));
    ck_assert_ptr_null(command_def_find("cert", "ca"));
}
END_TEST

START_TEST(a_command_accepts_its_own_options_and_those_of_its_transports)
{
    char names[256] = "";
    for (enum option_id id = 0; id < OPTION_IDS; id++)
        if (command_option(command_def_find("queue", "create"), id, SCOPE_CLI, NULL))
            (void)snprintf(names + strlen(names), sizeof names - strlen(names), " %s",
                           option_info(id)->name);
    ck_assert_str_eq(names,
                     " json socket timeout url key-file ca host context vhost tier logins help");
}
END_TEST

static const struct {
    enum option_scope program;
    const char *line;
    /* The start of the error message, or "" if the command line is valid. */
    const char *error;
} LINES[] = {
    {SCOPE_SERVER, "queue create -a max-messages=1 lease-secs=2 --tier dev", ""},
    {SCOPE_SERVER, "queue show -- --odd-name", ""},
    {SCOPE_SERVER, "queue show", "usage: queue show NAME"},
    {SCOPE_SERVER, "queue set a", "usage: queue set NAME SETTING=VALUE..."},
    {SCOPE_SERVER, "consumer end 1 2",
     "usage: consumer end NUMBER [--vhost HOST] [--queue NAME] [--force]"},
    {SCOPE_SERVER, "consumer end 0", "NUMBER takes an integer from 1 to"},
    {SCOPE_SERVER, "login rotate owner", "ROLE takes publisher|subscriber|admin"},
    {SCOPE_SERVER, "queue list --all", "queue list does not take --all"},
    {SCOPE_SERVER, "queue delete a --yes", "queue delete does not take --yes"},
    {SCOPE_SERVER, "subscription create a", "this command requires --topic"},
    {SCOPE_SERVER, "archive find a --count 5000", ""},
    {SCOPE_SERVER, "archive find a --count 5001", "--count takes an integer from 1 to 5000"},
    {SCOPE_SERVER, "archive find a --key=", "--key takes a text of 1 to 128 bytes"},
    {SCOPE_SERVER, "cluster step-down --to x", "--to takes an integer from 1 to"},
    {SCOPE_SERVER, "cluster add 4 host:1 --standby", ""},
    {SCOPE_CLI, "cluster add 4 host:1 --standby", ""},
    {SCOPE_CLI, "schedule list --attributes {}", "there is no option --attributes"},
    {SCOPE_CLI, "queue delete a --yes", ""},
    {SCOPE_CLI, "queue show", "usage: holdfastctl queue show NAME"},
    {SCOPE_CLI, "key create",
     "usage: holdfastctl key create NAME [QUOTA=VALUE...] --allow RULE ..."},
};

START_TEST(command_lines_are_validated)
{
    char line[128];
    char error[OPTIONS_ERROR_BYTES] = "";
    char *words[WORDS_MAX];
    char *rest = NULL;
    size_t count = 0;
    struct options o = {.state = NULL};
    (void)snprintf(line, sizeof line, "%s", LINES[_i].line);
    for (char *p = line; (words[count] = strtok_r(p, " ", &rest)) != NULL; p = NULL)
        count++;
    bool is_valid = options_read(&o, LINES[_i].program, count, words, words, &count, error) &&
                    command_check(command_def_find(words[0], words[1]), LINES[_i].program, &o,
                                  count - 2, words + 2, error);
    ck_assert_msg(is_valid == (LINES[_i].error[0] == '\0') &&
                      strncmp(error, LINES[_i].error, strlen(LINES[_i].error)) == 0,
                  "%s: %s", LINES[_i].line, error);
}
END_TEST

/* Splits a line as a shell would, up to a redirection, and validates it as holdfastctl does. Returns
 * the command, or NULL if the line is invalid. */
static const struct command_def *
parse_line(char *line, struct options *o, char *error)
{
    char *words[WORDS_MAX];
    size_t count = 0;
    int used = 0;
    while (line != NULL && *(line += strspn(line, " ")) != '\0' && *line != '<') {
        bool is_quoted = *line == '\'';
        line += is_quoted;
        words[count++] = strsep(&line, is_quoted ? "'" : " ");
    }
    *o = (struct options){.state = NULL};
    if (!options_read(o, SCOPE_CLI, count, words, words, &count, error))
        return NULL;
    const struct command_def *c = table_find((int)count, words, &used);
    used += command_take_queue(c, o, count - (size_t)used, words + used);
    return command_check(c, SCOPE_CLI, o, count - (size_t)used, words + used, error) ? c : NULL;
}

START_TEST(every_example_is_a_valid_command_line)
{
    FOR_EACH_COMMAND (c) {
        const char *rest = c->cli_example != NULL ? c->cli_example : "";
        do {
            char line[256];
            char error[OPTIONS_ERROR_BYTES] = "";
            struct options o;
            const char *verb = c->verb != NULL ? c->verb : "";
            int size = (int)strcspn(rest, "\n");
            (void)snprintf(line, sizeof line, "%s %s %.*s", c->noun, verb, size, rest);
            ck_assert_msg(parse_line(line, &o, error) == c, "%s %s: %s", c->noun, verb, error);
            rest += size;
        } while (*rest++ != '\0');
    }
}
END_TEST

static const struct {
    const char *line;
    bool is_valid;
    const char *queue;
} QUEUE_LINES[] = {
    {"dlq list orders", true, "orders"},
    {"dlq list --queue orders", true, "orders"},
    {"dlq list jobs --queue orders", false, "orders"},
    {"dlq list orders jobs", false, NULL},
    {"dlq redrive orders --all", true, "orders"},
    {"dlq redrive 01900000-0000-7000-8000-000000000000", true, NULL},
    {"stats day orders", true, "orders"},
    {"stats day 2026-11-30", true, NULL},
    {"pub hello", true, NULL},
    {"pub orders hello", true, "orders"},
    {"replay list cms", true, "cms"},
    {"backup verfy file", false, NULL},
};

START_TEST(the_queue_can_be_the_first_argument)
{
    char line[128];
    char error[OPTIONS_ERROR_BYTES];
    struct options o;
    (void)snprintf(line, sizeof line, "%s", QUEUE_LINES[_i].line);
    ck_assert((parse_line(line, &o, error) != NULL) == QUEUE_LINES[_i].is_valid);
    ck_assert_pstr_eq(o.queue, QUEUE_LINES[_i].queue);
}
END_TEST

Suite *
table_suite(void)
{
    Suite *s = suite_create("table");
    TCase *c = tcase_create("table");
    tcase_add_test(c, definitions_are_consistent);
    tcase_add_test(c, every_prompt_can_be_skipped);
    tcase_add_test(c, help_texts_have_one_form);
    tcase_add_test(c, commands_of_a_noun_are_adjacent_and_found);
    tcase_add_test(c, unknown_and_api_only_commands_are_not_found);
    tcase_add_test(c, a_command_accepts_its_own_options_and_those_of_its_transports);
    tcase_add_loop_test(c, command_lines_are_validated, 0, sizeof LINES / sizeof LINES[0]);
    tcase_add_test(c, every_example_is_a_valid_command_line);
    tcase_add_loop_test(c, the_queue_can_be_the_first_argument, 0,
                        sizeof QUEUE_LINES / sizeof QUEUE_LINES[0]);
    suite_add_tcase(s, c);
    return s;
}
