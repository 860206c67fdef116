/* The table of all admin commands, and the command that lists them. */
#include "admin/commands/table.h"

#include "admin/commands/archive_scan.h"
#include "base/json.h"

static void
run_list(struct command *command)
{
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_array_begin(&w, "commands");
    for (const struct command_group *g = COMMAND_GROUPS; g->commands != NULL; g++)
        for (const struct command_info *c = g->commands; c->noun != NULL; c++)
            json_put_string(&w, NULL, c->usage);
    json_array_end(&w);
    json_object_end(&w);
    command_done(command);
}

static const struct command_info COMMANDS_LIST[] = {
    {"command", "list", COMMAND_HERE, 0, 0, run_list, "command list"},
    {.noun = NULL},
};

const struct command_group COMMAND_GROUPS[] = {
    {.commands = COMMANDS_LIST},
    {.commands = COMMANDS_QUEUE_REQUEST},
    {.commands = COMMANDS_ARCHIVE},
    {.commands = COMMANDS_SCAN,
     .tick_cb = archive_scans_tick,
     .stop_cb = archive_scans_stop},
    {.commands = COMMANDS_BACKUP, .tick_cb = backup_tick, .stop_cb = backup_stop},
    {.commands = COMMANDS_CLUSTER},
    {.commands = COMMANDS_CREATE},
    {.commands = COMMANDS_DLQ},
    {.commands = COMMANDS_DIAGNOSTICS, .tick_cb = diagnostics_tick},
    {.commands = COMMANDS_KEY},
    {.commands = COMMANDS_LOGIN},
    {.commands = COMMANDS_MEMBERS, .reply_removed_cb = members_reply_removed},
    {.commands = COMMANDS_MSG},
    {.commands = COMMANDS_QUEUE},
    {.commands = COMMANDS_TASK},
    {.commands = COMMANDS_SESSION},
    {.commands = COMMANDS_SETTINGS},
    {.commands = COMMANDS_TOPIC},
    {.commands = NULL},
};
