/* Parses the command line of holdfastctl. command/commands.def defines the options. */
#ifndef HF_CTL_CLI_OPTIONS_H
#define HF_CTL_CLI_OPTIONS_H

#include "command/options.h"
#include "ctl/cli/output.h"

/* Builds a list of words that ends with NULL, such as a command for a node. */
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Returns the number of words before the NULL. */
int words_count(char *const *words);

/* Parses the options anywhere in argv before "--". Moves the remaining arguments to the
 * front of argv, ends them with NULL, and returns their number in ret_count. On failure, prints an error and
 * returns the exit code. Even then, ret_options contains the options parsed so far, and
 * its is_json is correct. */
enum ctl_exit options_parse(int argc,
                            char **argv,
                            struct ctl_state *state,
                            struct options *ret_options,
                            int *ret_count) MUST_USE;

#endif
