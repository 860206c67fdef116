/* The top level of holdfastctl, and its help and completion commands. */
#ifndef HF_CTL_RUN_H
#define HF_CTL_RUN_H

#include "ctl/cli/options.h"

/* Runs holdfastctl with the arguments of main() and returns the exit code. Reorders
 * argv. */
int ctl_run(int argc, char **argv);

/* Prints the completion script for the shell named in argv, or returns CTL_USAGE. The
 * help does not list this command. */
enum ctl_exit ctl_completion(const struct options *o, char **argv);

#endif
