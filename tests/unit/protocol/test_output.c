/* Tests the output buffer: its division into records, and when a delivery counts as
 * sent. */
#include "protocol/output.h"

#include "suites.h"

static struct bytes spare;
static struct output out;
static struct login login;
static struct login other;

static void
set_up(void)
{
    spare = (struct bytes){0};
    out = (struct output){.spare = &spare};
    login = other = (struct login){0};
}

static void
tear_down(void)
{
    output_fini(&out);
    bytes_fini(&spare);
}

static void
put(const char *text)
{
    bytes_put_text(output_begin(&out), text);
}

static void
put_delivery(const char *text, struct login *to, uint32_t charge_bytes)
{
    bytes_put_text(output_begin_delivery(&out), text);
    output_end_delivery(&out, to, charge_bytes);
}

/* Asserts that the next record equals text, and consumes it. */
static void
expect(const char *text)
{
    struct slice record = output_next(&out);
    ck_assert(slice_equal(record, slice_from_text(text)));
    output_consume(&out, record.size);
}

START_TEST(delivery_counts_when_its_last_byte_is_consumed)
{
    put_delivery("one", &login, 10);
    put_delivery("two", &login, 20);
    output_consume(&out, 2);
    ck_assert_ptr_null(output_count_next(&out));
    output_consume(&out, 3);
    ck_assert_ptr_eq(output_count_next(&out), &login);
    ck_assert_ptr_null(output_count_next(&out));
    ck_assert_uint_eq(login.account.frames_sent, 1);
    ck_assert_uint_eq(login.account.bytes_sent, 10);
}
END_TEST

START_TEST(closed_login_is_charged_for_its_queued_deliveries)
{
    put_delivery("one", &login, 10);
    put_delivery("two", &other, 20);
    output_forget_login(&out, &login);
    ck_assert_uint_eq(login.account.bytes_sent, 10);
    expect("onetwo");
    ck_assert_ptr_eq(output_count_next(&out), &other);
    ck_assert_uint_eq(login.account.frames_sent, 1);
}
END_TEST

START_TEST(record_ends_at_an_explicit_boundary)
{
    put("welcome");
    output_end_record(&out);
    put("news");
    expect("welcome");
    expect("news");
}
END_TEST

START_TEST(borrowed_bytes_are_sent_before_the_tail)
{
    struct blob *blob = blob_copy(slice_from_text("0123456789"));
    put("head,tail");
    output_borrow(&out, blob, 2, 5, 4);
    blob_put(blob);
    ck_assert_uint_eq(output_unsent_bytes(&out), 14);
    expect("head,");
    expect("23456");
    expect("tail");
    ck_assert_uint_eq(output_unsent_bytes(&out), 0);
}
END_TEST

START_TEST(empty_buffer_is_reused_by_the_next_writer)
{
    put("x");
    expect("x");
    output_compact(&out);
    ck_assert_uint_eq(output_memory_bytes(&out), 0);
    ck_assert_ptr_nonnull(spare.data);
    put("y");
    ck_assert_ptr_null(spare.data);
    ck_assert_uint_eq(output_end(&out), 2);
    expect("y");
}
END_TEST

Suite *
suite_output(void)
{
    const TTest *const tests[] = {
        delivery_counts_when_its_last_byte_is_consumed,
        closed_login_is_charged_for_its_queued_deliveries,
        record_ends_at_an_explicit_boundary,
        borrowed_bytes_are_sent_before_the_tail,
        empty_buffer_is_reused_by_the_next_writer,
    };
    Suite *suite = suite_create("output");
    TCase *tcase = tcase_create("output");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    for (size_t i = 0; i < COUNT_OF(tests); i++)
        tcase_add_test(tcase, tests[i]);
    suite_add_tcase(suite, tcase);
    return suite;
}
