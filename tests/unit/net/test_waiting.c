/* Tests of connections while the node has no leader or its core thread is blocked. */
#include "client.h"
#include "rig.h"
#include "suites.h"

#include "base/log.h"
#include "base/log_relay.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <unistd.h>

static struct rig rig;
static struct client client;

static void
set_up(void)
{
    struct rig_options options = {.is_waiting = true, .max_sockets = 6};
    rig_open(&rig, &options);
}

static void
tear_down(void)
{
    client_free(&client);
    AWAIT(rig_counts(&rig).open_clients == 0);
    AWAIT(rig_counts(&rig).pending_logins == 0);
    rig_close(&rig);
}

static void
expect_publish_succeeds(void)
{
    ck_assert(client_send_text(&client, PUBLISH));
    client_expect(&client, LOGIN_OK);
}

START_TEST(a_waiting_connection_is_served_when_there_is_a_leader)
{
    client_connect(&client, rig.port);
    AWAIT(rig_counts(&rig).accepted_total == 1);
    ck_assert_uint_eq(rig_counts(&rig).open_clients, 0);
    rig_set_serving(&rig, true);
    client_upgrade(&client, "localhost", "");
    client_send_login(&client, "publisher", "good");
    client_expect(&client, LOGIN_OK);
}
END_TEST

START_TEST(a_waiting_connection_is_closed_after_the_timeout)
{
    char byte;
    uint64_t start = test_now_ms();
    client_connect(&client, rig.port);
    client_send_raw(&client, "\x16", 1); /* The first byte of a TLS handshake. */
    ck_assert_uint_eq(client_read_plain(&client, &byte, 1), 0);
    ck_assert_uint_ge(test_now_ms() - start, LIMIT_LEADER_WAIT_MS - 50);
}
END_TEST

START_TEST(an_open_connection_survives_the_loss_of_the_leader)
{
    rig_set_serving(&rig, true);
    client_login(&client, rig.port, "publisher");
    rig_set_serving(&rig, false);
    /* By the time of this reply, the network thread knows that there is no leader. */
    expect_publish_succeeds();
    expect_publish_succeeds();
}
END_TEST

START_TEST(waiting_connections_are_evicted_at_the_connection_limit)
{
    struct client waiting[8];
    rig_set_serving(&rig, true);
    client_login(&client, rig.port, "publisher");
    rig_set_serving(&rig, false);
    for (int i = 0; i < 8; i++)
        client_connect(&waiting[i], rig.port);
    AWAIT(rig_counts(&rig).accepted_total == 9);
    AWAIT(rig_counts(&rig).pending_logins <= 5);
    expect_publish_succeeds();
    for (int i = 0; i < 8; i++)
        client_free(&waiting[i]);
    rig_set_serving(&rig, true);
}
END_TEST

static bool
is_listening(uint16_t port)
{
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    bool is_connected = connect(fd, (const struct sockaddr *)&to, sizeof to) == 0;
    close(fd);
    return is_connected;
}

START_TEST(a_blocked_core_disconnects_and_refuses_clients_even_if_the_log_hangs)
{
    static char filler[1 << 16];
    struct client other;
    int ends[2];
    rig_close(&rig);
    ck_assert_int_eq(pipe(ends), 0);
    ssize_t capacity = fcntl(ends[1], F_SETPIPE_SZ, (int)sizeof filler);
    log_init(ends[1], 0, LOG_ERROR);
    ck_assert_int_eq(log_relay_start(ends[1], NULL), 0);
    rig_open(&rig, &(struct rig_options){.threads = 2});
    client_login(&client, rig.port, "publisher");
    client_login(&other, rig.port, "subscriber");
    ck_assert_int_eq(write(ends[1], filler, sizeof filler), capacity);
    log_set_level(LOG_DEBUG);

    net_report_alive(rig.net);
    client_expect_gone(&client);
    client_expect_gone(&other);
    ck_assert(!is_listening(rig.port) && !is_listening(rig.line_port));
    rig_await_closed(&rig, 2);
    client_free(&other);

    ck_assert_int_eq(read(ends[0], filler, sizeof filler), capacity);
    log_init(STDERR_FILENO, 0, LOG_ERROR);
    AWAIT(
        (net_report_alive(rig.net), is_listening(rig.port) && rig_counts(&rig).accepted_total > 2));
}
END_TEST

Suite *
suite_waiting(void)
{
    Suite *s = suite_create("waiting");
    TCase *t = tcase_create("waiting");
    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, a_waiting_connection_is_served_when_there_is_a_leader);
    tcase_add_test(t, a_waiting_connection_is_closed_after_the_timeout);
    tcase_add_test(t, an_open_connection_survives_the_loss_of_the_leader);
    tcase_add_test(t, waiting_connections_are_evicted_at_the_connection_limit);
    tcase_add_test(t, a_blocked_core_disconnects_and_refuses_clients_even_if_the_log_hangs);
    suite_add_tcase(s, t);
    return s;
}
