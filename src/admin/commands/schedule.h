/* The steps that the schedule commands share with definitions files. The schedule's name is the
 * command's first argument. If a function that takes a modifiable command returns false, it has sent
 * an error reply and freed the command. Only for use in src/admin/commands. Core thread only. */
#ifndef HF_ADMIN_COMMANDS_SCHEDULE_H
#define HF_ADMIN_COMMANDS_SCHEDULE_H

#include "admin/args.h"
#include "queue/jobs/schedule.h"

/* Reads the command's options for a target with this stored name, kind and settings. The result
 * borrows from the command. */
bool command_read_schedule(struct command *command,
                           const char *target,
                           enum queue_kind kind,
                           const uint64_t *settings,
                           struct schedule_definition *ret_definition) MUST_USE;

/* Checks that a schedule with this definition would have a next occurrence. */
bool command_check_timing(struct command *command, const struct schedule_definition *d) MUST_USE;

/* Returns true if the caller may export the schedule with its message. */
bool caller_may_read_schedule(const struct command *command, const struct schedule *x);

/* Checks that the caller may replace `old`, or create a schedule if that is NULL. */
bool caller_require_schedule(struct command *command,
                             const char *target,
                             const struct schedule *old) MUST_USE;

/* Creates the schedule if `old` is NULL, and otherwise replaces its definition. The caller becomes
 * the owner, because its message must stop when its key is revoked. An operator leaves a working
 * schedule to its owner, whose next declaration would otherwise be denied. */
bool command_define_schedule(struct command *command,
                             const struct queue *q,
                             const struct schedule *old,
                             const struct schedule_definition *d) MUST_USE;

#endif
