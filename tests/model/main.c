/* The model test's program. README.md describes its options and its output. */
#include "base/minmax.h"
#include "tests/model/clients/clients.h"
#include "tests/model/runner.h"
#include "tests/model/world/coverage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define JOBS_MAX       64
#define KINDS_MAX      128
#define COVERAGE_SEEDS 1000 /* A run of fewer seeds need not exercise everything. */

/* The reports, of one kind and in all, that fail a search of up to SEARCH_SEEDS (tests/README.md). */
#define SEARCH_SEEDS UINT64_C(100000)
#define KIND_REPORTS 10
#define ALL_REPORTS  25

static struct {
    uint64_t from, step, seeds, seconds, parts, jobs, failures, reductions;
    const char *only; /* Only the failures whose message contains this text are reduced. */
    bool is_search;
} options = {.from = 1, .step = 1, .parts = 1, .failures = NEVER, .reductions = NEVER, .only = ""};

static struct {
    const char *format;
    unsigned count, reductions;
} kinds[KINDS_MAX];

static uint64_t passed, failed, reported, played;

static void
print_script(const struct run *run)
{
    for (unsigned i = 0; i < run->count; i++)
        printf("    %s\n", run->lines[i]);
}

/* Returns true if a single failure of this kind fails a search. A sanitizer's report is a crash. */
static bool
is_serious(const struct run *run)
{
    static const char *const properties[] = {
        "Crash:", "Hang:", "Invariant:", "Snapshot:", "Permitted:", "Durable:"};
    for (size_t i = 0; i < COUNT_OF(properties); i++)
        if (strncmp(run->failure, properties[i], strlen(properties[i])) == 0)
            return true;
    return false;
}

/* Reduces only the first failures of each kind, because a defect usually fails many seeds. */
static void
report_seed(struct run *run, uint64_t seed)
{
    unsigned i = 0;
    while (i + 1 < KINDS_MAX && kinds[i].format != NULL && strcmp(kinds[i].format, run->kind) != 0)
        i++;
    kinds[i].format = run->kind;
    bool is_report = options.is_search && !is_serious(run);
    ++*(is_report ? &reported : &failed);
    printf("%s seed %llu: %s\n", is_report ? "note" : "FAIL", (unsigned long long)seed,
           run->failure);
    kinds[i].count++;
    if (verbosity > 0 || strstr(run->failure, options.only) == NULL ||
        kinds[i].reductions++ >= options.reductions)
        return;
    run_reduce(run);
    printf("    # %s\n", run->failure);
    print_script(run);
}

/* A longer search may have more reports, in proportion to its seeds. The parts of a search share its limits. */
static void
judge_reports(uint64_t seeds)
{
    uint64_t scale = max_u64(seeds, SEARCH_SEEDS / options.parts), most = 0;
    for (unsigned i = 0; i < KINDS_MAX; i++)
        most = kinds[i].count > most ? kinds[i].count : most;
    bool has_failed = most * SEARCH_SEEDS >= KIND_REPORTS * scale ||
                      reported * SEARCH_SEEDS >= ALL_REPORTS * scale;
    failed += has_failed;
    printf("%s the search has %llu reports in %llu seeds, and at most %llu failures of one kind\n",
           has_failed ? "FAIL" : "note", (unsigned long long)reported, (unsigned long long)seeds,
           (unsigned long long)most);
}

static double
cpu_seconds(void)
{
    struct rusage usage;
    (void)getrusage(RUSAGE_CHILDREN, &usage);
    return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
           (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

static void
play_seeds(void)
{
    struct job {
        struct run *run;
        uint64_t seed;
        pid_t child;
    } jobs[JOBS_MAX] = {0};
    uint64_t started = 0, running = 0;
    double inherited_secs = cpu_seconds();
    time_t end = time(NULL) + (time_t)options.seconds;
    for (struct job *job = jobs;; running--) {
        for (; running < options.jobs && started < options.seeds && failed < options.failures &&
               (options.seconds == 0 || time(NULL) < end);
             running++) {
            for (job = jobs; job->child != 0;)
                job++;
            job->run = job->run != NULL ? job->run : run_new();
            job->seed = options.from + options.step * started++;
            job->child = run_start(job->run, job->seed);
        }
        int status;
        pid_t child = running > 0 ? wait(&status) : -1;
        if (child < 0)
            break;
        for (job = jobs; job->child != child;)
            job++;
        job->child = 0;
        played += job->run->played;
        if (run_end(job->run, status))
            passed++;
        else
            report_seed(job->run, job->seed);
    }
    for (unsigned i = 0; i < KINDS_MAX && kinds[i].format != NULL; i++)
        printf("%6u times: %s\n", kinds[i].count, kinds[i].format);
    double secs = cpu_seconds() - inherited_secs;
    printf("note seeds %llu to %llu: %llu operations in %.1f CPU seconds, %.0f per CPU second\n",
           (unsigned long long)options.from,
           (unsigned long long)(options.from + options.step * (started - 1)),
           (unsigned long long)played, secs, (double)played / secs);
    if (options.is_search)
        judge_reports(started);
    else if (started >= COVERAGE_SEEDS && options.step == 1)
        ++*(coverage_report() == 0 ? &passed : &failed);
}

/* Returns false if the script exceeds SCRIPT_LINES or LINE_BYTES. */
static bool
read_script(struct run *run, FILE *file)
{
    char line[LINE_BYTES];
    for (run->count = 0; fgets(line, sizeof line, file) != NULL;) {
        if (strchr(line, '\n') == NULL && !feof(file))
            return false;
        line[strcspn(line, "\n")] = '\0';
        char first = line[strspn(line, " ")];
        if (first == '#' || first == '\0')
            continue;
        if (run->count == SCRIPT_LINES)
            return false;
        memcpy(run->lines[run->count++], line, sizeof line);
    }
    return true;
}

static void
play_file(struct run *run, const char *path)
{
    FILE *file = fopen(path, "r");
    if (file == NULL) {
        perror(path);
        exit(2);
    }
    bool fits = read_script(run, file);
    (void)fclose(file);
    bool has_passed = fits && run_play(run);
    ++*(has_passed ? &passed : &failed);
    if (!has_passed)
        printf("FAIL %s: %s\n", path,
               fits ? run->failure : "Script: it has too many lines, or one that is too long");
}

/* Returns the index of the first file. */
static int
parse_options(int argc, char **argv)
{
    const struct {
        const char *name;
        uint64_t *value;
    } table[] = {{"--from", &options.from},         {"--seeds", &options.seeds},
                 {"--seconds", &options.seconds},   {"--jobs", &options.jobs},
                 {"--failures", &options.failures}, {"--reductions", &options.reductions},
                 {"--step", &options.step},         {"--parts", &options.parts}};
    int at = 1;
    for (; at < argc && argv[at][0] == '-'; at++) {
        size_t i = 0;
        char *end = NULL;
        while (i < COUNT_OF(table) && strcmp(argv[at], table[i].name) != 0)
            i++;
        if (strcmp(argv[at], "--verbose") == 0) {
            verbosity++;
            continue;
        }
        if (strcmp(argv[at], "--search") == 0) {
            options.is_search = true;
            continue;
        }
        if (strcmp(argv[at], "--only") == 0 && at + 1 < argc) {
            options.only = argv[++at];
            continue;
        }
        if (i < COUNT_OF(table) && at + 1 < argc)
            *table[i].value = strtoull(argv[++at], &end, 10);
        if (end == NULL || end == argv[at] || *end != '\0' || options.from == 0 ||
            options.parts == 0 || options.parts > SEARCH_SEEDS || options.jobs > JOBS_MAX) {
            (void)fprintf(
                stderr, "usage: holdfast-model [--from SEED] [--step N] [--seeds N] [--seconds N] "
                        "[--jobs N] [--failures N] [--reductions N] [--only TEXT] [--verbose] "
                        "[--search [--parts N]] [SCRIPT...]\n");
            exit(2);
        }
    }
    return at;
}

int
main(int argc, char **argv)
{
    int first_file = parse_options(argc, argv);
    long cpus = sysconf(_SC_NPROCESSORS_ONLN);
    if (options.jobs == 0)
        options.jobs = verbosity > 0 || cpus < 1 ? 1 : cpus < JOBS_MAX ? (uint64_t)cpus : JOBS_MAX;
    if (options.seeds == 0)
        options.seeds = options.seconds > 0 ? NEVER
                        : options.is_search ? SEARCH_SEEDS / options.parts
                        : first_file < argc ? 0
                                            : 1;
    if (options.reductions == NEVER)
        options.reductions = options.is_search ? KIND_REPORTS : 1;
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    coverage_init();
    clients_init();
    if (options.seeds > 0)
        play_seeds();
    struct run *run = run_new();
    for (int i = first_file; i < argc; i++)
        play_file(run, argv[i]);
    printf("%llu passed, %llu failed\n", (unsigned long long)passed, (unsigned long long)failed);
    return failed > 0;
}
