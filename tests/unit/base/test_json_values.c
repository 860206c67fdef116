/* Tests JSON syntax with valid and invalid values, in the style of JSONTestSuite. Each
 * value is parsed both at the top level (by our scanner) and nested (by yajl). */
#include "base/json/json.h"
#include "base/json/json_walk.h"

#include "suites.h"

struct json_case {
    const char *text;
    size_t size;
};

#define CASE(text)                                                                                 \
    {                                                                                              \
        text, sizeof(text) - 1                                                                     \
    }

static const struct json_case valid_values[] = {
    CASE("null"),
    CASE("true"),
    CASE("false"),
    CASE("0"),
    CASE("-0"),
    CASE("1"),
    CASE("-1"),
    CASE("10"),
    CASE("1234567890"),
    CASE("0.5"),
    CASE("-0.0"),
    CASE("0e1"),
    CASE("0e+1"),
    CASE("0E-1"),
    CASE("1e5"),
    CASE("1E5"),
    CASE("1.5e+05"),
    CASE("1e00"),
    CASE("1e999999"),
    CASE("1e-999999"),
    CASE("123456789012345678901234567890"),
    CASE("-0.00000000000000000000000000000000000000000000000000001"),
    CASE("\"\""),
    CASE("\"a\""),
    CASE("\" \""),
    CASE("\"\x7f\""),
    CASE("\"\xc3\xa9\""),
    CASE("\"\xe2\x80\xa8\xe2\x80\xa9\""),
    CASE("\"\xf4\x8f\xbf\xbf\""),
    CASE("\"\xef\xbb\xbf\""),
    CASE("\"/*c*/\""),
    CASE("\"\\\"\\\\\\/\\b\\f\\n\\r\\t\""),
    CASE("\"\\u0000\""),
    CASE("\"\\u12aF\""),
    CASE("\"\\uD83D\\uDE00\""),
    CASE("\"\\ud800\""),
    CASE("\"\\udc00x\""),
    CASE("\"\\ud800\\ud800\""),
    CASE("\"\\\\u123\""),
    CASE("\"]}\""),
    CASE("[]"),
    CASE("[ ]"),
    CASE("[1]"),
    CASE("[1,2]"),
    CASE("[\t1\n,\r2 ]"),
    CASE("[[]]"),
    CASE("[[],[]]"),
    CASE("{}"),
    CASE("{ }"),
    CASE("{\"a\":1}"),
    CASE("{\"\":0}"),
    CASE("{\"a\":1,\"a\":2}"),
    CASE("{\"a\\u0000b\":1}"),
    CASE("{\"a\" : [ { } ] , \"b\" : null }"),
    CASE("[{\"a\":[{\"b\":[\"]\"]}]}]"),
    CASE("[\"\\\"]\"]"),
    CASE("[\"\\\\\"]"),
};

static const struct json_case bad_values[] = {
    CASE("-"),
    CASE("+1"),
    CASE("--1"),
    CASE("01"),
    CASE("-01"),
    CASE("00"),
    CASE("-00"),
    CASE("1."),
    CASE("-1."),
    CASE(".5"),
    CASE("-.5"),
    CASE("0."),
    CASE("0.e1"),
    CASE("1.e5"),
    CASE("1e"),
    CASE("1e+"),
    CASE("1e-"),
    CASE("1eE2"),
    CASE("1e1.5"),
    CASE("1.2.3"),
    CASE("1+2"),
    CASE("1-2"),
    CASE("0x1"),
    CASE("1a"),
    CASE("1 2"),
    CASE("- 1"),
    CASE("1\0"),
    CASE("NaN"),
    CASE("nan"),
    CASE("-NaN"),
    CASE("Infinity"),
    CASE("-Infinity"),
    CASE("inf"),
    CASE("True"),
    CASE("tru"),
    CASE("truee"),
    CASE("nul"),
    CASE("nulll"),
    CASE("fals"),
    CASE("\0"),
    CASE("a"),
    CASE("'a'"),
    CASE("`a`"),
    CASE("\"a"),
    CASE("a\""),
    CASE("\""),
    CASE("\"\\\""),
    CASE("\"\\x41\""),
    CASE("\"\\a\""),
    CASE("\"\\'\""),
    CASE("\"\\v\""),
    CASE("\"\\0\""),
    CASE("\"\\\0\""),
    CASE("\"\\U0041\""),
    CASE("\"\\ \""),
    CASE("\"\\\n\""),
    CASE("\"\\\xc3\xa9\""),
    CASE("\"\\u\""),
    CASE("\"\\u1\""),
    CASE("\"\\u12\""),
    CASE("\"\\u123\""),
    CASE("\"\\u123g\""),
    CASE("\"\\u12 4\""),
    CASE("\"\\u-123\""),
    CASE("\"\\u+123\""),
    CASE("\"\\u\\u12\""),
    CASE("\"\\ud800\\u\""),
    CASE("\"\\ud800\\u12\""),
    CASE("\"\\uD800\\x\""),
    CASE("\"a\nb\""),
    CASE("\"a\tb\""),
    CASE("\"a\rb\""),
    CASE("\"a\0b\""),
    CASE("\"\x01\""),
    CASE("\"\x1f\""),
    CASE("\"a\vb\""),
    CASE("\"a\fb\""),
    CASE("\"a\" \"b\""),
    CASE("\"a\"b"),
    CASE("[1"),
    CASE("["),
    CASE("]"),
    CASE("[1,"),
    CASE("[1,]"),
    CASE("[,1]"),
    CASE("[,]"),
    CASE("[1,,2]"),
    CASE("[1 2]"),
    CASE("[1:2]"),
    CASE("[:]"),
    CASE("[1}"),
    CASE("[1]]"),
    CASE("[[]"),
    CASE("[]]"),
    CASE("[\"a\""),
    CASE("[\"a"),
    CASE("[\"\\"),
    CASE("[1\v]"),
    CASE("[\f1]"),
    CASE("[1\xc2\xa0]"),
    CASE("[\xe2\x80\xa8"
         "1]"),
    CASE("[\xef\xbb\xbf"
         "1]"),
    CASE("[\0]"),
    CASE("[1\0]"),
    CASE("[1]\0"),
    CASE("[*]"),
    CASE("[1]x"),
    CASE("[/]"),
    CASE("[/**/1]"),
    CASE("[1//\n]"),
    CASE("[#\n]"),
    CASE("/**/1"),
    CASE("1//"),
    CASE("#1"),
    CASE("{"),
    CASE("}"),
    CASE("{,}"),
    CASE("{\"a\"}"),
    CASE("{\"a\":}"),
    CASE("{:1}"),
    CASE("{\"a\" 1}"),
    CASE("{\"a\"::1}"),
    CASE("{\"a\":1"),
    CASE("{\"a\":1,"),
    CASE("{\"a\":1,}"),
    CASE("{\"a\":1,,}"),
    CASE("{,\"a\":1}"),
    CASE("{\"a\":1 \"b\":2}"),
    CASE("{\"a\":1,\"b\"}"),
    CASE("{\"a\":1,\"b\":}"),
    CASE("{\"a\":1,,\"b\":2}"),
    CASE("{a:1}"),
    CASE("{'a':1}"),
    CASE("{1:1}"),
    CASE("{null:1}"),
    CASE("{[]:1}"),
    CASE("{\"a\":1]"),
    CASE("{\"a\":1}}"),
    CASE("{\"a\":1}#"),
    CASE("{\"a\":1}/**/"),
    CASE("{\"a\":1}//"),
    CASE("{\"a\":1}{}"),
    CASE("{\"a\\x\":1}"),
    CASE("{\"a\n\":1}"),
    CASE("{\"a\":\v1}"),
    CASE("{\"a\"\f:1}"),
    CASE("{\"a\":/**/1}"),
    CASE("{\"a\":1;\"b\":2}"),
    CASE("{\"a\":01}"),
    CASE("{\"a\",1}"),
    CASE("{\"a\":\"b\"\"c\"}"),
    CASE("{\"a"),
    CASE("{\"a\\"),
    CASE("true false"),
    CASE("[1,\n1\n,1"),
    CASE("[nul"),
    CASE("[fals]"),
    CASE("[+1]"),
    CASE("[1e1000000000,]"),
    CASE("<null>"),
    CASE("u2060"),
    CASE("[u0041]"),
};

/* Parses a heap copy of exactly the text's size, so that AddressSanitizer detects any
 * overread. */
static enum json_outcome
parse_exactly(struct json_object *o, struct slice text, uint8_t **ret_memory)
{
    uint8_t *memory = malloc(text.size == 0 ? 1 : text.size);
    memcpy(memory, text.data, text.size);
    *ret_memory = memory;
    return json_parse(o, slice_of(memory, text.size));
}

/* Parses the text of the test case, with the prefix `before` and the suffix `after`. */
static enum json_outcome
outcome_in(const char *before, const struct json_case *c, const char *after)
{
    static struct json_object o;
    struct bytes b = {0};
    uint8_t *memory;
    json_object_init(&o);
    bytes_put_text(&b, before);
    bytes_put(&b, c->text, c->size);
    bytes_put_text(&b, after);
    enum json_outcome outcome = parse_exactly(&o, bytes_slice(&b), &memory);
    if (outcome == JSON_IS_OBJECT && strcmp(before, "{\"k\":") == 0) {
        ck_assert_uint_eq(o.count, 1);
        bool is_string = o.members[0].type == JSON_STRING;
        size_t cut = is_string ? 1 : 0;
        ck_assert_slice_eq(o.members[0].value, slice_of(c->text + cut, c->size - 2 * cut));
    }
    json_object_fini(&o);
    free(memory);
    bytes_fini(&b);
    return outcome;
}

#define check_outcome(before, c, after, expected)                                                  \
    ck_assert_msg(outcome_in(before, c, after) == (expected), "%s%.*s%s", before, (int)(c)->size,  \
                  (c)->text, after)

START_TEST(valid_values_are_accepted_in_every_position)
{
    const struct json_case *c = &valid_values[_i];
    enum json_outcome top_level = c->text[0] != '{' ? JSON_IS_OTHER : JSON_IS_OBJECT;
    if (strcmp(c->text, "{\"a\":1,\"a\":2}") == 0)
        top_level = JSON_DUPLICATE;
    check_outcome("", c, "", top_level);
    check_outcome(" \t\r\n", c, " \t\r\n", top_level);
    check_outcome("{\"k\":", c, "}", JSON_IS_OBJECT);
    check_outcome("{ \"j\" : 1 , \"k\" : ", c, " , \"l\" : 2 } \n", JSON_IS_OBJECT);
    check_outcome("[", c, "]", JSON_IS_OTHER);
    check_outcome("{\"k\":[", c, "]}", JSON_IS_OBJECT);
    check_outcome("{\"k\":{\"j\": ", c, " }}", JSON_IS_OBJECT);
}
END_TEST

START_TEST(invalid_values_are_refused_in_every_position)
{
    const struct json_case *c = &bad_values[_i];
    check_outcome("", c, "", JSON_NOT_JSON);
    check_outcome(" ", c, " ", JSON_NOT_JSON);
    check_outcome("{\"k\":", c, "}", JSON_NOT_JSON);
    check_outcome("{\"j\":1,\"k\": ", c, " ,\"l\":2}", JSON_NOT_JSON);
    check_outcome("{\"k\":{\"j\":", c, "}}", JSON_NOT_JSON);
    check_outcome("{\"k\":[[", c, "]]}", JSON_NOT_JSON);
    check_outcome("[{\"j\":", c, "}]", JSON_NOT_JSON);
}
END_TEST

START_TEST(walk_reads_arrays_of_objects_in_one_pass)
{
    struct json_walk w;
    struct json_item item;
    struct bytes seen = {0};
    json_walk_begin(&w, LITERAL(" {\"a\":[{\"b\":\"x\\n\",\"c\":{\"d\":[1]}},2.5],"
                                "\"\\u0065\":null} "));
    ck_assert(json_walk_next(&w, &item) && item.type == JSON_OBJECT);
    while (json_walk_next(&w, &item)) {
        bytes_printf(&seen, "%.*s%s ", (int)item.key.size, (const char *)item.key.data,
                     item.has_escaped_key ? "!" : "");
        while (item.type == JSON_ARRAY && json_walk_next(&w, &item)) {
            struct json_item inner = {.type = JSON_NULL};
            while (item.type == JSON_OBJECT && json_walk_next(&w, &inner)) {
                bytes_printf(&seen, "%.*s=%.*s%s ", (int)inner.key.size,
                             (const char *)inner.key.data, (int)inner.raw.size,
                             (const char *)inner.raw.data, inner.has_escape ? "!" : "");
                if (inner.type == JSON_OBJECT)
                    json_walk_skip(&w);
            }
            bytes_printf(&seen, "(%.*s) ", (int)item.raw.size, (const char *)item.raw.data);
            item.type = JSON_ARRAY;
        }
    }
    ck_assert(json_walk_is_done(&w));
    ck_assert_slice_eq(bytes_slice(&seen), LITERAL("a b=x\\n! c= () (2.5) \\u0065! "));
    bytes_fini(&seen);
}
END_TEST

START_TEST(walk_stops_at_the_depth_limit)
{
    struct bytes text = {0};
    struct json_walk w;
    struct json_item item;
    for (int i = 0; i < 10000; i++)
        bytes_put_u8(&text, '[');
    json_walk_begin(&w, bytes_slice(&text));
    int levels = 0;
    while (json_walk_next(&w, &item))
        levels++;
    ck_assert_int_eq(levels, JSON_DEPTH_MAX);
    ck_assert(w.is_bad && !json_walk_is_done(&w));
    /* After a syntax error, json_walk_skip() must not loop forever. */
    json_walk_skip(&w);
    json_walk_begin(&w, LITERAL(""));
    ck_assert(!json_walk_next(&w, &item) && !json_walk_is_done(&w));
    bytes_fini(&text);
}
END_TEST

Suite *
suite_json_values(void)
{
    Suite *suite = suite_create("json values");
    TCase *values = tcase_create("json values");
    tcase_add_loop_test(values, valid_values_are_accepted_in_every_position, 0,
                        (int)COUNT_OF(valid_values));
    tcase_add_loop_test(values, invalid_values_are_refused_in_every_position, 0,
                        (int)COUNT_OF(bad_values));
    tcase_add_test(values, walk_reads_arrays_of_objects_in_one_pass);
    tcase_add_test(values, walk_stops_at_the_depth_limit);
    suite_add_tcase(suite, values);
    return suite;
}
