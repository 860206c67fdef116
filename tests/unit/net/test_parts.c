/* Tests of the parts that need no socket. */
#include "net/admission.h"
#include "net/queue_cache.h"
#include "net/socket.h"
#include "suites.h"

#include <netinet/in.h>
#include <string.h>

static struct sockaddr_storage
v4(uint32_t address)
{
    struct sockaddr_storage out = {0};
    struct sockaddr_in *in = (struct sockaddr_in *)&out;
    in->sin_family = AF_INET;
    in->sin_addr.s_addr = htonl(address);
    return out;
}

static struct sockaddr_storage
v6(uint8_t prefix, uint8_t last)
{
    struct sockaddr_storage out = {0};
    struct sockaddr_in6 *in = (struct sockaddr_in6 *)&out;
    in->sin6_family = AF_INET6;
    in->sin6_addr.s6_addr[7] = prefix;
    in->sin6_addr.s6_addr[15] = last;
    return out;
}

/* --- Admission --- */

static struct admission admission;
static unsigned rings;
static int gone[8]; /* in which order they had to go, by their number */
static unsigned gone_count;

static void
on_asked(void *ctx, unsigned thread)
{
    (void)ctx;
    ck_assert_uint_eq(thread, 0);
    rings++;
}

static void
on_gone(void *ctx)
{
    gone[gone_count++] = *(int *)ctx;
}

static void
open_admission(uint64_t max_sockets)
{
    struct admission_options options = {
        .threads = 1, .max_sockets = max_sockets, .notify_cb = on_asked};
    admission_init(&admission, &options);
    rings = gone_count = 0;
}

/* One that comes, known by a number. */
static struct admission_entry *
come(struct sockaddr_storage from, int number)
{
    static int numbers[8];
    struct admission_entry *e = admission_enter(&admission, &from, 0, 1000);
    numbers[number] = number;
    if (e != NULL)
        ck_assert(admission_own(e, on_gone, &numbers[number]));
    return e;
}

static void
close_admission(struct admission_entry **entries, int count)
{
    for (int i = 0; i < count; i++)
        admission_leave(&admission, entries[i]);
    ck_assert_uint_eq(atomic_load(&admission.count), 0);
    admission_fini(&admission);
}

START_TEST(the_oldest_of_the_address_with_most_goes_for_one_that_comes)
{
    open_admission(4);
    struct admission_entry *e[] = {come(v4(1), 0), come(v4(2), 1), come(v4(2), 2),
                                   come(v4(3), 3), come(v4(4), 4), come(v4(2), 5)};
    ck_assert_uint_eq(rings, 1); /* it had not looked yet */
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(gone_count, 2);
    ck_assert_int_eq(gone[0], 1);
    ck_assert_int_ne(gone[1], 1);
    close_admission(e, 6);
}
END_TEST

START_TEST(silent_ones_do_not_push_out_one_that_speaks)
{
    open_admission(3);
    struct admission_entry *e[5] = {come(v4(1), 0)};
    ck_assert(admission_advance(&admission, e[0], ADMISSION_RECEIVED));
    for (int i = 1; i < 5; i++)
        e[i] = come(v4(1), i);
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(gone_count, 2);
    ck_assert_int_eq(gone[0], 1);
    ck_assert_int_eq(gone[1], 2);
    close_admission(e, 5);
}
END_TEST

START_TEST(of_equally_many_those_who_came_least_far_go)
{
    open_admission(3);
    struct admission_entry *e[5] = {come(v4(1), 0), come(v4(1), 1), come(v4(1), 2)};
    ck_assert(admission_advance(&admission, e[0], ADMISSION_AWAITING_LOGIN));
    ck_assert(admission_advance(&admission, e[1], ADMISSION_RECEIVED));
    e[3] = come(v4(2), 3);
    e[4] = come(v4(3), 4);
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(gone_count, 2);
    ck_assert_int_eq(gone[0], 2);
    ck_assert_int_eq(gone[1], 3);
    close_admission(e, 5);
}
END_TEST

START_TEST(who_has_logged_in_does_not_go)
{
    open_admission(2);
    admission_leave(&admission, come(v4(1), 0));
    admission_leave(&admission, come(v4(1), 1)); /* both hold their sockets */
    ck_assert_ptr_null(come(v4(2), 2));
    ck_assert_uint_eq(rings, 0);
    close_admission(NULL, 0);
}
END_TEST

START_TEST(an_address_with_too_many_pays_itself)
{
    open_admission(100);
    admission.max_per_address = 1;
    struct admission_entry *e[] = {come(v6(1, 1), 0), come(v6(2, 1), 1),
                                   come(v6(1, 2), 2)}; /* the same /64 */
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(gone_count, 1);
    ck_assert_int_eq(gone[0], 0);
    close_admission(e, 3);
}
END_TEST

START_TEST(one_that_has_to_go_before_it_arrives_is_told_when_it_does)
{
    open_admission(1);
    struct sockaddr_storage from = v4(1);
    struct admission_entry *early = admission_enter(&admission, &from, 0, 1000);
    struct admission_entry *e[] = {early, come(v4(1), 1)};
    admission_run_evictions(&admission, 0);
    ck_assert(!admission_own(early, on_gone, NULL));
    ck_assert_uint_eq(gone_count, 0);
    close_admission(e, 2);
}
END_TEST

START_TEST(the_directory_knows_limits_and_the_longest_login_time)
{
    struct queue_cache d;
    queue_cache_init(&d);
    ck_assert_uint_eq(limit_load(&d.longest_login_secs), 10);
    struct net_queue q = {.number = 1, .name = "a", .login_timeout_secs = 5};
    ck_assert(queue_cache_set(&d, &q));
    ck_assert(!queue_cache_set(&d, &q));
    struct net_queue other = {.number = 2, .name = "b", .login_timeout_secs = 30};
    ck_assert(queue_cache_set(&d, &other));
    ck_assert_uint_eq(limit_load(&d.longest_login_secs), 30);
    struct cached_queue *found = queue_cache_find(&d, slice_from_text("a"));
    ck_assert_uint_eq(found->number, 1);
    q.max_message_bytes = 99;
    ck_assert(!queue_cache_set(&d, &q));
    ck_assert_uint_eq(limit_load(&found->max_message_bytes), 99); /* at once */
    queue_cache_remove(&d, 2);
    ck_assert_uint_eq(limit_load(&d.longest_login_secs), 5);
    queue_cache_remove(&d, 1);
    ck_assert_ptr_null(queue_cache_find(&d, slice_from_text("a")));
    queue_cache_fini(&d);
    ck_assert_str_eq(found->name, "a"); /* ours still */
    queue_cache_put(found);
}
END_TEST

START_TEST(addresses_are_split_into_host_and_port)
{
    char host[128];
    char port[8];
    ck_assert_int_eq(socket_split("127.0.0.1:9443", host, port), ST_OK);
    ck_assert_str_eq(host, "127.0.0.1");
    ck_assert_str_eq(port, "9443");
    ck_assert_int_eq(socket_split("[::1]:1", host, port), ST_OK);
    ck_assert_str_eq(host, "::1");
    ck_assert_int_eq(socket_split("node2.example:65535", host, port), ST_OK);
    static const char *const bad[] = {
        "", ":", "a", "a:", ":1", "[]:1", "[::1:1", "a:123456"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        ck_assert_int_eq(socket_split(bad[i], host, port), ST_INVALID);
}
END_TEST

Suite *
suite_parts(void)
{
    Suite *s = suite_create("parts");
    TCase *t = tcase_create("parts");
    tcase_add_test(t, the_oldest_of_the_address_with_most_goes_for_one_that_comes);
    tcase_add_test(t, silent_ones_do_not_push_out_one_that_speaks);
    tcase_add_test(t, of_equally_many_those_who_came_least_far_go);
    tcase_add_test(t, who_has_logged_in_does_not_go);
    tcase_add_test(t, an_address_with_too_many_pays_itself);
    tcase_add_test(t, one_that_has_to_go_before_it_arrives_is_told_when_it_does);
    tcase_add_test(t, the_directory_knows_limits_and_the_longest_login_time);
    tcase_add_test(t, addresses_are_split_into_host_and_port);
    suite_add_tcase(s, t);
    return s;
}
