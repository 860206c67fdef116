/* Applies --vhost to the names of queues and topics in a command line, so that the handlers of
 * holdfastctl and of the server see only stored names. Any thread may call the function. */
#ifndef HF_COMMAND_NAMES_H
#define HF_COMMAND_NAMES_H

#include "command/table.h"

/* If o has --vhost, replaces each name in o and in the positional arguments by its stored name in
 * that host. A stored name of the host stays as it is. The new texts are in o->lists. The command
 * line must have passed command_check(). On failure, writes a message to ret_error and returns false. */
bool command_place_names(const struct command_def *c,
                         enum option_scope program,
                         struct options *o,
                         size_t count,
                         char **args,
                         char ret_error[OPTIONS_ERROR_BYTES]) MUST_USE;

#endif
