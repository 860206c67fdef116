/* Authorization of admin commands. A command without a caller comes from the operator
 * on the control socket, and has all permissions. */
#include "admin/authz.h"

#include "broker/access.h"
#include "queue/subscription.h"

#include <string.h>

/* The permissions for commands that are not COMMAND_BY_PERMISSION. An access key needs
 * one of on_queue on the command's queue and one of on_all on all names. 0 means that
 * no permission is needed or that the handler checks it. A command that is not listed
 * needs the admin permission on all names. */
static const struct need {
    const char *noun;
    const char *verb;
    uint8_t on_queue;
    uint8_t on_all;
} NEEDS[] = {
    {"admin", "ask", 0, 0},
    {"admin", "events", 0, 0},
    {"archive", "find", ACCESS_TO_READ, 0},
    {"archive", "status", 0, ACCESS_TO_SEE},
    {"cluster", "leader", 0, 0},
    {"cluster", "members", 0, ACCESS_TO_SEE},
    {"cluster", "status", 0, ACCESS_TO_SEE},
    {"command", "list", 0, 0},
    {"dlq", "purge", ACCESS_MANAGE, 0},
    {"key", "self", 0, 0},
    {"login", "list", ACCESS_TO_SEE, 0},
    {"login", "rotate", ACCESS_ADMIN, 0},
    {"msg", "history", ACCESS_TO_READ, 0},
    {"msg", "move", ACCESS_MANAGE, 0},
    {"msg", "purge", ACCESS_MANAGE, 0},
    {"node", "health", 0, ACCESS_TO_SEE},
    {"overview", "show", 0, 0},
    {"problem", "list", 0, 0},
    {"queue", "create", 0, 0},
    {"queue", "delete", 0, 0},
    {"queue", "list", 0, 0},
    {"queue", "set", 0, 0},
    {"queue", "show", 0, 0},
    {"session", "end", ACCESS_MANAGE, 0},
    {"session", "list", ACCESS_TO_SEE, 0},
};

/* Authenticates the access key against this node's current keys, because the node that
 * received the request may be behind. */
static bool
log_in(struct command *command)
{
    struct access_keys *keys = keyring_get(&command->node->keyring);
    const struct access_key *key =
        access_log_in(keys, &command->login->given, node_wall_ms());
    bool is_valid = key != NULL;
    if (is_valid)
        command->login->key = *key;
    access_keys_put(keys);
    if (!is_valid)
        command_refuse(command, FAILURE_LOGIN, ACCESS_LOGIN_REFUSAL);
    return is_valid;
}

bool
caller_admit(struct command *command, bool is_by_permission)
{
    struct need need = {.on_all = is_by_permission ? 0 : ACCESS_ADMIN};
    if (command->login != NULL && !log_in(command))
        return false;
    for (size_t i = 0; i < sizeof NEEDS / sizeof NEEDS[0]; i++)
        if (strcmp(NEEDS[i].noun, command->argv[0]) == 0 &&
            strcmp(NEEDS[i].verb, command->argv[1]) == 0)
            need = NEEDS[i];
    command->queue_permissions = need.on_queue;
    return need.on_all == 0 || caller_require(command, need.on_all, ALL_NAMES);
}

bool
caller_has(const struct command *command, uint8_t permissions, const char *name)
{
    struct access_verdict verdict;
    if (command->caller == NULL)
        return true;
    if (!access_check(command->caller, slice_from_text(name), permissions, &verdict))
        return false;
    const struct state *s = replica_state(command->node->replica);
    return (!verdict.denies_queue && !verdict.denies_dlq) ||
           !access_denies(s, state_queue_by_name(s, slice_from_text(name)), &verdict);
}

bool
caller_may_see(const struct command *command, const struct queue *q)
{
    return caller_has(command, ACCESS_TO_SEE, q->name) ||
           (q->subscription != NULL &&
            caller_has(command, ACCESS_TO_SEE, q->subscription->topic->name));
}

bool
caller_require(struct command *command, uint8_t permissions, const char *name)
{
    if (caller_has(command, permissions, name))
        return true;
    const char *min = (permissions & ACCESS_PUBLISH) != 0   ? "publish"
                      : (permissions & ACCESS_INSPECT) != 0 ? "inspect"
                      : (permissions & ACCESS_MANAGE) != 0  ? "manage"
                                                            : "admin";
    command_refuse(command, FAILURE_DENIED,
                   "this command requires the %s permission on '%s'", min, name);
    return false;
}
