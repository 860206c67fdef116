/* Tests of a second protocol (line.h) on the same net: what src/net does for any. */
#include "client.h"
#include "line.h"
#include "rig.h"
#include "suites.h"

#include <errno.h>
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
say(const char *text)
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

/* Clean or not. */
static void
expect_end(void)
{
    char more;
    ck_assert(recv(client.fd, &more, 1, 0) <= 0 && errno != EAGAIN);
}

START_TEST(one_connection_is_several_clients)
{
    say("SUB demo\nSUB demo\n");
    expect("ok 0\nok 1\n");
    uint64_t second = rig_last_conn(&rig);
    uint64_t first = rpc_connection(second);
    ck_assert_uint_eq(second, rpc_client_id(first, 1));
    rig_deliver(&rig, second, 1, 3);
    rig_deliver(&rig, first, 1, 2);
    expect("1 xxx\n0 xx\n");

    say("END 1\n");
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

START_TEST(what_is_not_whole_comes_again)
{
    const char *line = "SUB demo\n";
    for (size_t i = 0; line[i] != '\0'; i++) {
        client_send_raw(&client, line + i, 1);
        test_nap(); /* or they would come together */
    }
    expect("ok 0\n");
}
END_TEST

START_TEST(a_protocol_that_is_busy_is_given_nothing)
{
    rig_hold(&rig);
    say("SUB demo\nPUB one\nPUB two\nPUB th");
    expect("ok 0\n");
    rig_await_held(&rig, 1);
    say("ree\n");
    ck_assert_uint_eq(rig_release_and_hold(&rig), 1);
    expect("ok\n");
    rig_await_held(&rig, 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 2);
    rig_release(&rig);
    expect("ok\nok\n");
}
END_TEST

START_TEST(who_is_to_go_hears_its_protocols_last_words)
{
    say("SUB demo\n");
    expect("ok 0\n");
    pthread_mutex_lock(&rig.lock);
    net_drain(rig.net, 1);
    pthread_mutex_unlock(&rig.lock);
    expect("bye\n");
    expect_end();
}
END_TEST

START_TEST(a_line_that_never_ends_ends_the_connection)
{
    static char much[5000];
    memset(much, 'x', sizeof(much));
    client_send_raw(&client, much, sizeof(much));
    expect_end();
    AWAIT(rig_counts(&rig).closes_total[ENDING_TOO_LONG - 1] == 1);
}
END_TEST

START_TEST(a_header_asks_for_tls)
{
    say("START");
    test_nap(); /* or it would come whole */
    say("TLS");
    expect(LINE_TLS);
    client_tls(&client);
    ck_assert(client_send(&client, "SUB demo\n", 9) && client_need(&client, 5));
    ck_assert_mem_eq(client.in.data, "ok 0\n", 5);
}
END_TEST

START_TEST(plain_text_behind_the_header_for_tls_is_never_taken)
{
    char reply[64];
    say(LINE_TLS "SUB demo\n");
    (void)client_read_plain(&client, reply, sizeof(reply));
    ck_assert_uint_eq(rig_read(&rig, &rig.logins), 0);
}
END_TEST

START_TEST(a_protocol_that_wants_room_writes_as_the_socket_takes)
{
    static char block[LINE_BLOCK_BYTES];
    say("GET 200\n");
    AWAIT(rig_counts(&rig).pending_output_bytes > 0);
    for (int i = 0; i < 200; i++) {
        ck_assert_uint_lt(rig_counts(&rig).pending_output_bytes, 5 * sizeof(block));
        ck_assert_int_eq(recv(client.fd, block, sizeof(block), MSG_WAITALL),
                         sizeof(block));
    }
}
END_TEST

/* The first answer is met with a reset, and the second cannot be written. */
START_TEST(what_a_stalled_client_sent_before_it_closed_is_taken)
{
    say("SUB demo\n");
    expect("ok 0\n");
    rig_hold(&rig);
    for (int i = 0; i < 20; i++)
        say("PUB and forget\n");
    int unsent = 0; /* the reset would throw away what the client's kernel still has */
    AWAIT(ioctl(client.fd, TIOCOUTQ, &unsent) == 0 && unsent == 0);
    client_free(&client);
    rig_release(&rig);
    rig_await_closed(&rig, 1);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 20);
}
END_TEST

Suite *
suite_line(void)
{
    Suite *s = suite_create("line");
    TCase *t = tcase_create("line");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_set_timeout(t, 30);
    tcase_add_test(t, one_connection_is_several_clients);
    tcase_add_test(t, what_is_not_whole_comes_again);
    tcase_add_test(t, a_protocol_that_is_busy_is_given_nothing);
    tcase_add_test(t, who_is_to_go_hears_its_protocols_last_words);
    tcase_add_test(t, a_line_that_never_ends_ends_the_connection);
    tcase_add_test(t, a_header_asks_for_tls);
    tcase_add_test(t, plain_text_behind_the_header_for_tls_is_never_taken);
    tcase_add_test(t, a_protocol_that_wants_room_writes_as_the_socket_takes);
    tcase_add_test(t, what_a_stalled_client_sent_before_it_closed_is_taken);
    suite_add_tcase(s, t);
    return s;
}
