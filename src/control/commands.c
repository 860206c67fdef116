/* Commands: finding one in the tables by noun and verb, and running it. */
#include "control/commands.h"

#include "control/caller.h"
#include "control/commands_args.h"

#include <string.h>

static void run_list(struct command *command);

static const struct command_info OWN[] = {
    {"command", "list", COMMAND_HERE, 0, 0, run_list, "command list"},
    {.noun = NULL},
};

static const struct command_info *const TABLES[] = {OWN,
                                                    COMMANDS_ADMIN,
                                                    COMMANDS_ARCHIVE,
                                                    COMMANDS_SCAN,
                                                    COMMANDS_BACKUP,
                                                    COMMANDS_CLUSTER,
                                                    COMMANDS_CREATE,
                                                    COMMANDS_DLQ,
                                                    COMMANDS_INSIGHT,
                                                    COMMANDS_KEY,
                                                    COMMANDS_LOGIN,
                                                    COMMANDS_MEMBERS,
                                                    COMMANDS_MSG,
                                                    COMMANDS_QUEUE,
                                                    COMMANDS_RUN,
                                                    COMMANDS_SESSION,
                                                    COMMANDS_SETTINGS,
                                                    COMMANDS_TOPIC};

static void
run_list(struct command *command)
{
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_array_begin(&w, "commands");
    for (size_t i = 0; i < sizeof TABLES / sizeof TABLES[0]; i++)
        for (const struct command_info *c = TABLES[i]; c->noun != NULL; c++)
            json_put_string(&w, NULL, c->usage);
    json_array_end(&w);
    json_object_end(&w);
    command_done(command);
}

static const struct command_info *
find(const struct command *command)
{
    if (command->argc < 2)
        return NULL;
    for (size_t i = 0; i < sizeof TABLES / sizeof TABLES[0]; i++)
        for (const struct command_info *c = TABLES[i]; c->noun != NULL; c++)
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

enum command_place
command_place(const struct command *command)
{
    const struct command_info *info = find(command);
    return info == NULL ? COMMAND_HERE : info->place;
}

void
command_run(struct command *command)
{
    const struct command_info *info = find(command);
    if (info == NULL) { /* by these words holdfastctl knows an older node */
        command_fail(command, EXIT_USAGE, "there is no command '%s %s'",
                     command->argc > 0 ? command->argv[0] : "",
                     command->argc > 1 ? command->argv[1] : "");
        return;
    }
    if (command->argc - 2 < info->min_args || command->argc - 2 > info->max_args) {
        command_fail(command, EXIT_USAGE, "usage: %s", info->usage);
        return;
    }
    if (caller_admit(command, info->place == COMMAND_BY_RIGHT))
        info->run_cb(command);
}

bool
command_parse_id(const char *text, uint64_t *ret_id)
{
    return command_read_number(text, ret_id) && *ret_id <= NODE_ID_MAX;
}
