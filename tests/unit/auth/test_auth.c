/* Tests password verification and the delay of failed logins with a simulated clock. */
#include "auth/auth.h"

#include "auth/throttle.h"
#include "suites.h"

#include <string.h>

#define NOW_MS 1000000

static struct auth *a;
static struct login_secret secret; /* The credentials of the user "ann". */
static const struct login_secret *previous;
static char password[AUTH_PASSWORD_BYTES];

static void
set_up(void)
{
    a = auth_new();
    previous = NULL;
    ck_assert_int_eq(auth_make_login(slice_from_text("ann"), password, &secret), ST_OK);
}

static void
tear_down(void)
{
    auth_free(a);
}

/* Submits a login. `from` is the last byte of the client's IPv4 address. */
static enum status
check(uint8_t from, uint64_t conn, const char *name, const char *given)
{
    const uint8_t source[LOGIN_SOURCE_BYTES] = {4, 10, 0, 0, from};
    struct verify v = {.conn = conn,
                       .queue = 1,
                       .secret = secret,
                       .previous = previous,
                       .source = source,
                       .username = slice_from_text(name),
                       .password = slice_from_text(given)};
    return auth_check(a, &v, NOW_MS);
}

/* Checks that a login fails and that its reply is due immediately. */
static void
expect_rejected(uint8_t from, const char *name, const char *given)
{
    uint64_t conn = 0;
    ck_assert_int_eq(check(from, 7, name, given), ST_DENIED);
    ck_assert(auth_pop_failure(a, NOW_MS, &conn));
    ck_assert_uint_eq(conn, 7);
}

START_TEST(only_the_correct_username_and_password_are_accepted)
{
    ck_assert_int_eq(check(1, 1, "ann", password), ST_OK);
    ck_assert_uint_eq(auth_deadline(a), UINT64_MAX);
    expect_rejected(1, "ann", "wrong");
    expect_rejected(1, "ann", "");
    expect_rejected(1, "ann", password + 1);
    expect_rejected(1, "an", password);
    expect_rejected(1, "anm", password);
    expect_rejected(1, "", password);
    secret.salt[0] ^= 1;
    expect_rejected(1, "ann", password);
}
END_TEST

START_TEST(a_role_without_credentials_accepts_no_login)
{
    secret = (struct login_secret){0};
    expect_rejected(1, "", "");
    expect_rejected(1, "ann", password);
}
END_TEST

START_TEST(the_previous_password_is_valid_until_it_expires)
{
    struct login_secret old = secret;
    char next[AUTH_PASSWORD_BYTES];
    ck_assert_int_eq(auth_make_login(slice_from_text("ann"), next, &secret), ST_OK);
    previous = &old;
    ck_assert_int_eq(check(1, 1, "ann", password), ST_OK);
    ck_assert_int_eq(check(1, 2, "ann", next), ST_OK);
    expect_rejected(1, "ann", "other");
    previous = NULL;
    expect_rejected(1, "ann", password);
}
END_TEST

START_TEST(repeated_failures_are_delayed_but_successes_are_not)
{
    uint64_t conn = 0;
    for (int i = 0; i < THROTTLE_FREE; i++)
        expect_rejected(1, "ann", "wrong");
    ck_assert_int_eq(check(1, 100, "ann", "wrong"), ST_DENIED);
    ck_assert_uint_eq(auth_deadline(a), NOW_MS + THROTTLE_LEAK_MS);
    ck_assert_int_eq(check(1, 101, "ann", password), ST_OK);
    ck_assert(!auth_pop_failure(a, NOW_MS + THROTTLE_LEAK_MS - 1, &conn));
    ck_assert(auth_pop_failure(a, NOW_MS + THROTTLE_LEAK_MS, &conn));
    ck_assert_uint_eq(conn, 100);
}
END_TEST

/* The test ends with a pending failure, which auth_free() must free. */
START_TEST(failures_of_a_username_count_across_addresses)
{
    for (uint8_t i = 0; i < THROTTLE_FREE; i++)
        expect_rejected(i, "ann", "wrong");
    ck_assert_int_eq(check(201, 100, "ann", "wrong"), ST_DENIED);
    ck_assert_uint_eq(auth_deadline(a), NOW_MS + THROTTLE_LEAK_MS);
}
END_TEST

START_TEST(generated_passwords_differ_and_need_no_escapes)
{
    char other[AUTH_PASSWORD_BYTES];
    auth_make_password(other);
    ck_assert_str_ne(password, other);
    ck_assert_uint_eq(strlen(other), 32);
    ck_assert_uint_eq(strspn(other, "abcdefghijklmnopqrstuvwxyz0123456789"), 32);
}
END_TEST

Suite *
auth_suite(void)
{
    Suite *suite = suite_create("auth");
    TCase *t = tcase_create("auth");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, only_the_correct_username_and_password_are_accepted);
    tcase_add_test(t, a_role_without_credentials_accepts_no_login);
    tcase_add_test(t, the_previous_password_is_valid_until_it_expires);
    tcase_add_test(t, repeated_failures_are_delayed_but_successes_are_not);
    tcase_add_test(t, failures_of_a_username_count_across_addresses);
    tcase_add_test(t, generated_passwords_differ_and_need_no_escapes);
    suite_add_tcase(suite, t);
    return suite;
}
