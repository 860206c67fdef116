/* Bulk: a redrive or purge of many messages, record by record. For
 * src/admin/commands alone. */
#ifndef HF_ADMIN_COMMANDS_BULK_H
#define HF_ADMIN_COMMANDS_BULK_H

#include "admin/commands/task.h"

/* Where text=TEXT begins in a filter; NULL: nowhere, or there is no filter. TEXT is all the
 * rest, commas too. Only a run with --count can have it. */
const char *command_filter_text(const char *filter);
/* Takes the command. Each record is committed before the next one is decided, and other
 * work is done in between; the command is answered after the last one. places: of
 * queue/bulk.h. */
void command_bulk(struct command *command,
                  const struct command_args *args,
                  bool is_redrive,
                  uint8_t states);
/* The same as a run, by --queue, --filter, --count, --rate and --to. */
void command_bulk_task(struct command *command,
                       const struct command_args *args,
                       enum task_kind kind);

#endif
