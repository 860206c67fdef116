/* Tests the helpers that read a node's JSON reply. */
#include "ctl/cli/answer.h"

#include "suites.h"

START_TEST(array_elements_are_returned_in_order)
{
    static const char *const wanted[] = {"{\"a\":[1,2],\"b\":\"],\\\"}\"}", "\"x,\\\\\"", "7",
                                         "[[]]", "null"};
    struct slice rest =
        slice_from_text("[ {\"a\":[1,2],\"b\":\"],\\\"}\"},\"x,\\\\\", 7,[[]],null]");
    struct slice element;
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++) {
        ck_assert(reply_next(&rest, &element));
        ck_assert(slice_equal(element, slice_from_text(wanted[i])));
    }
    ck_assert(!reply_next(&rest, &element));
    ck_assert(!reply_next(&rest, &element));
}
END_TEST

START_TEST(empty_array_has_no_elements)
{
    static const char *const texts[] = {"[]", "[ ]", ""};
    struct slice element;
    for (size_t i = 0; i < 3; i++) {
        struct slice rest = slice_from_text(texts[i]);
        ck_assert(!reply_next(&rest, &element));
    }
}
END_TEST

START_TEST(member_of_the_wrong_type_is_treated_as_missing)
{
    struct json_object o;
    json_object_init(&o);
    ck_assert(json_parse(&o, slice_from_text("{\"n\":7,\"t\":\"x\",\"b\":true,\"a\":[],"
                                             "\"m\":-1,\"f\":1.5}")) == JSON_IS_OBJECT);
    ck_assert_uint_eq(reply_u64(&o, "n"), 7);
    ck_assert_uint_eq(reply_u64(&o, "t"), 0);
    ck_assert_uint_eq(reply_u64(&o, "m"), 0);
    ck_assert_uint_eq(reply_u64(&o, "f"), 0);
    ck_assert_uint_eq(reply_u64(&o, "none"), 0);
    ck_assert(reply_bool(&o, "b") && !reply_bool(&o, "n"));
    ck_assert(slice_equal(reply_text(&o, "t"), slice_from_text("x")));
    ck_assert_uint_eq(reply_text(&o, "n").size, 0);
    ck_assert_uint_eq(reply_array(&o, "a").size, 2);
    ck_assert_uint_eq(reply_array(&o, "t").size, 0);
    json_object_fini(&o);
}
END_TEST

Suite *
reply_suite(void)
{
    Suite *s = suite_create("reply");
    TCase *c = tcase_create("reply");
    tcase_add_test(c, array_elements_are_returned_in_order);
    tcase_add_test(c, empty_array_has_no_elements);
    tcase_add_test(c, member_of_the_wrong_type_is_treated_as_missing);
    suite_add_tcase(s, c);
    return s;
}
