/* Checks whether a new access key would resume what an earlier key with its id has set up. Only for
 * use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_KEY_H
#define HF_ADMIN_COMMANDS_KEY_H

#include "admin/args.h"

/* Finds a queue or topic that depends on the missing key `id`. *ret_queue is NULL if there is none,
 * if the key exists or if the command has --force. Returns false if the turn has ended first. The
 * next call then continues from the position in command->job. */
bool key_find_dependent(struct command *command,
                        struct slice id,
                        const struct queue **ret_queue) MUST_USE;

/* Fails and frees the command, because key_find_dependent() has returned q in this turn. */
void key_refuse_dependent(struct command *command, struct slice id, const struct queue *q);

#endif
