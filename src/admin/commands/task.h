/* Runs in the answers of commands. For src/admin/commands alone. */
#ifndef HF_ADMIN_COMMANDS_TASK_H
#define HF_ADMIN_COMMANDS_TASK_H

#include "admin/args.h"
#include "broker/task.h"

/* An object under that key (NULL in an array), and a line of text. */
void command_put_task(struct command *command,
                      struct json_writer *w,
                      const char *key,
                      const struct queue *q,
                      const struct queue_task *task);
/* Answers with the new run, or fails, by what broker_start_task() gave. */
void command_reply_start(struct command *command,
                         const struct queue *q,
                         const struct task_spec *spec,
                         unsigned code);

#endif
