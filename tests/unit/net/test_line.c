/* Tests the services that src/net provides to every protocol, using the line protocol
 * in line.h. */
#include "client.h"
#include "line.h"
#include "rig.h"
#include "suites.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

static struct rig rig;
static struct client client;

static void
set_up(void)
{
    rig_open(&rig, NULL);
    client_connect(&client, rig.line_port);
}

static void
tear_down(void)
{
    client_free(&client);
    AWAIT(rig_counts(&rig).open_clients == 0);
    rig_close(&rig);
}

static void
send_text(const char *text)
{
    client_send_raw(&client, text, strlen(text));
}

static void
expect(const char *text)
{
    char got[64] = "";
    size_t size = strlen(text);
    ck_assert_int_eq(recv(client.fd, got, size, MSG_WAITALL), (ssize_t)size);
    ck_assert_str_eq(got, text);
}

/* Asserts that the connection ends, either cleanly or with a reset. */
static void
expect_end(void)
{
    char more;
    ck_assert(recv(client.fd, &more, 1, 0) <= 0 && errno != EAGAIN);
}

START_TEST(one_connection_carries_several_clients)
{
    send_text("SUB demo\nSUB demo\n");
    expect("ok 0\nok 1\n");
    uint64_t second = rig_last_conn(&rig);
    uint64_t first = rpc_connection(second);
    ck_assert_uint_eq(second, rpc_client_id(first, 1));
    rig_deliver(&rig, second, 1, 3);
    rig_deliver(&rig, first, 1, 2);
    expect("1 xxx\n0 xx\n");

    send_text("END 1\n");
    rig_await_closed(&rig, 1);
    struct rig_closed closed = rig_closed_of(&rig, second);
    ck_assert_uint_eq(closed.frames_sent, 1);
    ck_assert_uint_eq(closed.bytes_sent, 3 + 128);

    rig_deliver(&rig, first, 1, 1);
    expect("0 x\n");
    client_free(&client);
    rig_await_closed(&rig, 2);
    ck_assert_uint_eq(rig_closed_of(&rig, first).frames_sent, 2);
}
END_TEST

START_TEST(unconsumed_input_is_passed_to_parse_again)
{
    const char *line = "SUB demo\n";
    for (size_t i = 0; line[i] != '\0'; i++) {
        client_send_raw(&client, line + i, 1);
        test_nap(); /* Keep the bytes from arriving in one read. */
    }
    expect("ok 0\n");
}
END_TEST

START_TEST(busy_protocol_receives_no_input)
{
    rig_hold(&rig);
    send_text("SUB demo\nPUB one\nPUB two\nPUB th");
    expect("ok 0\n");
    rig_await_held(&rig, 1);
    send_text("ree\n");
    ck_assert_uint_eq(rig_release_and_hold(&rig), 1);
    expect("ok\n");
    rig_await_held(&rig, 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 2);
    rig_release(&rig);
    expect("ok\nok\n");
}
END_TEST

START_TEST(a_client_gets_heartbeats_while_its_input_is_not_read)
{
    rig_hold(&rig);
    send_text("HBT on\nSUB demo\n");
    expect("ok 0\n");
    send_text("PUB a\n");
    expect("alive\nalive\n");
    rig_release(&rig);
}
END_TEST

START_TEST(drained_client_receives_the_final_output)
{
    send_text("SUB demo\n");
    expect("ok 0\n");
    pthread_mutex_lock(&rig.lock);
    net_drain(rig.net, 1);
    pthread_mutex_unlock(&rig.lock);
    expect("bye\n");
    expect_end();
}
END_TEST

START_TEST(drain_waits_for_unconfirmed_publishes)
{
    struct client idle;
    send_text("SUB demo\n");
    expect("ok 0\n");
    client_login(&idle, rig.port, "publisher");
    rig_hold(&rig);
    send_text("TRY 1\n");
    rig_await_held(&rig, 1);
    pthread_mutex_lock(&rig.lock);
    net_drain(rig.net, 600000);
    pthread_mutex_unlock(&rig.lock);
    client_expect_reset(&idle);
    client_free(&idle);
    rig_release(&rig);
    expect("ok\n");
}
END_TEST

START_TEST(overlong_line_ends_the_connection)
{
    static char much[5000];
    memset(much, 'x', sizeof(much));
    client_send_raw(&client, much, sizeof(much));
    expect_end();
    AWAIT(rig_counts(&rig).closes_total[ENDING_TOO_LONG - 1] == 1);
}
END_TEST

START_TEST(tls_header_starts_tls)
{
    send_text("START");
    test_nap(); /* Keep the header from arriving in one read. */
    send_text("TLS");
    expect(LINE_TLS);
    client_tls(&client);
    ck_assert(client_send(&client, "SUB demo\n", 9) && client_need(&client, 5));
    ck_assert_mem_eq(client.in.data, "ok 0\n", 5);
}
END_TEST

START_TEST(plaintext_after_the_tls_header_is_never_parsed)
{
    char reply[64];
    send_text(LINE_TLS "SUB demo\n");
    (void)client_read_plain(&client, reply, sizeof(reply));
    ck_assert_uint_eq(rig_read(&rig, &rig.logins), 0);
}
END_TEST

START_TEST(streamed_output_is_paced_by_the_socket)
{
    static char block[LINE_BLOCK_BYTES];
    send_text("GET 200\n");
    AWAIT(rig_counts(&rig).pending_output_bytes > 0);
    for (int i = 0; i < 200; i++) {
        ck_assert_uint_lt(rig_counts(&rig).pending_output_bytes, 5 * sizeof(block));
        ck_assert_int_eq(recv(client.fd, block, sizeof(block), MSG_WAITALL), sizeof(block));
    }
}
END_TEST

/* The client responds to the first reply with a reset, so the second reply cannot be
 * written. */
START_TEST(input_of_a_paused_client_is_processed_after_it_closes)
{
    send_text("SUB demo\n");
    expect("ok 0\n");
    rig_hold(&rig);
    for (int i = 0; i < 20; i++)
        send_text("PUB and forget\n");
    /* The reset would discard data that is still in the client's send buffer. */
    int unsent = 0;
    AWAIT(ioctl(client.fd, TIOCOUTQ, &unsent) == 0 && unsent == 0);
    client_free(&client);
    rig_release(&rig);
    rig_await_closed(&rig, 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 20);
}
END_TEST

START_TEST(costly_input_is_parsed_in_turns_with_pauses)
{
    enum { COUNT = 3, ROUNDS = 2 };
    struct client costly[COUNT];
    long long times_ms[COUNT * ROUNDS];
    char text[17] = "";
    send_text("SUB demo\n");
    expect("ok 0\n");
    rig_set_tenant(&rig, 77);
    for (int i = 0; i < COUNT; i++) {
        client_connect(&costly[i], rig.line_port);
        if (_i == 0)
            continue; /* Unauthenticated clients count as one tenant. */
        client_send_raw(&costly[i], "SUB demo\n", 9);
        ck_assert_int_eq(recv(costly[i].fd, text, 5, MSG_WAITALL), 5);
    }
    for (int i = 0; i < COUNT; i++)
        client_send_raw(&costly[i], "CPU 20\nCPU 20\n", 14);
    for (int i = 0; i < COUNT * ROUNDS; i++) {
        ck_assert_int_eq(recv(costly[i % COUNT].fd, text, 16, MSG_WAITALL), 16);
        times_ms[i] = strtoll(text, NULL, 10);
        for (int k = 0; k < i; k++)
            ck_assert_int_ge(llabs(times_ms[i] - times_ms[k]), 30);
    }
    for (int i = 0; i < COUNT; i++)
        client_free(&costly[i]);
}
END_TEST

START_TEST(a_client_overtakes_an_unauthenticated_flood_from_another_address)
{
    enum { COUNT = 8 };
    struct client flood[COUNT];
    char text[17] = "";
    for (int i = 0; i < COUNT; i++) {
        struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK + 1)}};
        flood[i] = (struct client){.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
        ck_assert_int_eq(bind(flood[i].fd, (struct sockaddr *)&at, sizeof at), 0);
        at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        at.sin_port = htons(rig.line_port);
        ck_assert_int_eq(connect(flood[i].fd, (struct sockaddr *)&at, sizeof at), 0);
    }
    AWAIT(rig_counts(&rig).open_clients == COUNT + 1);
    for (int i = 0; i < COUNT; i++)
        client_send_raw(&flood[i], "CPU 10\nCPU 10\n", 14);
    send_text("CPU 10\nCPU 10\n");
    long long times_ms[2];
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(recv(client.fd, text, 16, MSG_WAITALL), 16);
        times_ms[i] = strtoll(text, NULL, 10);
    }
    int between = 0;
    for (int i = 0; i < 2 * COUNT; i++) {
        ck_assert_int_eq(recv(flood[i / 2].fd, text, 16, MSG_WAITALL), 16);
        long long time_ms = strtoll(text, NULL, 10);
        between += time_ms > times_ms[0] && time_ms < times_ms[1];
    }
    ck_assert_int_le(between, 1);
    for (int i = 0; i < COUNT; i++)
        client_free(&flood[i]);
}
END_TEST

Suite *
suite_line(void)
{
    Suite *s = suite_create("line");
    TCase *t = tcase_create("line");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_set_timeout(t, 30);
    tcase_add_test(t, one_connection_carries_several_clients);
    tcase_add_test(t, unconsumed_input_is_passed_to_parse_again);
    tcase_add_test(t, busy_protocol_receives_no_input);
    tcase_add_test(t, a_client_gets_heartbeats_while_its_input_is_not_read);
    tcase_add_test(t, drained_client_receives_the_final_output);
    tcase_add_test(t, drain_waits_for_unconfirmed_publishes);
    tcase_add_test(t, overlong_line_ends_the_connection);
    tcase_add_test(t, tls_header_starts_tls);
    tcase_add_test(t, plaintext_after_the_tls_header_is_never_parsed);
    tcase_add_test(t, streamed_output_is_paced_by_the_socket);
    tcase_add_test(t, input_of_a_paused_client_is_processed_after_it_closes);
    tcase_add_loop_test(t, costly_input_is_parsed_in_turns_with_pauses, 0, 2);
    tcase_add_test(t, a_client_overtakes_an_unauthenticated_flood_from_another_address);
    suite_add_tcase(s, t);
    return s;
}
