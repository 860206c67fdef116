/* Formats background tasks in the replies of admin commands. Only for use in
 * src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_TASK_H
#define HF_ADMIN_COMMANDS_TASK_H

#include "admin/args.h"
#include "broker/operator/task.h"

/* Writes a task to w as an object under key, which is NULL inside an array. Also
 * appends a line to the command's text. */
void command_put_task(struct command *command,
                      struct json_writer *w,
                      const char *key,
                      const struct queue *q,
                      const struct queue_task *task);
/* Replies with the new task if code, the result of broker_start_task(), is 0. Otherwise
 * fails the command. Takes ownership of the command. */
void command_reply_start(struct command *command,
                         const struct queue *q,
                         const struct task_spec *spec,
                         unsigned code);
/* Adds the member "warning" and a line of text to the reply of a dry run, which say that a time to
 * live may delete the messages. */
void command_warn_of_expiry(struct command *command, struct json_writer *w);

/* Describes the selected messages that a restore leaves in the trash. */
#define UNRESTORED_TEXT "corrupt, or with the job id of a pending job"

#endif
