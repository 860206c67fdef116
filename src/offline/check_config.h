/* Implements --check-config, which tests the addresses and files that holdfast.conf
 * names as a starting node would use them. */
#ifndef HF_OFFLINE_CHECK_CONFIG_H
#define HF_OFFLINE_CHECK_CONFIG_H

#include "config/config.h"

/* Checks the configuration and returns the exit code. Prints every error to stderr, or
 * a success line to stdout. The last line names the user that ran the checks.
 *
 * The process permanently switches to user. If user is NULL, it switches to the node's
 * own user (see check_user.h). */
int config_check(const struct config *c, const char *user);

#endif
