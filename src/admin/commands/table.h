/* The table of all admin commands that a node implements.
 *
 * Each file of handlers defines one array of commands. COMMAND_GROUPS lists those arrays
 * with their hooks, and the server passes it to the dispatcher. */
#ifndef HF_ADMIN_COMMANDS_TABLE_H
#define HF_ADMIN_COMMANDS_TABLE_H

#include "admin/registry.h"

extern const struct command_group COMMAND_GROUPS[];

extern const struct command_info COMMANDS_QUEUE_REQUEST[];
extern const struct command_info COMMANDS_ARCHIVE[];
extern const struct command_info COMMANDS_SCAN[];
extern const struct command_info COMMANDS_BACKUP[];
extern const struct command_info COMMANDS_CLUSTER[];
extern const struct command_info COMMANDS_CREATE[];
extern const struct command_info COMMANDS_DLQ[];
extern const struct command_info COMMANDS_DIAGNOSTICS[];
extern const struct command_info COMMANDS_KEY[];
extern const struct command_info COMMANDS_LOGIN[];
extern const struct command_info COMMANDS_MEMBERS[];
extern const struct command_info COMMANDS_MSG[];
extern const struct command_info COMMANDS_QUEUE[];
extern const struct command_info COMMANDS_TASK[];
extern const struct command_info COMMANDS_SESSION[];
extern const struct command_info COMMANDS_SETTINGS[];
extern const struct command_info COMMANDS_TOPIC[];

/* Updates the health monitor and requests health reports from peers. This is a tick
 * hook. */
void diagnostics_tick(struct node *n, uint64_t now_ms);

/* Advances the backup in progress, if there is one. This is a tick hook. */
void backup_tick(struct node *n, uint64_t now_ms);

/* Fails the backup in progress, unless it is waiting for the leader. The dispatcher
 * fails that case. This is a stop hook. */
void backup_stop(struct node *n);

/* Replies with success and returns true if the command is "cluster remove" for this
 * node, which has already been removed. Returns false for any other command. */
bool members_reply_removed(struct command *command);

#endif
