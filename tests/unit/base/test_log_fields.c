/* Tests that log fields are well-formed logfmt or JSON for any input. */
#include "base/log_fields.h"

#include "base/json/json.h"
#include "base/text/text.h"

#include "suites.h"

static char text[4096];

static const char *
put(enum log_format format, const char *raw, size_t size, bool is_truncated)
{
    struct log_line l = {.text = text, .capacity = sizeof(text) - 1, .format = format};
    log_fields_put(&l, slice_of(raw, size), is_truncated);
    text[l.size] = '\0';
    return text;
}

static const char *
logfmt(const char *raw)
{
    return put(LOG_LOGFMT, raw, strlen(raw), false);
}

static const char *
json(const char *raw)
{
    return put(LOG_JSON, raw, strlen(raw), false);
}

START_TEST(well_formed_fields_are_unchanged)
{
    ck_assert_str_eq(logfmt("term=7 peer=\"a b\" x=-1"), " term=7 peer=\"a b\" x=-1");
    ck_assert_str_eq(logfmt("a=\"say \\\"hi\\\" \\u0001\\\\\""),
                     " a=\"say \\\"hi\\\" \\u0001\\\\\"");
    ck_assert_str_eq(logfmt(""), "");
    ck_assert_str_eq(logfmt("  \t "), "");
}
END_TEST

START_TEST(json_uses_numbers_only_if_a_double_is_exact)
{
    ck_assert_str_eq(json("term=7 x=-1 y=1.5 z=\"7\""),
                     ",\"term\":7,\"x\":-1,\"y\":1.5,\"z\":\"7\"");
    ck_assert_str_eq(json("n=123456789012345 m=1234567890123456"),
                     ",\"n\":123456789012345,\"m\":\"1234567890123456\"");
    ck_assert_str_eq(json("a=01 b=1. c=- d=0x1 e=NaN"),
                     ",\"a\":\"01\",\"b\":\"1.\",\"c\":\"-\",\"d\":\"0x1\",\"e\":"
                     "\"NaN\"");
    ck_assert_str_eq(json("a=\"b \\\"c\\\"\" d=e"), ",\"a\":\"b \\\"c\\\"\",\"d\":\"e\"");
}
END_TEST

START_TEST(values_with_special_characters_are_quoted)
{
    ck_assert_str_eq(logfmt("a=b=c"), " a=\"b=c\"");
    ck_assert_str_eq(logfmt("a=say\"hi"), " a=\"say\\\"hi\"");
    ck_assert_str_eq(logfmt("a=c:\\x"), " a=\"c:\\\\x\"");
    ck_assert_str_eq(logfmt("a b=1"), " a=\"\" b=1");
    ck_assert_str_eq(logfmt("a="), " a=\"\"");
    ck_assert_str_eq(logfmt("=1"), " _=1");
    ck_assert_str_eq(json("we<ird k\xc3\xa9y=1"), ",\"we_ird\":\"\",\"k__y\":1");
}
END_TEST

START_TEST(reserved_fields_cannot_be_forged)
{
    ck_assert_str_eq(logfmt("x=1\nts=2 level=error node=3 event=a.b"),
                     " x=1 ts_=2 level_=error node_=3 event_=a.b");
    ck_assert_str_eq(json("event=a.b"), ",\"event_\":\"a.b\"");
}
END_TEST

START_TEST(control_and_invalid_bytes_are_escaped)
{
    ck_assert_str_eq(logfmt("a=\"\x01\x7f\xff\xc3\xa9\""), " a=\"\\u0001\\u007f\\ufffd\xc3\xa9\"");
    ck_assert_str_eq(logfmt("a=\"\\x \\u12\""), " a=\"\\\\x \\\\u12\"");
    ck_assert_str_eq(put(LOG_JSON, "a=\"b\0c\"", 7, false), ",\"a\":\"b\\u0000c\"");
}
END_TEST

START_TEST(truncated_value_is_closed_and_marked)
{
    const char *raw = "a=1 b=\"c d";
    ck_assert_str_eq(put(LOG_LOGFMT, raw, strlen(raw), true), " a=1 b=\"c d...\"");
    ck_assert_str_eq(put(LOG_JSON, raw, strlen(raw), true), ",\"a\":1,\"b\":\"c d...\"");
    ck_assert_str_eq(put(LOG_LOGFMT, "a=1 b=cd", 8, true), " a=1 b=\"cd...\"");
    ck_assert_str_eq(put(LOG_LOGFMT, "b=\"c\\", 5, true), " b=\"c\\\\...\"");
}
END_TEST

START_TEST(field_that_does_not_fit_is_omitted)
{
    struct log_line l = {.text = text, .capacity = 10, .format = LOG_JSON};
    log_fields_put(&l, LITERAL("a=1 b=22222222222 c=3"), false);
    ck_assert(l.is_truncated);
    ck_assert_slice_eq(slice_of(text, l.size), LITERAL(",\"a\":1"));
}
END_TEST

/* For random input bytes, the line must be a JSON object in valid UTF-8. */
START_TEST(any_bytes_become_json)
{
    uint64_t seed = 7;
    struct json_object object;
    json_object_init(&object);
    for (int round = 0; round < 3000; round++) {
        static const char alphabet[] = "ab=\"\\ u0{}\n\x01\xff\xc3\xa9";
        char raw[60];
        size_t size = random_below(&seed, sizeof(raw));
        for (size_t i = 0; i < size; i++)
            raw[i] = alphabet[random_below(&seed, sizeof(alphabet))];
        struct log_line l = {.text = text, .capacity = sizeof(text), .format = LOG_JSON};
        memcpy(text, "{\"x\":0", 6);
        l.size = 6;
        log_fields_put(&l, slice_of(raw, size), round % 2 == 0);
        text[l.size++] = '}';
        struct slice line = slice_of(text, l.size);
        ck_assert(utf8_is_valid(line));
        enum json_outcome outcome = json_parse(&object, line);
        ck_assert_msg(outcome == JSON_IS_OBJECT || outcome == JSON_DUPLICATE, "%.*s", (int)l.size,
                      text);
    }
    json_object_fini(&object);
}
END_TEST

Suite *
suite_log_fields(void)
{
    const TTest *const tests[] = {
        well_formed_fields_are_unchanged,          json_uses_numbers_only_if_a_double_is_exact,
        values_with_special_characters_are_quoted, reserved_fields_cannot_be_forged,
        control_and_invalid_bytes_are_escaped,     truncated_value_is_closed_and_marked,
        field_that_does_not_fit_is_omitted,        any_bytes_become_json,
    };
    return suite_of("log_fields", tests, COUNT_OF(tests));
}
