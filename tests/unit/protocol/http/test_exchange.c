/* Tests the helpers with which HTTP handlers read headers, percent-encoded text and
 * query parameters. */
#include "protocol/http/exchange.h"

#include "tests/unit/protocol/http/suites.h"

START_TEST(header_is_found_only_if_it_is_unique)
{
    static struct http_request r;
    r.headers[0] = (struct http_header){LITERAL("DATE"), LITERAL("today")};
    r.headers[1] = (struct http_header){LITERAL("X-Two"), LITERAL("1")};
    r.headers[2] = (struct http_header){LITERAL("Empty"), LITERAL("")};
    r.headers[3] = (struct http_header){LITERAL("x-two"), LITERAL("2")};
    r.header_count = 4;
    ck_assert_slice_eq(http_header(&r, "date"), LITERAL("today"));
    ck_assert_ptr_null(http_header(&r, "x-two").data);
    ck_assert_ptr_null(http_header(&r, "dat").data);
    ck_assert_ptr_nonnull(http_header(&r, "empty").data);
}
END_TEST

START_TEST(text_is_decoded)
{
    struct bytes out = {0};
    ck_assert_int_eq(http_decode(LITERAL("a%2Fb%c5%Be+%00"), false, &out), ST_OK);
    ck_assert_slice_eq(slice_of(out.data, out.size), LITERAL("a/b\xc5\xbe+\0"));
    bytes_clear(&out);
    ck_assert_int_eq(http_decode(LITERAL("a+b%2B"), true, &out), ST_OK);
    ck_assert_str_eq(text_of(&out), "a b+");
    static const char *const wrong[] = {"%", "%2", "a%2", "%2g", "%g2", "%%41"};
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        ck_assert_int_eq(http_decode(slice_from_text(wrong[i]), true, &out), ST_INVALID);
    ck_assert_str_eq(text_of(&out), "a b+");
    bytes_fini(&out);
}
END_TEST

START_TEST(query_parameters_are_returned_in_order)
{
    struct slice rest = LITERAL("&a=1&&b&=c&d=e=f&");
    static const char *const wanted[][2] = {{"a", "1"}, {"b", ""}, {"", "c"}, {"d", "e=f"}};
    struct slice name;
    struct slice value;
    for (size_t i = 0; i < COUNT_OF(wanted); i++) {
        ck_assert(http_next_item(&rest, &name, &value));
        ck_assert_slice_eq(name, slice_from_text(wanted[i][0]));
        ck_assert_slice_eq(value, slice_from_text(wanted[i][1]));
    }
    ck_assert(!http_next_item(&rest, &name, &value));
    rest = slice_of(NULL, 0);
    ck_assert(!http_next_item(&rest, &name, &value));
}
END_TEST

Suite *
suite_exchange(void)
{
    const TTest *const tests[] = {header_is_found_only_if_it_is_unique, text_is_decoded,
                                  query_parameters_are_returned_in_order};
    return suite_of("exchange", tests, COUNT_OF(tests));
}
