/* Runs holdfastd for operations that depend on the on-disk formats. The program is
 * searched for relative to holdfastctl first, and then on PATH. */
#ifndef HF_CTL_TRANSPORT_HOLDFASTD_H
#define HF_CTL_TRANSPORT_HOLDFASTD_H

#include "ctl/cli/options.h"

#define DAEMON_ARGUMENTS_MAX 12

/* Replaces this process with holdfastd. Returns only on failure, after printing an
 * error. arguments starts with the program name and ends with NULL. */
enum ctl_exit daemon_exec(const struct options *o, const char *const *arguments);
/* Runs holdfastd as a child process and returns its exit code. Appends its standard
 * output to out and forwards its standard error. Returns CTL_FAILED if it cannot start
 * or is killed. */
enum ctl_exit
daemon_run(const struct options *o, const char *const *arguments, struct bytes *out);
/* Delegates an entire command to holdfastd. Without --json, this calls daemon_exec().
 * With --json, it runs a child process and prints its JSON object. If there is none,
 * the error is derived from its standard error or exit code. */
enum ctl_exit daemon_command(const struct options *o, const char *const *arguments);

#endif
