/* Tests password verification with real worker threads and a simulated clock: correct
 * and wrong passwords, merging of identical attempts, the cache of verified logins, and
 * the order in which attempts are served. */
#include "auth/auth.h"

#include "auth/throttle.h"
#include "suites.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define NOW   1000000
#define VALID 100 /* The id of the connection that sends the correct password. */

static struct auth *a;
static struct login_secret s; /* The secret of user "ann" with password "right". */
static int wakeup = -1;
static uint64_t now_ms;
static uint64_t unwanted; /* One bit for each closed connection. */

/* `dispatched` counts the login attempts that were considered for a worker thread.
 * `ahead` is the number of those that came before the attempt of connection VALID. */
static unsigned dispatched, ahead;

static void
wakeup_cb(void *ctx)
{
    (void)ctx;
    ck_assert_int_eq(eventfd_write(wakeup, 1), 0);
}

static bool
is_wanted(void *ctx, uint64_t conn)
{
    (void)ctx;
    ahead = conn == VALID ? dispatched : ahead;
    dispatched++;
    return conn >= 64 || (unwanted >> conn & 1) == 0;
}

static struct login_secret
fingerprinted_secret_of(const char *name, const char *password)
{
    struct login_secret made = {0};
    ck_assert_int_eq(
        auth_make_secret(slice_from_text(name), slice_from_text(password), &made),
        ST_OK);
    return made;
}

/* Returns a secret without a password fingerprint, so that every guess must be hashed.
 * cost is scrypt's N. A cost of 0 selects the production value, which takes about 100
 * ms. */
static struct login_secret
secret_of(const char *name, const char *password, uint32_t cost)
{
    struct login_secret made = {.n = cost != 0 ? cost : 32768, .r = 8, .p = 1};
    made.username_size = (uint8_t)strlen(name);
    memcpy(made.username, name, made.username_size);
    ck_assert_int_eq(auth_derive(&made, slice_from_text(password), made.hash), ST_OK);
    return made;
}

static void
set_up(void)
{
    const struct auth_options options = {.wakeup_cb = wakeup_cb,
                                         .is_wanted_cb = is_wanted};
    wakeup = eventfd(0, EFD_NONBLOCK);
    now_ms = NOW;
    unwanted = dispatched = ahead = 0;
    s = secret_of("ann", "right", 16);
    ck_assert_int_eq(auth_open(&options, &a), ST_OK);
}

static void
tear_down(void)
{
    auth_close(a);
    close(wakeup);
}

/* Submits a login attempt. `from` supplies the last two bytes of the client's IPv4
 * address. */
static enum auth_outcome
check_from(uint16_t from, uint64_t conn, const char *name, const char *password)
{
    const uint8_t source[LOGIN_SOURCE_BYTES] = {4, 10, 0, (uint8_t)(from >> 8),
                                                (uint8_t)from};
    struct verify v = {.conn = conn,
                       .queue = 1,
                       .role = ROLE_PUBLISHER,
                       .secret = &s,
                       .source = source,
                       .username = slice_from_text(name),
                       .password = slice_from_text(password)};
    return auth_check(a, &v, now_ms);
}

static enum auth_outcome
check(uint64_t conn, const char *name, const char *password)
{
    return check_from(1, conn, name, password);
}

/* Submits a wrong password that no other connection uses. */
static void
guess(uint16_t from, uint64_t conn)
{
    char password[32];
    (void)snprintf(password, sizeof password, "guess %llu", (unsigned long long)conn);
    ck_assert_int_eq(check_from(from, conn, "ann", password), AUTH_WAIT);
}

/* Waits for the next result. */
static struct auth_result
result(void)
{
    struct auth_result got;
    for (int i = 0; i < 100; i++) {
        struct pollfd p = {.fd = wakeup, .events = POLLIN};
        if (auth_pop_result(a, now_ms, &got))
            return got;
        if (poll(&p, 1, 100) > 0)
            ck_assert_int_eq(eventfd_read(wakeup, &(eventfd_t){0}), 0);
    }
    ck_abort_msg("no result");
    return got;
}

/* Logs in with the correct password and returns the number of other results that
 * arrived first. That number depends on timing if both workers were busy. */
static unsigned
log_in_from(uint16_t from)
{
    unsigned before = 0;
    ck_assert_int_eq(check_from(from, VALID, "ann", "right"), AUTH_WAIT);
    while (result().conn != VALID)
        before++;
    return before;
}

static void
expect(uint64_t conn, enum auth_outcome outcome)
{
    struct auth_result got = result();
    ck_assert_uint_eq(got.conn, conn);
    ck_assert_int_eq(got.outcome, outcome);
}

START_TEST(only_the_correct_password_is_accepted)
{
    ck_assert_int_eq(check(1, "ann", "right"), AUTH_WAIT);
    expect(1, AUTH_OK);
    static const char *const wrong[][2] = {
        {"ann", "wrong"}, {"ann", ""},   {"ann", "right "},
        {"an", "right"},  {"", "right"},
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        ck_assert_int_eq(check(2 + i, wrong[i][0], wrong[i][1]), AUTH_WAIT);
        expect(2 + i, AUTH_BAD);
    }
    s.salt[0] ^= 1;
    /* This cost parameter exceeds scrypt's memory limit, so the password is neither
     * accepted nor rejected. */
    s.n = 1u << 20;
    ck_assert_int_eq(check(9, "ann", "right"), AUTH_WAIT);
    expect(9, AUTH_BUSY);
}
END_TEST

START_TEST(verified_login_is_cached_until_it_changes)
{
    struct login_secret first = s;
    ck_assert_int_eq(check(1, "ann", "right"), AUTH_WAIT);
    expect(1, AUTH_OK);
    ck_assert_int_eq(check(2, "ann", "right"), AUTH_OK);
    /* The cache applies to any address. */
    ck_assert_int_eq(check_from(9, 2, "ann", "right"), AUTH_OK);
    s = secret_of("ann", "other", 16);
    ck_assert_int_eq(check(3, "ann", "right"), AUTH_WAIT);
    expect(3, AUTH_BAD);
    s = first;
    const uint8_t source[LOGIN_SOURCE_BYTES] = {4};
    struct verify v = {.conn = 4,
                       .queue = 1,
                       /* A different role than the cached login has. */
                       .role = ROLE_ADMIN,
                       .secret = &s,
                       .source = source,
                       .username = slice_from_text("ann"),
                       .password = slice_from_text("right")};
    ck_assert_int_eq(auth_check(a, &v, now_ms), AUTH_WAIT);
    expect(4, AUTH_OK);
}
END_TEST

START_TEST(identical_attempts_each_get_a_result)
{
    uint64_t seen = 0;
    s = secret_of("ann", "right", 0);
    for (uint64_t i = 0; i < 50; i++) /* The attempts come from five addresses. */
        ck_assert_int_eq(check_from((uint16_t)(i % 5), i, "ann", "right"), AUTH_WAIT);
    for (int i = 0; i < 50; i++) {
        struct auth_result got = result();
        ck_assert_int_eq(got.outcome, AUTH_OK);
        seen |= UINT64_C(1) << got.conn;
    }
    ck_assert_uint_eq(seen, (UINT64_C(1) << 50) - 1);
}
END_TEST

START_TEST(closing_with_pending_attempts_leaks_nothing)
{
    s = secret_of("ann", "right", 0);
    for (uint64_t i = 0; i < 50; i++)
        guess((uint16_t)(i % 5), i);
}
END_TEST

START_TEST(repeated_failures_are_delayed_but_successes_are_not)
{
    struct auth_result got;
    for (uint64_t i = 0; i < THROTTLE_FREE; i++) {
        guess(1, i);
        expect(i, AUTH_BAD);
    }
    ck_assert_uint_eq(auth_deadline(a), UINT64_MAX);
    guess(1, 100);
    while (auth_deadline(a) == UINT64_MAX)
        ck_assert(!auth_pop_result(a, now_ms, &got));
    ck_assert_uint_eq(auth_deadline(a), NOW + THROTTLE_LEAK_MS);
    ck_assert_int_eq(check(101, "ann", "right"), AUTH_WAIT);
    expect(101, AUTH_OK);
    now_ms += THROTTLE_LEAK_MS - 1;
    ck_assert(!auth_pop_result(a, now_ms, &got));
    now_ms++;
    expect(100, AUTH_BAD);
}
END_TEST

START_TEST(failures_of_a_username_count_across_addresses)
{
    for (uint64_t i = 0; i < THROTTLE_FREE; i++) {
        guess((uint16_t)(i % 200), i);
        expect(i, AUTH_BAD);
    }
    struct auth_result got;
    guess(201, 100); /* An address without earlier failures. */
    while (auth_deadline(a) == UINT64_MAX)
        ck_assert(!auth_pop_result(a, now_ms, &got));
    ck_assert_int_eq(check_from(202, 101, "ben", "wrong"),
                     AUTH_WAIT); /* A different username. */
    expect(101, AUTH_BAD);
}
END_TEST

START_TEST(time_spent_waiting_counts_towards_the_delay)
{
    for (uint64_t i = 0; i < 2 * THROTTLE_FREE; i++)
        guess(1, i);
    now_ms += THROTTLE_MAX_MS;
    for (uint64_t i = 0; i < 2 * THROTTLE_FREE; i++)
        ck_assert_int_eq(result().outcome, AUTH_BAD);
}
END_TEST

START_TEST(quiet_address_does_not_wait_for_a_noisy_address)
{
    s = secret_of("ann", "right", 0);
    guess(1, 0);
    expect(0, AUTH_BAD);
    for (uint64_t i = 1; i <= 20; i++)
        guess(1, i);
    (void)log_in_from(2);
    /* At most three guesses precede the valid login: the first guess, and two that the
     * workers had already started. */
    ck_assert_uint_le(ahead, 3);
}
END_TEST

START_TEST(noisy_address_is_not_starved)
{
    /* Slow hashing makes the results arrive one at a time. */
    s = secret_of("ann", "right", 0);
    guess(1, 0);
    expect(0, AUTH_BAD);
    for (uint64_t i = 1; i <= 3; i++)
        guess(1, i);
    for (unsigned seen = 0, next = 100; seen < 3;) {
        for (int i = 0; i < 5; i++, next++)
            guess((uint16_t)next, next); /* Each guess has its own address. */
        now_ms += THROTTLE_MAX_MS;       /* No result is delayed by the throttle. */
        seen += result().conn <= 3;
        ck_assert_uint_lt(next, 300);
    }
}
END_TEST

/* Every attempt comes from a new address, and only the last has the correct
 * password. */
START_TEST(new_address_does_not_wait_for_all_earlier_attempts)
{
    s = secret_of("ann", "right", 0);
    for (uint64_t i = 1; i <= 40; i++)
        guess((uint16_t)i, i);
    unsigned before = log_in_from(100);
    ck_assert_uint_le(ahead, 5);
    for (; before < 40; before++) /* The remaining guesses now fail without hashing. */
        ck_assert_int_eq(result().outcome, AUTH_BAD);
}
END_TEST

/* The results are available without a wakeup, because no worker is involved. */
START_TEST(wrong_password_is_rejected_without_a_worker)
{
    struct auth_result got;
    if (_i == 0) {
        s = fingerprinted_secret_of("ann", "right");
    } else {
        ck_assert_int_eq(check(1, "ann", "right"), AUTH_WAIT);
        expect(1, AUTH_OK);
    }
    for (uint64_t i = 10; i < 10 + THROTTLE_FREE; i++) {
        if (i % 2 == 0)
            guess((uint16_t)i, i);
        else
            ck_assert_int_eq(check(i, "nobody", "wrong"), AUTH_WAIT);
        ck_assert_uint_eq(auth_deadline(a), 0);
        ck_assert(auth_pop_result(a, now_ms, &got));
        ck_assert_uint_eq(got.conn, i);
        ck_assert_int_eq(got.outcome, AUTH_BAD);
    }
    /* The correct password is accepted even from an address that has sent wrong
     * passwords. */
    enum auth_outcome outcome = check(2, "ann", "right");
    if (_i == 0)
        expect(2, AUTH_OK);
    else
        ck_assert_int_eq(outcome, AUTH_OK);
}
END_TEST

START_TEST(previous_password_is_valid_until_it_expires)
{
    struct login_secret old =
        _i == 0 ? fingerprinted_secret_of("ann", "old") : secret_of("ann", "old", 16);
    struct login_secret new = fingerprinted_secret_of("ann", "new");
    const uint8_t source[LOGIN_SOURCE_BYTES] = {4};
    static const char *const passwords[] = {"old", "new", "other", "old"};
    for (uint64_t i = 0; i < 4; i++) {
        struct verify v = {.conn = i,
                           .secret = &new,
                           /* The previous password expires before the last attempt. */
                           .previous = i < 3 ? &old : NULL,
                           .source = source,
                           .username = slice_from_text("ann"),
                           .password = slice_from_text(passwords[i])};
        ck_assert_int_eq(auth_check(a, &v, now_ms), AUTH_WAIT);
        expect(i, i < 2 ? AUTH_OK : AUTH_BAD);
    }
}
END_TEST

START_TEST(attempts_of_closed_connections_are_skipped)
{
    s = secret_of("ann", "right", 0);
    for (uint64_t i = 0; i < 20; i++)
        guess(1, i);
    unwanted = (UINT64_C(1) << 20) - 1;
    /* The valid login waits only for the attempts that a worker had started before
     * their connections closed. */
    ck_assert_uint_le(log_in_from(1), 3);
}
END_TEST

START_TEST(queue_overflow_evicts_attempts_of_noisy_addresses)
{
    /* The test uses several addresses, because a new attempt is compared with every
     * waiting attempt of its address. */
    enum { NOISY = 32 };
    struct auth_result got = {0};
    for (uint16_t i = 0; i < NOISY; i++) {
        guess((uint16_t)(10 + i), 0);
        expect(0, AUTH_BAD);
    }
    s = secret_of("ann", "right", 0);
    for (uint64_t i = 100; i < 110 + AUTH_WAITING_MAX; i++)
        guess((uint16_t)(10 + i % NOISY), i);
    ck_assert_int_eq(check_from(2, 1, "ann", "right"), AUTH_WAIT);
    unsigned busy = 0;
    while ((got = result()).conn != 1)
        busy += got.outcome == AUTH_BUSY;
    ck_assert_int_eq(got.outcome, AUTH_OK);
    ck_assert_uint_gt(busy, 0);
}
END_TEST

START_TEST(generated_passwords_differ_and_need_no_escapes)
{
    char one[33];
    char two[33];
    auth_make_password(one);
    auth_make_password(two);
    ck_assert_str_ne(one, two);
    ck_assert_uint_eq(strlen(one), 32);
    ck_assert_uint_eq(strspn(one, "abcdefghijklmnopqrstuvwxyz0123456789"), 32);
}
END_TEST

/* --- Logins verified by another node --- */

/* Returns the frame in which this node shares its verified logins: only the new logins
 * if only_updates is true, and otherwise all of them. */
static struct bytes
shared_logins(bool only_updates)
{
    struct bytes body = {0};
    if (only_updates)
        ck_assert(auth_put_updates(a, &body));
    else
        auth_put_known(a, &body);
    return body;
}

/* Replaces the auth instance with an empty one, like a new leader in another
 * process. */
static void
switch_node(void)
{
    const struct auth_options options = {.wakeup_cb = wakeup_cb,
                                         .is_wanted_cb = is_wanted};
    auth_close(a);
    ck_assert_int_eq(auth_open(&options, &a), ST_OK);
}

START_TEST(login_verified_by_another_node_needs_no_hashing)
{
    ck_assert_int_eq(check(1, "ann", "right"), AUTH_WAIT);
    ck_assert_int_eq(result().outcome, AUTH_OK);
    struct bytes body = shared_logins(_i == 0);
    switch_node();
    ck_assert_int_eq(auth_learn(a, 7, slice_of(body.data, body.size)), ST_OK);
    ck_assert_int_eq(check(2, "ann", "right"), AUTH_OK);
    ck_assert_int_eq(check(3, "ann", "wrong"), AUTH_WAIT);
    ck_assert_int_eq(result().outcome, AUTH_BAD);
    bytes_fini(&body);
}
END_TEST

START_TEST(changed_credentials_are_verified_again)
{
    ck_assert_int_eq(check(1, "ann", "right"), AUTH_WAIT);
    ck_assert_int_eq(result().outcome, AUTH_OK);
    struct bytes body = shared_logins(false);
    switch_node();
    ck_assert_int_eq(auth_learn(a, 7, slice_of(body.data, body.size)), ST_OK);
    s = secret_of("ann", "other", 16);
    ck_assert_int_eq(check(2, "ann", "right"), AUTH_WAIT);
    ck_assert_int_eq(result().outcome, AUTH_BAD);
    bytes_fini(&body);
}
END_TEST

/* A restarted peer has a new hash key, which invalidates the logins that it shared
 * earlier. */
START_TEST(new_peer_key_invalidates_its_shared_logins)
{
    ck_assert_int_eq(check(1, "ann", "right"), AUTH_WAIT);
    ck_assert_int_eq(result().outcome, AUTH_OK);
    struct bytes body = shared_logins(false);
    switch_node();
    struct bytes empty = shared_logins(false);
    ck_assert_int_eq(auth_learn(a, 7, slice_of(body.data, body.size)), ST_OK);
    ck_assert_int_eq(auth_learn(a, 7, slice_of(empty.data, empty.size)), ST_OK);
    ck_assert_int_eq(check(2, "ann", "right"), AUTH_WAIT);
    ck_assert_int_eq(result().outcome, AUTH_OK);
    bytes_fini(&body);
    bytes_fini(&empty);
}
END_TEST

START_TEST(a_malformed_frame_of_known_logins_is_refused)
{
    uint8_t body[36 + 32] = {1};
    put_u32(body + 32, 1);
    ck_assert_int_eq(auth_learn(a, 7, slice_of(body, sizeof body)), ST_OK);
    ck_assert_int_eq(auth_learn(a, 7, slice_of(body, 35)), ST_INVALID);
    ck_assert_int_eq(auth_learn(a, 7, slice_of(body, sizeof body - 1)), ST_INVALID);
    put_u32(body + 32, 1u << 27);
    ck_assert_int_eq(auth_learn(a, 7, slice_of(body, sizeof body)), ST_INVALID);
}
END_TEST

Suite *
auth_suite(void)
{
    Suite *suite = suite_create("auth");
    TCase *t = tcase_create("auth");
    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, only_the_correct_password_is_accepted);
    tcase_add_test(t, verified_login_is_cached_until_it_changes);
    tcase_add_test(t, identical_attempts_each_get_a_result);
    tcase_add_test(t, closing_with_pending_attempts_leaks_nothing);
    tcase_add_test(t, repeated_failures_are_delayed_but_successes_are_not);
    tcase_add_test(t, failures_of_a_username_count_across_addresses);
    tcase_add_test(t, time_spent_waiting_counts_towards_the_delay);
    tcase_add_test(t, quiet_address_does_not_wait_for_a_noisy_address);
    tcase_add_test(t, noisy_address_is_not_starved);
    tcase_add_test(t, new_address_does_not_wait_for_all_earlier_attempts);
    tcase_add_loop_test(t, wrong_password_is_rejected_without_a_worker, 0, 2);
    tcase_add_loop_test(t, previous_password_is_valid_until_it_expires, 0, 2);
    tcase_add_test(t, attempts_of_closed_connections_are_skipped);
    tcase_add_test(t, queue_overflow_evicts_attempts_of_noisy_addresses);
    tcase_add_test(t, generated_passwords_differ_and_need_no_escapes);
    tcase_add_loop_test(t, login_verified_by_another_node_needs_no_hashing, 0, 2);
    tcase_add_test(t, changed_credentials_are_verified_again);
    tcase_add_test(t, new_peer_key_invalidates_its_shared_logins);
    tcase_add_test(t, a_malformed_frame_of_known_logins_is_refused);
    suite_add_tcase(suite, t);
    return suite;
}
