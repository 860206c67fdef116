/* Tests the masking of ids and numbers in failure reasons. */
#include "tests/unit/base/suites.h"

#include "base/text/mask.h"

#include <string.h>

static const struct {
    const char *text;
    const char *masked;
} CASES[] = {
    {"", ""},
    {"disk full", "disk full"},
    {"KeyError: order 4711 not found", "KeyError: order # not found"},
    {"Order #12 costs 1,204.50.", "Order # costs #."},
    {"no user for beefcafe-dead-beef-face-0123456789ab", "no user for #"},
    {"commit deadbeefcafe of cus_9sK2 is bad", "commit # of # is bad"},
    {"connect to 10.0.3.17:5432 at 2026-12-26T12:00:01Z", "connect to # at #"},
    {"cannot mail first.last+tag@example.org.", "cannot mail #."},
    {"Utf8Error: @ a@ 1, 2", "Utf8Error: @ a@ #, #"},
    {"Größe 17 für ord-9", "Größe # für ord-#"},
    {"HTTP 401", "HTTP 401"},
    {"HTTP 422: order 4711 is closed", "HTTP 422: order # is closed"},
    {"HTTP 4711", "HTTP #"},
    {"HTTP 127.0.0.1", "HTTP #"},
    {"HTTP 4", "HTTP #"},
};

START_TEST(ids_and_numbers_are_masked)
{
    uint8_t buffer[LIMIT_REASON_BYTES];
    struct slice text = slice_from_text(CASES[_i].text);
    struct slice expected = slice_from_text(CASES[_i].masked);
    struct slice masked = mask_text(text, buffer);
    ck_assert_msg(slice_equal(masked, expected), "got %.*s", (int)masked.size, buffer);
    ck_assert(slice_equal(mask_text(expected, buffer), expected));
    ck_assert(mask_matches(expected, text) && mask_matches(text, text));
}
END_TEST

START_TEST(an_unmasked_pattern_matches_only_itself)
{
    ck_assert(!mask_matches(slice_from_text("order 1"), slice_from_text("order 2")));
    ck_assert(!mask_matches(slice_from_text("order #"), slice_from_text("user 2")));
}
END_TEST

Suite *
suite_mask(void)
{
    Suite *suite = suite_create("mask");
    TCase *tc = tcase_create("mask");
    tcase_add_loop_test(tc, ids_and_numbers_are_masked, 0, sizeof CASES / sizeof CASES[0]);
    tcase_add_test(tc, an_unmasked_pattern_matches_only_itself);
    suite_add_tcase(suite, tc);
    return suite;
}
