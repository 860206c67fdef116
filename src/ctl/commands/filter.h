/* Filter: what --filter says, taken apart once for all commands. */
#ifndef HF_CTL_COMMANDS_FILTER_H
#define HF_CTL_COMMANDS_FILTER_H

#include "ctl/cli/options.h"

/* Puts "--filter NAME=VALUE,..." after a request's members, each with a comma ahead:
 * key= of every message, reason= and older= of dead letters (is_dead). CTL_USAGE: what
 * is wrong was said. Without --filter nothing is put. */
enum ctl_exit
filter_put(const struct options *o, bool is_dead, struct bytes *out) MUST_USE;

#endif
