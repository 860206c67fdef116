/* Config user: as whom a node runs, so that --check-config can look with its eyes: a
 * key that only root can read is good for root and for no node. */
#ifndef HF_OFFLINE_CHECK_USER_H
#define HF_OFFLINE_CHECK_USER_H

#include "config/config.h"

#define USER_NAME_BYTES   64
#define USER_CWD_BYTES    256
#define USER_REASON_BYTES 512

struct config_user {
    char name[USER_NAME_BYTES];
    char cwd[USER_CWD_BYTES];       /* where the unit starts it; "": not known */
    char reason[USER_REASON_BYTES]; /* how it is known, for the person who asked */
};

/* Becomes, for good, the user that is named; else that of the systemd unit
 * holdfast.service, if it starts a node with this configuration; else the owner of the
 * data directory. Only root can: another stays who it is. ST_DENIED, told on standard
 * error: there is no such user, or it may not be. */
enum status config_user_become(const struct config *c,
                               const char *named,
                               struct config_user *ret_user) MUST_USE;

/* What the unit says, below root ("" but for tests). ST_NOTFOUND: there is none, or it
 * has another configuration. */
enum status config_user_of_unit(const char *root,
                                const char *config,
                                struct config_user *ret_user) MUST_USE;

#endif
