/* Tests which filters are accepted, and the error texts for the others. */
#include "rig.h"
#include "suites.h"

#include <string.h>

/* Compiles the filter in text, frees text, and checks that the error contains
 * `expected`. If expected is NULL, checks that the filter is valid. */
static void
check(enum filter_language language, struct bytes *text, const char *expected)
{
    struct filter_error error = {""};
    struct predicate *p = predicate_compile(language, contents(text), &error);
    ck_assert_msg(expected == NULL ? p != NULL : p == NULL && strstr(error.text, expected) != NULL,
                  "expected <%s>, got <%s>", expected == NULL ? "" : expected, error.text);
    predicate_free(p);
    bytes_fini(text);
}

/* Checks a body policy that consists of head, count repetitions of piece, and tail. */
static void
check_repeated(
    const char *head, const char *piece, unsigned count, const char *tail, const char *expected)
{
    struct bytes text = {0};
    put_json(&text, head);
    put_repeated(&text, piece, count);
    put_json(&text, tail);
    check(FILTER_SNS_BODY, &text, expected);
}

static const char *const bad_conditions[][2] = {
    {"", "at least one element"},
    {"['a']", "cannot contain another list"},
    {"{}", "conditions must name an operator"},
    {"{'sounds-like':'a'}", "operator sounds-like is unknown"},
    {"{'suffix':'a','prefix':'b'}", "only one operator"},
    {"{'suffix':7}", "suffix takes a string"},
    {"{'prefix':['a']}", "prefix takes a string"},
    {"{'equals-ignore-case':null}", "equals-ignore-case takes a string"},
    {"{'exists':'no'}", "exists takes true or false"},
    {"{'wildcard':'a**'}", "second * in a row at position 2"},
    {"{'wildcard':'a\\\\b'}", "backslash at position 2"},
    {"{'wildcard':'a\\\\'}", "backslash at position 2"},
    {"{'wildcard':'*a*b*c*'}", "at most 3 wildcards"},
    {"{'anything-but':true}", "anything-but takes a string"},
    {"{'anything-but':[]}", "at least one element"},
    {"{'anything-but':[null]}", "only strings or numbers"},
    {"{'anything-but':['a',1]}", "must not mix"},
    {"{'anything-but':{}}", "anything-but must name an operator"},
    {"{'anything-but':{'exists':true}}", "exists cannot be used inside"},
    {"{'anything-but':{'prefix':false}}", "prefix takes a string"},
    {"{'anything-but':{'prefix':['a',[]]}}", "prefix takes a string"},
    {"{'anything-but':{'prefix':''}}", "anything-but must not be empty"},
    {"{'anything-but':{'prefix':'a','suffix':'b'}}", "only one operator"},
    {"{'numeric':5}", "numeric takes a list"},
    {"{'numeric':[]}", "numeric must not be empty"},
    {"{'numeric':[4,'<']}", "comparison, not with 4"},
    {"{'numeric':['!=',4]}", "comparison != is not one of"},
    {"{'numeric':['=','4']}", "equals must be followed by a number"},
    {"{'numeric':['>=']}", ">= must be followed by a number"},
    {"{'numeric':['<',9,'>',4]}", "Only a lower bound"},
    {"{'numeric':['>',4,'>',9]}", "must be < or <=, not >"},
    {"{'numeric':['>',4,9]}", "not by the value 9"},
    {"{'numeric':['>',4,'<=']}", "<= must be followed by a number"},
    {"{'numeric':['>=',4,'<=',4]}", "below its upper bound"},
    {"{'numeric':['>',4,'<',9,'<',10]}", "must end after the upper bound"},
    {"{'cidr':['10.0.0.0/8']}", "cidr takes a string"},
    {"{'cidr':''}", "exactly one slash"},
    {"{'cidr':'10.0.0.0/8/8'}", "exactly one slash"},
    {"{'cidr':'host/8x'}", "is not an integer"},
    {"{'cidr':'10.0.0.0/-1'}", "is negative"},
    {"{'cidr':'10.0.0.0/33'}", "IPv4 address cannot exceed 32"},
    {"{'cidr':'::/129'}", "IPv6 address cannot exceed 128"},
    {"{'cidr':'10.0.0/8'}", "'10.0.0' is neither"},
    {"{'cidr':'1::2::3/8'}", "'1::2::3' is neither"},
    {"{'cidr':'1:2:3:4::5:6:7:8/8'}", "neither IPv4 nor IPv6"},
    {"{'cidr':'\\u0001/8'}", "'\\u0001' is neither"},
};

START_TEST(invalid_condition_is_explained)
{
    for (int i = 0; i < COUNT_OF(bad_conditions); i++)
        check_repeated("{'k':[", bad_conditions[i][0], 1, "]}", bad_conditions[i][1]);
}
END_TEST

static const char *const bad_policies[][2] = {
    {"", "FilterPolicy: The policy has a JSON syntax error"},
    {"{'k':['a']", "JSON syntax error"},
    {"{'k':['a']} x", "JSON syntax error"},
    {"{'k':['\xff']}", "not valid UTF-8"},
    {"['a']", "must be a JSON object"},
    {"{'k':'a'}", "The key \"k\" needs a list of conditions"},
    {"{'k':{'suffix':'a'}}", "\"suffix\" needs a list of conditions"},
    {"{'k':{}}", "at least one key"},
    {"{'$or':[{'a':[1]},{}]}", "at least one key"},
    {"{'$or':[{'a':[1]}]}", "operator a is unknown"},
    {"{'k':{'a':[1]}}", "Nested keys require the scope MessageBody"},
    {"{'a':[1],'b':[1],'c':[1],'d':[1],'e':[1],'f':[1]}",
     "FilterPolicy: The policy has more than 5 keys"},
};

START_TEST(invalid_policy_is_explained)
{
    for (int i = 0; i < COUNT_OF(bad_policies); i++) {
        struct bytes text = {0};
        put_json(&text, bad_policies[i][0]);
        check(FILTER_SNS_ATTRIBUTES, &text, bad_policies[i][1]);
    }
}
END_TEST

START_TEST(only_keys_with_conditions_count_in_each_alternative)
{
    check_repeated("{'a':{", "'k#':[1],", 4, "'z':[1]}}", NULL);
    check_repeated("{'a':{", "'k#':[1],", 5, "'z':[1]}}", "more than 5 keys");
    check_repeated("{'$or':[", "{'k#':[1]},", 9, "{'z':[1]}]}", NULL);
    check_repeated("{", "'k#':[1],", 4, "'$or':[{'y':[1]},{'y':[1],'z':[1]}]}", "more than 5 keys");
}
END_TEST

START_TEST(combinations_multiply_by_values_and_depth_and_add_over_alternatives)
{
    const char *complex = "The policy is too complex";
    check_repeated("{'a':[", "#,", 149, "-1]}", NULL);
    check_repeated("{'a':[", "#,", 150, "-1]}", complex);
    check_repeated("{'b':[1,2,3],'a':[", "#,", 49, "-1]}", NULL);
    check_repeated("{'b':[1,2,3],'a':[", "#,", 50, "-1]}", complex);
    check_repeated("{'c':{'b':{'a':[", "#,", 49, "-1]}}}", NULL);
    check_repeated("{'c':{'b':{'a':[", "#,", 50, "-1]}}}", complex);
    check_repeated("{'c':[1,2],'$or':[{'b':[1,2,3,4,5]},{'a':[", "#,", 69, "-1]}]}", NULL);
    check_repeated("{'c':[1,2],'$or':[{'b':[1,2,3,4,5]},{'a':[", "#,", 70, "-1]}]}", complex);
}
END_TEST

START_TEST(wildcard_points_are_limited)
{
    check_repeated("{'a':[", "{'wildcard':'*#'},", 10, "0]}", NULL);
    check_repeated("{'a':[", "{'wildcard':'*#'},", 11, "0]}", "121 points");
    check_repeated("{'a':[", "{'wildcard':'*#*x*'},", 4, "0]}", "144 points");
    check_repeated("{'a':[", "{'anything-but':#},", 20, "0]}", NULL);
}
END_TEST

START_TEST(size_and_depth_are_limited)
{
    check_repeated("{'a':['", "x", FILTER_TEXT_BYTES - 10, "']}", NULL);
    check_repeated("{'a':['", "x", FILTER_TEXT_BYTES - 9, "']}", "262145 bytes");
    check_repeated("{'a':[{'anything-but':[", "#,", 4000, "0]}]}", NULL);
    check_repeated("{'a':[{'anything-but':[", "#,", 5000, "0]}]}", "too complex");
    check_repeated("{'a':{'", "x", 1022, "':[1]}}", NULL);
    check_repeated("{'a':{'", "x", 1023, "':[1]}}", "longer than 1024 bytes");
    check_repeated("", "{'a':", 1000, "", "more than 32 levels");
}
END_TEST

START_TEST(invalid_labels_are_rejected)
{
    static const char *const texts[][2] = {
        {"a,,b ", "each kind"},  {"a, x", "each kind"},  {"a' ", "each kind"},
        {"a b c", "the prefix"}, {" a,b", "the prefix"},
    };
    struct bytes text = {0};
    for (int i = 0; i < COUNT_OF(texts); i++) {
        put_json(&text, texts[i][0]);
        check(FILTER_LABELS, &text, texts[i][1]);
    }
    put_repeated(&text, "k", 65);
    check(FILTER_LABELS, &text, "1 to 64");
    put_repeated(&text, "k#,", 100);
    check(FILTER_LABELS, &text, "at most 255");
    check(FILTER_LANGUAGE_COUNT, &text, "unknown");
}
END_TEST

START_TEST(predicate_keeps_its_source)
{
    struct predicate *p = compiled(FILTER_SNS_BODY, "{ 'a': [1] }");
    ck_assert(slice_equal(predicate_text(p), slice_from_text("{ \"a\": [1] }")));
    ck_assert_int_eq(predicate_language(p), FILTER_SNS_BODY);
    ck_assert_uint_gt(predicate_size_bytes(p), predicate_text(p).size);
    ck_assert(!predicate_is_empty(p));
    predicate_free(p);
    p = compiled(FILTER_SNS_BODY, " {} ");
    ck_assert(predicate_is_empty(p) && predicate_is_empty(NULL));
    predicate_free(p);
}
END_TEST

Suite *
compile_suite(void)
{
    Suite *suite = suite_create("compile");
    TCase *tc = tcase_create("compile");
    tcase_add_test(tc, invalid_condition_is_explained);
    tcase_add_test(tc, invalid_policy_is_explained);
    tcase_add_test(tc, only_keys_with_conditions_count_in_each_alternative);
    tcase_add_test(tc, combinations_multiply_by_values_and_depth_and_add_over_alternatives);
    tcase_add_test(tc, wildcard_points_are_limited);
    tcase_add_test(tc, size_and_depth_are_limited);
    tcase_add_test(tc, invalid_labels_are_rejected);
    tcase_add_test(tc, predicate_keeps_its_source);
    suite_add_tcase(suite, tc);
    return suite;
}
