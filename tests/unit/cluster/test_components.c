/* Tests the components of cluster/ that perform no I/O: the output queue, the keepalive
 * and address parsing. */
#include "test_cluster.h"

#include "base/mem.h"
#include "cluster/address.h"
#include "cluster/keepalive.h"
#include "cluster/outq.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* --- Output queue --- */

/* Drains the queue as a series of partial writes. Checks that a retried write starts
 * with the same bytes and is not shorter, which OpenSSL requires. */
static void
drain_randomly(struct outq *q, struct bytes *out, size_t until)
{
    while (q->bytes > until) {
        struct slice front = outq_front(q);
        ck_assert_uint_gt(front.size, 0);
        uint8_t *seen = malloc(front.size);
        memcpy(seen, front.data, front.size);
        if (rand() % 3 == 0)
            outq_put(q, slice_from_text("more"));
        struct slice again = outq_front(q);
        ck_assert_uint_ge(again.size, front.size);
        ck_assert_mem_eq(again.data, seen, front.size);
        free(seen);
        size_t count = 1 + (size_t)rand() % front.size;
        if (count > OUTQ_GATHER_BYTES)
            count = OUTQ_GATHER_BYTES;
        bytes_put(out, again.data, count);
        outq_consume(q, count);
    }
}

START_TEST(the_queue_preserves_all_bytes_in_order)
{
    for (unsigned seed = 0; seed < 30; seed++) {
        struct outq q;
        struct bytes in = {0};
        struct bytes out = {0};
        srand(seed);
        outq_init(&q, 1 << 30);
        for (int i = 0; i < 200; i++) {
            size_t size = (size_t)rand() % (rand() % 5 == 0 ? 100000 : 300);
            struct blob *b = blob_new(size);
            for (size_t k = 0; k < size; k++)
                b->data[k] = (uint8_t)rand();
            uint32_t offset = size == 0 ? 0 : (uint32_t)((size_t)rand() % size);
            outq_put(&q, slice_of(b->data, offset));
            outq_put_blob(&q, b, offset, b->size - offset);
            bytes_put_slice(&in, blob_slice(b));
            blob_put(b);
            if (rand() % 20 == 0 && q.bytes > 0) {
                struct slice front = outq_front(&q);
                size_t count = front.size < 77 ? front.size : 77;
                bytes_put(&out, front.data, count);
                outq_consume(&q, count);
            }
            ck_assert_uint_eq(q.bytes, in.size - out.size);
        }
        size_t expected = in.size;
        drain_randomly(&q, &out, 0);
        ck_assert_uint_ge(out.size, expected);
        ck_assert_mem_eq(out.data, in.data, expected);
        outq_fini(&q);
        bytes_fini(&in);
        bytes_fini(&out);
    }
}
END_TEST

START_TEST(large_payloads_are_written_from_their_blob)
{
    struct outq q;
    struct blob *b = blob_new(100000);
    memset(b->data, 1, b->size);
    outq_init(&q, 1 << 20);
    outq_put_blob(&q, b, 0, b->size);
    ck_assert_uint_eq(b->refs, 2);
    ck_assert_ptr_eq(outq_front(&q).data, b->data);
    ck_assert_uint_eq(outq_front(&q).size, 100000);
    outq_consume(&q, 100000);
    ck_assert_uint_eq(b->refs, 1);
    ck_assert_uint_eq(outq_front(&q).size, 0);
    outq_put_blob(&q, b, 10, 20000);
    outq_fini(&q);
    ck_assert_uint_eq(b->refs, 1);
    blob_put(b);
}
END_TEST

START_TEST(small_chunks_are_gathered_into_one_tls_record)
{
    struct outq q;
    struct blob *b = blob_new(5000);
    memset(b->data, 2, b->size);
    outq_init(&q, 1 << 20);
    for (int i = 0; i < 3; i++) {
        outq_put(&q, slice_from_text("head"));
        outq_put_blob(&q, b, 0, b->size);
    }
    ck_assert_uint_eq(outq_front(&q).size, 3 * 5004);
    outq_fini(&q);
    blob_put(b);
}
END_TEST

START_TEST(a_frame_is_queued_atomically)
{
    struct outq q;
    struct blob *b = blob_new(400);
    struct rlog_entry entry = {.blob = b, .size = 400};
    struct rlog_frame frame = {3, slice_from_text("head"), &entry, 1};
    memset(b->data, 3, b->size);
    outq_init(&q, 1000);
    ck_assert_int_eq(outq_put_frame(&q, &frame), ST_OK);
    ck_assert_int_eq(outq_put_frame(&q, &frame), ST_OK);
    ck_assert_uint_eq(q.bytes, 832);
    ck_assert_int_eq(outq_put_frame(&q, &frame), ST_AGAIN);
    ck_assert_uint_eq(q.bytes, 832);
    outq_consume(&q, 832);
    /* An empty queue accepts a frame that exceeds its limit. */
    q.limit_bytes = 100;
    ck_assert_int_eq(outq_put_frame(&q, &frame), ST_OK);
    outq_fini(&q);
    blob_put(b);
}
END_TEST

/* --- Keepalive --- */

#define NO_BACKLOG ((struct keepalive_backlog){0, 0})

START_TEST(a_dialler_sends_keepalives_every_two_seconds_and_times_out_after_ten)
{
    struct keepalive p;
    unsigned sends = 0;
    uint64_t now = 5000;
    keepalive_init(&p, true, now);
    for (int second = 1; second < 10; second++) {
        enum keepalive_verdict verdict = keepalive_tick(&p, NO_BACKLOG, now += 1000);
        ck_assert_int_ne(verdict, KEEPALIVE_DEAD);
        sends += verdict == KEEPALIVE_SEND;
    }
    ck_assert_uint_eq(sends, 4);
    ck_assert_int_eq(keepalive_tick(&p, NO_BACKLOG, now + 1000), KEEPALIVE_DEAD);
}
END_TEST

START_TEST(the_accepting_side_initiates_no_keepalives)
{
    struct keepalive p;
    uint64_t now = 0;
    keepalive_init(&p, false, now);
    for (int second = 1; second < 30; second++) {
        p.heard_ms = now;
        ck_assert_int_eq(keepalive_tick(&p, NO_BACKLOG, now += 1000), KEEPALIVE_OK);
    }
    for (int second = 1; second < 9; second++)
        ck_assert_int_eq(keepalive_tick(&p, NO_BACKLOG, now += 1000), KEEPALIVE_OK);
    ck_assert_int_eq(keepalive_tick(&p, NO_BACKLOG, now + 1000), KEEPALIVE_DEAD);
}
END_TEST

START_TEST(a_slow_link_stays_up_but_a_stalled_link_times_out)
{
    struct keepalive p;
    uint64_t now = 0;
    keepalive_init(&p, true, now);
    for (int second = 1; second < 60; second++) {
        p.is_moving = true;
        struct keepalive_backlog busy = {1000, 1000};
        ck_assert_int_ne(keepalive_tick(&p, busy, now += 1000), KEEPALIVE_DEAD);
    }
    for (int second = 1; second < 60; second++) {
        struct keepalive_backlog in_kernel = {0, 1000};
        ck_assert_int_ne(keepalive_tick(&p, in_kernel, now += 1000), KEEPALIVE_DEAD);
    }
    enum keepalive_verdict verdict = KEEPALIVE_OK;
    for (int second = 1; second <= 10; second++) {
        struct keepalive_backlog stuck = {1000, 1000};
        ck_assert_int_ne(verdict, KEEPALIVE_DEAD);
        verdict = keepalive_tick(&p, stuck, now += 1000);
    }
    ck_assert_int_eq(verdict, KEEPALIVE_DEAD);
}
END_TEST

START_TEST(a_local_pause_does_not_time_out_the_peer)
{
    struct keepalive p;
    keepalive_init(&p, false, 0);
    ck_assert_int_eq(keepalive_tick(&p, NO_BACKLOG, 1000), KEEPALIVE_OK);
    ck_assert_int_eq(keepalive_tick(&p, NO_BACKLOG, 31000), KEEPALIVE_OK);
    ck_assert_int_eq(keepalive_tick(&p, NO_BACKLOG, 32000), KEEPALIVE_OK);
}
END_TEST

/* --- Addresses --- */

START_TEST(a_silent_peer_is_overdue_after_three_seconds_but_an_idle_peer_never_is)
{
    struct keepalive peer;
    keepalive_init(&peer, true, 0);
    for (uint64_t now_ms = 0; now_ms < 60000; now_ms += KEEPALIVE_TICK_MS + now_ms % 400 + 1) {
        ck_assert(!keepalive_is_overdue(peer.sent_ms, 0, now_ms));
        if (keepalive_tick(&peer, (struct keepalive_backlog){0}, now_ms) == KEEPALIVE_SEND)
            peer.heard_ms = now_ms;
    }
    ck_assert(!keepalive_is_overdue(1000, 0, 4000));
    ck_assert(keepalive_is_overdue(1000, 0, 4001));
    ck_assert(!keepalive_is_overdue(1000, 9000, 12000));
}
END_TEST

START_TEST(addresses_are_parsed_strictly)
{
    static const char *const valid[][3] = {
        {"127.0.0.1:9453", "127.0.0.1", "9453"},
        {"[::1]:1", "::1", "1"},
        {"node-1.example:65535", "node-1.example", "65535"},
        {":443", "", "443"},
        {"*:443", "", "443"},
        {"[::]:0", "::", "0"},
    };
    static const char *const bad[] = {
        "",        "host",  "host:",    "host:x",     "host:65536", "host:123456", "host:-1",
        "::1:443", "[::1]", "[::1:443", "[::1]x:443", "host: 1",    "host:+1",     "host:1 ",
    };
    struct address a;
    for (size_t i = 0; i < sizeof valid / sizeof valid[0]; i++) {
        ck_assert_int_eq(address_parse(valid[i][0], &a), ST_OK);
        ck_assert_str_eq(a.host, valid[i][1]);
        ck_assert_str_eq(a.port, valid[i][2]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(address_parse(bad[i], &a) == ST_INVALID, "%s", bad[i]);
    char text[300];
    memset(text, 'a', sizeof text);
    strcpy(text + 290, ":1");
    ck_assert_int_eq(address_parse(text, &a), ST_INVALID);
}
END_TEST

START_TEST(only_literals_are_numeric)
{
    struct address a;
    struct sockaddr_storage addr;
    char ip[64];
    ck_assert_int_eq(address_parse("[2001:db8::7]:443", &a), ST_OK);
    ck_assert_int_eq(address_numeric(&a, &addr), ST_OK);
    address_format_ip(&addr, ip);
    ck_assert_str_eq(ip, "2001:db8::7");
    ck_assert_int_eq(address_parse("10.1.2.3:443", &a), ST_OK);
    ck_assert_int_eq(address_numeric(&a, &addr), ST_OK);
    address_format_ip(&addr, ip);
    ck_assert_str_eq(ip, "10.1.2.3");
    ck_assert_int_eq(address_parse("localhost:443", &a), ST_OK);
    ck_assert_int_eq(address_numeric(&a, &addr), ST_NOTFOUND);
}
END_TEST

Suite *
components_suite(void)
{
    Suite *suite = suite_create("components");
    TCase *tcase = tcase_create("components");
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, the_queue_preserves_all_bytes_in_order);
    tcase_add_test(tcase, large_payloads_are_written_from_their_blob);
    tcase_add_test(tcase, small_chunks_are_gathered_into_one_tls_record);
    tcase_add_test(tcase, a_frame_is_queued_atomically);
    tcase_add_test(tcase, a_dialler_sends_keepalives_every_two_seconds_and_times_out_after_ten);
    tcase_add_test(tcase, the_accepting_side_initiates_no_keepalives);
    tcase_add_test(tcase, a_slow_link_stays_up_but_a_stalled_link_times_out);
    tcase_add_test(tcase, a_local_pause_does_not_time_out_the_peer);
    tcase_add_test(tcase, a_silent_peer_is_overdue_after_three_seconds_but_an_idle_peer_never_is);
    tcase_add_test(tcase, addresses_are_parsed_strictly);
    tcase_add_test(tcase, only_literals_are_numeric);
    suite_add_tcase(suite, tcase);
    return suite;
}
