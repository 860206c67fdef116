/* Names what depends on a queue, topic or exchange, for the question before its deletion. Only for use
 * in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_DEPENDENTS_H
#define HF_ADMIN_COMMANDS_DEPENDENTS_H

#include "admin/socket.h"
#include "base/json/json.h"

/* Adds the member sources_note and a line of text to the dry run of q's deletion, if anything depends
 * on q. It names only what the caller may see. */
void command_put_dependents(struct command *command, struct json_writer *w, const struct queue *q);

#endif
