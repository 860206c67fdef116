/* Parses the --filter option for all commands. */
#ifndef HF_CTL_COMMANDS_FILTER_H
#define HF_CTL_COMMANDS_FILTER_H

#include "ctl/cli/options.h"

/* Appends the terms of --filter, if any, to a request as JSON members, each preceded by
 * a comma. is_dead is true if the request selects dead letters. The term key= is always
 * allowed, but reason= and older= require is_dead. The WebSocket requests have no field
 * for text=, so that term is skipped if is_dead is true. Prints an error and returns
 * CTL_USAGE if the filter is invalid. */
enum ctl_exit filter_put(const struct options *o, bool is_dead, struct bytes *out) MUST_USE;
/* Returns true if --filter has the term origin=, which no WebSocket request can express. */
bool filter_has_origin(const struct options *o);

#endif
