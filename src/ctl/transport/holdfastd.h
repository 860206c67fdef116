/* Runs holdfastd for operations that depend on the on-disk formats. The program is
 * searched for relative to holdfastctl first, and then on PATH.
 * `arguments` starts with the program name and ends with NULL. */
#ifndef HF_CTL_TRANSPORT_HOLDFASTD_H
#define HF_CTL_TRANSPORT_HOLDFASTD_H

#include "ctl/cli/options.h"

#include <sys/types.h>

#define DAEMON_ARGUMENTS_MAX 13

/* Runs holdfastd as a child process and returns its exit code. Appends its standard
 * output to out and forwards its standard error. Returns CTL_FAILED if it cannot start
 * or is killed. */
enum ctl_exit daemon_run(const struct options *o, const char *const *arguments, struct bytes *out);
/* Delegates an entire command to holdfastd. Without --json, it replaces this process.
 * With --json, it runs a child process and prints its JSON object. If there is none,
 * the error is derived from its standard error or exit code. */
enum ctl_exit daemon_command(const struct options *o, const char *const *arguments);

/* A holdfastd child process whose standard output is read incrementally. */
struct daemon_pipe {
    pid_t child;             /* 0 after the process has ended. */
    int out;                 /* The pipe from the child's standard output, or -1 after it closes. */
    int errors;              /* The pipe from the child's standard error, or -1 after it closes. */
    struct bytes error_text; /* The beginning of the standard error output. */
};

/* Starts holdfastd as a child process. On success, the caller must call daemon_close(). On
 * failure, prints an error and returns the exit code. */
enum ctl_exit daemon_open(const struct options *o,
                          const char *const *arguments,
                          struct daemon_pipe *ret_pipe) MUST_USE;
/* Appends the child's standard output to `out` until `out` has at least `size` bytes or the child
 * has ended. Forwards its standard error. If the child has failed, returns its exit code once. */
enum ctl_exit daemon_read(const struct options *o,
                          struct daemon_pipe *p,
                          struct bytes *out,
                          size_t size) MUST_USE;
/* Kills the child if it is still running, and releases the pipes. */
void daemon_close(struct daemon_pipe *p);

#endif
