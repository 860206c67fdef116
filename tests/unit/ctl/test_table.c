/* Tests the invariants that every row of the command table must satisfy. */
#include "ctl/table.h"

#include "suites.h"

#include <ctype.h>
#include <string.h>

#define HELP_BYTES 44 /* Help starts at column 36 of an 80-column line. */

#define FOR_EACH(c)                                                                    \
    for (const struct ctl_command *c = table_commands(); c->noun != NULL; c++)

START_TEST(every_command_has_a_handler_for_its_transports)
{
    FOR_EACH(c)
    {
        ck_assert_msg(c->transports != 0, "%s: no transport", c->noun);
        ck_assert_msg(((c->transports & ON_WSS) != 0) ==
                          (c->wss_cb != NULL || c->permission == PERMISSION_BY_NAME),
                      "%s %s: wss_cb does not match ON_WSS", c->noun, c->verb);
        ck_assert_msg((c->transports & ON_MACHINE) == 0 || c->run_cb != NULL,
                      "%s %s: ON_MACHINE requires run_cb", c->noun, c->verb);
        ck_assert_msg(c->transports != ON_WSS || c->run_cb == NULL,
                      "%s %s: run_cb is never called", c->noun, c->verb);
        ck_assert(c->max_args < 0 || c->min_args <= c->max_args);
        ck_assert_msg((c->max_args == 0) == (c->arguments[0] == '\0'),
                      "%s %s: arguments does not match max_args", c->noun, c->verb);
    }
}
END_TEST

START_TEST(permission_matches_the_transport)
{
    FOR_EACH(c)
    {
        bool is_client = c->permission == PERMISSION_LOGIN ||
                         c->permission == PERMISSION_ADMIN ||
                         c->permission == PERMISSION_BY_NAME;
        ck_assert_msg(is_client == ((c->transports & ON_WSS) != 0), "%s %s", c->noun,
                      c->verb);
        ck_assert_msg((c->permission == PERMISSION_ANY) ==
                          (c->transports == ON_MACHINE),
                      "%s %s", c->noun, c->verb);
    }
}
END_TEST

START_TEST(every_prompt_can_be_skipped_with_yes)
{
    FOR_EACH(c)
    if (c->question != NULL) {
        ck_assert_msg((table_options(c) & OPT(YES)) != 0, "%s %s: no --yes", c->noun,
                      c->verb);
        ck_assert(strstr(c->question, "%s") == NULL || c->min_args > 0);
    }
}
END_TEST

START_TEST(help_is_one_line_in_a_uniform_style)
{
    FOR_EACH(c)
    {
        size_t size = strlen(c->help);
        ck_assert_msg(size > 0 && size <= HELP_BYTES, "%s: %s", c->noun, c->help);
        ck_assert_msg(!isupper((unsigned char)c->help[0]) ||
                          isupper((unsigned char)c->help[1]),
                      "%s", c->help);
        ck_assert_msg(c->help[size - 1] != '.', "%s", c->help);
    }
    for (int i = 0; i < OPTION_IDS; i++) {
        const struct option_info *info = option_info((enum option_id)i);
        ck_assert(info->name != NULL && info->help != NULL);
        ck_assert((info->type == OPTION_TYPE_FLAG) == (info->value == NULL));
        for (int j = 0; j < i; j++)
            ck_assert_str_ne(info->name, option_info((enum option_id)j)->name);
    }
}
END_TEST

START_TEST(commands_of_a_noun_are_adjacent_and_found)
{
    char *args[2];
    const char *last = "";
    FOR_EACH(c)
    {
        int used = 0;
        ck_assert(table_has_noun(c->noun));
        for (const struct ctl_command *d = table_commands(); d != c; d++) {
            ck_assert(strcmp(c->noun, last) == 0 || strcmp(c->noun, d->noun) != 0);
            ck_assert(strcmp(c->noun, d->noun) != 0 || c->verb == NULL ||
                      d->verb == NULL || strcmp(c->verb, d->verb) != 0);
        }
        last = c->noun;
        args[0] = (char *)(uintptr_t)c->noun;
        args[1] = (char *)(uintptr_t)(c->verb != NULL ? c->verb : "anything");
        ck_assert_ptr_eq(table_find(2, args, &used), c);
        ck_assert_int_eq(used, c->verb != NULL ? 2 : 1);
    }
    for (const struct ctl_noun *n = table_nouns(); n->noun != NULL; n++) {
        bool is_there = false;
        FOR_EACH(c)
        is_there |= strcmp(c->noun, n->noun) == 0;
        ck_assert_msg(is_there, "%s has no command", n->noun);
    }
}
END_TEST

START_TEST(unknown_command_is_not_found)
{
    char *args[] = {(char[]){"queue"}, (char[]){"lists"}};
    int used = 7;
    ck_assert_ptr_null(table_find(2, args, &used));
    ck_assert_int_eq(used, 0);
    ck_assert_ptr_null(table_find(1, args, &used));
    ck_assert_ptr_null(table_find(0, args, &used));
}
END_TEST

START_TEST(options_combine_command_transport_and_global_options)
{
    char *args[] = {(char[]){"queue"}, (char[]){"create"}};
    int used = 0;
    const struct ctl_command *c = table_find(2, args, &used);
    ck_assert_ptr_nonnull(c);
    ck_assert(table_options(c) ==
              (OPT(JSON) | OPT(HELP) | OPT(SOCKET) | OPT(TIMEOUT) | OPT(URL) | OPT(CA) |
               OPT(HOST) | OPT(CONTEXT) | OPT(KEY_FILE) | OPT(TIER)));
}
END_TEST

Suite *
table_suite(void)
{
    Suite *s = suite_create("table");
    TCase *c = tcase_create("table");
    tcase_add_test(c, every_command_has_a_handler_for_its_transports);
    tcase_add_test(c, permission_matches_the_transport);
    tcase_add_test(c, every_prompt_can_be_skipped_with_yes);
    tcase_add_test(c, help_is_one_line_in_a_uniform_style);
    tcase_add_test(c, commands_of_a_noun_are_adjacent_and_found);
    tcase_add_test(c, unknown_command_is_not_found);
    tcase_add_test(c, options_combine_command_transport_and_global_options);
    suite_add_tcase(s, c);
    return s;
}
