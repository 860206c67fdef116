/* Tests the escaping of characters that are unsafe to display. */
#include "base/text/printable.h"

#include "suites.h"

#include <string.h>

static const struct {
    const char *text;
    const char *escaped;
} CASES[] = {
    {"", ""},
    {"caf\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80 \\",
     "caf\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80 \\"},
    {"a\tb\nc\r\n", "a\tb\nc\r\n"},
    {"a\rb\r", "a\\u000db\\u000d"},
    {"\x1b]0;title\x07\x7f", "\\u001b]0;title\\u0007\\u007f"},
    {"\xc2\x80\xc2\x9b\xc2\xa0", "\\u0080\\u009b\xc2\xa0"},
    {"\xe2\x80\xae\xe2\x80\xac\xe2\x81\xa6\xe2\x81\xa9", "\\u202e\\u202c\\u2066\\u2069"},
    {"\xd8\x9c\xe2\x80\x8f\xe2\x80\xa8", "\\u061c\\u200f\\u2028"},
    {"\x9b\xc0\x9b\xed\xa0\x80\xe2\x80", "\\x9b\\xc0\\x9b\\xed\\xa0\\x80\\xe2\\x80"},
};

static void
expect(struct bytes *out, const char *escaped)
{
    bytes_put_u8(out, 0);
    ck_assert_str_eq((const char *)out->data, escaped);
    bytes_fini(out);
}

START_TEST(only_unsafe_characters_are_escaped)
{
    struct bytes out = {0};
    printable_put(&out, slice_from_text(CASES[_i].text));
    expect(&out, CASES[_i].escaped);
}
END_TEST

START_TEST(inline_text_cannot_start_a_line)
{
    struct bytes out = {0};
    printable_put_inline(&out, slice_of("a\r\n\t\0", 5));
    expect(&out, "a\\u000d\\u000a\\u0009\\u0000");
}
END_TEST

Suite *
suite_printable(void)
{
    Suite *suite = suite_create("printable");
    TCase *tc = tcase_create("printable");
    tcase_add_loop_test(tc, only_unsafe_characters_are_escaped, 0, sizeof CASES / sizeof CASES[0]);
    tcase_add_test(tc, inline_text_cannot_start_a_line);
    suite_add_tcase(suite, tc);
    return suite;
}
