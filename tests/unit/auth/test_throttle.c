/* Tests the login throttle with a simulated clock. The first failures are reported
 * immediately, later failures are delayed, and no attempt is refused. */
#include "auth/throttle.h"

#include "base/mem.h"
#include "suites.h"

#define NOW 1000000

static struct throttle *t;

static void
set_up(void)
{
    t = mem_calloc(1, sizeof *t);
}

static void
tear_down(void)
{
    mem_free(t);
}

START_TEST(first_failures_are_not_delayed)
{
    for (int i = 0; i < THROTTLE_FREE; i++)
        ck_assert_uint_eq(throttle_failed(t, 7, NOW), 0);
    ck_assert_uint_eq(throttle_failed(t, 7, NOW), THROTTLE_LEAK_MS);
    /* Failures of one throttle key do not delay another key. */
    ck_assert_uint_eq(throttle_failed(t, 8, NOW), 0);
}
END_TEST

START_TEST(delay_never_exceeds_the_maximum)
{
    uint64_t wait = 0;
    for (int i = 0; i < 100000; i++) {
        uint64_t next = throttle_failed(t, 7, NOW);
        ck_assert_uint_ge(next, wait);
        wait = next;
    }
    ck_assert_uint_eq(wait, THROTTLE_MAX_MS);
}
END_TEST

START_TEST(failures_at_the_leak_rate_are_never_delayed)
{
    for (uint64_t i = 0; i < 100000; i++)
        ck_assert_uint_eq(throttle_failed(t, 7, NOW + i * THROTTLE_LEAK_MS), 0);
}
END_TEST

START_TEST(failures_expire)
{
    for (int i = 0; i < 100000; i++)
        (void)throttle_failed(t, 7, NOW);
    uint64_t later = NOW + THROTTLE_MAX_MS + THROTTLE_FREE * THROTTLE_LEAK_MS;
    ck_assert_uint_eq(throttle_failed(t, 7, later), 0);
}
END_TEST

Suite *
throttle_suite(void)
{
    Suite *s = suite_create("throttle");
    TCase *c = tcase_create("throttle");
    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, first_failures_are_not_delayed);
    tcase_add_test(c, delay_never_exceeds_the_maximum);
    tcase_add_test(c, failures_at_the_leak_rate_are_never_delayed);
    tcase_add_test(c, failures_expire);
    suite_add_tcase(s, c);
    return s;
}
