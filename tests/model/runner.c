/* Implements runner.h. */
#include "tests/model/runner.h"

#include "tests/model/compare.h"
#include "tests/model/generator/generator.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define REDUCE_RUNS_MAX 1500

/* A run that takes longer counts as a hang. Sanitizers make a run about ten times slower. */
#ifdef __SANITIZE_ADDRESS__
#define RUN_CPU_SECS 200
#else
#define RUN_CPU_SECS 20
#endif

static bool is_reducing;

struct run *
run_new(void)
{
    struct run *run =
        mmap(NULL, sizeof *run, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (run == MAP_FAILED)
        abort();
    return run;
}

/* Plays the script as written in a child process. Returns only if that run has passed. */
static void
play_as_written(struct run *run, uint64_t seed)
{
    int status;
    compare_start();
    pid_t child = fork();
    if (child == 0)
        play(run, seed);
    if (child < 0 || waitpid(child, &status, 0) < 0)
        abort();
    if (!run_end(run, status))
        _Exit(1);
}

pid_t
run_start(struct run *run, uint64_t seed)
{
    run->count = seed != 0 ? 0 : run->count;
    run->played = 0;
    run->kind = NULL;
    (void)fflush(stdout);
    pid_t child = fork();
    if (child < 0)
        abort();
    if (child > 0)
        return child;
    (void)setrlimit(RLIMIT_CPU, &(struct rlimit){RUN_CPU_SECS, RUN_CPU_SECS + 1});
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    if (is_reducing) /* Each attempt would repeat the report of a crash. */
        (void)dup2(open("/dev/null", O_WRONLY), STDERR_FILENO);
    if (seed != 0 ? !generates_comparison(seed)
                  : run->count == 0 || strstr(run->lines[0], " compare") == NULL)
        play(run, seed);
    play_as_written(run, seed);
    compare_begin_plain_run();
    if (verbosity > 0)
        printf("# The plain run begins.\n");
    play(run, 0);
}

bool
run_end(struct run *run, int status)
{
    if (status != 0 && run->kind == NULL) {
        run->kind = WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU ? "Hang" : "Crash";
        (void)snprintf(run->failure, sizeof run->failure, "%s: the player has ended with %s %d",
                       run->kind, WIFSIGNALED(status) ? "signal" : "status",
                       WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    }
    return run->kind == NULL;
}

bool
run_play(struct run *run)
{
    int status;
    if (waitpid(run_start(run, 0), &status, 0) < 0)
        abort();
    return run_end(run, status);
}

/* --- Reduction --- */

static struct run *attempt;
static unsigned attempts_left;

static void
copy_run(struct run *to, const struct run *from)
{
    memcpy(to->lines, from->lines, from->count * sizeof *from->lines);
    to->count = from->count;
}

/* Adopts the attempt if it fails like the run. */
static bool
try_attempt(struct run *run)
{
    if (attempts_left == 0)
        return false;
    attempts_left--;
    if (run_play(attempt) || strcmp(attempt->kind, run->kind) != 0)
        return false;
    copy_run(run, attempt);
    memcpy(run->failure, attempt->failure, sizeof run->failure);
    return true;
}

static bool
remove_lines(struct run *run, unsigned chunk)
{
    bool has_shrunk = false;
    for (unsigned end = run->count; end > 1;) {
        unsigned begin = end > chunk ? end - chunk : 1;
        copy_run(attempt, run);
        memmove(attempt->lines[begin], attempt->lines[end],
                (run->count - end) * sizeof *run->lines);
        attempt->count -= end - begin;
        has_shrunk = try_attempt(run) || has_shrunk;
        end = begin;
    }
    return has_shrunk;
}

/* Returns true if a line needs the option to mean anything. */
static bool
is_required(const char *word)
{
    static const char *const names[] = {"first=", "from=", "as=", "type=", "prefetch=", "color='"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (strncmp(word, names[i], strlen(names[i])) == 0)
            return true;
    return false;
}

/* Removes each option NAME=VALUE of a line, or else halves a count. */
static bool
simplify_line(struct run *run, unsigned index)
{
    const char *line = run->lines[index];
    bool has_shrunk = false;
    for (size_t at = strcspn(line, " "); line[at] != '\0';) {
        const char *word = line + at + 1;
        size_t size = strcspn(word, " ");
        unsigned long count = strncmp(word, "count=", 6) == 0 ? strtoul(word + 6, NULL, 10) : 0;
        bool is_option = memchr(word, '=', size) != NULL && !is_required(word) &&
                         strstr(line, "--filter") == NULL;
        copy_run(attempt, run);
        (void)snprintf(attempt->lines[index], LINE_BYTES, "%.*s%s", (int)at, line, word + size);
        bool is_shorter = is_option && try_attempt(run);
        if (!is_shorter && count > 2) {
            (void)snprintf(attempt->lines[index], LINE_BYTES, "%.*s count=%lu%s", (int)at, line,
                           (count + 1) / 2, word + size);
            is_shorter = try_attempt(run);
        }
        has_shrunk = has_shrunk || is_shorter;
        at += is_shorter ? 0 : size + 1;
    }
    return has_shrunk;
}

void
run_reduce(struct run *run)
{
    attempt = attempt != NULL ? attempt : run_new();
    attempts_left = strcmp(run->kind, "Hang") == 0 ? 0 : REDUCE_RUNS_MAX;
    is_reducing = true;
    for (unsigned chunk = run->count / 2; chunk > 1; chunk /= 2)
        (void)remove_lines(run, chunk);
    for (bool has_shrunk = true; has_shrunk;) {
        has_shrunk = remove_lines(run, 1);
        for (unsigned i = 0; i < run->count; i++)
            has_shrunk = simplify_line(run, i) || has_shrunk;
    }
    is_reducing = false;
}
