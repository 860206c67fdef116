/* Crashes a child process in several ways, and translates the logged backtrace with addr2line. */
#include "base/process/crash_log.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/process/thread.h"

#include "suites.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define TEXT_BYTES 16384
#define KEPT       __attribute__((noinline))

static volatile int zero;
static int *volatile null_pointer;
static void (*volatile null_function)(void);

static KEPT void *
write_to_null(void *ctx)
{
    *null_pointer = 1;
    return ctx;
}

static KEPT void *
call_null(void *ctx)
{
    null_function();
    return ctx;
}

static KEPT void *
call_abort(void *ctx)
{
    if (zero == 0)
        abort();
    return ctx;
}

static KEPT void *
overflow_stack(void *ctx) /* NOLINT(misc-no-recursion) */
{
    volatile char frame[256] = {0};
    if (zero == 0)
        (void)overflow_stack(ctx);
    return frame[0] == 0 ? ctx : NULL;
}

/* Replaces its return address with text, on which the unwinder faults. */
static KEPT void *
smash_stack(void *ctx)
{
    volatile uintptr_t *frame = __builtin_frame_address(0);
    frame[1] = UINT64_C(0x0000746572636573);
    return call_abort(ctx) == NULL ? ctx : NULL;
}

static void *
exhaust_memory(void *ctx)
{
    (void)ctx;
    return mem_alloc(SIZE_MAX / 2);
}

static const struct {
    void *(*crash_cb)(void *ctx);
    const char *function;
    int signal;
} CRASHES[] = {
    {write_to_null, "write_to_null", SIGSEGV},   {call_null, "call_null", SIGSEGV},
    {call_abort, "call_abort", SIGABRT},         {smash_stack, "smash_stack", SIGABRT},
    {overflow_stack, "overflow_stack", SIGSEGV},
};
#define CRASH_COUNT (int)(sizeof CRASHES / sizeof CRASHES[0])

/* Returns the signal that has ended a child, which logs to fd and calls crash_cb. */
static int
run_child(int fd, void *(*crash_cb)(void *ctx), bool is_on_thread)
{
    int status = 0;
    pthread_t thread;
    pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        (void)setrlimit(RLIMIT_STACK, &(struct rlimit){1 << 20, 1 << 20});
        log_init(fd, 0, LOG_ERROR);
        crash_log_init();
        if (!is_on_thread)
            (void)crash_cb(NULL);
        else if (thread_create("victim", THREAD_SMALL_STACK_BYTES, crash_cb, NULL, &thread) == 0)
            (void)pthread_join(thread, NULL);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return WIFSIGNALED(status) ? WTERMSIG(status) : 0;
}

/* Closes a pipe, and returns all that its writers have written. */
static void
read_pipe(const int ends[2], char ret_text[TEXT_BYTES])
{
    size_t size = 0;
    close(ends[1]);
    for (ssize_t n; (n = read(ends[0], ret_text + size, TEXT_BYTES - 1 - size)) > 0;)
        size += (size_t)n;
    ret_text[size] = '\0';
    close(ends[0]);
}

static void
translate(char *backtrace, char ret_text[TEXT_BYTES])
{
    char program[PATH_MAX] = "";
    char *arguments[16] = {(char *)"addr2line", (char *)"-fie", program};
    int ends[2];
    pid_t child;
    posix_spawn_file_actions_t actions;
    ck_assert_int_gt(readlink("/proc/self/exe", program, sizeof program - 1), 0);
    for (size_t i = 3; i < 15 && backtrace != NULL; i++)
        arguments[i] = strsep(&backtrace, " \"");
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
    ck_assert_int_eq(posix_spawnp(&child, arguments[0], &actions, NULL, arguments, environ), 0);
    posix_spawn_file_actions_destroy(&actions);
    read_pipe(ends, ret_text);
    ck_assert_int_eq(waitpid(child, NULL, 0), child);
}

START_TEST(a_crash_logs_its_function_and_keeps_its_signal)
{
    char line[TEXT_BYTES];
    char functions[TEXT_BYTES];
    int ends[2];
    int kind = _i % CRASH_COUNT;
    bool is_on_thread = _i >= CRASH_COUNT;
    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(run_child(ends[1], CRASHES[kind].crash_cb, is_on_thread),
                     CRASHES[kind].signal);
    read_pipe(ends, line);
    ck_assert_msg(strstr(line, " event=process.crashed signal=SIG") != NULL, "%s", line);
    ck_assert_ptr_eq(strchr(line, '\n'), line + strlen(line) - 1);
    ck_assert((strstr(line, " thread=victim ") != NULL) == is_on_thread);
    ck_assert_msg(strstr(line, "74657263657") == NULL, "data from the stack: %s", line);
    translate(strstr(line, "backtrace=\"") + strlen("backtrace=\""), functions);
    ck_assert_msg(strstr(functions, CRASHES[kind].function) != NULL, "%s", functions);
    ck_assert_msg(strstr(functions, "collect_frames") == NULL, "%s", functions);
}
END_TEST

START_TEST(a_full_log_pipe_does_not_keep_a_crashed_process_alive)
{
    int ends[2];
    ck_assert_int_eq(pipe2(ends, O_NONBLOCK), 0);
    while (write(ends[1], "x", 1) == 1)
        continue;
    ck_assert_int_eq(fcntl(ends[1], F_SETFL, 0), 0);
    ck_assert_int_eq(run_child(ends[1], write_to_null, true), SIGSEGV);
    ck_assert_int_eq(run_child(ends[1], exhaust_memory, true), SIGABRT);
    close(ends[0]);
    close(ends[1]);
}
END_TEST

START_TEST(a_sanitizer_keeps_its_handler)
{
    struct sigaction before;
    struct sigaction after;
    ck_assert_int_eq(sigaction(SIGSEGV, NULL, &before), 0);
    crash_log_init();
    ck_assert_int_eq(sigaction(SIGSEGV, NULL, &after), 0);
    ck_assert(before.sa_sigaction == after.sa_sigaction);
}
END_TEST

Suite *
suite_crash_log(void)
{
    Suite *suite = suite_create("crash_log");
    TCase *tc = tcase_create("crash_log");
    tcase_set_timeout(tc, 60);
    if (dlsym(RTLD_DEFAULT, "__asan_init") != NULL || dlsym(RTLD_DEFAULT, "__tsan_init") != NULL) {
        tcase_add_test(tc, a_sanitizer_keeps_its_handler);
    } else {
        tcase_add_loop_test(tc, a_crash_logs_its_function_and_keeps_its_signal, 0, 2 * CRASH_COUNT);
        tcase_add_test(tc, a_full_log_pipe_does_not_keep_a_crashed_process_alive);
    }
    suite_add_tcase(suite, tc);
    return suite;
}
