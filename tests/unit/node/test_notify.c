/* Tests the notifications to the service manager (the sd_notify protocol) by receiving
 * them on a local socket. */
#include "node/sd_notify.h"

#include "base/log.h"
#include "node/parts.h"
#include "node/progress.h"
#include "suites.h"
#include "tests/unit/replica/three.h"

#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

struct manager {
    int fd;
    char name[64]; /* The value of NOTIFY_SOCKET. */
    char text[512];
};

static void
listen_at(struct manager *m, bool is_abstract)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(m->name, sizeof m->name, "%choldfast-notify-%ld", is_abstract ? '@' : '/',
             (long)getpid());
    if (!is_abstract)
        snprintf(m->name, sizeof m->name, "/tmp/holdfast-notify-%ld", (long)getpid());
    size_t size = strlen(m->name);
    memcpy(address.sun_path, m->name, size);
    if (is_abstract)
        address.sun_path[0] = '\0';
    m->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    ck_assert_int_ge(m->fd, 0);
    socklen_t length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size);
    ck_assert_int_eq(bind(m->fd, (struct sockaddr *)&address, length), 0);
    ck_assert_int_eq(setenv("NOTIFY_SOCKET", m->name, 1), 0);
    unsetenv("WATCHDOG_USEC");
    unsetenv("WATCHDOG_PID");
}

static void
stop_listening(struct manager *m)
{
    close(m->fd);
    if (m->name[0] == '/')
        unlink(m->name);
    unsetenv("NOTIFY_SOCKET");
}

/* Returns the next notification, or "" if there is none. */
static const char *
next_notification(struct manager *m)
{
    ssize_t size = recv(m->fd, m->text, sizeof m->text - 1, 0);
    m->text[size > 0 ? size : 0] = '\0';
    return m->text;
}

START_TEST(each_state_sends_its_notification)
{
    struct manager m;
    struct notify n;
    unsigned long long before;
    unsigned long long usec;
    listen_at(&m, _i == 1);
    notify_open(&n);
    notify_extend(&n, 30000, "Starting: log, 1 of 2");
    ck_assert_str_eq(next_notification(&m),
                     "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=Starting: log, 1 of 2\n");
    notify_ready(&n);
    ck_assert_str_eq(next_notification(&m), "READY=1\nSTATUS=Running\n");
    notify_reloading(&n);
    ck_assert_int_eq(sscanf(next_notification(&m),
                            "RELOADING=1\nMONOTONIC_USEC=%llu\nSTATUS=Reloading", &before),
                     1);
    notify_reloading(&n);
    ck_assert_int_eq(sscanf(next_notification(&m), "RELOADING=1\nMONOTONIC_USEC=%llu", &usec), 1);
    ck_assert(usec >= before && before > 0);
    notify_stopping(&n);
    ck_assert_str_eq(next_notification(&m), "STOPPING=1\nSTATUS=Stopping\n");
    ck_assert_str_eq(next_notification(&m), "");
    notify_close(&n);
    stop_listening(&m);
}
END_TEST

START_TEST(watchdog_is_notified_twice_per_interval)
{
    struct manager m;
    struct notify n;
    listen_at(&m, true);
    setenv("WATCHDOG_USEC", "3000000", 1);
    notify_open(&n);
    int fed = 0;
    for (uint64_t ms = 1000; ms <= 10000; ms += 10) {
        notify_tick(&n, ms);
        if (next_notification(&m)[0] != '\0') {
            ck_assert_str_eq(m.text, "WATCHDOG=1\n");
            ck_assert_uint_eq(ms, 1000 + 1500 * (uint64_t)fed);
            ck_assert_uint_eq(notify_deadline(&n), ms + 1500);
            fed++;
        }
    }
    ck_assert_int_eq(fed, 7);
    notify_close(&n);
    stop_listening(&m);
}
END_TEST

START_TEST(watchdog_of_another_process_is_ignored)
{
    struct manager m;
    struct notify n;
    listen_at(&m, true);
    setenv("WATCHDOG_USEC", "3000000", 1);
    setenv("WATCHDOG_PID", "1", 1);
    notify_open(&n);
    notify_tick(&n, 5000);
    ck_assert_str_eq(next_notification(&m), "");
    ck_assert_uint_eq(notify_deadline(&n), UINT64_MAX);
    notify_close(&n);
    stop_listening(&m);
}
END_TEST

START_TEST(without_a_manager_nothing_happens)
{
    static const char *const names[] = {"",
                                        "/",
                                        "relative",
                                        "@",
                                        "/nowhere/at/all",
                                        "/a-name-that-is-longer-than-a-socket-may-have-in-"
                                        "its-address-0123456789-0123456789-0123456789-0123"
                                        "456789"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct notify n;
        setenv("NOTIFY_SOCKET", names[i], 1);
        setenv("WATCHDOG_USEC", "3000000", 1);
        notify_open(&n);
        ck_assert_int_eq(n.fd, -1);
        notify_ready(&n);
        notify_tick(&n, 5000);
        ck_assert_uint_eq(notify_deadline(&n), UINT64_MAX);
        notify_close(&n);
    }
    unsetenv("NOTIFY_SOCKET");
}
END_TEST

START_TEST(full_notify_socket_does_not_block)
{
    struct manager m;
    struct notify n;
    listen_at(&m, true);
    notify_open(&n);
    for (int i = 0; i < 5000; i++)
        notify_ready(&n);
    ck_assert_str_eq(next_notification(&m), "READY=1\nSTATUS=Running\n");
    notify_close(&n);
    stop_listening(&m);
}
END_TEST

START_TEST(progress_is_reported_once_a_second)
{
    struct manager m;
    struct notify n;
    struct progress p = {0};
    int reported = 0;
    listen_at(&m, true);
    log_init(open("/dev/null", O_WRONLY | O_CLOEXEC), 0, LOG_INFO);
    notify_open(&n);
    for (uint64_t ms = 5000; ms <= 9500; ms += 100) {
        progress_update(&p, &n, "snapshot", ms, 20000, ms);
        if (next_notification(&m)[0] == '\0')
            continue;
        reported++;
        char wanted[96];
        snprintf(wanted, sizeof wanted, "STATUS=Starting: snapshot, %d of 20000\n",
                 5000 + 1000 * reported);
        ck_assert_ptr_nonnull(strstr(m.text, wanted));
        ck_assert_ptr_nonnull(strstr(m.text, "EXTEND_TIMEOUT_USEC=30000000\n"));
    }
    ck_assert_int_eq(reported, 4);
    progress_end(&p, 20000, 9600);
    /* A new phase restarts the one-second interval. */
    progress_update(&p, &n, "replay", 1, 2, 9700);
    progress_update(&p, &n, "replay", 2, 2, 10600);
    ck_assert_str_eq(next_notification(&m), "");
    notify_close(&n);
    stop_listening(&m);
}
END_TEST

/* The node has applied some entries and waits for a leader to commit the rest, as a
 * node that was removed from the cluster does. */
START_TEST(log_recovery_that_waits_for_a_leader_does_not_repeat_progress)
{
    struct three t;
    struct node n = {.replica = NULL};
    char text[4096] = "";
    FILE *log = tmpfile();
    ck_assert_ptr_nonnull(log);
    three_start(&t);
    three_leader(&t);
    three_run(&t, 500);
    t.nodes[1].has_failed = t.nodes[2].has_failed = true;
    three_node_reopen(&t.nodes[0]);
    log_init(fileno(log), 1, LOG_INFO);
    notify_open(&n.notify);
    n.replica = t.nodes[0].replica;
    node_begin_replay(&n);
    ck_assert(n.startup.is_replaying);
    /* Simulate that the first entry has been applied since recovery began. */
    n.startup.replay_from = n.startup.replay_done = 0;
    for (int s = 0; s < 10; s++) {
        three_run(&t, 1000);
        node_watch_start(&n, t.now_ms);
    }
    ck_assert(n.startup.is_replaying);
    log_init(open("/dev/null", O_WRONLY | O_CLOEXEC), 0, LOG_INFO);
    rewind(log);
    ck_assert_uint_lt(fread(text, 1, sizeof text - 1, log), sizeof text - 1);
    const char *first = strstr(text, "event=start.progress");
    ck_assert_msg(first == NULL || strstr(first + 1, "event=start.progress") == NULL, "%s", text);
    (void)fclose(log);
    three_end(&t);
}
END_TEST

Suite *
notify_suite(void)
{
    Suite *s = suite_create("notify");
    TCase *t = tcase_create("notify");
    tcase_add_loop_test(t, each_state_sends_its_notification, 0, 2);
    tcase_add_test(t, watchdog_is_notified_twice_per_interval);
    tcase_add_test(t, watchdog_of_another_process_is_ignored);
    tcase_add_test(t, without_a_manager_nothing_happens);
    tcase_add_test(t, full_notify_socket_does_not_block);
    tcase_add_test(t, progress_is_reported_once_a_second);
    tcase_add_test(t, log_recovery_that_waits_for_a_leader_does_not_repeat_progress);
    suite_add_tcase(s, t);
    return s;
}
