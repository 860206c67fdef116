/* Caller: a command without one is the operator's. */
#include "control/caller.h"

#include "queue/subscription.h"

bool
caller_has(const struct command *command, uint8_t rights, const char *name)
{
    return command->caller == NULL ||
           (access_rights(command->caller, slice_from_text(name)) & rights) != 0;
}

bool
caller_sees(const struct command *command, const struct queue *q)
{
    return caller_has(command, ACCESS_TO_SEE, q->name) ||
           (q->subscription != NULL &&
            caller_has(command, ACCESS_TO_SEE, q->subscription->topic->name));
}

bool
caller_needs(struct command *command, uint8_t rights, const char *name)
{
    if (caller_has(command, rights, name))
        return true;
    const char *least = (rights & ACCESS_INSPECT) != 0  ? "inspect"
                        : (rights & ACCESS_MANAGE) != 0 ? "manage"
                                                        : "admin";
    command_refuse(command, FAILURE_DENIED, "this needs the right %s on '%s'", least,
                   name);
    return false;
}
