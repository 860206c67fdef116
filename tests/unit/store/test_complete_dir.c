/* Tests the creation and deletion of a standby's kept copy, with a kill at every system call. */
#include "base/file.h"
#include "base/log.h"
#include "store/disk/complete_dir.h"
#include "tests/unit/store/suites.h"
#include "tests/unit/temp_dir.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define AS_OF_MS 1799495734000
#define KEPT     "complete-20270109T115534Z"

static const struct {
    const char *name;
    bool is_linked;
} FILES[] = {
    {"meta-1", false},         {"meta-2", false},         {"boot", false},
    {"log/1.seg", false},      {"log/2.seg", false},      {"snapshots/9-1.snap", true},
    {"backlog/1-1.seg", true}, {"backlog/1-2.seg", true}, {"archive/2-0.seg", true},
};
#define FILE_COUNT (sizeof FILES / sizeof FILES[0])

static char dir[64];

static void
setup(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/holdfast-complete-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert_int_eq(chdir(dir), 0);
    log_init(open("/dev/null", O_WRONLY), 0, LOG_ERROR);
    for (size_t i = 0; i < FILE_COUNT; i++)
        dir_put(dir, FILES[i].name, "%s", FILES[i].name);
}

static void
teardown(void)
{
    dir_remove(dir);
}

static void
assert_has_files(const char *where)
{
    for (size_t i = 0; i < FILE_COUNT; i++) {
        char path[128];
        struct bytes content = {};
        (void)snprintf(path, sizeof path, "%s/%s", where, FILES[i].name);
        ck_assert_msg(file_read(path, 100, &content) == ST_OK, "%s is missing", path);
        ck_assert(slice_equal_text(slice_of(content.data, content.size), FILES[i].name));
        bytes_fini(&content);
    }
}

/* Runs a step in a process that is killed after this many entries to system calls and exits from them.
 * Returns false if the step has ended before. */
static bool
run_and_kill(enum copy_step step, int stops)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0 || raise(SIGSTOP) != 0)
            _exit(2);
        _exit(complete_dir_run(dir, step, AS_OF_MS) != ST_OK);
    }
    while (waitpid(child, &status, 0) == child && WIFSTOPPED(status)) {
        if (stops-- > 0)
            ck_assert_int_eq(ptrace(PTRACE_SYSCALL, child, NULL, NULL), 0);
        else
            ck_assert_int_eq(kill(child, SIGKILL), 0);
    }
    ck_assert(WIFSIGNALED(status) || WEXITSTATUS(status) == 0);
    return WIFSIGNALED(status);
}

START_TEST(a_kill_leaves_the_whole_copy_or_none)
{
    enum copy_step step = _i == 0 ? COPY_STEP_KEEP : COPY_STEP_DELETE;
    int outcomes[2] = {};
    for (int stops = 0, was_killed = true; was_killed; stops += 2) {
        if ((complete_dir_find(dir) != 0) == (step == COPY_STEP_KEEP))
            ck_assert_int_eq(
                complete_dir_run(dir, step == COPY_STEP_KEEP ? COPY_STEP_DELETE : COPY_STEP_KEEP,
                                 AS_OF_MS),
                ST_OK);
        was_killed = run_and_kill(step, stops);
        complete_dir_clean(dir);
        ck_assert_int_ne(access("keeping", F_OK), 0);
        assert_has_files(".");
        bool is_kept = complete_dir_find(dir) == AS_OF_MS;
        if (is_kept)
            assert_has_files(KEPT);
        outcomes[is_kept] += was_killed;
        ck_assert(was_killed || is_kept == (step == COPY_STEP_KEEP));
    }
    ck_assert(outcomes[false] > 0 && outcomes[true] > 0);
}
END_TEST

START_TEST(only_the_files_that_change_in_place_take_space)
{
    struct stat s;
    dir_put(dir, "snapshots/incoming.tmp", "x");
    ck_assert_int_eq(complete_dir_run(dir, COPY_STEP_KEEP, AS_OF_MS + 999), ST_OK);
    for (size_t i = 0; i < FILE_COUNT; i++) {
        ck_assert_int_eq(stat(FILES[i].name, &s), 0);
        ck_assert_uint_eq(s.st_nlink, 1 + FILES[i].is_linked);
        ck_assert_int_eq(unlink(FILES[i].name), 0);
    }
    assert_has_files(KEPT);
    ck_assert_int_ne(access(KEPT "/snapshots/incoming.tmp", F_OK), 0);
}
END_TEST

START_TEST(a_failed_copy_leaves_nothing)
{
    struct rlimit limit;
    ck_assert_int_eq(truncate("log/1.seg", 2 << 20), 0);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    (void)signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1 << 20, limit.rlim_max}), 0);
    ck_assert_int_eq(complete_dir_run(dir, COPY_STEP_KEEP, AS_OF_MS), ST_IO);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    ck_assert_uint_eq(complete_dir_find(dir), 0);
    ck_assert_int_ne(access("keeping", F_OK), 0);
}
END_TEST

START_TEST(the_mark_can_be_set_and_removed_repeatedly)
{
    for (int i = 0; i < 4; i++) {
        ck_assert_int_eq(complete_dir_run(dir, i < 2 ? COPY_STEP_MARK : COPY_STEP_UNMARK, 0),
                         ST_OK);
        ck_assert(complete_dir_is_marked(dir) == (i < 2));
    }
}
END_TEST

Suite *
complete_dir_suite(void)
{
    Suite *suite = suite_create("complete copy");
    TCase *tc = tcase_create("complete copy");
    tcase_set_timeout(tc, 120);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_kill_leaves_the_whole_copy_or_none, 0, 2);
    tcase_add_test(tc, only_the_files_that_change_in_place_take_space);
    tcase_add_test(tc, a_failed_copy_leaves_nothing);
    tcase_add_test(tc, the_mark_can_be_set_and_removed_repeatedly);
    suite_add_tcase(suite, tc);
    return suite;
}
