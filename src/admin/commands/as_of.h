/* Handles the option --as-of, and the member as_of in the reply of a dry run
 * (broker/operator/as_of.h). Only for use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_AS_OF_H
#define HF_ADMIN_COMMANDS_AS_OF_H

#include "admin/socket.h"
#include "broker/operator/as_of.h"

/* Reads --as-of, which the command must have. If it is invalid or does not apply to q any more,
 * sends an error reply, frees the command and returns false. With --force, it applies as long as
 * q is the same queue. q is NULL for the trash. */
bool command_read_as_of(struct command *command,
                        const struct queue *q,
                        struct as_of *ret_as_of) MUST_USE;

/* Checks that --as-of, if the command has it, permits the deletion of q. Fails like
 * command_read_as_of(). */
bool command_may_delete_as_of(struct command *command, const struct queue *q) MUST_USE;

/* Replies that messages have arrived since --as-of, frees the command and returns false. */
bool command_fail_arrivals(struct command *command);

/* Writes the member as_of. */
void command_put_as_of(struct json_writer *w, const struct as_of *as_of);

#endif
