/* Searches the outcomes of one or all queues for an id. Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_FINISHED_H
#define HF_ADMIN_COMMANDS_FINISHED_H

#include "admin/socket.h"

/* Replies with the outcomes whose message id or publisher's id is the command's first argument. If q
 * is NULL, searches all queues that the caller may read, which can take several turns. The command's
 * handler then runs again with command->context set, and must call this function again. Takes
 * ownership of the command. */
void command_find_finished(struct command *command, const struct queue *q);

#endif
