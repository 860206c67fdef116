/* Tests UTF-8 validation, base64 and numbers. test_text_json.c tests JSON strings. */
#include "base/text/text.h"

#include "base/text/float_text.h"
#include "suites.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct utf8_case {
    const char *text;
    size_t size;
    bool is_valid;
};

#define VALID(text)                                                                                \
    {                                                                                              \
        text, sizeof(text) - 1, true                                                               \
    }
#define BAD(text)                                                                                  \
    {                                                                                              \
        text, sizeof(text) - 1, false                                                              \
    }

static const struct utf8_case utf8_cases[] = {
    VALID(""),
    VALID("a"),
    VALID("\0"),
    VALID("\x7f"),
    VALID("\xc2\x80"),
    VALID("\xdf\xbf"),
    VALID("\xe0\xa0\x80"),
    VALID("\xec\xbf\xbf"),
    VALID("\xed\x9f\xbf"),
    VALID("\xee\x80\x80"),
    VALID("\xef\xbf\xbf"),
    VALID("\xf0\x90\x80\x80"),
    VALID("\xf3\xbf\xbf\xbf"),
    VALID("\xf4\x8f\xbf\xbf"),
    VALID("\xef\xbb\xbf"),
    VALID("\xce\xba\xe1\xbd\xb9\xcf\x83\xce\xbc\xce\xb5 \xf0\x9f\x98\x80!"),
    BAD("\x80"),
    BAD("\xbf"),
    BAD("\xc0\x80"),
    BAD("\xc0\xaf"),
    BAD("\xc1\xbf"),
    BAD("\xc2"),
    BAD("\xc2\x7f"),
    BAD("\xc2\xc0"),
    BAD("\xdf"),
    BAD("\xe0\x80\xaf"),
    BAD("\xe0\x9f\xbf"),
    BAD("\xe0\xa0"),
    BAD("\xe1\x80"),
    BAD("\xe1\x80\x7f"),
    BAD("\xe1\x80\xc0"),
    BAD("\xed\xa0\x80"),
    BAD("\xed\xad\xbf"),
    BAD("\xed\xae\x80"),
    BAD("\xed\xbf\xbf"),
    BAD("\xed\xa0\xbd\xed\xb8\x80"),
    BAD("\xf0\x80\x80\xaf"),
    BAD("\xf0\x8f\xbf\xbf"),
    BAD("\xf0\x90\x80"),
    BAD("\xf0\x90"),
    BAD("\xf0"),
    BAD("\xf1\x80\x80\x7f"),
    BAD("\xf4\x90\x80\x80"),
    BAD("\xf5\x80\x80\x80"),
    BAD("\xf7\xbf\xbf\xbf"),
    BAD("\xf8\x88\x80\x80\x80"),
    BAD("\xfc\x84\x80\x80\x80\x80"),
    BAD("\xfe"),
    BAD("\xff"),
    BAD("\xe2\x82\xac\x80"),
    BAD("\xe2\x82\xe2\x82\xac"),
};

/* Returns true if the streaming validator accepts the text when it is split at offset
 * cut. */
static bool
is_valid_in_two(struct slice s, size_t cut)
{
    uint32_t state = 0;
    return utf8_check(&state, slice_of(s.data, cut)) &&
           utf8_check(&state, slice_of(s.data + cut, s.size - cut)) && state == 0;
}

static void
check_utf8(struct slice s, bool is_valid)
{
    ck_assert_int_eq(utf8_is_valid(s), is_valid);
    for (size_t cut = 0; cut <= s.size; cut++)
        ck_assert_int_eq(is_valid_in_two(s, cut), is_valid);
}

START_TEST(well_known_utf8_sequences_are_classified)
{
    const struct utf8_case *c = &utf8_cases[_i];
    /* Check the sequence alone, then after ASCII prefixes of every length up to the
     * block size of the fast path. */
    check_utf8(slice_of(c->text, c->size), c->is_valid);
    for (size_t before = 0; before < 70; before++) {
        for (size_t after = 0; after < 70; after += 23) {
            uint8_t text[160];
            memset(text, 'x', sizeof(text));
            memcpy(text + before, c->text, c->size);
            check_utf8(slice_of(text, before + c->size + after), c->is_valid);
        }
    }
}
END_TEST

START_TEST(code_points_are_valid_and_their_prefixes_are_not)
{
    for (uint32_t code = 0x80; code < 0x110000; code += code < 0x3000 ? 1 : 7) {
        uint8_t b[4];
        size_t size = code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
        for (size_t i = 1; i < size; i++)
            b[i] = (uint8_t)(0x80 | (code >> (6 * (size - 1 - i)) & 63));
        b[0] = (uint8_t)(0xf0u << (4 - size) | code >> (6 * (size - 1)));
        bool is_surrogate = code >= 0xd800 && code < 0xe000;
        ck_assert_int_eq(utf8_is_valid(slice_of(b, size)), !is_surrogate);
        for (size_t prefix = 1; prefix < size; prefix++)
            ck_assert(!utf8_is_valid(slice_of(b, prefix)));
    }
}
END_TEST

START_TEST(streaming_and_one_shot_validation_agree)
{
    uint64_t seed = 8;
    for (int i = 0; i < 200000; i++) {
        uint8_t text[12];
        for (size_t k = 0; k < sizeof(text); k++) {
            uint8_t c = (uint8_t)random_next(&seed);
            text[k] = k > 0 && text[k - 1] >= 0xc0 ? 0x80 | (c & 0x3f) : c;
        }
        struct slice s = slice_of(text, 1 + random_below(&seed, sizeof(text)));
        ck_assert_int_eq(utf8_is_valid(s), is_valid_in_two(s, s.size / 2));
    }
}
END_TEST

START_TEST(invalid_byte_is_reported_immediately)
{
    uint32_t state = 0;
    ck_assert(utf8_check(&state, LITERAL("ab\xe0")));
    ck_assert_uint_ne(state, 0);
    ck_assert(!utf8_check(&state, LITERAL("\x9f")));
}
END_TEST

static void
check_base64(const char *plain, const char *encoded)
{
    struct slice s = slice_from_text(plain);
    struct bytes b = {0};
    ck_assert_uint_eq(base64_encoded_size(s.size), strlen(encoded));
    base64_encode(s, bytes_extend(&b, base64_encoded_size(s.size)));
    ck_assert_slice_eq(bytes_slice(&b), slice_from_text(encoded));
    ck_assert(base64_is_valid(bytes_slice(&b)));
    bytes_clear(&b);
    bytes_put_text(&b, "before");
    ck_assert_int_eq(base64_decode(slice_from_text(encoded), &b), ST_OK);
    ck_assert_slice_eq(slice_of(b.data + 6, b.size - 6), s);
    bytes_fini(&b);
}

START_TEST(rfc_4648_vectors_match)
{
    check_base64("", "");
    check_base64("f", "Zg==");
    check_base64("fo", "Zm8=");
    check_base64("foo", "Zm9v");
    check_base64("foob", "Zm9vYg==");
    check_base64("fooba", "Zm9vYmE=");
    check_base64("foobar", "Zm9vYmFy");
    check_base64("\xfb\xff\xbe", "+/++");
}
END_TEST

START_TEST(invalid_base64_is_refused)
{
    static const char *const bad[] = {
        "Z",       "Zg",   "Zg=",      "=",        "==",      "===",    "====",
        "Z===",    "Zg=a", "Z=g=",     "=Zg=",     "Zm9v=",   "Zm 9",   "Zm9\n",
        "Zm9-",    "Zm9_", "Zg==Zg==", "Zm8=Zm8=", "Zm9vYg=", "Zm9v\n", "Zm9vZm9v\r\n\r\n",
        "Zm9\x80", "Zm9*", "Zm9@",     "Zm9[",     "Zm9`",    "Zm9{",   "Zm9:",
        "Zm9.",    "Zm9,", "Zm9\x01",
    };
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        struct bytes b = {0};
        bytes_put_text(&b, "kept");
        ck_assert_msg(!base64_is_valid(slice_from_text(bad[i])), "\"%s\"", bad[i]);
        ck_assert_int_eq(base64_decode(slice_from_text(bad[i]), &b), ST_INVALID);
        ck_assert_slice_eq(bytes_slice(&b), LITERAL("kept"));
        bytes_fini(&b);
    }
    ck_assert(!base64_is_valid(LITERAL("Zm9\0")));
}
END_TEST

START_TEST(trailing_bits_need_not_be_canonical)
{
    struct bytes b = {0};
    ck_assert(base64_is_valid(LITERAL("Zh==")));
    ck_assert_int_eq(base64_decode(LITERAL("Zh=="), &b), ST_OK);
    ck_assert_slice_eq(bytes_slice(&b), LITERAL("f"));
    bytes_fini(&b);
}
END_TEST

START_TEST(random_bytes_survive_base64)
{
    uint64_t seed = 9;
    for (size_t size = 0; size < 200; size++) {
        uint8_t plain[200];
        struct bytes text = {0};
        struct bytes again = {0};
        for (size_t i = 0; i < size; i++)
            plain[i] = (uint8_t)random_next(&seed);
        base64_encode(slice_of(plain, size), bytes_extend(&text, base64_encoded_size(size)));
        ck_assert_int_eq(base64_decode(bytes_slice(&text), &again), ST_OK);
        ck_assert(slice_equal(bytes_slice(&again), slice_of(plain, size)));
        bytes_fini(&text);
        bytes_fini(&again);
    }
}
END_TEST

START_TEST(decimal_numbers_are_digits_within_the_limit)
{
    static const char *const invalid[] = {
        "", "-1", "+1", " 1", "1 ", "1/", "1:", "18446744073709551616", "184467440737095516150"};
    uint64_t number;
    ck_assert(decimal_parse(slice_from_text("18446744073709551615"), UINT64_MAX, &number));
    ck_assert_uint_eq(number, UINT64_MAX);
    ck_assert(decimal_parse(slice_of("0079", 3), 7, &number));
    ck_assert(!decimal_parse(slice_from_text("8"), 7, &number));
    for (size_t i = 0; i < COUNT_OF(invalid); i++)
        ck_assert(!decimal_parse(slice_from_text(invalid[i]), UINT64_MAX, &number));
    ck_assert_uint_eq(number, 7);
}
END_TEST

/* Checks the number as a double, and rounded to a float. */
static void
check_against_printf(double number)
{
    char text[FLOAT_TEXT_BYTES], expected[FLOAT_TEXT_BYTES];
    for (int is_single = 0; is_single < 2; is_single++, number = (double)(float)number) {
        (void)snprintf(expected, sizeof expected, "%.*g", is_single ? 6 : 15, number);
        if ((is_single ? (double)strtof(expected, NULL) : strtod(expected, NULL)) != number)
            (void)snprintf(expected, sizeof expected, "%.*g", is_single ? 9 : 17, number);
        ck_assert(float_text_format(number, is_single, text) == (bool)isfinite(number));
        ck_assert_str_eq(text, expected);
    }
}

START_TEST(decimals_are_formatted_as_by_printf)
{
    static const char *const starts[] = {"0", "-0", "1", "-1.5", "1200", "9.9999999999999999"};
    char text[FLOAT_TEXT_BYTES];
    for (int exponent = -325; exponent <= 309; exponent++)
        for (size_t i = 0; i < COUNT_OF(starts); i++) {
            (void)snprintf(text, sizeof text, "%se%d", starts[i], exponent);
            check_against_printf(strtod(text, NULL));
        }
    check_against_printf((double)NAN);
    /* These numbers are halfway between two texts of 17 digits. */
    check_against_printf(0.5 + 0x1p-18);
    check_against_printf(0.5 + 0x3p-18);
}
END_TEST

/* Each exponent gets its smallest fractions, its largest, and some in between. */
START_TEST(floats_of_every_magnitude_are_formatted_as_by_printf)
{
    const uint64_t max_fraction = (UINT64_C(1) << 52) - 1;
    for (uint64_t i = 0; i < 2047 * 8; i++) {
        uint64_t fraction = i % 8 < 2 ? i % 8 : i % 8 == 2 ? max_fraction : i * 0x9e3779b97f4a7c15u;
        uint64_t bits = i / 8 << 52 | (fraction & max_fraction);
        double number;
        memcpy(&number, &bits, sizeof number);
        check_against_printf(number);
    }
}
END_TEST

Suite *
suite_text(void)
{
    const TTest *const tests[] = {
        code_points_are_valid_and_their_prefixes_are_not,
        streaming_and_one_shot_validation_agree,
        invalid_byte_is_reported_immediately,
        rfc_4648_vectors_match,
        invalid_base64_is_refused,
        trailing_bits_need_not_be_canonical,
        random_bytes_survive_base64,
        decimal_numbers_are_digits_within_the_limit,
        decimals_are_formatted_as_by_printf,
        floats_of_every_magnitude_are_formatted_as_by_printf,
    };
    Suite *suite = suite_of("text", tests, COUNT_OF(tests));
    TCase *classic = tcase_create("text sequences");
    tcase_add_loop_test(classic, well_known_utf8_sequences_are_classified, 0,
                        (int)COUNT_OF(utf8_cases));
    suite_add_tcase(suite, classic);
    return suite;
}
