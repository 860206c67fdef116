/* The loop that moves the messages of one broker's queues to those of another. */
#ifndef HF_CTL_COMMANDS_MIGRATE_COPY_H
#define HF_CTL_COMMANDS_MIGRATE_COPY_H

#include "ctl/commands/migrate/side.h"

struct copy_plan {
    struct migrate_source *source;
    struct migrate_target *target;
    const struct foreign_broker *broker; /* The side that is not this cluster. */
    bool is_leaving;                     /* True if the source is this cluster. */
};

/* Runs the copy as --queue, --follow, --idle, --dry-run and --yes say. Prints the result or an error,
 * and returns the exit code. Closes neither side. */
enum ctl_exit copy_run(const struct options *o, const struct copy_plan *plan) MUST_USE;

#endif
