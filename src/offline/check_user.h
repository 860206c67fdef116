/* Determines the user that a node runs as, so that --check-config can test file access
 * as that user. For example, a TLS key that only root can read would pass a check as
 * root but fail in the node. */
#ifndef HF_OFFLINE_CHECK_USER_H
#define HF_OFFLINE_CHECK_USER_H

#include "config/config.h"

#define USER_NAME_BYTES   64
#define USER_CWD_BYTES    256
#define USER_REASON_BYTES 512

struct config_user {
    char name[USER_NAME_BYTES];
    char cwd[USER_CWD_BYTES];       /* The unit's WorkingDirectory, or "" if unknown. */
    char reason[USER_REASON_BYTES]; /* How the user was chosen, for display. */
};

/* Permanently switches the process to the node's user, and describes that user in
 * ret_user. The first applicable rule selects the user:
 * 1. The user in named, if it is not NULL.
 * 2. The current user, if it is not root.
 * 3. The user of the systemd unit holdfast.service, if that unit uses this
 *    configuration.
 * 4. The owner of the data directory, or root if there is no such directory.
 *
 * Prints an error and returns ST_DENIED if the user does not exist or the switch is not
 * permitted. */
enum status config_user_become(const struct config *c,
                               const char *named,
                               struct config_user *ret_user) MUST_USE;

/* Reads the user and the working directory from the systemd unit. root is a path
 * prefix, which is "" except in tests. Returns ST_NOTFOUND if there is no unit or the
 * unit uses another configuration file. */
enum status
config_user_of_unit(const char *root, const char *config, struct config_user *ret_user) MUST_USE;

#endif
