/* Finds admin commands by noun and verb, validates them and runs them. */
#include "admin/registry.h"

#include "admin/authz.h"

#include <string.h>

const struct command_def *
command_definition(const struct command *command)
{
    return command->argc < 2 ? NULL : command_def_find(command->argv[0], command->argv[1]);
}

enum command_routing
command_routing(const struct command *command)
{
    const struct command_def *def = command_definition(command);
    return def == NULL ? COMMAND_HERE : def->routing;
}

bool
command_parse(struct command *command, const struct command_def *def)
{
    char error[OPTIONS_ERROR_BYTES];
    if (options_read(&command->options, SCOPE_SERVER, command->argc - 2, command->argv + 2,
                     command->args, &command->arg_count, error) &&
        command_check(def, SCOPE_SERVER, &command->options, command->arg_count, command->args,
                      error))
        return true;
    command_fail(command, EXIT_USAGE, "%s", error);
    return false;
}

void
command_run(struct command *command)
{
    const struct command_def *def = command_definition(command);
    command->allows_fenced = def != NULL && def->allows_fenced;
    if (def == NULL) /* holdfastctl matches this message to detect an older node. */
        command_fail(command, EXIT_USAGE, "there is no command '%s %s'",
                     command->argc > 0 ? command->argv[0] : "",
                     command->argc > 1 ? command->argv[1] : "");
    else if (caller_admit(command, &def->permission) && command_parse(command, def))
        command->node->command_handlers->bindings[def - COMMANDS].run_cb(command);
}

void
command_reply_removed(struct command *command)
{
    if (!command->node->command_handlers->reply_removed_cb(command))
        command_fail(command, EXIT_REFUSED,
                     "this node, node %llu, has been removed from the cluster: run the "
                     "command on a member",
                     (unsigned long long)command->node->config->node_id);
}
