/* Parses the --filter option for all commands. */
#ifndef HF_CTL_COMMANDS_FILTER_H
#define HF_CTL_COMMANDS_FILTER_H

#include "ctl/cli/options.h"

/* Appends the terms of --filter to a request as JSON members, each preceded by a comma.
 * key= is always allowed, and reason= and older= require is_dead. Appends nothing
 * without --filter. If is_dead is true, skips the term text=, which the WebSocket requests do not have. Prints an error and returns CTL_USAGE if the filter is invalid. */
enum ctl_exit
filter_put(const struct options *o, bool is_dead, struct bytes *out) MUST_USE;

#endif
