/* Plays scripts in child processes, so that each starts afresh and a crash is an ordinary failure. */
#ifndef HF_TESTS_MODEL_RUNNER_H
#define HF_TESTS_MODEL_RUNNER_H

#include "tests/model/play.h"

#include <sys/types.h>

/* Returns an empty run in memory that child processes share. It is never freed. */
struct run *run_new(void);

/* Starts a child process that calls play(), and returns its id. */
pid_t run_start(struct run *run, uint64_t seed);

/* Completes the outcome with the child's status from waitpid(). Returns true if the run has passed. */
bool run_end(struct run *run, int status);

/* Plays the run's lines and waits for the outcome. Returns true if the run has passed. */
bool run_play(struct run *run);

/* Removes as many lines and options from a failed run as it can, while it fails in the same way. */
void run_reduce(struct run *run);

#endif
