/* Caller: the rights of whoever gives a command. holdfast-admin(7) and holdfast-topics(7)
 * have the tables.
 *
 * A caller is an access key, whichever way the command came. Rights
 * are on names, so they are asked for before a name is looked up: a refusal does not
 * tell a stranger whether the name is in use. For src/admin/commands alone. */
#ifndef HF_ADMIN_AUTHZ_H
#define HF_ADMIN_AUTHZ_H

#include "admin/socket.h"
#include "rpc/access.h"

#define ALL_NAMES "*" /* no queue is called so, and no pattern but * fits it */

/* Before a command runs: is its login good, and may its caller give such a command at all?
 * False: the command has failed and is gone. */
bool caller_admit(struct command *command, bool is_by_permission) MUST_USE;
/* Whether the caller has one of these rights on the name. */
bool caller_has(const struct command *command, uint8_t permissions, const char *name);
/* Whether it may see q: a subscription is seen from its topic too. */
bool caller_sees(const struct command *command, const struct queue *q);
/* As caller_has(). False: the command has failed (FAILURE_DENIED) and is gone. */
bool
caller_needs(struct command *command, uint8_t permissions, const char *name) MUST_USE;

#endif
