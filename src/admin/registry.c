/* Finds admin commands by noun and verb, and runs them. */
#include "admin/registry.h"

#include "admin/args.h"
#include "admin/authz.h"

#include <string.h>

static const struct command_info *
find(const struct command *command)
{
    if (command->argc < 2)
        return NULL;
    for (const struct command_group *g = command->node->command_groups;
         g->commands != NULL; g++)
        for (const struct command_info *c = g->commands; c->noun != NULL; c++)
            if (strcmp(c->noun, command->argv[0]) == 0 &&
                strcmp(c->verb, command->argv[1]) == 0)
                return c;
    return NULL;
}

bool
command_exists(const struct command *command)
{
    return find(command) != NULL;
}

enum command_routing
command_routing(const struct command *command)
{
    const struct command_info *info = find(command);
    return info == NULL ? COMMAND_HERE : info->routing;
}

void
command_run(struct command *command)
{
    const struct command_info *info = find(command);
    if (info == NULL) { /* holdfastctl matches this message to detect an older node. */
        command_fail(command, EXIT_USAGE, "there is no command '%s %s'",
                     command->argc > 0 ? command->argv[0] : "",
                     command->argc > 1 ? command->argv[1] : "");
        return;
    }
    if (command->argc - 2 < info->min_args || command->argc - 2 > info->max_args) {
        command_fail(command, EXIT_USAGE, "usage: %s", info->usage);
        return;
    }
    if (caller_admit(command, info->routing == COMMAND_BY_PERMISSION))
        info->run_cb(command);
}

bool
command_parse_id(const char *text, uint64_t *ret_id)
{
    return command_read_number(text, ret_id) && *ret_id <= NODE_ID_MAX;
}

void
command_reply_removed(struct command *command)
{
    for (const struct command_group *g = command->node->command_groups;
         g->commands != NULL; g++)
        if (g->reply_removed_cb != NULL && g->reply_removed_cb(command))
            return;
    command_fail(command, EXIT_REFUSED,
                 "this node, node %llu, has been removed from the cluster: run the "
                 "command on a member",
                 (unsigned long long)command->node->config->node_id);
}

void
command_groups_tick(struct node *n, uint64_t now_ms)
{
    for (const struct command_group *g = n->command_groups; g->commands != NULL; g++)
        if (g->tick_cb != NULL)
            g->tick_cb(n, now_ms);
}

void
command_groups_stop(struct node *n)
{
    for (const struct command_group *g = n->command_groups; g->commands != NULL; g++)
        if (g->stop_cb != NULL)
            g->stop_cb(n);
}
