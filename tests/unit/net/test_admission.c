/* Tests connection admission without sockets, as well as the queue cache and address
 * parsing. */
#include "net/admission.h"
#include "net/conn/conn_steps.h"
#include "net/queue_cache.h"
#include "net/slots.h"
#include "net/socket.h"
#include "suites.h"

#include <netinet/in.h>
#include <string.h>

static struct ip_address
v4(uint32_t address)
{
    struct sockaddr_storage out = {0};
    struct sockaddr_in *in = (struct sockaddr_in *)&out;
    in->sin_family = AF_INET;
    in->sin_addr.s_addr = htonl(address);
    return socket_ip(&out);
}

static struct ip_address
v6(uint8_t prefix, uint8_t last)
{
    struct sockaddr_storage out = {0};
    struct sockaddr_in6 *in = (struct sockaddr_in6 *)&out;
    in->sin6_family = AF_INET6;
    in->sin6_addr.s6_addr[7] = prefix;
    in->sin6_addr.s6_addr[15] = last;
    return socket_ip(&out);
}

/* --- Admission --- */

static struct admission admission;
static unsigned wakeups;
static int evicted[8]; /* The ids of the evicted connections, in eviction order. */
static unsigned evicted_count;

static void
on_wakeup(void *ctx, unsigned thread)
{
    (void)ctx;
    ck_assert_uint_eq(thread, 0);
    wakeups++;
}

static void
on_evicted(void *ctx)
{
    evicted[evicted_count++] = *(int *)ctx;
}

static void
open_admission(uint64_t max_sockets)
{
    struct admission_options options = {
        .threads = 1, .max_sockets = max_sockets, .max_handshakes = 1, .notify_cb = on_wakeup};
    admission_init(&admission, &options);
    wakeups = evicted_count = 0;
}

/* Admits a new connection that the test identifies by number. */
static struct admission_entry *
admit(struct ip_address from, int number)
{
    static int numbers[8];
    struct admission_entry *e = admission_enter(&admission, &from, 0, 1000);
    numbers[number] = number;
    if (e != NULL)
        ck_assert(admission_own(e, on_evicted, &numbers[number]));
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

START_TEST(oldest_connection_of_the_busiest_address_is_evicted)
{
    open_admission(4);
    struct admission_entry *e[] = {admit(v4(1), 0), admit(v4(2), 1), admit(v4(2), 2),
                                   admit(v4(3), 3), admit(v4(4), 4), admit(v4(2), 5)};
    /* The network thread is woken only once until it has closed the evicted
     * connections. */
    ck_assert_uint_eq(wakeups, 1);
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(evicted_count, 2);
    ck_assert_int_eq(evicted[0], 1);
    ck_assert_int_ne(evicted[1], 1);
    close_admission(e, 6);
}
END_TEST

START_TEST(silent_connections_do_not_evict_an_active_connection)
{
    open_admission(3);
    struct admission_entry *e[5] = {admit(v4(1), 0)};
    admission_advance(&admission, e[0], ADMISSION_RECEIVED);
    for (int i = 1; i < 5; i++)
        e[i] = admit(v4(1), i);
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(evicted_count, 2);
    ck_assert_int_eq(evicted[0], 1);
    ck_assert_int_eq(evicted[1], 2);
    close_admission(e, 5);
}
END_TEST

START_TEST(tie_evicts_the_connection_with_the_least_progress)
{
    open_admission(3);
    struct admission_entry *e[5] = {admit(v4(1), 0), admit(v4(1), 1), admit(v4(1), 2)};
    admission_advance(&admission, e[0], ADMISSION_AWAITING_LOGIN);
    admission_advance(&admission, e[1], ADMISSION_RECEIVED);
    e[3] = admit(v4(2), 3);
    e[4] = admit(v4(3), 4);
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(evicted_count, 2);
    ck_assert_int_eq(evicted[0], 2);
    ck_assert_int_eq(evicted[1], 3);
    close_admission(e, 5);
}
END_TEST

START_TEST(authenticated_connections_are_not_evicted)
{
    open_admission(2);
    admission_leave(&admission, admit(v4(1), 0));
    /* Both connections have logged in and still use their sockets. */
    admission_leave(&admission, admit(v4(1), 1));
    ck_assert_ptr_null(admit(v4(2), 2));
    ck_assert_uint_eq(wakeups, 0);
    close_admission(NULL, 0);
}
END_TEST

START_TEST(address_over_its_limit_evicts_its_own_connection)
{
    open_admission(100);
    admission.max_per_address = 1;
    struct admission_entry *e[] = {admit(v6(1, 1), 0), admit(v6(2, 1), 1),
                                   /* In the same /64 as the first address. */
                                   admit(v6(1, 2), 2)};
    admission_run_evictions(&admission, 0);
    ck_assert_uint_eq(evicted_count, 1);
    ck_assert_int_eq(evicted[0], 0);
    close_admission(e, 3);
}
END_TEST

START_TEST(eviction_before_ownership_is_reported_by_admission_own)
{
    open_admission(1);
    struct ip_address from = v4(1);
    struct admission_entry *early = admission_enter(&admission, &from, 0, 1000);
    struct admission_entry *e[] = {early, admit(v4(1), 1)};
    admission_run_evictions(&admission, 0);
    ck_assert(!admission_own(early, on_evicted, NULL));
    ck_assert_uint_eq(evicted_count, 0);
    close_admission(e, 2);
}
END_TEST

START_TEST(handshake_slots_are_granted_in_order_of_request)
{
    open_admission(100);
    struct admission_entry *e[4];
    for (int i = 0; i < 4; i++) {
        e[i] = admit(v4(1), i);
        ck_assert(admission_begin_handshake(&admission, e[i]) == (i == 0));
    }
    admission_leave(&admission, e[1]);
    admission_leave(&admission, e[0]);
    ck_assert(!admission_begin_handshake(&admission, e[3]));
    ck_assert(admission_begin_handshake(&admission, e[2]));
    ck_assert(admission_is_slot_wanted(&admission, e[2]));
    admission_leave(&admission, e[2]);
    ck_assert(admission_begin_handshake(&admission, e[3]));
    ck_assert(!admission_is_slot_wanted(&admission, e[3]));
    close_admission(&e[3], 1);
}
END_TEST

START_TEST(floods_from_a_few_addresses_do_not_delay_another_address)
{
    enum { SLOTS = 512, EACH = 600, FLOOD = 16 * EACH };
    static struct admission_entry *e[FLOOD + SLOTS];
    admission_init(&admission, &(struct admission_options){
                                   .threads = 1, .max_sockets = 20000, .max_handshakes = SLOTS});
    for (int i = 0; i < FLOOD; i++) {
        e[i] = admit(v4(1 + (uint32_t)i / EACH), 0);
        bool has_slot = admission_begin_handshake(&admission, e[i]);
        /* A load balancer can use most of the slots. */
        ck_assert(i >= EACH || has_slot == (i < SLOTS - SLOTS / 8));
    }
    int count = FLOOD;
    do
        e[count++] = admit(v4(99), 0);
    while (admission_begin_handshake(&admission, e[count - 1]));
    ck_assert_int_gt(count - 1, FLOOD);
    ck_assert(admission_is_slot_wanted(&admission, e[0]));
    close_admission(e, count);
}
END_TEST

START_TEST(address_with_the_fewest_slots_is_served_first_and_keeps_its_slot)
{
    admission_init(&admission, &(struct admission_options){
                                   .threads = 1, .max_sockets = 100, .max_handshakes = 3});
    struct admission_entry *e[5];
    for (int i = 0; i < 5; i++) {
        e[i] = admit(v4(i < 4 ? 1 : 2), i);
        ck_assert(admission_begin_handshake(&admission, e[i]) == (i < 3));
    }
    admission_leave(&admission, e[0]);
    ck_assert(!admission_begin_handshake(&admission, e[3]));
    ck_assert(admission_begin_handshake(&admission, e[4]));
    ck_assert(admission_is_slot_wanted(&admission, e[1]));
    ck_assert(!admission_is_slot_wanted(&admission, e[4]));
    close_admission(&e[1], 4);
}
END_TEST

/* Advances the worker's clock by up to ms, and returns true if the connection must yield its slot.
 * If is_busy is set, the connection has input, but other handshakes use up every iteration. */
static bool
yields_within(struct conn *c, uint64_t ms, bool is_busy)
{
    struct worker *w = c->worker;
    w->handshakes = 1000;
    for (uint64_t end_ms = w->tick.now_ms + ms; w->tick.now_ms < end_ms;) {
        w->tick.now_ms += 10;
        if (is_busy)
            conn_handshake(c);
        if (conn_next_due(c, w->tick.now_ms) == CONN_DUE_HANDSHAKE && conn_check_handshake(c))
            return true;
    }
    return false;
}

START_TEST(only_delays_of_the_client_use_up_the_grace_period)
{
    static struct net_shared shared = {.handshake_grace_ms = ADMISSION_HANDSHAKE_GRACE_MS};
    static struct worker w = {.shared = &shared, .tick.now_ms = 1000};
    open_admission(100);
    struct admission_entry *e[] = {admit(v4(1), 0), admit(v4(1), 1)};
    ck_assert(admission_begin_handshake(&admission, e[0]));
    ck_assert(!admission_begin_handshake(&admission, e[1]));
    atomic_store(&shared.queue_cache.longest_login_secs, 3600);
    struct conn c = {
        .worker = &w,
        .state = _i == 0 ? CONN_TLS : CONN_PREAUTH,
        .pool = &admission,
        .admission = e[0],
        .accepted_ms = 1000,
        .handshake_check_ms = 1100,
        .stream = {.is_stalled = _i == 1, .awaits_leader = _i == 2, .pending_requests = _i == 3}};
    c.timer.node.position = 1; /* The timer appears to be set, so w.timers is not used. */
    ck_assert(!yields_within(&c, 2 * ADMISSION_HANDSHAKE_GRACE_MS, _i == 0));
    c.stream.is_stalled = false;
    c.stream = (struct stream){0};
    if (_i == 1)
        c.state = CONN_LINGER;
    c.ends_ms = UINT64_MAX;
    ck_assert(!yields_within(&c, ADMISSION_HANDSHAKE_GRACE_MS - 100, false));
    ck_assert(yields_within(&c, 100, false));
    close_admission(e, 2);
}
END_TEST

/* The client uploads or downloads 20 KiB per second, and then slows down to a trickle. */
START_TEST(transfer_keeps_its_slot_but_a_trickle_does_not)
{
    static struct net_shared shared = {.handshake_grace_ms = ADMISSION_HANDSHAKE_GRACE_MS};
    static struct worker w = {.shared = &shared, .tick.now_ms = 1000};
    open_admission(100);
    struct admission_entry *e[] = {admit(v4(1), 0), admit(v4(1), 1)};
    ck_assert(admission_begin_handshake(&admission, e[0]));
    ck_assert(!admission_begin_handshake(&admission, e[1]));
    atomic_store(&shared.queue_cache.longest_login_secs, 3600);
    struct conn c = {.worker = &w,
                     .state = CONN_PREAUTH,
                     .pool = &admission,
                     .admission = e[0],
                     .handshake_check_ms = w.tick.now_ms + 100};
    c.timer.node.position = 1; /* The timer appears to be set, so w.timers is not used. */
    uint64_t *bytes = _i == 0 ? &c.socket_read : &c.socket_written;
    for (int i = 0; i < 40; i++) {
        *bytes += SSL3_RT_MAX_PLAIN_LENGTH / 8;
        ck_assert(!yields_within(&c, 100, false));
    }
    for (int ms = 100; ms <= ADMISSION_HANDSHAKE_GRACE_MS; ms += 100) {
        *bytes += 1000;
        ck_assert(yields_within(&c, 100, false) == (ms == ADMISSION_HANDSHAKE_GRACE_MS));
    }
    close_admission(e, 2);
}
END_TEST

START_TEST(queue_cache_tracks_limits_and_the_longest_login_timeout)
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
    /* An entry that was looked up earlier shows the change immediately. */
    ck_assert_uint_eq(limit_load(&found->max_message_bytes), 99);
    queue_cache_remove(&d, 2);
    ck_assert_uint_eq(limit_load(&d.longest_login_secs), 5);
    queue_cache_remove(&d, 1);
    ck_assert_ptr_null(queue_cache_find(&d, slice_from_text("a")));
    queue_cache_fini(&d);
    /* The test's reference keeps the entry alive. */
    ck_assert_str_eq(found->name, "a");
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
    static const char *const bad[] = {"", ":", "a", "a:", ":1", "[]:1", "[::1:1", "a:123456"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        ck_assert_int_eq(socket_split(bad[i], host, port), ST_INVALID);
}
END_TEST

static void
count_use_cb(void *ctx, uint64_t tenant, uint64_t connections, uint64_t rejected, bool is_key_used)
{
    ck_assert(tenant == KEY_FIRST && connections == 0 && rejected == 0);
    *(unsigned *)ctx += is_key_used;
}

START_TEST(a_key_is_reported_as_used_until_its_connection_has_closed)
{
    struct slots slots;
    uint32_t key = KEY_NONE;
    unsigned uses = 0;
    slots_init(&slots, 1);
    slots_use_key(&slots, &key, KEY_FIRST);
    for (int i = 0; i < 6; i++) {
        if (i == 3)
            slots_use_key(&slots, &key, KEY_NONE);
        slots_report(&slots, count_use_cb, &uses);
    }
    ck_assert_uint_eq(uses, 4);
    ck_assert(list_is_empty(&slots.tenants));
    slots_fini(&slots);
}
END_TEST

Suite *
suite_admission(void)
{
    Suite *s = suite_create("admission");
    TCase *t = tcase_create("admission");
    tcase_add_test(t, oldest_connection_of_the_busiest_address_is_evicted);
    tcase_add_test(t, silent_connections_do_not_evict_an_active_connection);
    tcase_add_test(t, tie_evicts_the_connection_with_the_least_progress);
    tcase_add_test(t, authenticated_connections_are_not_evicted);
    tcase_add_test(t, address_over_its_limit_evicts_its_own_connection);
    tcase_add_test(t, eviction_before_ownership_is_reported_by_admission_own);
    tcase_add_test(t, handshake_slots_are_granted_in_order_of_request);
    tcase_add_test(t, floods_from_a_few_addresses_do_not_delay_another_address);
    tcase_add_test(t, address_with_the_fewest_slots_is_served_first_and_keeps_its_slot);
    tcase_add_loop_test(t, only_delays_of_the_client_use_up_the_grace_period, 0, 4);
    tcase_add_loop_test(t, transfer_keeps_its_slot_but_a_trickle_does_not, 0, 2);
    tcase_add_test(t, queue_cache_tracks_limits_and_the_longest_login_timeout);
    tcase_add_test(t, addresses_are_split_into_host_and_port);
    tcase_add_test(t, a_key_is_reported_as_used_until_its_connection_has_closed);
    suite_add_tcase(s, t);
    return s;
}
