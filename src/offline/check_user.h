/* Determines the user that a node runs as. If root runs the node or an offline command, the
 * process switches to that user, so that the service can open every file that it leaves.
 * --check-config switches too, because a TLS key that only root can read would pass a check as
 * root but fail in the node. */
#ifndef HF_OFFLINE_CHECK_USER_H
#define HF_OFFLINE_CHECK_USER_H

#include "base/user/owner.h"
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
 * 4. The owner of the data directory, as owner_of() defines it.
 *
 * Prints an error and returns ST_DENIED if the user does not exist or the switch is not
 * permitted. */
enum status config_user_become(const struct config *c,
                               const char *named,
                               struct config_user *ret_user) MUST_USE;

/* Returns the user that rules 2 to 4 select for the data directory dir. c may be NULL. This
 * function and the next two print an error and return false on failure. */
bool config_user_find(const struct config *c, const char *dir, struct owner *ret_owner) MUST_USE;

/* Permanently switches to that user. Call it before writing to dir. If may_create is true, a
 * missing or empty dir first becomes that user's. If only root can read the TLS keys, the
 * process can still load them. */
bool config_user_enter(const struct config *c, const char *dir, bool may_create) MUST_USE;

/* Works like config_user_enter() for a starting node. Also creates a missing directory for the
 * control socket, as the systemd unit does. */
bool config_user_enter_node(const struct config *c) MUST_USE;

/* Reads the user and the working directory from the systemd unit. root is a path
 * prefix, which is "" except in tests. Returns ST_NOTFOUND if there is no unit or the
 * unit uses another configuration file. */
enum status
config_user_of_unit(const char *root, const char *config, struct config_user *ret_user) MUST_USE;

#endif
