/* Authorization of admin commands. A command without a caller comes from the operator
 * on the control socket, and has all permissions. */
#include "admin/authz.h"

#include "broker/access.h"
#include "broker/quota.h"
#include "queue/subscription.h"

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
caller_admit(struct command *command, const struct command_permission *needed)
{
    if (command->login != NULL && !log_in(command))
        return false;
    switch (needed->scope) {
    case PERMISSION_CLUSTER_ADMIN:
        return caller_require(command, ACCESS_ADMIN, ALL_NAMES);
    case PERMISSION_ON_ALL:
        return caller_require(command, needed->any_of, ALL_NAMES);
    case PERMISSION_ON_QUEUE:
    case PERMISSION_IN_HANDLER:
        break;
    }
    command->queue_permissions = needed->any_of;
    return true;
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

struct tenant *
command_tenant(const struct command *command)
{
    const struct state *s = replica_state(command->node->replica);
    if (command->caller == NULL)
        return NULL;
    const struct queue *q =
        command->own_queue == NULL
            ? NULL
            : state_queue_by_name(s, slice_from_text(command->own_queue));
    return tenant_of_key(s, command->caller->number, q);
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
