/* Declarations that the command handlers of holdfastctl share. */
#ifndef HF_CTL_COMMANDS_COMMANDS_H
#define HF_CTL_COMMANDS_COMMANDS_H

#include "ctl/cli/handlers.h"

/* Creates and verifies the backup `file` as the command "backup" does with the options in o, but
 * prints no result. On failure, prints an error and returns the exit code. */
enum ctl_exit backup_save(const struct options *o, const char *file) MUST_USE;

/* Runs `cluster recover` on a running standby, and prints the result. */
enum ctl_exit ctl_recover_standby(const struct options *o) MUST_USE;

#endif
