/* The runner executes each simulation in its own process, singly or in parallel. */
#ifndef HF_SIM_RUNNER_H
#define HF_SIM_RUNNER_H

#include "tests/sim/sim.h"

#define RUN_TEXT_BYTES 16384
#define RUN_JOBS_MAX   64

/* Selects a range of simulations. Options that are not fixed are derived from the
 * seed. */
struct run_settings {
    const char *program;
    /* If options.nodes or options.duration_ms is 0, the seed determines its value. */
    struct sim_options options;
    uint64_t from;
    uint64_t seeds;
    uint64_t minutes; /* The time limit, or 0. */
    uint64_t jobs;
    bool is_both; /* If set, runs alternate between MODE_KILLS and MODE_CHAOS. */
    /* If set, the seed determines whether a run has membership changes. */
    bool is_mixed;
    bool is_world_fixed; /* If set, every run uses options.world. */
    /* If set, every run uses options.seed, and only the world seed varies. */
    bool is_seed_fixed;
    bool wants_shrink;
    bool is_search; /* If set, only a serious failure counts as one (tests/README.md). */
};

struct run_outcome {
    bool is_valid;
    int status;                /* The process status from waitpid(). */
    struct sim_result result;  /* Meaningful only if is_valid is true. */
    char text[RUN_TEXT_BYTES]; /* The last part of the child process's output. */
};

/* Derives the options of one run. `number` becomes both its seed, which generates the
 * fault plan, and its world seed, which determines all other random choices. A seed
 * that the options fix is not replaced. */
void run_options(const struct run_settings *t, uint64_t number, struct sim_options *ret_options);
/* Returns the plan that a simulation with these options follows. */
void run_plan(const struct sim_options *options, struct plan *ret_plan);
/* Runs one simulation in a child process and waits for it. */
void run_one(const struct sim_options *options, struct run_outcome *ret_outcome);
/* Formats the reason for a failure. */
void run_reason(const struct run_outcome *outcome, char *out, size_t size);
/* Prints the command that repeats the run. It includes the plan unless the seed
 * generates it. */
void run_command(const struct run_settings *t, const struct sim_options *options);

struct run_total {
    uint64_t passed;
    uint64_t failed;
    uint64_t reported; /* The other failures of a search. */
    uint64_t repeated; /* The runs that were repeated and gave the same trace. */
    /* The seed of the first failed run, or its world seed if the plan is fixed. */
    uint64_t first_failed;
    char first_reason[200];
    struct sim_counts counts;
};
/* Runs the entire range and prints each failure. With a mutant, it stops at the first
 * failure. */
void run_many(const struct run_settings *t, struct run_total *ret_total);

/* Searches for the smallest plan that fails in the same way, and prints it
 * (shrink.c). */
void shrink(const struct run_settings *t, const struct sim_options *options);

#endif
