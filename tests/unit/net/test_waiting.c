/* Tests of connections while the node has no leader. */
#include "client.h"
#include "rig.h"
#include "suites.h"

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
    suite_add_tcase(s, t);
    return s;
}
