/* Tests how a node detects that a peer has crashed or been suspended. The peer runs in
 * a separate process. */
#include "test_cluster.h"

#include "base/log.h"
#include "rig.h"

#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define ROUNDS_MAX 10

static struct rig rig;
static pid_t child;
static uint32_t kill_count; /* The number of times node 2 was killed. */

static enum status
ignore_frame(void *ctx, uint64_t peer, uint8_t kind, struct blob *body)
{
    (void)ctx, (void)peer, (void)kind, (void)body;
    return ST_OK;
}

static void
ignore_up(void *ctx, uint64_t peer)
{
    (void)ctx, (void)peer;
}

static void
ignore_down(void *ctx, uint64_t peer, bool was_refused)
{
    (void)ctx, (void)peer, (void)was_refused;
}

/* Starts node 2 in a child process that inherits no descriptors except the standard
 * streams. */
static void
fork_node(void)
{
    struct cluster_options options = rig_options(&rig, 2);
    child = fork();
    ck_assert_int_ge(child, 0);
    if (child > 0)
        return;
    uv_loop_t loop;
    struct cluster *c;
    struct cluster_callbacks callbacks = {
        .frame_cb = ignore_frame, .up_cb = ignore_up, .down_cb = ignore_down};
    close_range(3, ~0U, 0);
    log_init(STDERR_FILENO, 2, LOG_ERROR);
    uv_loop_init(&loop);
    if (cluster_open(&loop, &options, &callbacks, &c) == ST_OK)
        uv_run(&loop, UV_RUN_DEFAULT);
    _exit(1);
}

static void
setup(void)
{
    kill_count = 0;
    rig_init(&rig);
    fork_node();
    rig_start(&rig, 1);
    rig_start(&rig, 3);
}

static void
kill_child(void)
{
    if (child == 0)
        return;
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    child = 0;
    kill_count++;
}

static void
teardown(void)
{
    kill_child();
    rig_fini(&rig);
}

static bool
is_up(void *ctx)
{
    (void)ctx;
    return rig_is_up(&rig, 1, 2) && rig_is_up(&rig, 3, 2);
}

static bool
is_down(void *ctx)
{
    (void)ctx;
    return rig.nodes[1].downs[2] == kill_count && rig.nodes[3].downs[2] == kill_count;
}

static void
send_load(void)
{
    struct blob *b = blob_new(1u << 20);
    memset(b->data, 1, b->size);
    for (int i = 0; i < 100; i++) {
        cluster_send_user(rig.nodes[1].cluster, 2, 64, blob_slice(b));
        if (i % 10 == 0)
            uv_run(&rig.loop, UV_RUN_NOWAIT);
    }
    blob_put(b);
}

/* Kills the peer until both nodes report a refused connection. Every round must report
 * the link failure. The refusal can be missed if the kernel closes the peer's listener
 * much later than its connections. */
static void
expect_refusal(bool is_busy)
{
    for (int round = 0; round < ROUNDS_MAX; round++) {
        ck_assert(rig_run(&rig, 3000, is_up, NULL));
        if (is_busy)
            send_load();
        else
            rig_idle(&rig, 50);
        kill_child();
        ck_assert(rig_run(&rig, 2000, is_down, NULL));
        if (rig.nodes[1].was_refused[2] && rig.nodes[3].was_refused[2])
            return;
        fork_node();
    }
    ck_abort_msg("no round reported a refused connection");
}

START_TEST(a_killed_process_is_reported_refused)
{
    expect_refusal(false);
}
END_TEST

START_TEST(a_process_killed_under_load_is_reported_refused)
{
    expect_refusal(true);
}
END_TEST

START_TEST(a_restarted_process_is_reconnected)
{
    ck_assert(rig_run(&rig, 3000, is_up, NULL));
    kill_child();
    ck_assert(rig_run(&rig, 2000, is_down, NULL));
    fork_node();
    ck_assert(rig_run(&rig, 3000, is_up, NULL));
}
END_TEST

START_TEST(a_short_stop_breaks_nothing)
{
    ck_assert(rig_run(&rig, 3000, is_up, NULL));
    kill(child, SIGSTOP);
    for (int i = 0; i < 30; i++) {
        cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("heartbeat"));
        rig_idle(&rig, 100);
    }
    kill(child, SIGCONT);
    rig_idle(&rig, 500);
    ck_assert(is_up(NULL));
    ck_assert_uint_eq(rig.nodes[1].downs[2], 0);
}
END_TEST

START_TEST(a_long_stop_is_detected_and_the_link_recovers)
{
    ck_assert(rig_run(&rig, 3000, is_up, NULL));
    kill(child, SIGSTOP);
    ck_assert(rig_run(&rig, 16000, is_down, NULL));
    ck_assert(!rig.nodes[1].was_refused[2]);
    rig_idle(&rig, 1000);
    kill(child, SIGCONT);
    ck_assert(rig_run(&rig, 8000, is_up, NULL));
}
END_TEST

Suite *
crash_suite(void)
{
    Suite *suite = suite_create("crash");
    TCase *tcase = tcase_create("crash");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_killed_process_is_reported_refused);
    tcase_add_test(tcase, a_process_killed_under_load_is_reported_refused);
    tcase_add_test(tcase, a_restarted_process_is_reconnected);
    tcase_add_test(tcase, a_short_stop_breaks_nothing);
    tcase_add_test(tcase, a_long_stop_is_detected_and_the_link_recovers);
    suite_add_tcase(suite, tcase);
    return suite;
}
