/* The simulator's command line. */
#include "base/mem.h"
#include "queue/record/record_check.h"
#include "tests/sim/runner.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The number of world seeds with which the real code must pass a mutant's plan. */
#define CONTROL_WORLDS 8

static void
usage(void)
{
    (void)fputs("usage: holdfast-sim [--seeds N] [--from S] [--minutes M] [--jobs N]\n"
                "                    [--mode kills|chaos|both] [--nodes 1|3|5|mixed]\n"
                "                    [--members on|off|mixed] [--duration-ms D]\n"
                "                    [--mutant NAME] [--no-paging] [--no-shrink] [--search]\n"
                "       holdfast-sim --seed S [--world W] [--plan PLAN] [--mode ..] [..]\n"
                "                    [--brief|--verbose|--frames] [--shrink] [--digest]\n"
                "       holdfast-sim --mutants [--seeds N] [--jobs N]\n"
                "       holdfast-sim --print-plan --seed S [..]\n",
                stderr);
    exit(2);
}

enum action { ACTION_MANY, ACTION_SINGLE, ACTION_MUTANTS, ACTION_PLAN, ACTION_SHRINK };

struct command {
    struct run_settings run;
    enum action action;
    bool has_seeds;
    bool wants_digest;
    struct plan plan;
};

static uint64_t
number(const char *text)
{
    char *end = NULL;
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    if (errno != 0 || end == text || *end != '\0')
        usage();
    return value;
}

static void
set_mode(struct run_settings *t, const char *name)
{
    t->is_both = strcmp(name, "both") == 0;
    if (strcmp(name, "kills") == 0)
        t->options.mode = MODE_KILLS;
    else if (strcmp(name, "chaos") == 0)
        t->options.mode = MODE_CHAOS;
    else if (!t->is_both)
        usage();
}

static void
set_members(struct run_settings *t, const char *name)
{
    t->is_mixed = strcmp(name, "mixed") == 0;
    t->options.has_members = strcmp(name, "on") == 0;
    if (!t->is_mixed && !t->options.has_members && strcmp(name, "off") != 0)
        usage();
}

static void
set_plan(struct run_settings *t, struct plan *plan, const char *text)
{
    const char *wrong = NULL;
    if (!plan_parse(text, plan, &wrong)) {
        (void)fprintf(stderr, "invalid plan at: %s\n", wrong);
        exit(2);
    }
    t->options.plan = plan;
}

static void
set_value(struct command *c, const char *name, const char *value)
{
    struct run_settings *t = &c->run;
    if (strcmp(name, "--mode") == 0) {
        set_mode(t, value);
    } else if (strcmp(name, "--members") == 0) {
        set_members(t, value);
    } else if (strcmp(name, "--plan") == 0) {
        set_plan(t, &c->plan, value);
    } else if (strcmp(name, "--mutant") == 0) {
        t->options.mutant = mutant_find(value);
        if (t->options.mutant == NULL)
            usage();
    } else if (strcmp(name, "--seeds") == 0) {
        t->seeds = number(value);
        c->has_seeds = true;
    } else if (strcmp(name, "--seed") == 0) {
        t->from = number(value);
        if (c->action == ACTION_MANY)
            c->action = ACTION_SINGLE;
    } else if (strcmp(name, "--world") == 0) {
        t->options.world = number(value);
        t->is_world_fixed = true;
    } else if (strcmp(name, "--from") == 0) {
        t->from = number(value);
    } else if (strcmp(name, "--minutes") == 0) {
        t->minutes = number(value);
    } else if (strcmp(name, "--nodes") == 0) {
        t->options.nodes = strcmp(value, "mixed") == 0 ? 0 : number(value);
    } else if (strcmp(name, "--duration-ms") == 0) {
        t->options.duration_ms = number(value);
    } else if (strcmp(name, "--jobs") == 0) {
        t->jobs = number(value);
    } else {
        usage();
    }
}

/* Returns true if name is an option without a value. */
static bool
set_flag(struct command *c, const char *name)
{
    if (strcmp(name, "--verbose") == 0)
        c->run.options.detail = DETAIL_ALL;
    else if (strcmp(name, "--brief") == 0)
        c->run.options.detail = DETAIL_NODES;
    else if (strcmp(name, "--frames") == 0)
        c->run.options.detail = DETAIL_FRAMES;
    else if (strcmp(name, "--digest") == 0)
        c->wants_digest = true;
    else if (strcmp(name, "--mutants") == 0)
        c->action = ACTION_MUTANTS;
    else if (strcmp(name, "--print-plan") == 0)
        c->action = ACTION_PLAN;
    else if (strcmp(name, "--shrink") == 0)
        c->action = ACTION_SHRINK;
    else if (strcmp(name, "--no-paging") == 0)
        c->run.options.is_paging_off = true;
    else if (strcmp(name, "--no-shrink") == 0)
        c->run.wants_shrink = false;
    else if (strcmp(name, "--search") == 0)
        c->run.is_search = true;
    else
        return false;
    return true;
}

static void
parse(struct command *c, int argc, char **argv)
{
    struct run_settings *t = &c->run;
    for (int i = 1; i < argc; i++) {
        if (set_flag(c, argv[i]))
            continue;
        if (i + 1 == argc)
            usage();
        set_value(c, argv[i], argv[i + 1]);
        i++;
    }
    if (t->options.nodes > SIM_NODES_MAX || t->options.nodes == 2)
        usage();
    if (t->options.mutant != NULL && !c->has_seeds)
        t->seeds = 2000;
    else if (t->minutes > 0 && !c->has_seeds)
        t->seeds = UINT64_MAX - t->from;
    if (t->jobs == 0 || t->jobs > RUN_JOBS_MAX)
        t->jobs = 1;
}

/* --- Results --- */

static void
print_faults(const struct sim_counts *c)
{
    const char *comma = "";
    (void)printf("faults: ");
    for (int i = 0; i < FAULT_KIND_COUNT; i++) {
        if (i == FAULT_MARK || c->faults[i] == 0)
            continue;
        (void)printf("%s%s %llu", comma, fault_name((enum fault_kind)i),
                     (unsigned long long)c->faults[i]);
        comma = ", ";
    }
    (void)printf("; %llu by triggers, %llu skipped\n", (unsigned long long)c->triggered,
                 (unsigned long long)c->skipped);
}

static void
print_paging(const struct sim_counts *c)
{
    (void)printf("paging: %llu messages out, %llu in; segments %llu (key segments "
                 "%llu, dropped %llu, "
                 "corrupted %llu); backlog deliveries %llu; runs without paging %llu\n",
                 (unsigned long long)c->paged_out, (unsigned long long)c->paged_in,
                 (unsigned long long)c->segments, (unsigned long long)c->key_segments,
                 (unsigned long long)c->segments_dropped, (unsigned long long)c->segments_corrupted,
                 (unsigned long long)c->drained, (unsigned long long)c->unpaged_runs);
    (void)printf("trash: %llu segments adopted, %llu messages restored\n",
                 (unsigned long long)c->segments_adopted, (unsigned long long)c->restored);
}

static void
print_counts(const struct sim_counts *c)
{
    (void)printf(
        "nodes: elections %llu, leader epochs %llu, fenced %llu, recoveries "
        "%llu, torn tails %llu, rejoined empty %llu, membership changes %llu, "
        "snapshots %llu (refused %llu), installs %llu, kept copies %llu, fatal errors %llu\n",
        (unsigned long long)c->elections, (unsigned long long)c->epochs,
        (unsigned long long)c->fencings, (unsigned long long)c->recoveries,
        (unsigned long long)c->torn, (unsigned long long)c->rejoins, (unsigned long long)c->members,
        (unsigned long long)c->snapshots, (unsigned long long)c->snapshots_refused,
        (unsigned long long)c->installs, (unsigned long long)c->copies_kept,
        (unsigned long long)c->fatals);
    (void)printf("clients: confirmed with durability 0 %llu, 1 %llu, 2 %llu; disk full "
                 "%llu; settled %llu; deliveries %llu; resumed %llu (refused %llu); "
                 "commands %llu (reads %llu); redriven %llu; copies %llu (delivered "
                 "%llu); API requests %llu (leases %llu, repeated sends %llu); moved "
                 "by tasks %llu; link deliveries %llu\n",
                 (unsigned long long)c->published[0], (unsigned long long)c->published[1],
                 (unsigned long long)c->published[2], (unsigned long long)c->disk_full,
                 (unsigned long long)c->settled, (unsigned long long)c->delivered,
                 (unsigned long long)c->resumed, (unsigned long long)c->resumes_refused,
                 (unsigned long long)c->admin, (unsigned long long)c->reads,
                 (unsigned long long)c->redriven, (unsigned long long)c->copies,
                 (unsigned long long)c->copies_delivered, (unsigned long long)c->calls,
                 (unsigned long long)c->leased, (unsigned long long)c->repeated,
                 (unsigned long long)c->moved, (unsigned long long)c->linked);
    (void)printf("topics: %llu messages received, %llu of them replayed\n",
                 (unsigned long long)c->of_topics, (unsigned long long)c->replayed);
    (void)printf("client batches: %llu with %llu entries, %llu recovered from the log, "
                 "%llu retried\n",
                 (unsigned long long)c->batches, (unsigned long long)c->batch_entries,
                 (unsigned long long)c->batches_recovered, (unsigned long long)c->batches_retried);
    (void)printf("exchanges: %llu messages routed, %llu forwarded\n", (unsigned long long)c->routed,
                 (unsigned long long)c->forwarded);
    (void)printf("transactions: %llu committed, %llu rejected\n",
                 (unsigned long long)c->transactions, (unsigned long long)c->transactions_rejected);
    (void)printf("failover: reattached %llu, replies from the log %llu, retried %llu "
                 "(duplicates %llu), closed by their node %llu; frames with body "
                 "references %llu, continuation frames %llu\n",
                 (unsigned long long)c->attached, (unsigned long long)c->recovered,
                 (unsigned long long)c->retried, (unsigned long long)c->duplicates,
                 (unsigned long long)c->closed, (unsigned long long)c->body_refs,
                 (unsigned long long)c->parts);
    (void)printf("liveness: %llu runs had a faulty minority for longer than the bound\n",
                 (unsigned long long)c->degraded_runs);
    print_paging(c);
    print_faults(c);
}

static int
do_single(const struct command *c)
{
    struct sim_options options;
    struct sim_result result = {0};
    run_options(&c->run, c->run.from, &options);
    sim_run(&options, &result);
    print_counts(&result.counts);
    if (c->wants_digest)
        (void)printf("trace %016llx of %llu events\n", (unsigned long long)result.trace,
                     (unsigned long long)result.events);
    (void)printf("1 passed, 0 failed\n");
    return 0;
}

static int
do_many(const struct run_settings *t)
{
    struct run_total total;
    run_many(t, &total);
    uint64_t seeds = total.passed + total.failed + total.reported;
    print_counts(&total.counts);
    (void)printf("seeds %llu to %llu: %.1f simulated hours, %llu entries committed, %llu "
                 "events; %llu seeds run twice, with the same trace\n",
                 (unsigned long long)t->from, (unsigned long long)(t->from + seeds - 1),
                 (double)total.counts.virtual_ms / 3600000.0,
                 (unsigned long long)total.counts.entries, (unsigned long long)total.counts.events,
                 (unsigned long long)total.repeated);
    if (t->is_search) {
        bool has_failed = 100 * total.reported > seeds;
        (void)printf("%s the search has %llu reports in %llu seeds\n", has_failed ? "FAIL" : "note",
                     (unsigned long long)total.reported, (unsigned long long)seeds);
        total.failed += has_failed;
    }
    /* A long outage can keep a single run from paging, but that must be rare. */
    if (!t->options.is_paging_off && total.counts.unpaged_runs > 1 + total.passed / 20) {
        (void)printf("FAIL: too many runs did not page messages out and in\n");
        total.failed++;
    }
    (void)printf("%llu passed, %llu failed\n", (unsigned long long)total.passed,
                 (unsigned long long)total.failed);
    return total.failed > 0 || total.passed == 0 ? 1 : 0;
}

/* A failure counts as a detection only if the real code passes the same run. */
static bool
passes_unbroken(struct run_settings t, uint64_t number)
{
    struct run_total total;
    t.options.mutant = NULL;
    t.from = number;
    t.seeds = t.options.plan != NULL ? CONTROL_WORLDS : 1;
    run_many(&t, &total);
    return total.failed == 0;
}

static bool
find_mutant(const struct command *c, const struct mutant *m)
{
    struct plan plan;
    struct run_settings t = c->run;
    struct run_total total;
    t.options.mutant = m;
    if (m->needs_members) {
        t.is_mixed = false;
        t.options.has_members = true;
    }
    if (m->needs_chaos) {
        t.is_both = false;
        t.options.mode = MODE_CHAOS;
    }
    t.options.is_paging_off |= m->needs_no_paging;
    if (t.options.duration_ms == 0)
        t.options.duration_ms = PLAN_SHORT_MS;
    if (m->plan != NULL) {
        set_plan(&t, &plan, m->plan);
        t.options.nodes = 3;
    }
    run_many(&t, &total);
    bool is_found = total.failed > 0 && passes_unbroken(t, total.first_failed);
    if (is_found)
        (void)printf("mutant %-24s found by %s %4llu: %s; %s\n", m->name,
                     m->plan == NULL ? "seed" : "its plan in world",
                     (unsigned long long)total.first_failed, m->what, total.first_reason);
    else if (total.failed > 0)
        (void)printf("FAIL mutant %-24s NOT confirmed: the real code fails too\n", m->name);
    else
        (void)printf("FAIL mutant %-24s NOT found by %llu seeds: %s\n", m->name,
                     (unsigned long long)total.passed, m->what);
    (void)fflush(stdout);
    return is_found;
}

static int
do_mutant(struct command *c)
{
    bool is_found = find_mutant(c, c->run.options.mutant);
    (void)printf("%d passed, %d failed\n", is_found, !is_found);
    return is_found ? 0 : 1;
}

static int
do_mutants(struct command *c)
{
    uint64_t found = 0;
    if (!c->has_seeds)
        c->run.seeds = 1500;
    for (size_t i = 0; i < mutant_count(); i++)
        found += find_mutant(c, mutant_at(i));
    (void)printf("%llu passed, %llu failed\n", (unsigned long long)found,
                 (unsigned long long)(mutant_count() - found));
    return found == mutant_count() ? 0 : 1;
}

static int
do_plan(const struct command *c)
{
    struct sim_options options;
    run_options(&c->run, c->run.from, &options);
    struct plan *plan = mem_calloc(1, sizeof *plan);
    run_plan(&options, plan);
    char *text = plan_print(plan);
    (void)printf("%s\n", text);
    mem_free(text);
    mem_free(plan);
    return 0;
}

int
main(int argc, char **argv)
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    static struct command c;
    record_decode_always();
    c.run = (struct run_settings){
        .program = argv[0],
        .from = 1,
        .seeds = 200,
        .jobs = cores > 0 ? (uint64_t)cores : 1,
        .is_both = true,
        .is_mixed = true,
        .wants_shrink = true,
    };
    parse(&c, argc, argv);
    switch (c.action) {
    case ACTION_SINGLE:
        return do_single(&c);
    case ACTION_MUTANTS:
        return do_mutants(&c);
    case ACTION_PLAN:
        return do_plan(&c);
    case ACTION_SHRINK:
        run_options(&c.run, c.run.from, &c.run.options);
        shrink(&c.run, &c.run.options);
        return 0;
    case ACTION_MANY:
        break;
    }
    return c.run.options.mutant != NULL ? do_mutant(&c) : do_many(&c.run);
}
