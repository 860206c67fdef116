/* Describes the queues of `migrate from` and `migrate to`, before and after the copy. */
#ifndef HF_CTL_COMMANDS_MIGRATE_REPORT_H
#define HF_CTL_COMMANDS_MIGRATE_REPORT_H

#include "ctl/commands/migrate/side.h"

/* Prints the count and the rule of each queue as the result of a dry run. */
void report_print_plan(const struct options *o, const struct migrate_queues *queues);

/* Shows the same list, and returns true if the user confirms the move. */
bool report_confirm(const struct options *o,
                    const struct migrate_queues *queues,
                    const char *route) MUST_USE;

/* Prints what has moved and what remains. `clients` has a line for each client of the source. Returns
 * CTL_DONE if the source is empty, and otherwise prints an error and returns CTL_REFUSED. */
enum ctl_exit report_print_result(const struct options *o,
                                  const struct migrate_queues *queues,
                                  struct slice clients);

#endif
