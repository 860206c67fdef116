/* Redrives or purges many messages, one log record at a time. Only for use in
 * src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_BULK_H
#define HF_ADMIN_COMMANDS_BULK_H

#include "admin/commands/task.h"

/* Returns a pointer to the term "text=" in the value of --filter, or NULL if `filter`
 * is NULL or has no such term. The term's value is the entire rest of the filter,
 * including commas. A background task accepts this term only together with --count. */
const char *command_filter_text(const char *filter);
/* Redrives or purges the messages that match the options. Takes ownership of the
 * command. Each record is committed before the next is proposed, and other work runs in
 * between. The reply follows the last record. states is a mask of the BULK_STATE_
 * values in queue/bulk.h. */
void command_bulk(struct command *command, bool is_redrive, uint8_t states);
/* Starts a redrive or move as a background task, using --queue, --filter, --count,
 * --rate and --to. Takes ownership of the command and replies with the new task. */
void command_bulk_task(struct command *command, enum task_kind kind);

#endif
