/* Tests the command-line parser. */
#include "ctl/cli/options.h"

#include "suites.h"
#include "tests/unit/quiet.h"

#include <stdio.h>
#include <string.h>

#define ARGS_MAX 12

struct line {
    struct ctl_state state;
    struct options o;
    char *args[ARGS_MAX + 1];
    int count;
    enum ctl_exit code;
};

/* Splits text at spaces and parses it as a command line. */
static void
read_line(struct line *l, const char *text)
{
    static char buffer[256];
    int argc = 0;
    memset(l, 0, sizeof *l);
    (void)snprintf(buffer, sizeof buffer, "holdfastctl %s", text);
    for (char *at = buffer; at != NULL && argc < ARGS_MAX;) {
        l->args[argc++] = at;
        at = strchr(at, ' ');
        if (at != NULL)
            *at++ = '\0';
    }
    l->code = options_parse(argc, l->args, &l->state, &l->o, &l->count);
}

START_TEST(options_can_be_anywhere_and_arguments_keep_their_order)
{
    struct line l;
    read_line(&l, "--socket /s queue --json create orders --tier dev");
    ck_assert_int_eq(l.code, CTL_DONE);
    ck_assert_int_eq(l.count, 3);
    ck_assert_str_eq(l.args[0], "queue");
    ck_assert_str_eq(l.args[1], "create");
    ck_assert_str_eq(l.args[2], "orders");
    ck_assert_str_eq(l.o.socket, "/s");
    ck_assert_str_eq(l.o.tier, "dev");
    ck_assert(l.o.is_json);
    for (enum option_id id = 0; id < OPTION_IDS; id++)
        ck_assert(l.o.given[id] == (id == OPTION_SOCKET || id == OPTION_JSON || id == OPTION_TIER));
}
END_TEST

START_TEST(value_can_follow_an_equals_sign)
{
    struct line l;
    read_line(&l, "sub --count=7 --url=wss://h/?a=b");
    ck_assert_int_eq(l.code, CTL_DONE);
    ck_assert_uint_eq(l.o.count, 7);
    ck_assert_str_eq(l.o.url, "wss://h/?a=b");
}
END_TEST

START_TEST(repeated_list_option_appends)
{
    struct line l;
    read_line(&l, "sub --url wss://a/ --url=wss://b/ --count 1 --url wss://c/ --count 2");
    ck_assert_int_eq(l.code, CTL_DONE);
    ck_assert_str_eq(l.o.url, "wss://a/,wss://b/,wss://c/");
    /* --count is not a list, so the last value applies. */
    ck_assert_uint_eq(l.o.count, 2);
}
END_TEST

START_TEST(double_dash_ends_the_options)
{
    struct line l;
    read_line(&l, "pub -- --json -x");
    ck_assert_int_eq(l.code, CTL_DONE);
    ck_assert_int_eq(l.count, 3);
    ck_assert_str_eq(l.args[1], "--json");
    ck_assert_str_eq(l.args[2], "-x");
    ck_assert(!l.o.is_json);
}
END_TEST

START_TEST(single_dash_is_an_argument)
{
    struct line l;
    read_line(&l, "pub -");
    ck_assert_int_eq(l.code, CTL_DONE);
    ck_assert_int_eq(l.count, 2);
}
END_TEST

static const struct {
    const char *line;
    const char *error;
} BAD[] = {
    {"queue list --jsn", "there is no option --jsn (--json?): add --help to a command "
                         "to list its options"},
    {"queue list -x", "there is no option -x: add --help to a command to list its options"},
    {"queue show -invoices",
     "there is no option -invoices: put a name that begins with '-' after the options and '--'"},
    {"queue list --json=yes", "--json takes no value"},
    {"queue list --timeout", "--timeout needs a value: SECS"},
    {"queue list --timeout 0",
     "--timeout takes a duration from 1s to 1d, in whole seconds (units: d, h, m, s)"},
    {"queue list --timeout 1x",
     "--timeout takes a duration from 1s to 1d, in whole seconds (units: d, h, m, s)"},
    {"queue list --timeout -1",
     "--timeout takes a duration from 1s to 1d, in whole seconds (units: d, h, m, s)"},
    {"queue list --timeout=",
     "--timeout takes a duration from 1s to 1d, in whole seconds (units: d, h, m, s)"},
    {"sub --count 99999999999999999999", "--count takes an integer from 1 to 1000000000"},
    {"queue create x --tier gold", "--tier takes standard|dev"},
    {"queue create x --tier standard|dev", "--tier takes standard|dev"},
    {"queue create x --tier stand", "--tier takes standard|dev"},
    {"queue create x --tier=", "--tier takes standard|dev"},
};

START_TEST(usage_error_names_the_option)
{
    struct line l;
    read_line(&l, BAD[_i].line);
    ck_assert_int_eq(l.code, CTL_USAGE);
    ck_assert_str_eq(l.state.error, BAD[_i].error);
}
END_TEST

START_TEST(json_option_is_recognized_after_an_invalid_option)
{
    struct line l;
    read_line(&l, "--nonsense queue list --json");
    ck_assert_int_eq(l.code, CTL_USAGE);
    ck_assert(l.o.is_json);
}
END_TEST

START_TEST(help_of_an_option_fits_a_line)
{
    const struct parameter *info = option_info((enum option_id)_i);
    size_t named = strlen("  --") + strlen(info->name);
    if (info->value != NULL)
        named += 1 + strlen(info->value);
    ck_assert_msg(named + 2 <= 36 && 36 + strlen(info->help) <= 80, "%s", info->name);
}
END_TEST

Suite *
options_suite(void)
{
    Suite *s = suite_create("options");
    TCase *c = tcase_create("options");
    tcase_add_checked_fixture(c, quiet, NULL);
    tcase_add_test(c, options_can_be_anywhere_and_arguments_keep_their_order);
    tcase_add_test(c, value_can_follow_an_equals_sign);
    tcase_add_test(c, repeated_list_option_appends);
    tcase_add_test(c, double_dash_ends_the_options);
    tcase_add_test(c, single_dash_is_an_argument);
    tcase_add_loop_test(c, usage_error_names_the_option, 0, sizeof BAD / sizeof BAD[0]);
    tcase_add_test(c, json_option_is_recognized_after_an_invalid_option);
    tcase_add_loop_test(c, help_of_an_option_fits_a_line, 0, OPTION_IDS);
    suite_add_tcase(s, c);
    return s;
}
