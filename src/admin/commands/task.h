/* Runs in the answers of commands. For src/admin/commands alone. */
#ifndef HF_ADMIN_COMMANDS_TASK_H
#define HF_ADMIN_COMMANDS_TASK_H

#include "admin/args.h"
#include "broker/task.h"

/* An object under that key (NULL in an array), and a line of text. */
void command_put_run(struct command *command,
                     struct json_writer *w,
                     const char *key,
                     const struct queue *q,
                     const struct queue_run *run);
/* Answers with the new run, or fails, by what broker_start_run() gave. */
void command_answer_start(struct command *command,
                          const struct queue *q,
                          const struct run_spec *spec,
                          unsigned code);

#endif
