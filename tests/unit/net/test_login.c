/* Tests the normal lifecycle of a WebSocket connection at the byte level: upgrade,
 * login, requests, and each way of closing. */
#include "client.h"
#include "rig.h"
#include "suites.h"

#include <string.h>
#include <sys/socket.h>

static struct rig rig;
static struct client client;

static void
set_up(void)
{
    rig_open(&rig, NULL);
}

static void
tear_down(void)
{
    client_free(&client);
    AWAIT(rig_counts(&rig).open_clients == 0);
    AWAIT(rig_counts(&rig).pending_logins == 0);
    rig_close(&rig);
}

START_TEST(a_login_is_answered_and_a_publish_after_it)
{
    client_login(&client, rig.port, "publisher");
    ck_assert(client_send_text(&client, PUBLISH));
    client_expect(&client, LOGIN_OK);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 1);
    ck_assert_uint_eq(rig_counts(&rig).open_clients, 1);
    AWAIT(rig_counts(&rig).pending_logins == 0);
}
END_TEST

START_TEST(login_reply_has_its_own_tls_record)
{
    /* A client reads one TLS record at a time. In most rounds, the deliveries are
     * queued before the login reply is written. */
    for (int round = 0; round < 20; round++) {
        char record[20000];
        rig_hold_logins(&rig);
        client_connect(&client, rig.port);
        client_upgrade(&client, "localhost", "");
        client_send_login(&client, "subscriber", "good");
        rig_await_held(&rig, 1);
        uint64_t conn = rig_last_conn(&rig);
        (void)rig_release_and_hold(&rig);
        rig_deliver(&rig, conn, 3, 100);
        int size = SSL_read(client.ssl, record, sizeof record);
        ck_assert_int_gt(size, 2);
        /* The record contains exactly one short frame. */
        ck_assert_int_eq(size, 2 + (record[1] & 0x7f));
        for (int i = 0; i < 3; i++)
            ck_assert_int_eq(client_read(&client).opcode, 1);
        client_free(&client);
    }
    client_connect(&client, rig.port);
}
END_TEST

START_TEST(a_failed_login_ends_with_its_reply_and_no_close_frame)
{
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "");
    client_send_login(&client, "publisher", "bad");
    client_expect_begin(&client, "{\"status\":\"Failure.\",\"code\":107,");
    client_expect_end(&client);
    rig_await_closed(&rig, 1);
}
END_TEST

START_TEST(non_json_login_closes_after_its_reply)
{
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "");
    ck_assert(client_send_text(&client, "hello"));
    client_expect_begin(&client, "{\"status\":\"Failure.\",\"code\":100,");
    client_expect_end(&client);
    rig_await_closed(&rig, 1);
}
END_TEST

START_TEST(a_logout_is_answered_and_then_closed_with_1000)
{
    client_login(&client, rig.port, "subscriber");
    ck_assert(client_send_text(&client, "{\"logout\":true}"));
    client_expect(&client, "{\"status\":\"Logout Success.\"}");
    client_expect_close(&client, 1000);
    client_expect_end(&client);
    rig_await_closed(&rig, 1);
    client_free(&client);
    AWAIT(rig_counts(&rig).closes_total[0] == 1);
}
END_TEST

START_TEST(fatal_request_closes_after_its_reply)
{
    client_login(&client, rig.port, "subscriber");
    struct bytes both = {0};
    client_put_frame(&both, FRAME_TEXT, "nonsense", 8);
    client_put_frame(&both, FRAME_TEXT, "{\"capacity\":3}", 14);
    ck_assert(client_send(&client, both.data, both.size));
    bytes_fini(&both);
    client_expect_begin(&client, "{\"status\":\"Failure.\",\"code\":100,");
    client_expect_end(&client);
    /* The second request was ignored. */
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 1);
}
END_TEST

START_TEST(data_before_the_login_reply_closes_silently)
{
    rig_hold_logins(&rig);
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "");
    client_send_login(&client, "publisher", "good");
    rig_await_held(&rig, 1);
    ck_assert(client_send_text(&client, PUBLISH));
    client_expect_end(&client);
    rig_await_closed(&rig, 1);
    rig_release(&rig); /* The reply arrives after the connection has closed. */
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 0);
}
END_TEST

START_TEST(data_in_the_same_read_as_the_login_ends_the_connection)
{
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "");
    static const char login[] = "{\"username\":\"u\",\"password\":\"good\","
                                "\"role\":\"publisher\",\"queuetype\":\"distribute\"}";
    struct bytes both = {0};
    client_put_frame(&both, FRAME_TEXT, login, strlen(login));
    client_put_frame(&both, FRAME_TEXT, PUBLISH, strlen(PUBLISH));
    ck_assert(client_send(&client, both.data, both.size));
    bytes_fini(&both);
    client_expect_end(&client);
    rig_await_closed(&rig, 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 0);
}
END_TEST

START_TEST(partial_message_before_the_login_reply_ends_the_connection)
{
    static const char login[] = "{\"username\":\"u\",\"password\":\"good\","
                                "\"role\":\"publisher\",\"queuetype\":\"distribute\"}";
    static const struct {
        uint8_t first;
        size_t omitted; /* The number of bytes omitted from the end of the second frame. */
    } cases[] = {{0x01, 0}, {FRAME_BINARY, 20}, {FRAME_TEXT, 11}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        client_connect(&client, rig.port);
        client_upgrade(&client, "localhost", "");
        struct bytes both = {0};
        client_put_frame(&both, FRAME_TEXT, login, strlen(login));
        client_put_frame(&both, cases[i].first, PUBLISH, strlen(PUBLISH));
        ck_assert(client_send(&client, both.data, both.size - cases[i].omitted));
        bytes_fini(&both);
        client_expect_end(&client);
        rig_await_closed(&rig, i + 1);
        client_free(&client);
    }
    client_connect(&client, rig.port);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 0);
}
END_TEST

START_TEST(partial_ping_before_the_login_reply_is_allowed)
{
    rig_hold_logins(&rig);
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "");
    client_send_login(&client, "publisher", "good");
    rig_await_held(&rig, 1);
    struct bytes ping = {0};
    client_put_frame(&ping, FRAME_PING, "abcdef", 6);
    ck_assert(client_send(&client, ping.data, 5));
    test_nap();
    rig_release(&rig);
    client_expect(&client, LOGIN_OK);
    ck_assert(client_send(&client, ping.data + 5, ping.size - 5));
    bytes_fini(&ping);
    ck_assert_int_eq(client_read(&client).opcode, 10);
}
END_TEST

START_TEST(requests_before_the_end_of_the_stream_are_processed)
{
    struct bytes all = {0};
    for (int i = 0; i < 100; i++)
        client_put_frame(&all, FRAME_TEXT, PUBLISH, strlen(PUBLISH));
    for (uint64_t round = 1; round <= 20; round++) {
        client_login(&client, rig.port, "publisher");
        ck_assert(client_send(&client, all.data, all.size));
        (void)SSL_shutdown(client.ssl);
        shutdown(client.fd, SHUT_WR);
        rig_await_closed(&rig, round);
        ck_assert_uint_eq(rig_read(&rig, &rig.requests), 100 * round);
        client_free(&client);
    }
    bytes_fini(&all);
    client_connect(&client, rig.port);
}
END_TEST

START_TEST(last_request_gets_its_reply_after_a_half_close)
{
    client_login(&client, rig.port, "subscriber");
    rig_hold(&rig);
    ck_assert(client_send_text(&client, "{\"logout\":true}"));
    (void)SSL_shutdown(client.ssl);
    shutdown(client.fd, SHUT_WR);
    rig_await_held(&rig, 1);
    rig_release(&rig);
    client_expect(&client, "{\"status\":\"Logout Success.\"}");
    client_expect_close(&client, 1000);
    client_expect_end(&client);
    /* The connection closes without waiting for the linger timeout. */
    AWAIT(rig_counts(&rig).open_clients == 0);
}
END_TEST

START_TEST(a_ping_is_answered_at_any_time)
{
    rig_hold_logins(&rig);
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "");
    client_send_login(&client, "publisher", "good");
    rig_await_held(&rig, 1);
    ck_assert(client_send_frame(&client, FRAME_PING, "abc", 3));
    struct client_frame f = client_read(&client);
    ck_assert_int_eq(f.opcode, 10);
    ck_assert(slice_equal(f.payload, slice_from_text("abc")));
    rig_release(&rig);
    client_expect(&client, LOGIN_OK);
    ck_assert(client_send_frame(&client, FRAME_PING, "", 0));
    ck_assert_int_eq(client_read(&client).opcode, 10);
}
END_TEST

START_TEST(a_close_frame_is_answered_with_its_code)
{
    client_login(&client, rig.port, "publisher");
    /* The payload is the close code 4001. */
    ck_assert(client_send_frame(&client, FRAME_CLOSE, "\x0f\xa1", 2));
    client_expect_close(&client, 4001);
    client_expect_end(&client);
    rig_await_closed(&rig, 1);
}
END_TEST

START_TEST(close_frame_is_echoed_after_the_pending_replies)
{
    client_login(&client, rig.port, "publisher");
    rig_hold(&rig);
    for (int i = 0; i < 3; i++)
        ck_assert(client_send_text(&client, PUBLISH));
    /* The payload is the close code 4001. */
    ck_assert(client_send_frame(&client, FRAME_CLOSE, "\x0f\xa1", 2));
    ck_assert(client_send_text(&client, PUBLISH)); /* This request must be ignored. */
    rig_await_held(&rig, 3);
    ck_assert_uint_eq(rig_read(&rig, &rig.closed_count), 0);
    rig_release(&rig);
    for (int i = 0; i < 3; i++)
        client_expect(&client, LOGIN_OK);
    client_expect_close(&client, 4001);
    client_expect_end(&client);
    rig_await_closed(&rig, 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 3);
}
END_TEST

START_TEST(close_frame_after_a_login_waits_for_the_login_reply)
{
    static const struct {
        const char *password;
        const char *reply;
        unsigned code; /* The close code, or 0 if no close frame is expected. */
    } cases[] = {{"good", LOGIN_OK, 1005}, {"bad", "{\"status\":\"Failure.\"", 0}};
    for (size_t i = 0; i < 2; i++) {
        rig_hold_logins(&rig);
        client_connect(&client, rig.port);
        client_upgrade(&client, "localhost", "");
        client_send_login(&client, "publisher", cases[i].password);
        ck_assert(client_send_frame(&client, FRAME_CLOSE, "", 0));
        rig_await_held(&rig, 1);
        rig_release(&rig);
        client_expect_begin(&client, cases[i].reply);
        if (cases[i].code != 0)
            client_expect_close(&client, cases[i].code);
        client_expect_end(&client);
        rig_await_closed(&rig, i + 1);
        client_free(&client);
    }
    client_connect(&client, rig.port);
}
END_TEST

START_TEST(a_close_frame_without_a_code_is_answered_without_one)
{
    client_login(&client, rig.port, "publisher");
    ck_assert(client_send_frame(&client, FRAME_CLOSE, "", 0));
    client_expect_close(&client, 1005);
    client_expect_end(&client);
}
END_TEST

START_TEST(end_of_stream_and_reset_are_reported_to_the_core)
{
    client_login(&client, rig.port, "publisher");
    client_free(&client);
    rig_await_closed(&rig, 1);
    client_login(&client, rig.port, "publisher");
    client_reset(&client);
    rig_await_closed(&rig, 2);
}
END_TEST

START_TEST(core_can_close_a_connection_silently)
{
    client_login(&client, rig.port, "publisher");
    rig_send_bare(&rig, rig_last_conn(&rig), RPC_CLOSE);
    client_expect_reset(&client);
    rig_await_closed(&rig, 1);
}
END_TEST

START_TEST(the_last_reply_precedes_the_reset_of_a_publisher_that_keeps_writing)
{
    struct client busy;
    client_connect(&busy, rig.line_port);
    client_login(&client, rig.port, "publisher");
    rig_hold(&rig);
    ck_assert(client_send_text(&client, PUBLISH));
    rig_await_held(&rig, 1);
    /* The busy thread then meets the reply, the close and more input in one iteration. */
    client_send_raw(&busy, "CPU 200\n", 8);
    for (int i = 0; i < 20; i++)
        test_nap();
    rig_release(&rig);
    rig_send_bare(&rig, rig_last_conn(&rig), RPC_CLOSE);
    (void)client_send_text(&client, PUBLISH);
    client_expect(&client, LOGIN_OK);
    client_free(&busy);
}
END_TEST

START_TEST(deliveries_arrive_and_are_counted)
{
    client_login(&client, rig.port, "subscriber");
    uint64_t conn = rig_last_conn(&rig);
    rig_deliver(&rig, conn, 10, 5);
    for (int i = 0; i < 10; i++)
        client_expect(&client, "{\"id\":\"00000000-0000-0000-0000-000000000000\","
                               "\"type\":1,\"body\":\"xxxxx\",\"recdat\":0}");
    client_free(&client);
    rig_await_closed(&rig, 1);
    struct rig_closed closed = rig_closed_of(&rig, conn);
    ck_assert_uint_eq(closed.frames_sent, 10);
    ck_assert_uint_eq(closed.bytes_sent, 10 * (5 + 128));
}
END_TEST

START_TEST(large_deliveries_are_compressed_if_negotiated)
{
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "Sec-WebSocket-Extensions: permessage-deflate\r\n");
    client_send_login(&client, "subscriber", "good");
    ck_assert(!client_read(&client).is_compressed);
    rig_deliver(&rig, rig_last_conn(&rig), 1, 100000);
    struct client_frame f = client_read(&client);
    ck_assert(f.is_compressed);
    ck_assert_uint_lt(f.payload.size, 1000);
}
END_TEST

Suite *
suite_login(void)
{
    Suite *s = suite_create("login");
    TCase *t = tcase_create("login");
    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, a_login_is_answered_and_a_publish_after_it);
    tcase_add_test(t, login_reply_has_its_own_tls_record);
    tcase_add_test(t, a_failed_login_ends_with_its_reply_and_no_close_frame);
    tcase_add_test(t, non_json_login_closes_after_its_reply);
    tcase_add_test(t, a_logout_is_answered_and_then_closed_with_1000);
    tcase_add_test(t, fatal_request_closes_after_its_reply);
    tcase_add_test(t, data_before_the_login_reply_closes_silently);
    tcase_add_test(t, data_in_the_same_read_as_the_login_ends_the_connection);
    tcase_add_test(t, partial_message_before_the_login_reply_ends_the_connection);
    tcase_add_test(t, partial_ping_before_the_login_reply_is_allowed);
    tcase_add_test(t, requests_before_the_end_of_the_stream_are_processed);
    tcase_add_test(t, last_request_gets_its_reply_after_a_half_close);
    tcase_add_test(t, a_ping_is_answered_at_any_time);
    tcase_add_test(t, a_close_frame_is_answered_with_its_code);
    tcase_add_test(t, close_frame_is_echoed_after_the_pending_replies);
    tcase_add_test(t, close_frame_after_a_login_waits_for_the_login_reply);
    tcase_add_test(t, a_close_frame_without_a_code_is_answered_without_one);
    tcase_add_test(t, end_of_stream_and_reset_are_reported_to_the_core);
    tcase_add_test(t, core_can_close_a_connection_silently);
    tcase_add_test(t, the_last_reply_precedes_the_reset_of_a_publisher_that_keeps_writing);
    tcase_add_test(t, deliveries_arrive_and_are_counted);
    tcase_add_test(t, large_deliveries_are_compressed_if_negotiated);
    suite_add_tcase(s, t);
    return s;
}
