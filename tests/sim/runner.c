/* Runs simulations in child processes. A child writes its output to a pipe, followed by
 * a struct sim_result if it succeeds. */
#include "tests/sim/runner.h"

#include "base/mem.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define CPU_SECS     120 /* The CPU limit of one run. */
#define REPEAT_EVERY 64  /* One run in this many is repeated to check determinism. */

struct job {
    pid_t pid; /* 0 if the slot is free. */
    int fd;
    uint64_t number;
    /* True if this run repeats an earlier one and must produce the same events. */
    bool is_again;
    uint64_t trace;
    size_t size;
    struct run_outcome outcome;
};

struct pool {
    const struct run_settings *settings;
    struct job *jobs;
    struct run_total *total;
    uint64_t next;
    uint64_t end_secs; /* 0 if there is no time limit. */
};

/* --- Options --- */

void
run_plan(const struct sim_options *o, struct plan *ret_plan)
{
    const struct plan_options options = {
        .seed = o->seed,
        .duration_ms = o->duration_ms,
        .nodes = o->nodes,
        .has_members = o->has_members,
        .is_chaos = o->mode == MODE_CHAOS,
    };
    if (o->plan != NULL)
        *ret_plan = *o->plan;
    else
        plan_make(&options, ret_plan);
}

void
run_options(const struct run_settings *t, uint64_t number, struct sim_options *ret_options)
{
    struct sim_options o = t->options;
    uint64_t x = number / 2 % 20;
    if (!t->is_seed_fixed)
        o.seed = number;
    if (!t->is_world_fixed)
        o.world = number;
    if (o.nodes == 0)
        o.nodes = x == 7 ? 1 : x == 3 || x == 13 ? 5 : 3;
    /* The divisor is independent of those with which the world seed selects features. */
    if (o.duration_ms == 0)
        o.duration_ms = o.plan == NULL && number % 13 < 4 ? PLAN_LONG_MS : PLAN_SHORT_MS;
    if (t->is_mixed)
        o.has_members = o.nodes > 1 && x % 5 < 2;
    if (t->is_both)
        o.mode = number % 2 == 0 ? MODE_KILLS : MODE_CHAOS;
    *ret_options = o;
}

void
run_command(const struct run_settings *t, const struct sim_options *o)
{
    (void)printf("%s --seed %llu --world %llu --mode %s --nodes %llu --members %s "
                 "--duration-ms %llu",
                 t->program, (unsigned long long)o->seed, (unsigned long long)o->world,
                 o->mode == MODE_KILLS ? "kills" : "chaos", (unsigned long long)o->nodes,
                 o->has_members ? "on" : "off", (unsigned long long)o->duration_ms);
    if (o->is_paging_off)
        (void)printf(" --no-paging");
    if (o->mutant != NULL)
        (void)printf(" --mutant %s", o->mutant->name);
    if (o->plan != NULL) {
        char *text = plan_print(o->plan);
        (void)printf(" --plan '%s'", text);
        mem_free(text);
    }
    (void)printf(" --verbose\n");
}

void
run_reason(const struct run_outcome *outcome, char *out, size_t size)
{
    const char *found = strstr(outcome->text, "VIOLATION");
    const char *claim = strstr(outcome->text, "Assertion");
    if (found == NULL)
        found = claim;
    int length = found == NULL ? 0 : (int)strcspn(found, "\n");
    if (found != NULL)
        (void)snprintf(out, size, "%.*s", length, found);
    else if (WIFSIGNALED(outcome->status))
        (void)snprintf(out, size, "signal %d", WTERMSIG(outcome->status));
    else
        (void)snprintf(out, size, "exit status %d", WEXITSTATUS(outcome->status));
}

/* --- Child processes --- */

static void
child(const struct sim_options *options, int fd)
{
    struct rlimit limit = {CPU_SECS, CPU_SECS};
    struct rlimit no_core = {0, 0};
    struct sim_result result = {0};
    (void)setrlimit(RLIMIT_CPU, &limit);
    (void)setrlimit(RLIMIT_CORE, &no_core);
    (void)dup2(fd, STDOUT_FILENO);
    (void)dup2(fd, STDERR_FILENO);
    sim_run(options, &result);
    (void)fflush(stdout);
    if (write(fd, &result, sizeof result) != (ssize_t)sizeof result)
        _exit(4);
    _exit(0);
}

static void
start(struct job *job, const struct sim_options *options)
{
    int ends[2];
    if (pipe(ends) != 0) {
        perror("pipe");
        exit(2);
    }
    job->size = 0;
    (void)fflush(stdout);
    job->pid = fork();
    if (job->pid < 0) {
        perror("fork");
        exit(2);
    }
    if (job->pid == 0) {
        (void)close(ends[0]);
        child(options, ends[1]);
    }
    (void)close(ends[1]);
    job->fd = ends[0];
}

static void
finish(struct job *job)
{
    struct run_outcome *o = &job->outcome;
    (void)close(job->fd);
    while (waitpid(job->pid, &o->status, 0) < 0 && errno == EINTR)
        ;
    job->pid = 0;
    o->is_valid = o->status == 0 && job->size >= sizeof o->result;
    if (o->is_valid)
        memcpy(&o->result, o->text + job->size - sizeof o->result, sizeof o->result);
    o->text[job->size] = '\0';
}

/* Reads the child's output and keeps only the end of it. Returns true when the child
 * has exited. */
static bool
take_output(struct job *job)
{
    char chunk[4096];
    char *text = job->outcome.text;
    ssize_t size = read(job->fd, chunk, sizeof chunk);
    if (size <= 0) {
        finish(job);
        return true;
    }
    size_t count = (size_t)size;
    if (job->size + count >= RUN_TEXT_BYTES) {
        size_t keep = RUN_TEXT_BYTES / 2;
        memmove(text, text + job->size - keep, keep);
        job->size = keep;
    }
    memcpy(text + job->size, chunk, count);
    job->size += count;
    return false;
}

void
run_one(const struct sim_options *options, struct run_outcome *ret_outcome)
{
    struct job *job = mem_calloc(1, sizeof *job);
    start(job, options);
    while (!take_output(job))
        ;
    *ret_outcome = job->outcome;
    mem_free(job);
}

/* --- Ranges of seeds --- */

static void
add_counts(struct sim_counts *total, const struct sim_counts *one)
{
    uint64_t *to = (uint64_t *)(void *)total;
    const uint64_t *from = (const uint64_t *)(const void *)one;
    for (size_t i = 0; i < sizeof *total / sizeof *to; i++)
        to[i] += from[i];
}

/* Returns true for a loss, a divergence or a crash. */
static bool
is_serious(const char *reason)
{
    static const char *const texts[] = {
        /* Confirmed data is gone, or could be after the next fault. */
        "no-loss:", "worker-loss:", "-durable:", "synced-",
        "completeness:", "majority-copy:", "keeps-copy:", "topic-no-gap:", "topic-retention:",
        "spool:", "route-outcome:", "forward-atomic:", "forward-done:", "transaction-atomic:",
        "transaction-outcome:", "fence-export:", "import-once:", "schedule-once:", "body-intact:",
        "fields-intact:", "ledger:", " exists ", "topic-one-queue:", "route-exact:",
        "transaction-once:", "max-length:", "tag-valid:", "fence-frozen:", "import-finished:",
        /* The nodes differ, or the state of one is invalid. */
        "fork:", "one-history:", "one-leader:", "one-vote:", "members:", "same-bytes:",
        "snapshot-state:", "final-state:", "outcomes:", "_check:", "differ from", "the state is at",
        /* A node has stopped. */
        "fatal:", "does not start"};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        if (strstr(reason, texts[i]) != NULL)
            return true;
    return strstr(reason, "VIOLATION") == NULL;
}

static void
print_failure(const struct run_settings *t,
              const struct job *job,
              const char *word,
              const char *reason)
{
    struct sim_options options;
    run_options(t, job->number, &options);
    (void)printf("%s seed %llu: %s\n", word, (unsigned long long)job->number, reason);
    (void)printf("    rerun: ");
    run_command(t, &options);
    if (t->wants_shrink && !job->is_again)
        shrink(t, &options);
    (void)fflush(stdout);
}

/* Returns true if the plan survives printing and parsing, so that a failure report can
 * be reproduced. */
static bool
can_be_replayed(const struct sim_options *options)
{
    static struct plan plan;
    static struct plan again;
    const char *wrong;
    run_plan(options, &plan);
    char *text = plan_print(&plan);
    bool is_same = plan_parse(text, &again, &wrong);
    if (is_same) {
        char *text_again = plan_print(&again);
        is_same = strcmp(text, text_again) == 0;
        mem_free(text_again);
    }
    mem_free(text);
    return is_same;
}

static void
begin(struct pool *pool, struct job *job, uint64_t number, bool is_again)
{
    struct sim_options options;
    job->number = number;
    job->is_again = is_again;
    run_options(pool->settings, number, &options);
    if (options.plan == NULL && !can_be_replayed(&options)) {
        (void)fprintf(stderr, "the plan of seed %llu cannot be replayed\n",
                      (unsigned long long)options.seed);
        exit(2);
    }
    start(job, &options);
}

static void
account(struct pool *pool, struct job *job)
{
    const struct run_settings *t = pool->settings;
    struct run_total *total = pool->total;
    struct run_outcome *o = &job->outcome;
    char reason[sizeof total->first_reason];
    if (o->is_valid && job->is_again && o->result.trace == job->trace) {
        total->repeated++;
        return;
    }
    if (o->is_valid && !job->is_again) {
        add_counts(&total->counts, &o->result.counts);
        total->passed++;
        if ((job->number - t->from) % REPEAT_EVERY == 0 && t->options.mutant == NULL) {
            job->trace = o->result.trace;
            begin(pool, job, job->number, true);
        }
        return;
    }
    run_reason(o, reason, sizeof reason);
    if (job->is_again)
        (void)snprintf(reason, sizeof reason, "the same seed gave a different trace");
    if (t->is_search && !is_serious(reason)) {
        total->reported++;
        print_failure(t, job, "note", reason);
        return;
    }
    if (total->failed++ == 0) {
        total->first_failed = job->number;
        memcpy(total->first_reason, reason, sizeof reason);
    }
    if (t->options.mutant == NULL)
        print_failure(t, job, "FAIL", reason);
}

static uint64_t
now_secs(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec;
}

static bool
has_more(const struct pool *pool)
{
    const struct run_settings *t = pool->settings;
    if (t->options.mutant != NULL && pool->total->failed > 0)
        return false;
    if (pool->end_secs != 0 && now_secs() >= pool->end_secs)
        return false;
    return pool->next - t->from < t->seeds;
}

static void
read_outputs(struct pool *pool, const struct pollfd *fds, nfds_t count)
{
    for (uint64_t i = 0; i < pool->settings->jobs; i++)
        for (nfds_t j = 0; j < count; j++)
            if (pool->jobs[i].pid != 0 && pool->jobs[i].fd == fds[j].fd && fds[j].revents != 0 &&
                take_output(&pool->jobs[i])) {
                account(pool, &pool->jobs[i]);
                break;
            }
}

void
run_many(const struct run_settings *t, struct run_total *ret_total)
{
    struct pollfd fds[RUN_JOBS_MAX];
    struct pool pool = {
        .settings = t,
        .jobs = mem_calloc(t->jobs, sizeof *pool.jobs),
        .total = ret_total,
        .next = t->from,
        .end_secs = t->minutes > 0 ? now_secs() + t->minutes * 60 : 0,
    };
    memset(ret_total, 0, sizeof *ret_total);
    for (;;) { /* Bounded by the number of seeds. */
        nfds_t count = 0;
        for (uint64_t i = 0; i < t->jobs; i++) {
            struct job *job = &pool.jobs[i];
            if (job->pid == 0 && has_more(&pool))
                begin(&pool, job, pool.next++, false);
            if (job->pid != 0)
                fds[count++] = (struct pollfd){.fd = job->fd, .events = POLLIN};
        }
        if (count == 0)
            break;
        (void)poll(fds, count, -1);
        read_outputs(&pool, fds, count);
    }
    mem_free(pool.jobs);
}
