/* Tests the queue of login attempts. A source address is called noisy if it has recent
 * failures. Sources are served round-robin, other sources do not wait for noisy ones,
 * and a full queue evicts an attempt of the noisy source that has the most attempts. */
#include "auth/attempts.h"

#include "suites.h"

#include <string.h>

#define MAX 10

static struct attempts all;
static const struct login_secret secret;

static void
set_up(void)
{
    attempts_init(&all, MAX);
}

static void
tear_down(void)
{
    attempts_fini(&all);
}

static const uint8_t *
source(char name)
{
    static uint8_t key[LOGIN_SOURCE_BYTES];
    memset(key, name, sizeof key);
    return key;
}

static const struct login_attempt_key *
attempt_key(char from, uint64_t conn)
{
    static struct login_attempt_key out;
    memset(out.digest, from, sizeof out.digest);
    put_u64(out.digest, conn);
    return &out;
}

static void
put(char from, uint64_t conn, bool is_noisy)
{
    struct verify v = {.conn = conn, .secret = &secret, .source = source(from)};
    attempts_put(&all, attempt_new(&v, attempt_key(from, conn)), is_noisy);
}

/* Pops an attempt and returns its connection id, or 0 if there is none. */
static uint64_t
pop(bool is_noisy)
{
    struct attempt *t = attempts_pop(&all, is_noisy);
    uint64_t conn = t == NULL ? 0 : t->conns[0];
    attempt_free(t);
    return conn;
}

static uint64_t
evict(void)
{
    struct attempt *t = attempts_evict(&all);
    uint64_t conn = t == NULL ? 0 : t->conns[0];
    attempt_free(t);
    return conn;
}

START_TEST(sources_are_served_round_robin)
{
    static const uint64_t order[] = {21, 1, 11, 2, 12, 3, 4, 0};
    for (uint64_t i = 1; i <= 4; i++)
        put('a', i, false);
    put('b', 11, false);
    put('b', 12, false);
    put('c', 21, false);
    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++)
        ck_assert_uint_eq(pop(false), order[i]);
    ck_assert_uint_eq(all.count, 0);
}
END_TEST

START_TEST(newest_source_gets_every_second_slot)
{
    static const uint64_t order[] = {3, 1, 11, 2, 4, 12, 0};
    for (uint64_t i = 1; i <= 3; i++)
        put((char)i, i, false);
    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++) {
        ck_assert_uint_eq(pop(false), order[i]);
        if (i == 1) {
            put(4, 4, false);
            put(1, 11, false);
            put(1, 12, false);
        }
    }
}
END_TEST

START_TEST(noisy_sources_have_a_separate_queue)
{
    put('a', 1, true);
    put('b', 11, false);
    put('a', 2, true);
    ck_assert_uint_eq(pop(false), 11);
    ck_assert_uint_eq(pop(false), 0);
    ck_assert_uint_eq(pop(true), 1);
    ck_assert_uint_eq(pop(true), 2);
    ck_assert_uint_eq(pop(true), 0);
}
END_TEST

START_TEST(failing_source_moves_with_all_its_attempts)
{
    put('a', 1, false);
    put('a', 2, false);
    put('b', 11, false);
    attempts_mark_noisy(&all, source('a'));
    attempts_mark_noisy(&all, source('z')); /* This source address has no attempts. */
    ck_assert_uint_eq(pop(false), 11);
    ck_assert_uint_eq(pop(false), 0);
    put('a', 3, false); /* The source is no longer noisy. */
    ck_assert_uint_eq(pop(true), 0);
    for (uint64_t i = 1; i <= 3; i++)
        ck_assert_uint_eq(pop(false), i);
}
END_TEST

START_TEST(identical_attempts_of_a_source_are_merged)
{
    put('a', 1, false);
    put('a', 2, false);
    ck_assert_ptr_null(attempts_find(&all, source('b'), attempt_key('a', 2)));
    struct attempt *t = attempts_find(&all, source('a'), attempt_key('a', 2));
    ck_assert_ptr_nonnull(t);
    attempts_join(&all, t, 5);
    ck_assert_uint_eq(all.count, 3);
    ck_assert_uint_eq(pop(false), 1);
    t = attempts_pop(&all, false);
    ck_assert_uint_eq(t->conn_count, 2);
    ck_assert_uint_eq(t->conns[1], 5);
    attempt_free(t);
    ck_assert_uint_eq(all.count, 0);
}
END_TEST

START_TEST(full_queue_evicts_newest_attempt_of_largest_noisy_source)
{
    for (uint64_t i = 1; i <= 6; i++)
        /* This source has the most attempts, but it is not noisy. */
        put('a', i, false);
    for (uint64_t i = 11; i <= 13; i++)
        put('b', i, true);
    put('c', 21, true);
    ck_assert_uint_eq(evict(), 0); /* The queue is exactly full. */
    put('d', 31, false);
    ck_assert_uint_eq(evict(), 13);
    ck_assert_uint_eq(evict(), 0);
    put('d', 32, false);
    ck_assert_uint_eq(evict(), 12);
    put('d', 33, true); /* Source d is now noisy and has three attempts. */
    ck_assert_uint_eq(evict(), 33);
}
END_TEST

START_TEST(full_queue_evicts_from_largest_source_if_none_is_noisy)
{
    for (uint64_t i = 1; i <= MAX; i++)
        put('a', i, false);
    put('b', 11, false);
    ck_assert_uint_eq(evict(), MAX);
    ck_assert_uint_eq(pop(false), 11);
    ck_assert_uint_eq(pop(false), 1);
}
END_TEST

Suite *
attempts_suite(void)
{
    Suite *s = suite_create("attempts");
    TCase *c = tcase_create("attempts");
    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, sources_are_served_round_robin);
    tcase_add_test(c, newest_source_gets_every_second_slot);
    tcase_add_test(c, noisy_sources_have_a_separate_queue);
    tcase_add_test(c, failing_source_moves_with_all_its_attempts);
    tcase_add_test(c, identical_attempts_of_a_source_are_merged);
    tcase_add_test(c, full_queue_evicts_newest_attempt_of_largest_noisy_source);
    tcase_add_test(c, full_queue_evicts_from_largest_source_if_none_is_noisy);
    suite_add_tcase(s, c);
    return s;
}
