/* Runs in the answers of commands. For src/control/commands*.c alone. */
#ifndef HF_CONTROL_COMMANDS_RUN_H
#define HF_CONTROL_COMMANDS_RUN_H

#include "broker/runner.h"
#include "control/commands_args.h"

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
